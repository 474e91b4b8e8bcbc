"""Probes with every exchange, and asks others before it suspects (SWIM: Das, Gupta, Motivala 2002;
Lifeguard: Dadgar et al. 2017).

The digest that begins an exchange is the ping, and whatever comes from the partner is the ack. If
nothing has come within half of the time-out, a datagram was probably lost, and the partner is
pinged again. After the whole time-out it is pinged once more, and some helpers are asked to ping it
too. The partner answers the helpers and, if it knows the address, also the node that asks. All this
is repeated twice with newly drawn helpers, within the first half of what is left of the period,
because an answer over a helper needs three or four hops. So neither a one-way link nor the loss of
a few datagrams causes a suspicion: at 20 % loss one probe in 550,000 does, and more where answers
take longer than a quarter of the period. If nothing has come by the end of the period, the partner
is suspected.

A helper confirms at once that it was reached. If most do not, the trouble is probably on this side,
and the node uses longer time-outs from then on (`Awareness`).

On a slow line an answer may take seconds, and repeated pings would only lengthen the queue. So the
time-outs grow with the time that congestion.py expects an answer to take, and only one helper is
asked at a time.

Any class with the methods of `Detector` may take the place of `Swim`. A detector only says whom to
suspect. `Membership` decides what follows from a suspicion, and `Watch` whom to contact and how
messages travel.
"""

from __future__ import annotations

from typing import Protocol

from priomon_core.config import NEVER, DetectionSettings
from priomon_core.congestion import Congestion
from priomon_core.replica import Replica


class Means(Protocol):
    """What a detector may do. Nodes are named by the keys of their origins."""

    awareness: Awareness
    replica: Replica
    """What this node knows of all others."""

    def ping(self, key: int) -> None:
        """Ask a node directly whether it is there."""
        ...

    def ask(self, helper: int, target: int) -> None:
        """Ask the node `helper` to probe `target`."""
        ...

    def helpers(self, target: int, count: int) -> list[int]:
        """Up to `count` live nodes, at random, that may be asked about `target`."""
        ...

    def accuse(self, key: int, now: int, rule: str) -> None:
        """Suspect a node; `rule` says why, in plain words."""
        ...

    def condemn(self, key: int, now: int, rule: str) -> None:
        """Consider a node dead at once."""
        ...


class Detector(Protocol):
    """Finds out whom to suspect. All times are in ns. A node makes its detector as `Mine(means,
    settings, period)`.

    `probes` says whether partners of an exchange must answer in any case, `deadline` when `wake`
    has to be called at the latest.
    """

    probes: bool
    deadline: int

    def contacted(self, key: int, now: int) -> None:
        """An exchange with a node has begun."""
        ...

    def heard(self, key: int, now: int) -> None:
        """A message came from a node, or another node reports that it has just heard it."""
        ...

    def wake(self, now: int) -> None:
        """Time has passed. Called once a round, and when `deadline` has come."""
        ...

    def stalled(self, late: int) -> None:
        """This node itself did not run for `late` ns, so what it did not hear in that time says
        nothing about others.
        """
        ...


MAX_AWARENESS_SCORE = 8  # as in Lifeguard: time-outs grow at most ninefold


class Awareness:
    """How far a node trusts its own judgement, from 0 (healthy) to `MAX_AWARENESS_SCORE`: the local
    health of Lifeguard.

    A node whose probes fail while those of others succeed is probably in trouble itself. It then
    waits longer before it judges others.
    """

    def __init__(self) -> None:
        self.score = 0

    def improve(self) -> None:
        """A probe was answered."""
        if self.score:
            self.score -= 1

    def worsen(self, by: int = 1) -> None:
        """Something happened that is rare on a healthy node: a late timer, a suspicion against
        itself, helpers that do not answer.
        """
        self.score = min(self.score + by, MAX_AWARENESS_SCORE)

    def scale(self, timeout: int) -> int:
        """The time-out (ns) that this node should use now instead of `timeout`."""
        return timeout * (self.score + 1)


INDIRECT_ROUNDS = 3  # how often others are asked about one probe
SLOW_PROBE_FACTOR = 5  # on a slow line, a probe lasts so many times as long as an answer may take


