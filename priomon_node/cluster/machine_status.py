"""Describes a machine's facts, health and busiest processes as JSON, with text for people.

Everything here comes from the status store, so it is available for machines behind NAT and for
machines that have died. docs/reference/health-states.md documents the keys.
"""

from __future__ import annotations

from collections.abc import Callable, Mapping

from priomon_core.cluster.acceptances import is_accepted
from priomon_core.helpers.formatting import format_duration, format_quantity
from priomon_core.shared.busiest import FIELD_BY_METRIC, Busiest, read_busiest
from priomon_core.shared.facts import Facts, read_facts
from priomon_core.shared.health import Counts, Health, HealthItem, State, read_health
from priomon_core.shared.registry import Stores
from priomon_node.runtime.types import Json

# The word for one item of each kind, in the order in which kinds are listed.
NOUNS = {
    "container": "container",
    "unit": "systemd unit",
    "md": "RAID array",
    "zfs": "ZFS pool",
    "btrfs": "btrfs file system",
    "disk": "disk",
}
CONTAINER_NAMES = {
    "docker": "Docker",
    "podman": "Podman",
    "lxc": "LXC",
    "kubernetes": "Kubernetes",
    "wsl": "WSL",
}

ACCEPTED_NOTE = "Accepted. It raises an alert again if it gets worse."
PREEXISTING_NOTE = "It has been like this since PrioMon first checked it, so it raises no alert."
ALERT_NOTE = "Recorded during this machine's CPU or memory alert."


def describe_status(stores: Stores, machine: str, is_live: bool, now: int, unix_now: float) -> Json:
    """Return the keys `facts`, `health` and `busiest` of a machine. Each may be None."""
    facts = read_facts(stores.status, machine)
    health = read_health(stores.status, machine)
    busiest = read_busiest(stores.status, machine)

    def accepted(item: HealthItem) -> bool:
        return is_accepted(stores.config, machine, item, now)

    return {
        "facts": None if facts is None else describe_facts(facts, is_live, unix_now),
        "health": None if health is None else describe_health(health, accepted),
        "busiest": describe_busiest(busiest, ALERT_NOTE) if busiest else None,
    }


def describe_facts(facts: Facts, is_live: bool, unix_now: float) -> Json:
    """Return the fields of `facts`, the uptime, and `rows` of {label, text} for the known facts."""
    uptime = None
    booted = facts.boot_unix_seconds
    # A boot time in the future means that one of the two clocks is wrong.
    if is_live and booted is not None and booted <= unix_now:
        uptime = round(unix_now - booted)
    container = None
    if facts.container:
        container = f"in a container ({CONTAINER_NAMES.get(facts.container, facts.container)})"
    cores = None
    if facts.cores:
        cores = "1 core" if facts.cores == 1 else f"{facts.cores:g} cores"
    texts = {
        "System": _join(facts.os, container),
        "Kernel": _join(facts.kernel, facts.architecture),
        "Processor": _join(facts.processor, cores),
        "Memory": format_quantity(facts.memory_bytes, "B") if facts.memory_bytes else "",
        "Uptime": "" if uptime is None else format_duration(uptime),
        "Reboot": "pending" if facts.reboot_pending else "",
    }
    rows = [{"label": label, "text": text} for label, text in texts.items() if text]
    return facts._asdict() | {"uptime_seconds": uptime, "rows": rows}


def _join(*texts: str | None) -> str:
    return ", ".join(text for text in texts if text)


def describe_health(health: Health, accepted: Callable[[HealthItem], bool]) -> Json:
    """Return a machine's number of items per kind, and a list of its unhealthy items.

    The list has the worst items first and the accepted problems last.
    """
    problems = sorted(health.problems, key=lambda item: (accepted(item), -item.state.rank))
    states = [item.state for item in problems if not accepted(item)]
    if health.omitted:
        states.append(State.UNKNOWN)
    return {
        "state": max(states, key=lambda state: state.rank, default=State.OK).value,
        "summary": _summarize(health),
        "counts": {
            kind: {state.value: getattr(counts, state) for state in reversed(State)}
            for kind, counts in _in_display_order(health.counts)
        },
        "containers": _count_containers(health.counts.get("container", Counts())),
        "items": [_describe_item(item, accepted(item)) for item in problems],
        "omitted": health.omitted,
    }


def _count_containers(counts: Counts) -> Json | None:
    """Return {running, stopped}, or None if the machine reports neither."""
    if not counts.running and not counts.stopped:
        return None
    return {"running": counts.running, "stopped": counts.stopped}


def _describe_item(item: HealthItem, accepted: bool) -> Json:
    note = ""
    if accepted:
        note = ACCEPTED_NOTE
    elif item.preexisting and item.state is not State.UNKNOWN:
        note = PREEXISTING_NOTE
    return {
        "kind": item.kind,
        "name": item.name,
        "state": item.state.value,
        "reason": item.reason,
        "accepted": accepted,
        "preexisting": item.preexisting,
        "note": note,
    }


def _in_display_order(counts: Mapping[str, Counts]) -> list[tuple[str, Counts]]:
    """Return (kind, counts) for each kind of item that the machine has, in display order."""
    known_first = ((kind, counts.get(kind, Counts())) for kind in {**NOUNS, **counts})
    return [(kind, each) for kind, each in known_first if each.ok or each.not_ok]


def _summarize(health: Health) -> str:
    """Return a text such as "30 containers (1 failing), 41 systemd units, 2 disks"."""
    parts = [
        _summarize_kind(NOUNS.get(kind, kind), counts)
        for kind, counts in _in_display_order(health.counts)
    ]
    summary = ", ".join(parts)
    if health.omitted:
        summary += f"; {health.omitted:,} that are not ok are not listed"
    return summary


def _summarize_kind(noun: str, counts: Counts) -> str:
    unknown = 0 if counts.is_partial else counts.unknown  # do not count a source as an item
    total = counts.failing + counts.warning + unknown + counts.ok
    if not total:
        return f"{noun}s not checked"
    labels = {"failing": counts.failing, "with a warning": counts.warning, "unknown": unknown}
    details = [f"{count:,} {label}" for label, count in labels.items() if count]
    if counts.is_partial:
        details.append("there may be more")
    activity = f"{counts.running:,} running" if counts.running or counts.stopped else ""
    if counts.stopped:
        activity += f", {counts.stopped:,} stopped"
    remark = "; ".join(filter(None, [activity, ", ".join(details)]))
    text = f"1 {noun}" if total == 1 else f"{total:,} {noun}s"
    return f"{text} ({remark})" if remark else text


def describe_busiest(busiest: Busiest, note: str = "") -> Json:
    """Return the busiest processes as {cpu, memory, note}. Entries have `Consumer`'s fields."""
    lists = {
        metric: [consumer._asdict() for consumer in busiest.get(metric, ())]
        for metric in FIELD_BY_METRIC
    }
    return lists | {"note": note}
