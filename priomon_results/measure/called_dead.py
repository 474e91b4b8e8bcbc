"""Counts how often each running node was called dead, however many observers said so.

A node that is cut off declares all others dead, which says nothing about them. So a verdict counts
only if its observer still reaches at least half of the running nodes, including itself.
"""

from collections import Counter
from collections.abc import Callable, Sequence, Set
from dataclasses import dataclass, field

from priomon_core.config import NEVER


@dataclass(slots=True, eq=False)
class Partition:
    """A one-way partition from `sources` to `targets`. `until` is the time at which it healed.

    If it separates only some of their pairs, `blocks` says which.
    """

    sources: frozenset[int]
    targets: frozenset[int]
    since: int = 0
    until: int | None = None
    blocks: Callable[[int, int], bool] | None = None

    def separates(self, a: int, b: int) -> bool:
        """Return whether the partition blocks either direction between two nodes."""
        if self.blocks:
            return self.blocks(a, b)
        a_to_b = a in self.sources and b in self.targets
        b_to_a = b in self.sources and a in self.targets
        return a_to_b or b_to_a


@dataclass(slots=True)
class _Episode:
    """The verdicts that belong to one supposed death of a node."""

    last_at: int
    observers: set[int] = field(default_factory=set)
    cut_since: int | None = None  # the start of the partition that explains it


class CalledDead:
    """Counts by node: `total` has all supposed deaths, and `cut_off` those during a partition.

    `running` is a live view of the running nodes. Call `forget_reach` when they or the partitions
    change. The verdicts on one supposed death are at most `lifetime` (ns) apart.
    """

    def __init__(self, running: Set[int], lifetime: int) -> None:
        self.total: Counter[int] = Counter()
        self.cut_off: Counter[int] = Counter()
        self._running = running
        self._lifetime = lifetime
        self._episodes: dict[int, _Episode] = {}  # the latest, by node
        self._reaches: dict[tuple[int, int], bool] = {}  # by observer and moment

    def forget_reach(self) -> None:
        """Forget which observers reach half of the cluster."""
        self._reaches.clear()

    def add(self, at: int, observer: int, subject: int, recent: Sequence[Partition]) -> None:
        """Add a verdict on a running node, given the current and the recently healed partitions."""
        cuts = [cut for cut in recent if cut.separates(observer, subject)]
        # A suspicion can outlast its partition, so look at the last moment of the separation.
        moment = max((cut.until or NEVER for cut in cuts), default=NEVER)
        if not self._reaches_half(observer, moment, recent):
            return
        cut_since = min((cut.since for cut in cuts if (cut.until or NEVER) == moment), default=None)
        episode = self._episodes.get(subject)
        if episode is None or self._is_over(episode, at, observer, cut_since):
            episode = self._episodes[subject] = _Episode(at)
            self.total[subject] += 1
        if cuts and episode.cut_since is None:
            episode.cut_since = cut_since
            self.cut_off[subject] += 1
        episode.last_at = at
        episode.observers.add(observer)

    def _is_over(self, episode: _Episode, at: int, observer: int, cut_since: int | None) -> bool:
        if cut_since is not None and cut_since == episode.cut_since:
            return False  # one outage counts once
        # An observer repeats its verdict only after it has seen the node alive.
        return observer in episode.observers or at - episode.last_at > self._lifetime

    def _reaches_half(self, observer: int, moment: int, recent: Sequence[Partition]) -> bool:
        if (observer, moment) not in self._reaches:
            reached = set(self._running)
            for cut in recent:
                if not cut.since < moment <= (cut.until or NEVER):
                    continue
                if cut.blocks:
                    reached -= {node for node in reached - {observer} if cut.blocks(observer, node)}
                    continue
                if observer in cut.sources:
                    reached -= cut.targets
                if observer in cut.targets:
                    reached -= cut.sources
            self._reaches[observer, moment] = 2 * len(reached) >= len(self._running)
        return self._reaches[observer, moment]
