"""Judges what each channel is owed, and whether it got too much. judge.py lists the invariants."""

import math
from collections import Counter
from typing import NamedTuple

from tests.histories.conditions import (
    UNREACHABLE,
    Incident,
    find_unreachable,
)
from tests.histories.dependencies import has_known_host, possible_causes
from tests.histories.history import PHONE_CHANNEL
from tests.histories.routing import may_pass, may_wait, must_pass, must_wait
from tests.histories.truth import Fact

DEADLINE_SECONDS = 15 * 60
PROMPT_SECONDS = 90  # the deadline without faults, after the time that it takes to notice a change
MAX_BACKOFF_SECONDS = 5 * 60
REMINDER_SECONDS = 24 * 3600
MESSAGES_PER_ONSET = 3  # the alert, a higher severity, and the resolution
DUPLICATES_PER_FAULT = 2


class Notification(NamedTuple):
    time: float
    is_firing: bool
    severity: str
    fact: Fact
    """That it was sent."""


class Deliveries:
    """Follows the channels. `tracks` has each incident's past, and `report` takes a violation."""

    def __init__(self, truth, tracks, report):
        self.truth = truth
        self._tracks = tracks
        self._report = report
        self._conditions = {}
        self._last_alert = {}
        self._received = {}  # the last `Notification`, by incident and channel
        self._unreported = {}  # the fact that an incident was due, by incident and channel
        self._owed_since = {}  # by kind of violation, incident and channel
        self._reported = set()
        self._counts = Counter()  # of the notifications, by incident and channel
        self._reminded_at = {}  # by channel
        self._faults = set()  # the current ones
        self._fault_count = 0

    @property
    def is_waiting(self):
        """Whether a message is owed and not yet overdue."""
        return bool(self._owed_since.keys() - self._reported)

    # What is owed

    def observe(self, conditions, find_silences):
        """Report the messages that are overdue."""
        now, self._conditions = self.truth.now, conditions
        previous, self._faults = self._faults, _list_faults(self.truth)
        self._fault_count += len(self._faults - previous)
        owed_since, self._owed_since = self._owed_since, {}
        for incident, condition in conditions.items():
            if not (condition.holds or self._tracks[incident].onsets):
                continue
            is_silenced = bool(find_silences(incident))
            for channel in self.truth.channels:
                for kind, seconds in self._find_debts(incident, channel, is_silenced):
                    debt = kind, incident, channel
                    if may_wait(self.truth, channel, incident):
                        owed_since.pop(debt, None)  # its deadline starts when the quiet hours end
                    since = self._owed_since[debt] = owed_since.get(debt, now)
                    if now - since > seconds and debt not in self._reported:
                        self._reported.add(debt)
                        self._report(kind, f"{incident} is owed to {channel} since {since:.0f} s")

    def _find_debts(self, incident, channel, is_silenced):
        """Yield each kind of violation that is looming, with the seconds after which it is one."""
        truth, condition, track = self.truth, self._conditions[incident], self._tracks[incident]
        key = incident, channel
        if truth.restrictions.get(channel) == "rule" and incident.rule == "memory_full":
            return  # no message that names it can arrive
        if is_silenced or condition.may_be_removed:
            self._unreported.pop(key, None)
        if is_silenced:
            return
        if not must_pass(truth, channel, incident) and not self.is_firing(incident, channel):
            self._unreported.pop(key, None)
            return
        causes = possible_causes(truth, incident) if channel == PHONE_CHANNEL else ()
        if any(self._tracks[cause].has_fired for cause in causes):
            self._unreported.pop(key, None)
        is_explained = any(self.is_firing(cause, channel) for cause in causes)
        if is_explained and not self.is_firing(incident, channel):
            return
        senders = truth.senders(channel)
        # An observer that cannot reach the channel passes the incident on to one that can.
        able = {each for each in condition.observers if senders & each.contacts.keys()}
        is_calm = truth.now - truth.last_fault > MAX_BACKOFF_SECONDS + truth.sync_seconds
        is_prompt = is_calm and able & condition.witnesses
        if incident == UNREACHABLE:
            if not all(self._knows_of_outage(channel, each) for each in able):
                yield "lost alert", DEADLINE_SECONDS
        elif not self.is_firing(incident, channel):
            self._note_unreported(incident, channel)
            was_due = key in self._unreported and senders & self._unreported[key].holders
            if was_due or (condition.holds and able):
                yield "lost alert", DEADLINE_SECONDS + (track.resolve_seconds if was_due else 0)
            if condition.holds and is_prompt:
                yield "slow alert", condition.lag + PROMPT_SECONDS
        elif not condition.holds and able & self._received[key].fact.holders:
            yield "lost resolution", track.resolve_seconds + DEADLINE_SECONDS
            if is_prompt:
                yield "slow resolution", track.resolve_seconds + condition.lag + PROMPT_SECONDS
        elif condition.holds and able & condition.witnesses and must_pass(truth, channel, incident):
            sent_at = max(self._received[key].time, self._reminded_at.get(channel, -math.inf))
            if truth.now - sent_at > REMINDER_SECONDS:
                yield "lost reminder", DEADLINE_SECONDS

    def _note_unreported(self, incident, channel):
        """Remember that agents have seen an incident fire, so that it stays owed when it ends."""
        truth, condition = self.truth, self._conditions[incident]
        added = truth.added.get(channel)
        sure = [
            machine
            for machine, (holds, since) in self._tracks[incident].watching.items()
            if holds
            and truth.now - since >= condition.lag
            and (added is None or machine in added.holders)
        ]
        if sure and (incident, channel) not in self._unreported:
            self._unreported[incident, channel] = truth.new_fact(sure)

    def is_firing(self, incident, channel):
        last = self._received.get((incident, channel))
        return last is not None and last.is_firing

    def _knows_of_outage(self, channel, machine):
        truth = self.truth
        lost = {
            each for each in find_unreachable(truth, machine) if not machine.saw_stop_last(each)
        }
        return all(self._has_alert(channel, machine, each) for each in lost) or any(
            self.is_firing(Incident("cut-off", name), channel) for name in truth.machines
        )

    def _has_alert(self, channel, machine, lost):
        """Return whether a channel has `down` for a lost machine, as far as `machine` can know.

        The other side of a partition may have resolved the alert that this side has sent.
        """
        key = Incident("down", lost.name), channel
        if self.is_firing(*key):
            return True
        alert = self._last_alert.get(key)
        return (
            alert is not None and machine in alert.fact.holders - self._received[key].fact.holders
        )

    # What has arrived

    def record(self, channel, sender, incident, item):
        """Remember one alert of a message."""
        truth = self.truth
        self._counts[incident, channel] += 1
        if item.get("is_reminder"):
            self._reminded_at[channel] = truth.now
        self._unreported.pop((incident, channel), None)
        self._received[incident, channel] = Notification(
            truth.now, item["state"] == "firing", item["severity"], truth.new_fact([sender])
        )
        if self.is_firing(incident, channel):
            self._last_alert[incident, channel] = self._received[incident, channel]

    def find_fault(self, channel, sender, incident, item):
        """Return the kind of violation if a channel should not have got a true alert."""
        truth, is_firing = self.truth, item["state"] == "firing"
        if (
            is_firing
            and not item.get("is_reminder")
            and self._knows_cause(channel, sender, incident)
        ):
            return "ignored cause"
        if must_wait(truth, channel, sender, item["severity"]):
            return "ignored quiet hours"
        last = self._received.get((incident, channel))
        was_calm = last is None or truth.last_fault < last.time - truth.sync_seconds
        # After a fault, a sender may not know that the channel has had the resolution.
        is_followed = last is not None and (last.is_firing or not was_calm)
        needs_filter = item.get("is_reminder") or not is_followed
        if needs_filter and not may_pass(truth, channel, sender, incident, item["severity"]):
            return "ignored filter"
        if self._counts[incident, channel] >= self._count_allowed(incident):
            return "flood"
        if last is None or last.is_firing != is_firing:
            return None
        has_risen = is_firing and (last.severity, item["severity"]) == ("warning", "critical")
        is_news = has_risen or item.get("is_reminder") or item.get("was_missed")
        return "duplicate" if was_calm and not is_news else None

    def _count_allowed(self, incident):
        """Return how many notifications about an incident a channel may have got so far."""
        news = MESSAGES_PER_ONSET * self._tracks[incident].onsets
        return news + self.truth.now // REMINDER_SECONDS + DUPLICATES_PER_FAULT * self._fault_count

    def _knows_cause(self, channel, sender, incident):
        """Return whether a sender is sure that a channel has got an incident's cause."""
        truth, cause = self.truth, Incident("down", self.truth.host)
        last = self._received.get((cause, channel))
        if channel != PHONE_CHANNEL or last is None or not has_known_host(truth, sender, incident):
            return False
        is_sure, _ = self._tracks[cause].beliefs.get(sender, (False, 0))
        has_got_it = last.is_firing and last.severity == "critical"
        return is_sure and has_got_it and truth.has_long_known(sender, last.fact)


def _list_faults(truth):
    """Return a value for each current fault that can cause a duplicate."""
    machines = truth.machines.values()
    return {
        *[(each.name, each.state) for each in machines if not each.is_running],
        *[("partition", each.network) for each in machines if each.network],
        *[(channel, how) for channel, (how, _) in truth.broken.items()],
        *(["packet loss"] if truth.packet_loss else []),
    }