class Probe:
    """An open probe: when its target is pinged next, from when on others are asked too, and when it
    is judged.

    `pings` counts those sent, `rounds` how often others were asked. `helpers` are the nodes asked,
    with True for those heard since.
    """

    def __init__(self, ping_at: int, ask_at: int, judge_at: int, began_at: int = 0) -> None:
        self.began_at = began_at
        self.ping_at = ping_at
        self.ask_at = ask_at
        self.expires_at = judge_at
        self.pings = 1
        self.rounds = 0
        self.is_slow = False
        self.helpers: dict[int, bool] = {}

    def slow_down(self, answer_time: int) -> None:
        """Postpone the next steps as far as needed for answers that take `answer_time` ns."""
        self.is_slow = True
        self.ask_at = max(self.ask_at, self.began_at + 2 * answer_time)
        self.ping_at = max(self.ping_at, self.ask_at)
        self.expires_at = max(self.expires_at, self.began_at + SLOW_PROBE_FACTOR * answer_time)


class Swim:
    """See the top of this file. A `Detector`."""

    probes = True

    def __init__(self, means: Means, settings: DetectionSettings, period: int) -> None:
        self._means = means
        self._timeout = settings.probe_timeout
        self._patience = max(period, 2 * settings.probe_timeout)
        self._helpers = settings.indirect_probes
        self._open: dict[int, Probe] = {}
        self.deadline = NEVER
        self.congestion: Congestion | None = None  # set by the watch

    def contacted(self, key: int, now: int) -> None:
        """See `Detector.contacted`. An open probe of the same node continues."""
        if key not in self._open:
            scale = self._means.awareness.scale
            timeout = scale(self._timeout)
            probe = self._open[key] = Probe(
                now + timeout // 2, now + timeout, now + scale(self._patience), now
            )
            self.deadline = min(self.deadline, probe.ping_at)

    def heard(self, key: int, now: int) -> None:
        """See `Detector.heard`."""
        if self.deadline != NEVER:  # else no probe is open
            if self._open.pop(key, None) is not None:
                self._means.awareness.improve()
                if not self._open:
                    self.deadline = NEVER
            for probe in self._open.values():
                if key in probe.helpers:
                    probe.helpers[key] = True

    def wake(self, now: int) -> None:
        """See `Detector.wake`."""
        if now < self.deadline:
            return
        self.deadline = NEVER
        for key, probe in list(self._open.items()):
            if now >= probe.ping_at and self.congestion is not None:
                self.congestion.note_trouble(now)
                answer_time = self.congestion.answer_time(key, now)
                if 2 * answer_time > self._timeout:
                    probe.slow_down(answer_time)
            if now >= probe.expires_at:
                del self._open[key]
                self._judge(key, probe, now)
                continue
            if now >= probe.ping_at:
                self._repeat(key, probe, now)
            self.deadline = min(self.deadline, probe.ping_at)

    def _repeat(self, key: int, probe: Probe, now: int) -> None:
        """Ping a node again and, once the time-out is over, ask others to do so too."""
        self._means.ping(key)
        probe.pings += 1
        if now < probe.ask_at:
            probe.ping_at = probe.ask_at
            return
        probe.rounds += 1
        probe.ping_at = (
            now + (probe.expires_at - now) // (INDIRECT_ROUNDS + 2 - probe.rounds)
            if probe.rounds < INDIRECT_ROUNDS
            else probe.expires_at
        )
        for helper in self._means.helpers(
            key, min(self._helpers, 1) if probe.is_slow else self._helpers
        ):
            probe.helpers.setdefault(helper, False)
            self._means.ask(helper, key)

    def _judge(self, key: int, probe: Probe, now: int) -> None:
        if not probe.rounds:  # this node woke too late to ask others, so the silence proves nothing
            return
        # The answers may be stuck in this node's own queue.
        if self.congestion is not None and self.congestion.is_blocked(now):
            return
        reached, asked = sum(probe.helpers.values()), len(probe.helpers)
        if 2 * reached <= asked:
            self._means.awareness.worsen()
        self._means.accuse(
            key,
            now,
            (
                f"no answer to {probe.pings} pings, nor through helpers ({asked} asked, "
                f"{reached} reached)"
            ),
        )

    def stalled(self, late: int) -> None:
        """See `Detector.stalled`."""
        self._open.clear()
        self.deadline = NEVER
