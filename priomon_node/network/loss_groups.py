"""Divides sites whose machines differ in packet loss, such as a LAN with one bad cable.

The model gives each pair of sites one probability of loss. A site is divided if that makes the
probes more likely by a larger factor than chance would: a likelihood-ratio test.
"""

from __future__ import annotations

import math
from collections import Counter
from collections.abc import Iterator, Mapping, Sequence

from priomon_node.network.round_trips import PathProbes

MIN_ODDS = 200  # how much more likely a division must make the probes, beyond chance
MIN_LOSS_DIFFERENCE = 0.01  # of round trips; a long recording can prove less, but that is trivial

Paths = Mapping[tuple[str, str], PathProbes]


def divide_by_loss(sites: Sequence[list[str]], paths: Paths) -> list[list[str]]:
    """Return the sites, divided until chance explains the differences within each."""
    finished: list[list[str]] = []
    pending = list(sites)
    while pending:
        site = pending.pop(0)
        if parts := _find_division(site, [*finished, *pending], paths):
            pending += parts
        else:
            finished.append(site)
    return finished


def _find_division(site: list[str], others: list[list[str]], paths: Paths) -> list[list[str]]:
    """Return the two parts of a site that explain its probes best, or none if it is uniform."""
    members = set(site)
    paths = {pair: path for pair, path in paths.items() if not members.isdisjoint(pair)}
    best, best_score = [], _log_likelihood([site, *others], paths) + math.log(MIN_ODDS)
    for lossy in _propose_lossy_parts(site, paths):
        parts = [sorted(members - lossy), sorted(lossy)]
        # Chance alone gains from the choice among all such parts, and from each new probability.
        chance = math.log(math.comb(len(site), len(lossy))) + len(others) + 2
        if (score := _log_likelihood([*parts, *others], paths) - chance) > best_score:
            best, best_score = parts, score
    return best


def _propose_lossy_parts(site: list[str], paths: Paths) -> Iterator[set[str]]:
    """Yield the worst machine, those that lose much, and those that lose much to the worst one.

    The last finds a bad link between two halves, where all machines lose the same in total.
    """
    total = _measure_loss(site, paths)
    worst = max(site, key=total.__getitem__)
    to_worst = _measure_loss(site, {pair: path for pair, path in paths.items() if worst in pair})
    for losses in (total, to_worst | {worst: 0.0}):
        low, high = min(losses.values()), max(losses.values())
        if high - low >= MIN_LOSS_DIFFERENCE:
            yield {name for name in site if losses[name] == high}
            yield {name for name in site if losses[name] > (low + high) / 2}


def _measure_loss(names: Sequence[str], paths: Paths) -> dict[str, float]:
    """Return for each machine the share of lost probes, of those from and to it."""
    counted, lost = Counter[str](), Counter[str]()
    for pair, path in paths.items():
        for name in pair:
            counted[name] += path.counted
            lost[name] += path.lost
    return {name: lost[name] / max(1, counted[name]) for name in names}


def _log_likelihood(sites: Sequence[list[str]], paths: Paths) -> float:
    """Return how likely the probes are, if each pair of sites has its own mean loss."""
    index = {name: number for number, site in enumerate(sites) for name in site}
    counted, lost = Counter[frozenset[int]](), Counter[frozenset[int]]()
    for (a, b), path in paths.items():
        ends = frozenset((index[a], index[b]))
        counted[ends] += path.counted
        lost[ends] += path.lost
    return sum(
        count * math.log(count / total)
        for ends, total in counted.items()
        for count in (lost[ends], total - lost[ends])
        if count
    )
