"""Five protocols from the literature, for the simulator. Run one with:

python -m priomon_sim scenarios/quick.yaml --set gossip.strategy=examples.protocols:Push
"""

from __future__ import annotations

from collections.abc import Sequence
from typing import Any, ClassVar

from priomon_sim.protocol import Protocol  # sim.Protocol, after `import priomon_sim as sim`


class Push(Protocol):
    """Infect and die: whoever hears something new tells three others, once, and at most ten hops
    from its origin.
    """

    def begin(self, peers: Sequence[int]) -> None:
        """Nothing happens in rounds."""

    def published(self, now: int) -> None:
        """This node has something new itself."""
        self.spread([self.me], 10)

    def pushed(self, peer: int, nodes: Sequence[int], news: Sequence[int], note: Any) -> None:
        """Pass on what was new."""
        if news and note > 1:
            self.spread(news, note - 1)

    def spread(self, nodes: Sequence[int], hops: int) -> None:
        """Tell three neighbours."""
        for peer in self.random.sample(self.neighbours, 3):
            self.push(peer, nodes, note=hops, size=1)


class Feedback(Protocol):
    """Rumour mongering with feedback and a coin (Demers et al. 1987): who tells a peer what that
    knew loses interest, by a coin.
    """

    def __init__(self, *arguments: Any) -> None:
        super().__init__(*arguments)
        self.hot: set[int] = set()

    def published(self, now: int) -> None:
        """What is new is hot."""
        self.hot.add(self.me)

    def begin(self, peers: Sequence[int]) -> None:
        """Push what is hot."""
        for peer in peers if self.hot else ():
            self.push(peer, sorted(self.hot))

    def pushed(self, peer: int, nodes: Sequence[int], news: Sequence[int], note: Any) -> None:
        """What was new becomes hot; the peer hears of the rest."""
        self.hot |= {*news}
        if known := {*nodes} - {*news}:
            self.send(peer, known, size=20 + 4 * len(known))

    def received(self, peer: int, message: Any) -> None:
        """The peer knew these."""
        self.hot -= {node for node in sorted(message) if self.random.random() < 0.5}


class Views(Protocol):
    """Push-pull with partial views: each node knows six others, and exchanges three of them with
    one of them in every round.
    """

    view: Sequence[int] = ()

    def begin(self, peers: Sequence[int]) -> None:
        """Gossip with somebody in the view, and exchange a part of it."""
        self.view = self.view or self.neighbours[:6]
        peer = self.random.choice(self.view)
        self.ask(peer)
        self.offer(peer, True)

    def offer(self, peer: int, wants_answer: bool) -> None:
        """Send three nodes of the view."""
        some = self.random.sample(self.view, min(3, len(self.view)))
        self.send(peer, (some, wants_answer), size=20 + 6 * len(some))

    def received(self, peer: int, message: Any) -> None:
        """Choose a new view from both."""
        others, wants_answer = message
        pool = sorted({peer, *others, *self.view} - {self.me})
        self.view = self.random.sample(pool, min(6, len(pool)))
        if wants_answer:
            self.offer(peer, False)

    def asked(self, peer: int, known: Any) -> None:
        """Exchange what is new."""
        self.tell(peer, known)
        self.fetch(peer, known)


class Median(Protocol):
    """The median rule (Doerr et al. 2011): take the median of one's own value and those of two
    others until all agree on one.
    """

    values: ClassVar[dict[int, float]] = {}  # of all nodes, to look at after a run

    def begin(self, peers: Sequence[int]) -> None:
        """Ask two others."""
        self.values.setdefault(self.me, self.measured["cpu"])
        self.answers: list[float] = []
        for peer in self.random.sample(self.neighbours, 2):
            self.send(peer, None, size=8)

    def received(self, peer: int, message: Any) -> None:
        """Answer a question, or take an answer."""
        if message is None:
            self.send(peer, self.values.setdefault(self.me, self.measured["cpu"]), size=16)
            return
        self.answers.append(message)
        if len(self.answers) == 2:
            self.values[self.me] = sorted([self.values[self.me], *self.answers])[1]


class PushSum(Protocol):
    """Push-sum (Kempe, Dobra and Gehrke 2003): all nodes come to know the mean of their values, as
    long as no message is lost.
    """

    means: ClassVar[dict[int, float]] = {}  # as each node estimates them, to look at after a run
    sum, weight = 0.0, 0.0

    def begin(self, peers: Sequence[int]) -> None:
        """Give half of one's sum and weight away."""
        if not self.weight:
            self.sum, self.weight = self.sum + self.measured["cpu"], 1.0
        self.sum, self.weight = self.sum / 2, self.weight / 2
        self.send(self.random.choice(self.neighbours), (self.sum, self.weight), size=24)
        self.means[self.me] = self.sum / self.weight

    def received(self, peer: int, message: Any) -> None:
        """Add what somebody gave."""
        if not self.weight:  # this node's first round is still to come
            self.sum, self.weight = self.measured["cpu"], 1.0
        self.sum, self.weight = self.sum + message[0], self.weight + message[1]
