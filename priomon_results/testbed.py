"""Describes the agents of a live run and their network."""

from collections.abc import Iterable

from priomon_core.helpers.formatting import format_names
from priomon_results.formatting import PLACEHOLDER, Section, format_number, format_percent
from priomon_results.measure.entry import Summary

EMULATED = "emulated with the simulator's model"
OWN_NETWORKS = {"kernel": "shaped by the kernel", "real": "real"}  # by the summary's key `network`


def name_network(kind: str | None) -> str:
    """Return what limits and drops the packets of a live run, such as "shaped by the kernel"."""
    return OWN_NETWORKS.get(kind or "", EMULATED)


def describe_network(summaries: Iterable[Summary]) -> str:
    """Return the sentence that follows the verdict on live runs, or "" if there are none."""
    names = dict.fromkeys(name_network(summary.get("network")) for summary in summaries)
    return f"The network was {' or '.join(names)}." if names else ""


def describe_testbed(summary: Summary) -> list[Section]:
    """Return the tables for which a run has data."""
    sections = [_network_section(summary)] if summary.get("measured_network") else []
    return [*sections, _agents_section(summary)] if summary.get("agents") else sections


def _network_section(summary: Summary) -> Section:
    network = summary["measured_network"]
    rows = []
    for path in network["paths"]:
        a, b = path["sites"]
        place = f"Within {a}" if a == b else f"Between {a} and {b}"
        loss = format_percent(round(path["loss"], 3))
        rows.append([place, _format_milliseconds(path["round_trip_seconds"]), loss])
    sites = (f"{name} has {format_names(nodes, 12)}" for name, nodes in network["sites"].items())
    note = (
        f"Measured with {network['probes']:,} probes in the {network['seconds']} s before the run. "
        f"Delays varied by {format_percent(round(network['jitter'], 2))}. "
        f"Nodes with short round trips and similar loss form a site: {'; '.join(sites)}."
    )
    return Section("Real network", ["Path", "Round trip", "Packet loss, one way"], rows, note)


def _agents_section(summary: Summary) -> Section:
    rows, clock_note = [], ""
    for agent in summary["agents"]:
        clock = PLACEHOLDER
        if agent["clock_offset_seconds"] is not None:
            uncertainty = _format_milliseconds(agent["clock_uncertainty_seconds"])
            clock = f"{agent['clock_offset_seconds']:+,.3f} s ± {uncertainty}"
            clock_note = (
                " The run corrected each clock's offset from the orchestrator's, and its drift. "
                "The uncertainty is the largest error that may have remained."
            )
        names = (agent[key] or PLACEHOLDER for key in ("node", "name", "host", "address", "code"))
        rows.append([*names, clock, format_percent(agent["late_share"])])
    headings = ["Node", "Agent", "Host", "Gossip address", "Code", "Clock", "Late timers"]
    note = f"The hash of an agent's code is not that of the simulator's.{clock_note}"
    return Section("Agents", headings, sorted(rows), note)


def _format_milliseconds(seconds: float) -> str:
    return f"{format_number(1000 * seconds)} ms"
