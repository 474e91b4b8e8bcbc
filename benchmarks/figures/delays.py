"""The parts that show `why`, in the README and in the guide "Explain a result"."""

from __future__ import annotations

from pathlib import Path

from benchmarks.figures.commands import simulate
from benchmarks.figures.pages import publish_picture

SHOP_QUESTION = "why scenarios/fleet.yaml office-3 --metric cpu --by shops-7 --at"


def slowest_alarm(folder: Path) -> str:
    """Explain and draw the slowest alarm of the main demo."""
    arguments = "why scenarios/loss20.yaml"
    output = simulate(arguments, folder)
    publish_picture(folder / "results/loss20/why.svg", "why")
    return f"```console\n$ python -m priomon_sim {arguments}\n{output}```"


def shops(folder: Path) -> str:
    """Split the delay of a change on its way to a shop, before and after the cloud has joined."""
    lines = []
    for arguments in (f"{SHOP_QUESTION} 100s", f"{SHOP_QUESTION} 300s"):
        sentence, parts, *_ = simulate(arguments, folder).split("\n\n")
        lines += [f"$ python -m priomon_sim {arguments}", sentence, "", parts, "..."]
    return "\n".join(["```console", *lines, "```"])
