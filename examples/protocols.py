"""Five protocols from the literature, for the simulator. Run one with:

python -m priomon_sim scenarios/quick.yaml --set gossip.strategy=examples.protocols:Push
"""

from __future__ import annotations

from collections.abc import Sequence
from typing import Any, ClassVar

from priomon_sim.protocol import Protocol  # sim.Protocol, after `import priomon_sim as sim`


class Push(Protocol):
    """Infect and die: forward each new update once, to three neighbours, for up to ten hops."""

    def begin(self, peers: Sequence[int]) -> None:
        """Do nothing, because this protocol has no rounds."""

    def published(self, now: int) -> None:
        """Start spreading this node's new values."""
        self.spread([self.me], 10)

    def pushed(self, peer: int, nodes: Sequence[int], news: Sequence[int], note: Any) -> None:
        """Forward the values that were new. The note is the number of hops left."""
        if news and note > 1:
            self.spread(news, note - 1)

    def spread(self, nodes: Sequence[int], hops: int) -> None:
        """Push the values of `nodes` to three random neighbours."""
        for peer in self.random.sample(self.neighbours, 3):
            self.push(peer, nodes, note=hops, size=1)


class Feedback(Protocol):
    """Rumour mongering with feedback and a coin (Demers et al. 1987).

    A node that pushes an update to a peer that already has it stops spreading it with probability
    1/2.
    """

    def __init__(self, *arguments: Any) -> None:
        super().__init__(*arguments)
        self.hot: set[int] = set()

    def published(self, now: int) -> None:
        """Mark this node's new values as hot."""
        self.hot.add(self.me)

    def begin(self, peers: Sequence[int]) -> None:
        """Push all hot updates."""
        if self.hot:
            for peer in peers:
                self.push(peer, sorted(self.hot))

    def pushed(self, peer: int, nodes: Sequence[int], news: Sequence[int], note: Any) -> None:
        """Mark the new updates as hot, and report the others to the sender."""
        self.hot.update(news)
        known = set(nodes) - set(news)
        if known:
            self.send(peer, known, size=20 + 4 * len(known))

    def received(self, peer: int, message: Any) -> None:
        """Toss a coin for each update that the peer already had."""
        for node in sorted(message):
            if self.random.random() < 0.5:
                self.hot.discard(node)


class Views(Protocol):
    """Push-pull with partial views: each node knows six peers, and swaps three in every round."""

    view: Sequence[int] = ()

    def begin(self, peers: Sequence[int]) -> None:
        """Gossip with a random peer from the view, and swap part of the view with it."""
        self.view = self.view or self.neighbours[:6]
        peer = self.random.choice(self.view)
        self.ask(peer)
        self.offer(peer, True)

    def offer(self, peer: int, wants_answer: bool) -> None:
        """Send a peer three random entries of the view."""
        entries = self.random.sample(self.view, min(3, len(self.view)))
        self.send(peer, (entries, wants_answer), size=20 + 6 * len(entries))

    def received(self, peer: int, message: Any) -> None:
        """Choose a new view from the old one and the peer's entries."""
        others, wants_answer = message
        pool = sorted({peer, *others, *self.view} - {self.me})
        self.view = self.random.sample(pool, min(6, len(pool)))
        if wants_answer:
            self.offer(peer, False)

    def asked(self, peer: int, known: Any) -> None:
        """Exchange updates in both directions."""
        self.tell(peer, known)
        self.fetch(peer, known)


class Median(Protocol):
    """The median rule for consensus (Doerr et al. 2011).

    In each round, a node adopts the median of its own value and those of two random neighbours.
    """

    values: ClassVar[dict[int, float]] = {}  # by node, for inspection after a run

    def begin(self, peers: Sequence[int]) -> None:
        """Ask two neighbours for their values."""
        self.values.setdefault(self.me, self.measured["cpu"])
        self.answers: list[float] = []
        for peer in self.random.sample(self.neighbours, 2):
            self.send(peer, None, size=8)

    def received(self, peer: int, message: Any) -> None:
        """Answer a request, or adopt the median once both answers are in."""
        if message is None:
            self.send(peer, self.values.setdefault(self.me, self.measured["cpu"]), size=16)
            return
        self.answers.append(message)
        if len(self.answers) == 2:
            self.values[self.me] = sorted([self.values[self.me], *self.answers])[1]


class PushSum(Protocol):
    """Push-sum (Kempe, Dobra and Gehrke 2003): every node estimates the mean of all values.

    The estimates converge to the true mean only if no message is lost.
    """

    means: ClassVar[dict[int, float]] = {}  # each node's estimate, for inspection after a run
    sum = 0.0
    weight = 0.0

    def begin(self, peers: Sequence[int]) -> None:
        """Send half of the sum and half of the weight to a random neighbour."""
        self.start_once()
        self.sum /= 2
        self.weight /= 2
        self.send(self.random.choice(self.neighbours), (self.sum, self.weight), size=24)
        self.means[self.me] = self.sum / self.weight

    def received(self, peer: int, message: Any) -> None:
        """Add a neighbour's share of the sum and the weight."""
        self.start_once()
        self.sum += message[0]
        self.weight += message[1]

    def start_once(self) -> None:
        """Take this node's own value, at its first round or its first message."""
        if not self.weight:
            self.sum = self.measured["cpu"]
            self.weight = 1.0
