"""Metric families, and their encoding in the Prometheus text format (version 0.0.4).

The text is written without a client library, whose registry would keep a second copy of all values
in memory.
"""

from __future__ import annotations

from collections.abc import Iterable, Mapping, Sequence
from typing import NamedTuple

CONTENT_TYPE = "text/plain; version=0.0.4; charset=utf-8"

Series = tuple[Mapping[str, str], float]  # labels and value


class Family(NamedTuple):
    """All series with one metric name. `kind` is "gauge" or "counter"."""

    name: str
    kind: str
    help: str
    series: Sequence[Series]


def gauge(name: str, help_text: str, series: Iterable[Series]) -> Family:
    return Family(name, "gauge", help_text, [*series])


def optional_gauge(
    name: str, help_text: str, series: Iterable[tuple[Mapping[str, str], float | None]]
) -> Family:
    """Return a gauge without the series whose value is None."""
    known = ((labels, float(value)) for labels, value in series if value is not None)
    return gauge(name, help_text, known)


def counter(name: str, help_text: str, series: Iterable[Series]) -> Family:
    return Family(name, "counter", help_text, [*series])


def format_family(family: Family) -> str:
    help_text = family.help.replace("\\", "\\\\").replace("\n", "\\n")
    lines = [f"# HELP {family.name} {help_text}\n# TYPE {family.name} {family.kind}\n"]
    for labels, value in family.series:
        number = f"{value:.12g}" if isinstance(value, float) else value
        if labels:
            pairs = ",".join(f'{label}="{_escape(text)}"' for label, text in labels.items())
            lines.append(f"{family.name}{{{pairs}}} {number}\n")
        else:
            lines.append(f"{family.name} {number}\n")
    return "".join(lines)


def _escape(label_value: str) -> str:
    return label_value.replace("\\", "\\\\").replace('"', '\\"').replace("\n", "\\n")
