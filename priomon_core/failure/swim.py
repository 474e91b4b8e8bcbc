"""The default failure detector, and the interface for writing another one.

It follows SWIM (Das, Gupta and Motivala, 2002) and Lifeguard (Dadgar et al., 2017). The message
that starts a gossip exchange serves as the ping, and the partner's answer as the ack (answers.py).
As long as no ack arrives, a probe goes through these steps:

1. After half of the timeout, ping again, because a datagram was probably lost.
2. After the whole timeout, ping again and ask some random *helpers* to ping too. The target replies
   to the helpers, and also to the prober if it knows its address.
3. Repeat step 2 twice with new helpers. This happens in the first half of the remaining period,
   because a reply via a helper takes three or four hops.
4. At the end of the period, suspect the target.

Neither a one-way link nor a few lost datagrams therefore cause a suspicion. At 20% packet loss, one
probe in 550,000 causes a false suspicion, and more do if replies take longer than a quarter of the
period.

Each helper acks the request at once. If most do not, the problem is probably local, and the node
lengthens its timeouts (`Awareness`).

Over a long or slow path, a reply may take seconds. The timeouts then grow with the response time
that congestion/timeouts.py expects. If the cause is a queue, more pings would only lengthen it, so
only one helper is asked at a time, and each step waits for room in congestion/budget.py.

Any class with the methods of `Detector` can replace `Swim`. A detector only decides which nodes to
suspect. liveness.py decides what follows from a suspicion, and detection.py sends the messages.
"""

from __future__ import annotations

from typing import Protocol

from priomon_core.config import NEVER, DetectionSettings
from priomon_core.congestion import Congestion
from priomon_core.failure.dropouts import Dropouts
from priomon_core.state.replica import Replica

MAX_AWARENESS_SCORE = 8  # as in Lifeguard: timeouts grow at most ninefold
INDIRECT_ROUNDS = 3  # how often helpers are asked during one probe
SLOW_PROBE_FACTOR = 5  # on a slow link, a probe lasts this many expected response times


class DetectorActions(Protocol):
    """The actions that are available to a detector. Nodes are identified by their keys."""

    awareness: Awareness
    """This node's estimate of its own health."""
    replica: Replica
    """This node's copy of the state of all nodes."""

    def members(self) -> dict[int, int]:
        """Return the latest version of each other node that has published, by its key."""

    def send_heartbeat(self, now: int) -> None:
        """Publish a new version, unless this node has done so within the setting `heartbeat`."""

    def ping(self, key: int) -> None:
        """Send a ping to a node."""

    def ask(self, helper: int, target: int) -> None:
        """Ask the node `helper` to ping `target`."""

    def helpers(self, target: int, count: int) -> list[int]:
        """Return up to `count` random live nodes that can be asked to ping `target`."""

    def accuse(self, key: int, now: int, rule: str) -> None:
        """Suspect a node. `rule` is the reason that users will read."""

    def condemn(self, key: int, now: int, rule: str) -> None:
        """Declare a node dead without suspecting it first."""


class Detector(Protocol):
    """A failure detector, created as `YourClass(actions, settings, period)`. Times are in ns."""

    probes: bool
    """Whether the partner of an exchange must reply even if it has nothing to send."""
    deadline: int
    """The latest time at which `wake` must be called."""

    def contacted(self, key: int, now: int) -> None:
        """Handle the start of an exchange with a node."""

    def heard(self, key: int, now: int) -> None:
        """Handle a message from a node, or an indirect ack for it."""

    def wake(self, now: int) -> None:
        """Act on timeouts. This is called once per round, and at `deadline`."""

    def stalled(self, late: int) -> None:
        """Handle a pause of this process for `late` ns, during which it could not see replies."""


class Awareness:
    """Lifeguard's local health score, from 0 (healthy) to `MAX_AWARENESS_SCORE`.

    A node whose probes fail while those of others succeed probably has a problem itself, so it
    waits longer before it suspects others.
    """

    def __init__(self) -> None:
        self.score = 0

    def improve(self) -> None:
        """Record a successful probe."""
        if self.score:
            self.score -= 1

    def worsen(self, by: int = 1) -> None:
        """Record a sign of a local problem: a late timer, being suspected, or silent helpers."""
        self.score = min(self.score + by, MAX_AWARENESS_SCORE)

    def scale(self, timeout: int) -> int:
        """Return a timeout multiplied by the health score plus one."""
        return timeout * (self.score + 1)


class Probe:
    """A probe that has not been answered yet. All times are in ns.

    Attributes:
        ping_at: The time of the next ping.
        ask_at: From this time on, each ping also goes through helpers.
        expires_at: The time at which the target is suspected.
        pings, rounds: The number of direct pings, and of rounds of indirect ones.
        helpers: The nodes that were asked, with True for those that have replied.
    """

    def __init__(self, ping_at: int, ask_at: int, expires_at: int, began_at: int = 0) -> None:
        self.began_at = began_at
        self.ping_at = ping_at
        self.ask_at = ask_at
        self.expires_at = expires_at
        self.pings = 1
        self.rounds = 0
        self.is_slow = False
        self.helpers: dict[int, bool] = {}

    def slow_down(self, answer_time: int) -> None:
        """Postpone the remaining steps to allow for replies that take `answer_time`."""
        self.ask_at = max(self.ask_at, self.began_at + 2 * answer_time)
        self.ping_at = max(self.ping_at, self.ask_at)
        self.expires_at = max(self.expires_at, self.began_at + SLOW_PROBE_FACTOR * answer_time)

    def postpone(self, by: int) -> None:
        """Postpone the remaining steps."""
        self.ping_at += by
        self.ask_at += by
        self.expires_at += by


