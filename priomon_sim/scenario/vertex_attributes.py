"""Reads the bandwidths of the nodes' connections from the vertices of a graph."""

from collections.abc import Mapping, Sequence
from typing import Any, Literal

import yaml

from priomon_core.errors import SettingError
from priomon_core.helpers.text_files import NOT_UNICODE
from priomon_sim.inputs.cells import UNITS
from priomon_sim.inputs.copies import STRAY_BYTES
from priomon_sim.network.topology import TopologyError
from priomon_sim.scenario.units import QUANTITY, RATE

Direction = Literal["upload", "download"]
VertexAttributes = bool | dict[Direction, str]
type Vertices = Sequence[Mapping[str, Any]]  # the attributes of each node

UNIT = "UNIT"  # in advice, for a unit that the file does not give
# The first one that a vertex has is used. Shadow's graphs have the long names.
DEFAULT_NAMES: dict[Direction, tuple[str, ...]] = {
    "upload": ("upload", "host_bandwidth_up", "bandwidth_up", "bandwidth"),
    "download": ("download", "host_bandwidth_down", "bandwidth_down", "bandwidth"),
}


def is_bandwidth(attribute: object) -> bool:
    """Return whether the name of a vertex attribute suggests a bandwidth."""
    return attribute in DEFAULT_NAMES or "bandwidth" in str(attribute).lower()


def suggest_attributes(setting: str, entries: Mapping[str, str]) -> str:
    """Return the advice to name some attributes in a setting, or to turn that setting off."""
    text = yaml.safe_dump(entries, default_flow_style=True, allow_unicode=True, width=9999).strip()
    explanation = f" with the file's unit in place of {UNIT}" * (UNIT in text)
    if entries.get("loss", "").endswith(UNIT):
        explanation += " (nothing for a fraction)"
    return f"to the topology, add `{setting}: {text}`{explanation}, or `{setting}: false`"


def excuse_default(attribute: str, value: Any, defaults: Mapping[str, Any], error: str) -> str:
    """Return a note for an invalid default, such as -1 for "unknown", or raise `TopologyError`."""
    if attribute not in defaults or str(value) != str(defaults[attribute]):
        raise TopologyError(error) from None
    return f"the graph's default for {attribute} was ignored, because {value} is no valid value"


def read_line_rates(
    vertices: Vertices,
    names: Sequence[str],
    setting: VertexAttributes,
    where: str,
    default_values: Mapping[str, Any],
) -> tuple[dict[int, float], list[str]]:
    """Return `Graph.line_rates`, and notes on the unused bandwidths. Raises `TopologyError`."""
    given = setting if isinstance(setting, dict) else {}
    rates = {}
    used = set()
    notes = set()
    for direction, defaults in DEFAULT_NAMES.items() if setting else ():
        wanted, _, unit = given.get(direction, "").partition(" ")
        candidates = [wanted] if wanted else defaults
        for node, data in enumerate(vertices):
            if attribute := next((name for name in candidates if name in data), None):
                used.add(attribute)
                place = f"{where}: vertex {names[node]}: {attribute}"
                line = node if direction == "upload" else ~node
                if STRAY_BYTES in str(data[attribute]):
                    raise TopologyError(f"{place}: {NOT_UNICODE}")
                try:
                    rates[line] = _parse_rate(f"{data[attribute]} {unit}")
                except SettingError as error:
                    named: dict[str, str] = {
                        way: f"{name} {UNIT}"
                        for way, known in DEFAULT_NAMES.items()
                        if (name := next((each for each in known if each in data), None))
                    }
                    message = f"{place}: {error}"
                    if not wanted:
                        message += f"; {suggest_attributes('vertex_attributes', named)}"
                    notes.add(excuse_default(attribute, data[attribute], default_values, message))
        if wanted and wanted not in used:
            raise TopologyError(
                f"{where}: no vertex has the attribute {wanted!r}, "
                "which is listed in topology.vertex_attributes"
            )
    unused = {str(name) for data in vertices for name in data if is_bandwidth(name)} - used
    if unused:
        note = f"vertex attributes were ignored: {', '.join(sorted(unused))}"
        notes.add(f"{note} (see topology.vertex_attributes)")
    return rates, sorted(notes)


def _parse_rate(text: str) -> float:
    """Parse a rate. Shadow leaves out the "/s", as in "10 Mbit" and "512 Kibit"."""
    if (match := QUANTITY.fullmatch(text)) and (factor := UNITS.get(f"{match[2]}/s")):
        text = f"{float(match[1]) * factor} B/s"
    return RATE.parse(text)
