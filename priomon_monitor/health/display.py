"""Renders a machine's facts, health, containers and busiest processes as text, like its page.

Each function takes the JSON of /v1/nodes or /v1/busiest, which is None if the machine reports none.
"""

from __future__ import annotations

from priomon_core.helpers.formatting import format_quantity
from priomon_node.display.text import BAD, BOLD, DIM, PLAIN, WARN, Line, align_left, display_width
from priomon_node.runtime.types import Json

MARKS = {"failing": ("✗", BAD), "warning": ("!", WARN), "unknown": ("?", DIM)}
LABEL_COLUMNS = len("By memory  ")
MAX_CONSUMERS = 5  # per metric


def _labelled(label: str, text: str) -> Line:
    return [(align_left(label, LABEL_COLUMNS), BOLD), (text, PLAIN)]


def render_facts(facts: Json | None) -> list[Line]:
    """Render one line per fact that is known."""
    if facts is None:
        return []
    return [_labelled(row["label"], row["text"]) for row in facts["rows"]]


def render_health(health: Json | None) -> list[Line]:
    """Render a machine's numbers of containers, disks and so on, and a line for each problem."""
    if health is None or not health["summary"]:
        return []
    lines = [_labelled("Health", health["summary"])]
    for item in health["items"]:
        mark, style = MARKS[item["state"]]
        state = align_left(f"{mark} {item['state']}", LABEL_COLUMNS)
        line = [(state, DIM if item["accepted"] else style), (item["reason"], PLAIN)]
        if item["note"]:
            line.append((f" {item['note']}", DIM))
        lines.append(line)
    return lines


def render_containers(containers: Json | None) -> list[Line]:
    """Render a table of a machine's containers, from the JSON of /v1/containers."""
    if containers is None:
        return []
    width = max([len("Container"), *(display_width(each["name"]) for each in containers["items"])])

    def format_row(name: str, state: str, cpu: str, memory: str) -> str:
        return f"{align_left(name, width)}  {state:10}  {cpu:>7}  {memory:>7}".rstrip()

    def format_usage(value: float | None, unit: str) -> str:
        return "-" if value is None else format_quantity(value, unit)

    lines: list[Line] = []
    for each in containers["items"]:
        usage = format_usage(each["cpu_percent"], "%"), format_usage(each["memory_bytes"], "B")
        line = [(format_row(each["name"], each["state"], *usage), PLAIN)]
        if each["health"] in MARKS:
            mark, style = MARKS[each["health"]]
            line.append((f"  {mark} {each['health']}", style))
        lines.append(line)
    if lines:
        lines.insert(0, [(format_row("Container", "State", "CPU", "Memory"), BOLD)])
    if containers["note"]:
        lines.append([(containers["note"], DIM)])
    return lines


def render_busiest(busiest: Json | None) -> list[Line]:
    """Render the biggest consumers of CPU time and of memory, on one line each."""
    if busiest is None:
        return []
    lines = []
    for label, consumers, field, unit in (
        ("By CPU", busiest["cpu"], "cpu_percent", "%"),
        ("By memory", busiest["memory"], "memory_bytes", "B"),
    ):
        texts = [
            f"{_consumer_name(consumer)} {format_quantity(consumer[field] or 0, unit)}"
            for consumer in consumers[:MAX_CONSUMERS]
        ]
        if texts:
            lines.append(_labelled(label, ", ".join(texts)))
    if busiest["note"]:
        lines.append(_labelled("" if lines else "Busiest", busiest["note"]))
    return lines


def _consumer_name(consumer: Json) -> str:
    if consumer["kind"] == "process":
        return str(consumer["name"])
    return f"{consumer['name']} ({consumer['kind']})"
