"""The notifier of releases before 0.4.0, for programs that use it.

PrioMon itself uses alerting/recorder.py and alerting/delivery.py. In this older model, one record
per incident says what was sent, and the node that sent a notification owns the incident.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Collection, Container, Mapping, Sequence
from hashlib import blake2b
from typing import NamedTuple

from priomon_core.alerting import outages
from priomon_core.alerting.incidents import CUT_OFF, DOWN, MACHINES, Incident, rule_of
from priomon_core.alerting.outages import MAX_PINGED
from priomon_core.cluster.live_nodes import live_keys
from priomon_core.cluster.members import RETURN_TIMEOUT_SECONDS
from priomon_core.compat.notification_log import (
    AlertDetails,
    NotificationLog,
    RecordState,
    open_incidents,
    parse_record,
    record_age,
)
from priomon_core.config import SECOND
from priomon_core.node import GossipNode
from priomon_core.shared.entry import Entry
from priomon_core.shared.kinds import MAX_INCIDENT_DOWNTIME_SECONDS
from priomon_core.state.identity import KEY_BYTES

Change = tuple[str, bool]  # an incident's key, and whether it fires

STARTUP_DELAY_NS = 10 * SECOND  # a node that has just started may not have the latest records
RANK_STEP_NS = 2 * SECOND  # longer than a lease takes to reach all nodes
FAILING_CHANNEL_STEPS = 3  # a node with a failing channel waits this many more steps
LEASE_PREFIX = "telling "
LEASE_TIME_NS = 4 * SECOND
LEASE_RENEWAL_SECONDS = 2  # a lease is renewed this long before it expires
SETTLE_TIME_NS = SECOND // 2  # a lease and a change must be this old before sending
PING_TIME_NS = 3 * SETTLE_TIME_NS  # how long a node must ignore pings before it is reported as down
# How long new incidents wait after a failed roll call, so that all nodes can answer two more pings.
RECONNECT_TIME_NS = 5 * SETTLE_TIME_NS
PING_TIMEOUT_NS = 6 * SECOND  # how long resolutions wait for all returned nodes to answer
SEND_TIMEOUT_NS = 60 * SECOND
RETRY_DELAY_NS = 30 * SECOND  # how long this node waits after it failed to send
REMINDER_INTERVAL_NS = 24 * 3600 * SECOND
# After a power cut, the machine that saved a removal or a silence may be the last to come back.
# Daily reminders are not urgent, so a node that has just started waits for that machine.
REMINDER_STARTUP_DELAY_NS = RETURN_TIMEOUT_SECONDS * SECOND

BATCH_WAIT_NS = 3 * SECOND  # how long a new incident waits for undecided ones of its rule
# How long resolutions, and new incidents in a mass failure, wait to be sent in one batch.
MAX_BATCH_WAIT_NS = 20 * SECOND
MASS_FAILURE = 10  # this many new or undecided incidents of one rule are a mass failure

RESOLVE_DELAY_NS = 60 * SECOND
MAX_DOUBLINGS = 5  # RESOLVE_DELAY_NS doubles at most this often, to 32 minutes
RESOLVE_WINDOW_NS = 60 * SECOND  # resolutions that fall due within this time share a message
# The delay of a resolution keeps running while the incident's state is unknown for up to this long.
MAX_UNKNOWN_NS = 20 * SECOND

# An incident is adopted this long after its owner disappeared. By then, a node that is cut off has
# noticed it.
ADOPTION_DELAY_NS = 15 * SECOND
# How long an ownerless incident waits for adoption before it is resolved.
GRACE_PERIOD_NS = 60 * SECOND
# The grace period on a node that never saw the incident fire, and may lack the owner's rule.
LONG_GRACE_PERIOD_NS = 300 * SECOND

# A node without channels closes a record after it has seen the resolution overdue for this long.
MAX_OVERDUE_NS = 3600 * SECOND
# A node cannot tell whether other machines have channels of their own. For that audience, it also
# waits this long after the incident's end and the last attempt to send. A machine that is off
# for longer discards its records anyway.
MACHINE_CHANNEL_WAIT_NS = MAX_INCIDENT_DOWNTIME_SECONDS * SECOND


class Outages(outages.Outages):
    """Finds the machines that are down, including those with a record in the notification log."""

    def evaluate(self, now: int, firing: Collection[str] = ()) -> dict[str, bool | None]:
        """Return whether each incident "down NAME" and "cut-off" fires, or None if undecided."""
        return super().evaluate(now, [*firing, *open_incidents(self._node, now)])


class Difference(NamedTuple):
    """A difference between an incident's state and what was reported, which needs a notification.

    The field `at` is when the notification is due (ns). `is_own` means that this node is
    responsible for reporting the incident. `is_announced` is False for a resolution that this node
    has not announced yet.
    """

    incident: str
    firing: bool
    at: int
    is_own: bool
    is_announced: bool


class RuleState:
    """A node's progress in sending the notifications of one rule. All times are in ns."""

    def __init__(self) -> None:
        self.other_lease_at = 0  # when another node last held the lease
        self.other_holder = 0  # that node's key
        self.held_back_at = 0  # when resolutions were last delayed to form a batch
        self.leased_at = 0
        self.announced_at = 0  # when this node last announced a resolution
        self.roll_call_failed_at = -RECONNECT_TIME_NS
        self.failed_at = -RETRY_DELAY_NS
        self.sending_since = 0
        self.sending: dict[str, bool] = {}
        self.uncertain: set[str] = set()  # those in `sending` that another node may have sent


