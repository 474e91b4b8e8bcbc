"""Chooses the colours of lines, so that a strategy or a priority has one in every plot."""

from collections.abc import Hashable, Iterable
from itertools import chain, cycle

from priomon_results.plots.chart import PALETTE

STRATEGY_COLOURS: dict[Hashable, str] = dict(
    zip(("tree", "scuttlebutt", "rumor", "demon"), PALETTE, strict=False)
)
PRIORITY_COLOURS = {
    "critical": PALETTE[1],
    "high": PALETTE[4],
    "medium": PALETTE[2],
    "low": PALETTE[0],
}


def assign_colours[T: Hashable](names: Iterable[T]) -> dict[T, str]:
    """Return a colour for each name. They differ as long as the palette lasts."""
    fixed = {name: STRATEGY_COLOURS.get(name) or PRIORITY_COLOURS.get(str(name)) for name in names}
    free = chain((colour for colour in PALETTE if colour not in fixed.values()), cycle(PALETTE))
    return {name: colour or next(free) for name, colour in fixed.items()}
