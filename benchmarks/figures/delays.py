"""The part that shows `why` in the guide "Explain a result"."""

from __future__ import annotations

import re
from pathlib import Path

from benchmarks.figures.commands import simulate
from benchmarks.figures.pages import publish_picture


def slowest_alarm(folder: Path) -> str:
    """Explain and draw the slowest alarm of the main demo."""
    arguments = "why scenarios/loss20.yaml"
    output = re.sub(r"(?m)(^\+.*\n)+", "...\n", simulate(arguments, folder))  # the chart has these
    publish_picture(folder / "results/loss20/why.svg", "why")
    return f"```console\n$ python -m priomon_sim {arguments}\n{output}```"
