"""Metric families, and their encoding in the Prometheus text format (version 0.0.4).

The text is written without a client library, whose registry would keep a second copy of all values
in memory.
"""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Mapping
from itertools import islice
from typing import NamedTuple

CONTENT_TYPE = "text/plain; version=0.0.4; charset=utf-8"
SERIES_PER_CHUNK = 1000

Series = tuple[Mapping[str, str], float]  # labels and value


class Family(NamedTuple):
    """All series with one metric name. `kind` is "gauge" or "counter".

    A very large family may have an iterator as its `series`, which can be read only once.
    """

    name: str
    kind: str
    help: str
    series: Iterable[Series]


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


def format_family(family: Family) -> Iterator[str]:
    """Yield the text of a family in chunks of whole lines."""
    help_text = family.help.replace("\\", "\\\\").replace("\n", "\\n")
    yield f"# HELP {family.name} {help_text}\n# TYPE {family.name} {family.kind}\n"
    lines = (_format_series(family.name, labels, value) for labels, value in family.series)
    while chunk := "".join(islice(lines, SERIES_PER_CHUNK)):
        yield chunk


def _format_series(name: str, labels: Mapping[str, str], value: float) -> str:
    number = f"{value:.12g}" if isinstance(value, float) else value
    if not labels:
        return f"{name} {number}\n"
    pairs = ",".join(f'{label}="{_escape(text)}"' for label, text in labels.items())
    return f"{name}{{{pairs}}} {number}\n"


def _escape(label_value: str) -> str:
    return label_value.replace("\\", "\\\\").replace('"', '\\"').replace("\n", "\\n")
