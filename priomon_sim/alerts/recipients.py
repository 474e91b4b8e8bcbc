"""Judges the notifications of a simulated cluster by what really happened.

An outage starts when the majority loses contact with a node. Recipients should get one "down"
notification in time, and one "resolved" notification. While no majority is left, as after a power
failure or the death of the only hub, nobody may report others as down. A node that still runs must
then say that it is cut off.
"""

from collections import Counter
from collections.abc import Sequence
from dataclasses import dataclass, field
from typing import NamedTuple

from priomon_core.alerting.episodes import RESOLVE_DELAY_NS
from priomon_core.alerting.incidents import CUT_OFF, DOWN, rule_of
from priomon_core.config import SECOND
from priomon_core.failure.dropouts import MAX_WAIT_NS, WAIT_INTERVALS

Change = tuple[str, bool]  # an incident's key, and whether it fires

# Expectations, at a period of 1 s and without data budgets
DETECTION_GRACE_NS = 8 * SECOND  # a notification may be this far behind the truth
NOTIFY_DEADLINE_NS = 30 * SECOND
OUTAGE_NOTIFY_DEADLINE_NS = 240 * SECOND  # for a node that stays down after the outage
SETTLE_NS = 60 * SECOND  # a node counts as healthy this long after its last fault
DEADLINE_INTERVALS = 4  # the send intervals in which a metered node is missed, and cannot refute

# The keys of `AlertingResult.counts` are part of the JSON output.
FLAWS = {
    "lost": "never sent",
    "false": "false",
    "twice": "sent twice",
    "twice, unnoted": "sent twice because the sender crashed or was cut off",
}
FALSE_DEATHS = "buried alive"


class Deadlines(NamedTuple):
    """The times (ns) that the recipients allow."""

    grace: int = DETECTION_GRACE_NS
    notify: int = NOTIFY_DEADLINE_NS
    after_outage: int = OUTAGE_NOTIFY_DEADLINE_NS
    cut_off: int = 2 * NOTIFY_DEADLINE_NS

    @classmethod
    def of_fleet(cls, period: int, interval: int) -> Deadlines:
        """Return the deadlines for a gossip period, and the longest send interval of a budget."""
        periods = max(period / SECOND, 1)
        notify = round(NOTIFY_DEADLINE_NS * periods) + DEADLINE_INTERVALS * interval
        return cls(
            round(DETECTION_GRACE_NS * periods) + interval,
            notify,
            OUTAGE_NOTIFY_DEADLINE_NS + notify - NOTIFY_DEADLINE_NS,
            2 * notify + min(WAIT_INTERVALS * interval, MAX_WAIT_NS),
        )


class Flaw(NamedTuple):
    """A wrong or missing notification about `name`. `kind` is a key of `AlertingResult.counts`."""

    kind: str
    name: str
    at: int


class Outage(NamedTuple):
    """A time (ns) in which `name` was unreachable, and whether it should have been reported."""

    name: str
    start: int
    end: int
    is_overdue: bool


@dataclass
class AlertingResult:
    """The outcome of one or more runs. Delays are seconds from an incident to its notification."""

    delays: list[float] = field(default_factory=list)  # excluding incidents from the power outage
    first_try_delays: list[float] = field(default_factory=list)  # sent on the first attempt
    outage_delays: list[float] = field(default_factory=list)  # for nodes lost in the outage
    # The longest time for which a node showed the cluster as healthy while a node was missing.
    max_false_ok_seconds: float = 0.0
    # Counts of "messages", of `FALSE_DEATHS`, and of each key of `FLAWS`. For "resolved"
    # notifications, that key has the prefix "end ".
    counts: Counter[str] = field(default_factory=Counter)
    findings: list[str] = field(default_factory=list)  # the seed, time and node of each flaw

    def add(self, other: AlertingResult) -> None:
        """Merge the outcome of other runs into this one."""
        self.delays += other.delays
        self.first_try_delays += other.first_try_delays
        self.outage_delays += other.outage_delays
        self.max_false_ok_seconds = max(self.max_false_ok_seconds, other.max_false_ok_seconds)
        self.counts += other.counts
        self.findings += other.findings