class Swim:
    """The SWIM `Detector`, with Lifeguard's local health."""

    probes = True

    def __init__(self, means: DetectorActions, settings: DetectionSettings, period: int) -> None:
        self.deadline = NEVER
        self.congestion: Congestion | None = None  # set by detection.py
        self._dropouts: Dropouts | None = None  # likewise
        self._resumed_at = NEVER  # likewise, at the end of a stall
        self._actions = means
        self._ack_timeout = settings.probe_timeout
        self._probe_duration = max(period, 2 * settings.probe_timeout)
        self._helper_count = settings.indirect_probes
        self._open: dict[int, Probe] = {}

    def contacted(self, key: int, now: int) -> None:
        """Start a probe of a node, unless one is already open."""
        if key in self._open:
            return
        timeout = self._actions.awareness.scale(self._ack_timeout)
        # An unhealthy node is late by seconds, however long its period is.
        duration = self._probe_duration + 2 * (timeout - self._ack_timeout)
        probe = Probe(now + timeout // 2, now + timeout, now + duration, now)
        self._open[key] = probe
        self.deadline = min(self.deadline, probe.ping_at)

    def _awaits(self, key: int) -> bool:
        """Return whether an answer from a node can affect an open probe."""
        if self.deadline == NEVER:
            return False
        for probe in self._open.values():
            if key in probe.helpers:
                return True
        return key in self._open or type(self) is not Swim  # a subclass may use any answer

    def _list_replies(self, key: int) -> list[bool] | None:
        """Return whether each helper of a probe has replied, or None if no probe is open."""
        probe = self._open.get(key)
        return None if probe is None else list(probe.helpers.values())

    def heard(self, key: int, now: int) -> None:
        """Close the probe of a node that replied, and mark it as a responsive helper in others."""
        if self.deadline == NEVER:  # no probe is open
            return
        if self._open.pop(key, None) is not None:
            self._actions.awareness.improve()
            if not self._open:
                self.deadline = NEVER
        for probe in self._open.values():
            if key in probe.helpers:
                probe.helpers[key] = True

    def wake(self, now: int) -> None:
        """Take the next step of every probe that is due."""
        if now < self.deadline:
            return
        self.deadline = NEVER
        for key, probe in list(self._open.items()):
            if now >= probe.ping_at and self.congestion is not None:
                self.congestion.note_trouble(now)
                answer_time = self.congestion.answer_time(key, now)
                if 2 * answer_time > self._ack_timeout:
                    probe.slow_down(answer_time)
                    probe.is_slow = self.congestion.is_congested(key, now)
                is_waiting = probe.rounds < INDIRECT_ROUNDS and self.congestion.is_active
                if is_waiting and not self.congestion.has_room_to_probe(key, now):
                    probe.postpone(self._probe_duration)  # an unsent ping proves nothing
            if now >= probe.expires_at:
                del self._open[key]
                self._fail(key, probe, now)
                continue
            if now >= probe.ping_at:
                self._retry(key, probe, now)
            self.deadline = min(self.deadline, probe.ping_at)

    def stalled(self, late: int) -> None:
        """Postpone the open probes, because a node that keeps stalling may be the only watcher."""
        for probe in self._open.values():
            # A message that waited in the socket may have opened the probe after the stall.
            probe.postpone(min(late, self._resumed_at - probe.began_at) + self._ack_timeout)
        self.deadline = min([probe.ping_at for probe in self._open.values()], default=NEVER)

    def _retry(self, key: int, probe: Probe, now: int) -> None:
        """Ping a node again and, after the timeout, ask helpers to do the same."""
        # After the timeout, an echo takes the place of one ping, to show whether the path is slow.
        congestion = self.congestion if now >= probe.ask_at and not probe.rounds else None
        if congestion is None or not congestion.measure_late_peer(key, now):
            self._actions.ping(key)
        probe.pings += 1
        if now < probe.ask_at:
            probe.ping_at = probe.ask_at
            return
        probe.rounds += 1
        if probe.rounds < INDIRECT_ROUNDS:
            # Space the rounds evenly, and leave two intervals for the replies to the last one.
            intervals_left = INDIRECT_ROUNDS - probe.rounds + 2
            probe.ping_at = now + (probe.expires_at - now) // intervals_left
        else:
            probe.ping_at = probe.expires_at
        count = self._helper_count
        if probe.is_slow:
            count = min(count, 1)
        for helper in self._actions.helpers(key, count):
            probe.helpers.setdefault(helper, False)
            self._actions.ask(helper, key)

    def _fail(self, key: int, probe: Probe, now: int) -> None:
        """Suspect the target of an expired probe, unless a local problem explains the failure."""
        if not probe.rounds:
            return  # this node woke too late to ask helpers
        if self.congestion is not None and self.congestion.may_be_stuck(key, now):
            if self.congestion.is_unusually_slow(key):
                self.contacted(key, now)  # the rotation spares it, and would take minutes to return
            return
        dropouts = self._dropouts
        if dropouts is not None and dropouts.explains_failure(key, probe.began_at, now):
            return
        asked = len(probe.helpers)
        reached = sum(probe.helpers.values())
        if 2 * reached <= asked:
            self._actions.awareness.worsen()
        rule = (
            f"no answer to {probe.pings} pings, "
            f"nor through helpers ({asked} asked, {reached} reached)"
        )
        self._actions.accuse(key, now, rule)
