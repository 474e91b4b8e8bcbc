"""The part that publishes the demo's output and chart on the README's first screen."""

from __future__ import annotations

import re
from itertools import groupby
from pathlib import Path

from benchmarks.figures.commands import simulate
from benchmarks.figures.pages import publish_picture

SHOWN_ROWS = ("Traffic  ", "Accuracy  ", "Traffic cut  ", "Metric  ", "alarms  ", "cpu  ")
PICTURE = "loss20-cpu"


def first_screen(folder: Path) -> str:
    """Run the demo of 1,000 nodes, and return its output and the chart of one node's CPU."""
    output = shorten(simulate("scenarios/loss20.yaml", folder))
    simulate("plot results/loss20/loss20.db --metric cpu --from 20s --to 50s -o chart", folder)
    [chart] = folder.glob("chart/*.svg")
    publish_picture(chart, PICTURE)
    return (
        f"```text\n{output}\n```\n\n"
        "*Accuracy* is the share of time for which other nodes' copies are close to the true "
        "value, such as within 5 points of CPU.\n\n"
        "![What one node measured and sent, and another believed]"
        f"(docs/pictures/{PICTURE}.svg)"
    )


def shorten(summary: str) -> str:
    """Return a summary's first paragraph and its `SHOWN_ROWS`, with three dots for the rest.

    Raises `ValueError` if a row is missing, as the traffic cut is without a second core.
    """
    events, _, rest = summary.partition("\n\n")
    rows = re.split(r"\n(?! )", re.sub(r"(?m) +$", "", rest))  # an indented line continues a row
    lines = [row if row.startswith(SHOWN_ROWS) else "..." for row in rows]
    if missing := [row for row in SHOWN_ROWS if not any(line.startswith(row) for line in lines)]:
        raise ValueError(f"the summary has no row {missing[0].strip()!r}:\n{summary}")
    return "\n".join([events, *(line for line, _ in groupby(lines))])