class Recipients:
    """Simulated recipients that compare alert notifications with the real faults.

    Times are in ns. `unreported` lists the outages that ended without a notification.
    """

    def __init__(self, seed: int, deadlines: Deadlines | None = None) -> None:
        self.result = AlertingResult()
        self.flaws: list[Flaw] = []
        self.unreported: list[Outage] = []
        self.deadlines = deadlines or Deadlines()
        self.has_majority = True
        self._untold_collapse: tuple[str, int] | None = None  # see `majority_lost`
        self._seed = seed
        # By node name.
        self._unreachable_since: dict[str, int] = {}
        self._returned_at: dict[str, int] = {}
        self._reported_down: set[str] = set()
        self._reported_at: dict[str, int] = {}
        self._down_reports: Counter[str] = Counter()
        self._lost_in_outage: set[str] = set()
        self._down_before_outage: set[str] = set()  # these may be reported until they return
        self._left_gracefully: set[str] = set()
        self._returned: set[str] = set()  # since the last message about the end of an outage
        # By incident.
        self._firing: set[str] = set()  # of the rules other than `down`
        self._unrecorded: set[str] = set()  # the sender could not record whether it was sent
        self._retried: set[str] = set()  # an attempt failed, or may have failed

    def node_lost(
        self, name: str, now: int, in_outage: bool = False, graceful: bool = False
    ) -> None:
        """Record that a node has become unreachable.

        `in_outage` means that the node did not come back after the power outage. `graceful` means
        that the cluster last saw the node leave gracefully, in which case a notification is
        optional.
        """
        if not (self.has_majority or in_outage):
            self._down_before_outage.add(name)
            return
        if in_outage and name not in self._unreachable_since:
            self._lost_in_outage.add(name)
        if graceful:
            self._left_gracefully.add(name)
        self._unreachable_since.setdefault(name, now)

    def power_failed(self) -> None:
        """Record a power outage of all nodes, and stop expecting the notifications not yet sent."""
        for name in self._unreachable_since.keys() - self._reported_down:
            del self._unreachable_since[name]
            self._down_before_outage.add(name)
        # A failed notification is retried after the outage, and is true until its node has booted.
        self._down_before_outage |= {incident.partition(" ")[2] for incident in self._retried}

    def majority_lost(self, cause: str, now: int) -> None:
        """Record that no majority is left. A running node should say so, if `cause` names one."""
        self.power_failed()
        self.has_majority = False
        self._untold_collapse = (cause, now) if cause else None

    def majority_returned(self, now: int) -> None:
        """Record that there is a majority again, and check that its loss was reported."""
        if self._untold_collapse is not None:
            self._note_unreported(*self._untold_collapse, now, self.deadlines.cut_off)
        self.has_majority, self._untold_collapse = True, None

    def _note_unreported(self, name: str, since: int, now: int, deadline: int) -> None:
        self.unreported.append(Outage(name, since, now, now - since > deadline))
        if now - since > deadline:
            self._add_flaw("lost", name, since)

    def _note_late_report(self, name: str) -> None:
        """Take a node's last outage off the list, because it was reported after its end."""
        ended = name, self._returned_at.get(name)
        self.unreported = [each for each in self.unreported if (each.name, each.end) != ended]

    def is_reported(self, name: str) -> bool:
        """Return whether the recipients believe that a node is down."""
        return name in self._reported_down

    def node_returned(self, name: str, now: int) -> None:
        """Record that a node is reachable again, and check that its absence was reported."""
        since = self._unreachable_since.pop(name, now)  # an upgraded node was never lost
        self._returned_at[name] = now
        self._returned.add(name)
        deadlines = self.deadlines
        deadline = deadlines.after_outage if name in self._lost_in_outage else deadlines.notify
        needs_report = name not in self._reported_down and name not in self._left_gracefully
        if needs_report and now > since:
            self._note_unreported(name, since, now, deadline)
        self._lost_in_outage.discard(name)
        self._down_before_outage.discard(name)
        self._left_gracefully.discard(name)

    def finish(self, now: int) -> None:
        """Check for notifications that are still missing at the end of the run."""
        if not self.has_majority:
            self.majority_returned(now)
            return
        # A sender's resolve delay starts over when it restarts, so count from the last restart.
        quiet_for = now - max(self._returned_at.values(), default=0)
        for name in sorted(self._reported_down - self._unreachable_since.keys()):
            resolve_delay = RESOLVE_DELAY_NS << (self._down_reports[name] - 1)  # doubles each time
            if quiet_for > resolve_delay + self.deadlines.notify:
                self._add_flaw("end lost", name, self._returned_at.get(name, 0))
        for name in list(self._unreachable_since):
            self.node_returned(name, now)

    def receive(self, changes: Sequence[Change], now: int, unrecorded: bool = False) -> None:
        """Check a delivered notification against the real faults.

        `unrecorded` means that the sender is cut off from the majority of the nodes, or was until
        a moment ago, and therefore cannot share or receive the record of the notification.
        """
        self.result.counts["messages"] += 1
        for incident, firing in changes:
            if rule_of(incident) == DOWN:
                self._check_change(incident, firing, now, unrecorded)
            else:
                self._check_other_change(incident, firing, now, unrecorded)
            if unrecorded:
                self._unrecorded.add(incident)

    def receive_summary(self, changes: Sequence[Change], now: int = 0) -> None:
        """Check a message about outages that ended before they could be reported."""
        self.result.counts["messages"] += 1
        for incident, _ in changes:
            if rule_of(incident) == DOWN:
                name = incident.partition(" ")[2]
                were_down = self._returned, self._unreachable_since, self._down_before_outage
                if not any(name in each for each in (*were_down, self._reported_down)):
                    self._add_flaw("false", name, now)
                self._reported_down.discard(name)
                self._returned.discard(name)
                self._note_late_report(name)

    def send_failed(self, changes: Sequence[Change], unrecorded: bool) -> None:
        """Record a failed attempt to send a notification about `changes`.

        `unrecorded` means that the sender crashed or was cut off, and could not share the outcome.
        """
        incidents = {incident for incident, _ in changes}
        self._retried |= incidents
        if unrecorded:
            self._unrecorded |= incidents

    def _check_change(self, incident: str, firing: bool, now: int, is_cut_off: bool) -> None:
        name = incident.partition(" ")[2]
        since = self._unreachable_since.get(name)
        if firing and self._has_failed_again(name):
            self._reported_down.discard(name)  # the new outage has overtaken the resolution
        if firing == (name in self._reported_down):
            self._add_duplicate(incident, name, firing, now, is_cut_off)
        elif since is None:
            is_up = name not in self._down_before_outage
            if firing and is_up and now - self._returned_at.get(name, 0) > self.deadlines.grace:
                self._add_flaw("false", name, now)
            elif firing:
                self._note_late_report(name)
        elif firing:
            self._add_delay(incident, name, (now - since) / SECOND)
        elif now - since > self.deadlines.grace:
            self._add_flaw("end false", name, now)

        self._unrecorded.discard(incident)
        self._retried.discard(incident)
        if firing:
            self._reported_down.add(name)
            self._reported_at[name] = now
            self._down_reports[name] += 1
        else:
            self._reported_down.discard(name)
            self._returned.discard(name)

    def _check_other_change(self, incident: str, firing: bool, now: int, is_cut_off: bool) -> None:
        """Check an alarm or a cut-off, of which only repeats are flaws."""
        if firing == (incident in self._firing):
            self._add_duplicate(incident, incident, firing, now, is_cut_off)
        self._unrecorded.discard(incident)
        if not firing:
            self._firing.discard(incident)
            return
        self._firing.add(incident)
        if rule_of(incident) == CUT_OFF:
            self._untold_collapse = None

    def _add_duplicate(
        self, incident: str, name: str, firing: bool, now: int, is_cut_off: bool
    ) -> None:
        flaw = "twice, unnoted" if is_cut_off or incident in self._unrecorded else "twice"
        self._add_flaw(flaw if firing else f"end {flaw}", name, now)

    def _has_failed_again(self, name: str) -> bool:
        """Return whether a node has recovered for good since its last alert, and is lost again."""
        returned_at = self._returned_at.get(name, 0)
        healthy_for = self._unreachable_since.get(name, 0) - returned_at
        return returned_at > self._reported_at.get(name, 0) and healthy_for >= SETTLE_NS

    def _add_delay(self, incident: str, name: str, seconds: float) -> None:
        if name in self._lost_in_outage:
            self.result.outage_delays.append(seconds)
            return
        self.result.delays.append(seconds)
        if incident not in self._retried:
            self.result.first_try_delays.append(seconds)

    def _add_flaw(self, flaw: str, name: str, at: int) -> None:
        self.flaws.append(Flaw(flaw, name, at))
        self.result.counts[flaw] += 1
        self.result.findings.append(f"seed {self._seed}, {at / SECOND:.1f} s, {name}: {flaw}")