class Notifier:
    """Decides which notifications `node` has to send to an `audience`.

    Call `due_changes` and `adopt` about once a second, also while a message is being sent.
    """

    def __init__(self, node: GossipNode, outages: Outages, audience: str = MACHINES) -> None:
        self._node = node
        self._leases = node.stores.leases
        self._audience = audience
        self._lease_prefix = audience + LEASE_PREFIX
        self.log = NotificationLog(node, audience)
        self.has_failing_channel = False
        """Set this to let other nodes send first, because they may reach all channels."""
        self._outages = outages
        self._started: int | None = None
        self._rules: dict[str, RuleState] = {}
        # When this node's evaluation began to differ from the record.
        self._differs_since: dict[Change, int] = {}
        self._ownerless_since: dict[str, int] = {}  # by incident
        self._unknown_since: dict[str, int] = {}  # by incident, while its resolution is delayed
        self._adoptable_since: int | None = None
        # By incident: since when its resolution has been due, while this node could not send it.
        self._overdue_since: dict[str, int] = {}

    def due_changes(
        self,
        evaluations: Mapping[str, bool | None],
        now: int,
        worse: Container[str] = (),
        unwitnessed: Container[str] = (),
        last_held: Mapping[str, int] | None = None,
    ) -> list[Change]:
        """Return the changes to send now. Report each one to `mark_sent` or `mark_failed`.

        Args:
            evaluations: Whether each incident fires. None or no entry if the node cannot tell.
            worse: The incidents that are more severe than was reported.
            unwitnessed: The incidents that this node never saw fire.
            last_held: When (ns) the condition of each resolved incident last held, if the caller
                knows that from before a restart.

        Raises:
            SettingError: An incident's key is too long to record.
        """
        self._overdue_since = {}
        if self._started is None:
            self._started = now
        if now - self._started < STARTUP_DELAY_NS:
            return []
        for state in self._rules.values():
            if state.sending and now - state.sending_since > SEND_TIMEOUT_NS:
                self.mark_failed(list(state.sending.items()), now)

        by_rule: dict[str, list[Difference]] = {
            rule: [] for rule, state in self._rules.items() if state.sending
        }
        for difference in self._differences(evaluations, now, worse, unwitnessed, last_held or {}):
            by_rule.setdefault(rule_of(difference.incident), []).append(difference)
        if not by_rule:
            return []
        undecided = Counter(
            rule_of(incident) for incident, firing in evaluations.items() if firing is None
        )
        changes: list[Change] = []
        for rule, differences in by_rule.items():
            changes += self._advance(rule, differences, undecided[rule], now)
        return changes

    def mark_sent(
        self, changes: Collection[Change], now: int, said: Mapping[str, AlertDetails] | None = None
    ) -> None:
        """Record that these changes were sent, with the details of each incident (`said`)."""
        self._finish(changes, now)
        states = {
            incident: RecordState.FIRING if firing else RecordState.RESOLVED
            for incident, firing in changes
        }
        self.log.record(states, now, said)

    def mark_failed(self, changes: Collection[Change], now: int) -> None:
        """Record that these changes could not be sent, and let another node try."""
        self._finish(changes, now)
        uncertain = {key for key, _ in changes if key in self._rules[rule_of(key)].uncertain}
        # An earlier sender may have delivered these, and this failure does not change that. The
        # records are backdated, so that other nodes do not take this node to be still sending.
        self.log.take_over(uncertain, RecordState.UNCERTAIN, now, SEND_TIMEOUT_NS // SECOND + 1)
        certain = [(incident, firing) for incident, firing in changes if incident not in uncertain]
        reminders = {
            incident for incident, firing in certain if firing and self._was_sent(incident, now)
        }
        self.log.take_over(reminders, RecordState.UNOWNED, now)
        others = {
            incident: RecordState.RESOLVED if firing else RecordState.UNOWNED
            for incident, firing in certain
            if incident not in reminders
        }
        self.log.record(others, now)
        rules = {rule_of(incident) for incident, _ in changes}
        for rule in rules:
            self._rules[rule].failed_at = now
        self._leases.remove([self._lease_prefix + rule for rule in rules], now)

    def adopt(self, active: Container[str], now: int) -> None:
        """Become the owner of the `active` incidents that have none, unless another node is faster.

        An incident's owner is the node that is responsible for reporting its resolution.
        """
        records = {key: record for key, record in self.log.open(now).items() if key in active}
        alive = set(live_keys(self._node)) if records else set()
        orphans = [
            incident
            for incident, record in records.items()
            # Adoption would hide an announced resolution.
            if _is_orphan(record, alive) and self.log.announcer_of(incident, now) is None
        ]
        if not orphans or self._outages.lacks_majority:
            self._adoptable_since = None
            return
        if self._adoptable_since is None:
            self._adoptable_since = now
            return
        rank = self._rank(rule_of(orphans[0]), None, now)
        if now - self._adoptable_since >= ADOPTION_DELAY_NS + RANK_STEP_NS * rank.bit_length():
            self.log.take_over(orphans, RecordState.FIRING, now)
            self._adoptable_since = None

    def owned(self, now: int) -> list[str]:
        """Return the open incidents whose resolution this node is responsible for reporting."""
        own = self._node.replica.key
        return [
            incident
            for incident, record in self.log.open(now).items()
            if record.writer == own and parse_record(record).state == RecordState.FIRING
        ]

    def release(self, now: int) -> None:
        """Leave this node's open incidents to other nodes to report as resolved.

        Call this when the node has no notification channel to send the resolutions through.
        """
        self.log.take_over(self.owned(now), RecordState.UNOWNED, now)

    def release_due(
        self,
        evaluations: Mapping[str, bool | None],
        now: int,
        worse: Container[str],
        unwitnessed: Container[str],
        last_held: Mapping[str, int],
    ) -> None:
        """Release those of this node's incidents whose resolution or reminder is due.

        Call this instead of `due_changes`, with the same arguments, while the node cannot send. The
        node keeps its other incidents, because a node that lacks their rule would resolve them.
        """
        reported = {key: evaluations[key] for key in self.log.open(now) if key in evaluations}
        differences = self._differences(reported, now, worse, unwitnessed, last_held)
        due = {each.incident: each.firing for each in differences if each.at <= now}
        self._overdue_since = {
            incident: self._overdue_since.get(incident, now)
            for incident, firing in due.items()
            if not firing and not self._outages.lacks_majority
        }
        if due:
            released = [incident for incident in self.owned(now) if incident in due]
            self.log.take_over(released, RecordState.UNOWNED, now)

    def close_abandoned(self, ended: Mapping[str, int], now: int) -> None:
        """Close the records whose resolution no node has tried to send for a long time.

        An open record would suppress the notification when its incident fires again. Call this
        after `release_due` if the node has no channel for the audience. `ended` says when (ns) the
        incidents that this node saw fire have ended.
        """
        wait = MACHINE_CHANNEL_WAIT_NS if self._audience == MACHINES else MAX_OVERDUE_NS
        records = self.log.open(now) if self._overdue_since else {}
        deadlines = {}
        for incident, record in records.items():
            if (since := self._overdue_since.get(incident)) is not None:
                written = now - record_age(record)  # every attempt to send rewrites the record
                last_activity = max(written, ended.get(incident, since))
                deadlines[incident] = max(since + MAX_OVERDUE_NS, last_activity + wait)
        abandoned = [incident for incident, deadline in deadlines.items() if deadline <= now]
        if not abandoned:
            return
        rank = self._rank(rule_of(abandoned[0]), None, now)  # so that not all nodes write at once
        if now - deadlines[abandoned[0]] >= RANK_STEP_NS * rank.bit_length():
            self.log.record(dict.fromkeys(abandoned, RecordState.RESOLVED), now)

    def adopt_all(self, now: int) -> list[str]:
        """Take responsibility for all ownerless incidents, firing or not, and return `owned()`."""
        self.adopt(self.log.open(now), now)
        return self.owned(now)

    def _was_sent(self, incident: str, now: int) -> bool:
        return self.log.get(incident, now).state.is_firing

    def _finish(self, changes: Collection[Change], now: int) -> None:
        for incident, _ in changes:
            state = self._rules[rule_of(incident)]
            state.sending.pop(incident, None)
            # The next message can reuse the lease, but needs a new roll call.
            state.leased_at = now

    def _differences(
        self,
        evaluations: Mapping[str, bool | None],
        now: int,
        worse: Container[str],
        unwitnessed: Container[str],
        last_held: Mapping[str, int],
    ) -> list[Difference]:
        """Return the current and upcoming notifications that no other node is responsible for."""
        own = self._node.replica.key
        records = self.log.open(now)
        alive = set(live_keys(self._node)) if records else set()
        self._ownerless_since = {
            incident: self._ownerless_since.get(incident, now)
            for incident, record in records.items()
            if record.writer not in alive
        }
        differs_since = self._interrupted_resolutions(evaluations, now)
        differences = []
        withdrawn = []
        for incident, firing in evaluations.items():
            record = records.get(incident)
            state, times, _ = parse_record(record)
            if firing is None or (state == RecordState.RESOLVED and not firing):
                continue
            announcer = self.log.announcer_of(incident, now)
            if firing and announcer == own:
                withdrawn.append(incident)
            elif firing and announcer is not None and announcer not in alive:
                # The announcer may have sent the resolution before it disappeared.
                state = RecordState.UNCERTAIN
            if (
                firing
                and state.is_firing
                and not self._needs_reminder(incident, record, worse, now)
            ):
                continue

            at = self._differs_since.get((incident, firing), now)
            differs_since[incident, firing] = at
            if not firing:
                # This node must see the recovery for the basic delay. The longer delay of a
                # flapping incident counts from the end of the condition, even across a restart.
                flap_delay = RESOLVE_DELAY_NS << min(max(times - 1, 0), MAX_DOUBLINGS)
                at = max(at + RESOLVE_DELAY_NS, last_held.get(incident, at) + flap_delay)
                at = max(at, self._end_of_grace(incident, state, unwitnessed))
            owner = _owner(record, state)
            if owner is None or owner == own or owner not in alive:
                is_announced = firing or announcer == own
                differences.append(Difference(incident, firing, at, owner == own, is_announced))
        self._differs_since = differs_since
        if withdrawn:
            self.log.withdraw(withdrawn, now)
        return differences

    def _interrupted_resolutions(
        self, evaluations: Mapping[str, bool | None], now: int
    ) -> dict[Change, int]:
        """Return the start times of the delayed resolutions whose state is briefly unknown.

        The state of a check, for example, is unknown for seconds whenever a probing machine dies.
        If each such gap restarted the delay, frequent gaps would hold the resolution back forever.
        """
        self._unknown_since = {
            incident: self._unknown_since.get(incident, now)
            for incident, firing in self._differs_since
            if not firing and evaluations.get(incident, False) is None
        }
        return {
            (incident, False): self._differs_since[incident, False]
            for incident, since in self._unknown_since.items()
            if now - since <= MAX_UNKNOWN_NS
        }

    def _needs_reminder(
        self, incident: str, record: Entry | None, worse: Container[str], now: int
    ) -> bool:
        """Return whether to report an open incident again, because it is worse or a day old."""
        if record is None:
            return False
        if rule_of(incident) != DOWN:
            return incident in worse and Incident.parse(incident).subject.has_source
        if incident in worse:
            return True
        if self._started is None or now - self._started < REMINDER_STARTUP_DELAY_NS:
            return False
        return record_age(record) >= REMINDER_INTERVAL_NS

    def _end_of_grace(self, incident: str, state: RecordState, unwitnessed: Container[str]) -> int:
        """Return until when (ns) to delay reporting an ownerless incident as resolved, or 0.

        The delay lets a node that still sees the incident firing take the incident over.
        """
        since = self._ownerless_since.get(incident)
        if since is None or state != RecordState.FIRING:
            return 0
        if incident in unwitnessed:
            return since + LONG_GRACE_PERIOD_NS
        if rule_of(incident) in (DOWN, CUT_OFF):  # no threshold is involved, so the nodes agree
            return 0
        return since + GRACE_PERIOD_NS

    def _advance(
        self, rule: str, differences: Sequence[Difference], undecided: int, now: int
    ) -> list[Change]:
        """Take the next step towards sending the notifications of one rule.

        Return the changes once they can be sent.
        """
        state = self._rules.setdefault(rule, RuleState())
        due = [each for each in differences if each.at <= now]
        if _resolutions_wait([each for each in differences if not each.firing], undecided, now):
            # Do not announce resolutions that cannot be sent yet.
            due = [each for each in due if each.firing]
            if not due:
                state.held_back_at = now
        if not due and not state.sending:
            return []
        if not self._hold_lease(rule, state, due, now) or state.sending:
            return []

        self._announce_resolutions(state, due, now)

        is_ready = self._is_ready(rule, state, due, now)
        if _new_incidents_wait(due, undecided, now):
            is_ready = False
        # Nodes that are back are pinged ahead of time, so that all their answers are in when the
        # message is ready.
        pinged = [each for each in due if is_ready or not each.firing]
        # Only MAX_PINGED nodes are pinged at a time, so a mass failure needs longer.
        extra_time = 2 * SECOND * (len(pinged) // MAX_PINGED)
        oldest_answer = max(state.leased_at, now - BATCH_WAIT_NS - extra_time)
        verified = self._outages.verify(
            {each.incident: (each.firing, max(oldest_answer, each.at)) for each in pinged}
        )
        if not is_ready:
            return []
        settled = [each for each in due if each.is_announced and now - each.at >= SETTLE_TIME_NS]
        changes = {each.incident: each.firing for each in settled if each.incident in verified}
        only_resolutions = not any(each.firing for each in due)
        may_still_answer = now < state.leased_at + PING_TIMEOUT_NS + extra_time
        if only_resolutions and len(changes) < len(due) and may_still_answer:
            return []

        state.uncertain = {
            incident
            for incident, firing in changes.items()
            if self.log.get(incident, now).state == RecordState.UNCERTAIN
            or (firing and self.log.announcer_of(incident, now) is not None)
        }
        except_reminders = [
            incident
            for incident, firing in changes.items()
            if not (firing and self._was_sent(incident, now))
        ]
        self.log.record(dict.fromkeys(except_reminders, RecordState.UNCERTAIN), now)
        state.sending = changes
        state.sending_since = now
        return list(changes.items())

    def _announce_resolutions(self, state: RuleState, due: Sequence[Difference], now: int) -> None:
        unannounced = [each.incident for each in due if not each.is_announced]
        if not unannounced:
            return
        # Another node announced these resolutions, and then disappeared.
        interrupted = [key for key in unannounced if self.log.announcer_of(key, now) is not None]
        self.log.record(dict.fromkeys(interrupted, RecordState.UNCERTAIN), now)
        self.log.announce_resolution(unannounced, now)
        state.announced_at = now

    def _hold_lease(self, rule: str, state: RuleState, due: Sequence[Difference], now: int) -> bool:
        """Take or renew the lease (exclusive right) to send a rule's notifications.

        Nodes take turns to try. Return whether this node now holds the lease.
        """
        lease = self._leases.get(self._lease_prefix + rule, now)
        if lease is not None and lease.writer != self._node.replica.key:
            state.other_lease_at = now
            state.other_holder = lease.writer
            return False
        if lease is None and not state.sending:
            first = min(each.at for each in due)
            failed_holder = state.other_holder if state.other_lease_at > first else None
            steps = self._self_doubt()
            if not any(each.is_own for each in due):
                steps += self._rank(rule, failed_holder, now).bit_length()
                steps += FAILING_CHANNEL_STEPS if self.has_failing_channel else 0
            waiting_since = max(
                first, state.held_back_at, state.other_lease_at, state.failed_at + RETRY_DELAY_NS
            )
            if now - waiting_since < RANK_STEP_NS * steps:
                return False
            state.leased_at = now
        if lease is None or lease.life <= LEASE_RENEWAL_SECONDS:
            self._leases.put({self._lease_prefix + rule: "claimed"}, now, LEASE_TIME_NS)
        return True

    def _is_ready(self, rule: str, state: RuleState, due: Sequence[Difference], now: int) -> bool:
        """Return whether this node has waited long enough to send a rule's due notifications.

        The node waits for competing claims to the right to send, and for pings that confirm the
        changes. Some rules also need a majority of the nodes to answer a ping.
        """
        first = min(each.at for each in due)
        last = max(each.at for each in due)
        last_in_batch = min(last, state.leased_at + BATCH_WAIT_NS)
        roll_call_began = max(state.leased_at, state.announced_at, last_in_batch)
        needs_roll_call = rule == DOWN or Incident.parse(due[0].incident).subject.is_cluster_wide
        if needs_roll_call and not self._outages.confirm_majority(roll_call_began, now):
            if now - roll_call_began >= SETTLE_TIME_NS:  # the nodes have had time to answer
                state.roll_call_failed_at = now
            return False
        # If a partition has only just healed, the nodes that seem down may not have answered yet.
        may_be_reconnecting = now < state.roll_call_failed_at + RECONNECT_TIME_NS
        if may_be_reconnecting and any(each.firing for each in due):
            return False
        pings_done_at = min(last + PING_TIME_NS, first + BATCH_WAIT_NS)
        return now >= max(pings_done_at, state.leased_at + SETTLE_TIME_NS)

    def _rank(self, rule: str, skipped: int | None, now: int) -> int:
        """Return this node's position in the order in which nodes try to send a rule's alerts.

        The first position is 0. Only live nodes other than `skipped` are counted.
        """
        position = int.from_bytes(blake2b(rule.encode(), digest_size=KEY_BYTES).digest(), "big")
        last_sender = self.log.last_sender(now)

        def order(key: int) -> tuple[bool, int]:
            return key != last_sender, key ^ position

        own_order = order(self._node.replica.key)
        return sum(order(key) < own_order for key in live_keys(self._node) if key != skipped)

    def _self_doubt(self) -> int:
        """Return a score that rises from 0 as this node sees signs of being cut off or slow."""
        return 0 if self._node.detection is None else self._node.detection.awareness.score


def _is_orphan(record: Entry, alive: Container[int]) -> bool:
    state = parse_record(record).state
    if state == RecordState.FIRING:
        return record.writer not in alive
    return state == RecordState.UNOWNED


def _owner(record: Entry | None, state: RecordState) -> int | None:
    """Return the key of the node that is notifying about an incident or will resolve it."""
    if record is None:
        return None
    is_sending = state == RecordState.UNCERTAIN and record_age(record) <= SEND_TIMEOUT_NS
    if state == RecordState.FIRING or is_sending:
        return record.writer
    return None


def _resolutions_wait(resolutions: Sequence[Difference], undecided: int, now: int) -> bool:
    """Return whether due resolutions should wait, because more of their rule may follow soon."""
    first = min((each.at for each in resolutions), default=None)
    if first is None or first > now:
        return False
    if undecided and now < first + MAX_BATCH_WAIT_NS:
        return True
    return any(now < each.at <= first + RESOLVE_WINDOW_NS for each in resolutions)


def _new_incidents_wait(due: Sequence[Difference], undecided: int, now: int) -> bool:
    """Return whether new incidents should wait, because more of their rule are likely to follow."""
    times = [each.at for each in due if each.firing]
    if not times:
        return False
    if len(times) + undecided >= MASS_FAILURE:
        is_growing = undecided > 0 or now < max(times) + BATCH_WAIT_NS
        return is_growing and now < min(times) + MAX_BATCH_WAIT_NS
    return undecided > 0 and now < min(times) + BATCH_WAIT_NS
