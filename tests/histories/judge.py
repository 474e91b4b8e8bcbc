"""Checks the messages that receivers got, and what agents show, against what was true.

An incident is *due* on a channel when its `for` has passed and no silence covers it. The invariants
are these, each with the kinds of violation that break it:

1. Once faults stop, each channel knows every due incident, even one that has ended meanwhile, and
   the end of each one that it was told about. A message whose sender died before it could tell any
   peer is exempt. (lost alert, lost resolution)
2. A due problem that an agent knows at first hand is sent within 15 minutes, whatever else is
   broken, if that agent can read and reach a channel. (lost alert)
3. A recovery needs an observation that is newer than the last failing one, so a dead machine's
   incidents stay open. An alert needs grounds, and an absence needs a majority. (false resolution,
   false alert)
4. Configuration and removals last as long as one copy survives. An agent that cannot read its copy
   says so. (lost configuration, revived configuration, ignored silence, silent loss)
5. Without crashes and without network or channel faults, each due incident promptly gives one
   notification and one resolution per channel, apart from reminders and rising severity.
   (duplicate, slow alert, slow resolution)
6. An incident is due on a channel only if it passes the channel's filter. A channel gets no other
   alerts or reminders, but it follows what it was told about to its end. (ignored filter)
7. A channel for people gets no alert whose cause it has got. The alert is due again once that cause
   is resolved. A silence covers what depends on its target. (ignored cause, ignored silence)
"""

import math
from collections import Counter, defaultdict
from dataclasses import dataclass, field
from typing import NamedTuple

from tests.histories.conditions import (
    UNREACHABLE,
    Incident,
    Majority,
    find_conditions,
    find_unreachable,
)
from tests.histories.dependencies import has_known_host, possible_causes, possible_hosts
from tests.histories.history import PHONE_CHANNEL
from tests.histories.routing import may_pass, must_pass
from tests.histories.truth import SPREAD_SECONDS, SYNC_SECONDS, Fact

DEADLINE_SECONDS = 15 * 60
PROMPT_SECONDS = 90  # the deadline without faults, after the time that it takes to notice a change
MAX_BACKOFF_SECONDS = 5 * 60
RESOLVE_SECONDS = 60  # doubles with each recurrence,
MAX_RESOLVE_SECONDS = 32 * 60  # up to this


class Violation(NamedTuple):
    time: float
    kind: str
    detail: str

    def __str__(self):
        return f"{self.kind} at {self.time:.0f} s: {self.detail}"


class Notification(NamedTuple):
    time: float
    is_firing: bool
    severity: str
    fact: Fact
    """That it was sent."""


@dataclass
class Track:
    """What the judge remembers of an incident's past."""

    onsets: int = 0
    held_seconds: float = 0.0
    has_fired: bool = False
    has_fired_as_own_view: bool = False
    clear_seconds: float = 0.0
    """How long it has been clear, apart from breaks that agents can miss."""
    last_clear: float = -math.inf
    has_cleared: bool = False
    """Whether it has been clear for long enough to be resolved since it first held."""
    may_be_removed: bool = False
    watching: dict = field(default_factory=dict)
    """What each witness sees, and since when."""
    beliefs: dict = field(default_factory=dict)
    """Whether and when each machine was sure that it holds, unless that may have changed since."""

    @property
    def resolve_seconds(self):
        return min(RESOLVE_SECONDS * 2 ** max(self.onsets - 1, 0), MAX_RESOLVE_SECONDS)


class Judge:
    """Collects `violations`. Call `observe` after each change of `truth`, and every few seconds."""

    def __init__(self, truth):
        self.truth = truth
        self.violations = []
        self.alerts = Counter()
        """The number of alerts that arrived, by rule."""
        self._time = truth.now
        self._conditions = find_conditions(truth)
        self._tracks = defaultdict(Track)
        self._received = {}  # the last `Notification`, by incident and channel
        self._unreported = {}  # the fact that an incident was due, by incident and channel
        self._owed_since = {}  # by kind of violation, incident and channel
        self._reported = set()

    @property
    def is_waiting(self):
        """Whether a message is owed and not yet overdue, or a silence may be holding one back."""
        is_muted = any(self.truth.now < each.end + 10 for each in self.truth.silences.values())
        return is_muted or bool(self._owed_since.keys() - self._reported)

    def report(self, kind, detail):
        self.violations.append(Violation(self.truth.now, kind, detail))

    # The passing of time

    def observe(self):
        """Look at the truth, and report the messages that are overdue."""
        truth = self.truth
        elapsed, self._time = truth.now - self._time, truth.now
        if elapsed:
            Majority(truth).write_off_absent_machines()
        previous, self._conditions = self._conditions, find_conditions(truth)
        owed_since, self._owed_since = self._owed_since, {}
        for incident, condition in self._conditions.items():
            track = self._tracks[incident]
            self._follow(track, previous.get(incident), condition, elapsed)
            if not (condition.holds or track.onsets):
                continue
            for channel in truth.channels:
                for kind, seconds in self._find_debts(incident, channel):
                    debt = kind, incident, channel
                    since = self._owed_since[debt] = owed_since.get(debt, truth.now)
                    if truth.now - since > seconds and debt not in self._reported:
                        self._reported.add(debt)
                        self.report(kind, f"{incident} is owed to {channel} since {since:.0f} s")

    def _follow(self, track, before, condition, elapsed):
        now = self.truth.now
        held = before is not None and (before.may_fire or before.may_fire_as_own_view)
        holds = condition.may_fire or condition.may_fire_as_own_view
        track.onsets += holds and not held
        track.held_seconds += elapsed * held
        if track.held_seconds >= condition.wait:
            for each in filter(None, (before, condition)):
                track.has_fired |= each.may_fire
                track.has_fired_as_own_view |= each.may_fire_as_own_view
        if track.onsets and before is not None and before.may_clear:
            track.clear_seconds += elapsed
            track.last_clear = now
            track.has_cleared |= track.clear_seconds >= RESOLVE_SECONDS - condition.lag
        elif now - track.last_clear > condition.lag:
            track.clear_seconds = 0.0
        track.may_be_removed |= condition.may_be_removed

        seen = {each: track.watching.get(each) for each in condition.witnesses}
        track.watching = {
            machine: view if view and view[0] == condition.holds else (condition.holds, now)
            for machine, view in seen.items()
        }
        needed = condition.lag + (0 if condition.holds else track.resolve_seconds + SYNC_SECONDS)
        for machine, (_, since) in track.watching.items():
            if now - since >= needed:
                track.beliefs[machine] = condition.holds, now
        for machine, (belief, _) in list(track.beliefs.items()):
            if condition.may_clear if belief else holds:
                del track.beliefs[machine]
        if condition.may_clear if condition.holds else holds:
            track.watching = {}

    def _find_debts(self, incident, channel):
        """Yield each kind of violation that is looming, with the seconds after which it is one."""
        truth, condition, track = self.truth, self._conditions[incident], self._tracks[incident]
        key = incident, channel
        if self._silences(incident) or condition.may_be_removed:
            self._unreported.pop(key, None)
        if self._silences(incident):
            return
        if not must_pass(truth, channel, incident) and not self._is_firing(incident, channel):
            self._unreported.pop(key, None)
            return
        causes = possible_causes(truth, incident) if channel == PHONE_CHANNEL else ()
        if any(self._tracks[cause].has_fired for cause in causes):
            self._unreported.pop(key, None)
        is_explained = any(self._is_firing(cause, channel) for cause in causes)
        if is_explained and not self._is_firing(incident, channel):
            return
        senders = truth.senders(channel)
        # An observer that cannot reach the channel passes the incident on to one that can.
        able = {each for each in condition.observers if senders & each.contacts.keys()}
        is_calm = truth.now - truth.last_fault > MAX_BACKOFF_SECONDS + SYNC_SECONDS
        is_prompt = is_calm and able & condition.witnesses
        if incident == UNREACHABLE:
            if not all(self._knows_of_outage(channel, each) for each in able):
                yield "lost alert", DEADLINE_SECONDS
        elif not self._is_firing(incident, channel):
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

    def _is_firing(self, incident, channel):
        last = self._received.get((incident, channel))
        return last is not None and last.is_firing

    def _knows_of_outage(self, channel, machine):
        truth = self.truth
        lost = find_unreachable(truth, machine)
        return all(self._is_firing(Incident("down", each.name), channel) for each in lost) or any(
            self._is_firing(Incident("cut-off", name), channel) for name in truth.machines
        )

    def _silences(self, incident):
        """Return the silences that may cover an incident, by target."""
        now = self.truth.now
        targets = "*", incident.node or incident.name, *possible_hosts(self.truth, incident)
        targets += (self.truth.former_names.get(incident.node),)
        return {
            target: silence
            for target, silence in self.truth.silences.items()
            if silence.start - SPREAD_SECONDS < now < silence.end + SPREAD_SECONDS
            and (target in targets or incident == UNREACHABLE)
        }

    def _is_sure_of_silence(self, sender, incident):
        truth = self.truth
        targets = ["*", incident.node or incident.name]
        if has_known_host(truth, sender, incident) and truth.machines[truth.host] in sender.members:
            targets.append(truth.host)
        return any(
            silence.start + SPREAD_SECONDS < truth.now < silence.end - SPREAD_SECONDS
            and truth.has_long_known(sender, silence.fact)
            for target, silence in self._silences(incident).items()
            if target in targets and target not in truth.former_names.values()
        )

    # Messages

    def receive(self, channel, message):
        """Judge a message that has arrived on a channel."""
        truth = self.truth
        sender = truth.machines[message["sender"]]
        if channel in truth.removed and truth.has_long_known(sender, truth.removed[channel]):
            self.report("revived configuration", f"{sender.name} sent a message to {channel}")
        for item in message["alerts"]:
            subject = item["subject"]
            name = "" if subject["kind"] == "machine" else subject["name"]
            incident = Incident(item["rule"], item["node"], name)
            if kind := self._find_fault(channel, sender, incident, item):
                self.report(kind, f"{incident} from {sender.name} to {channel}: {item['text']}")
            is_firing = item["state"] == "firing"
            self.alerts[incident.rule] += is_firing and not self._is_firing(incident, channel)
            self._unreported.pop((incident, channel), None)
            self._received[incident, channel] = Notification(
                truth.now, is_firing, item["severity"], truth.new_fact([sender])
            )

    def _find_fault(self, channel, sender, incident, item):
        """Return the kind of violation that one alert of a message is, or None."""
        truth, track = self.truth, self._tracks[incident]
        is_firing = item["state"] == "firing"
        belief, confirmed_at = track.beliefs.get(sender, (None, -math.inf))
        if confirmed_at <= sender.damaged_at:
            belief = None
        is_labelled = item.get("is_own_view") or not is_firing
        has_grounds = track.has_fired or (track.has_fired_as_own_view and is_labelled)
        if not has_grounds or (is_firing and belief is False):
            return "false alert"
        is_removal = item["reason"] != "recovered" and track.may_be_removed
        if not is_firing and not is_removal and (belief or not track.has_cleared):
            return "false resolution"
        if self._is_sure_of_silence(sender, incident):
            return "ignored silence"
        if (
            is_firing
            and not item.get("is_reminder")
            and self._knows_cause(channel, sender, incident)
        ):
            return "ignored cause"
        last = self._received.get((incident, channel))
        was_calm = last is None or truth.last_fault < last.time - SYNC_SECONDS
        # After a fault, a sender may not know that the channel has had the resolution.
        is_followed = last is not None and (last.is_firing or not was_calm)
        needs_filter = item.get("is_reminder") or not is_followed
        if needs_filter and not may_pass(truth, channel, sender, incident, item["severity"]):
            return "ignored filter"
        if last is None or last.is_firing != is_firing:
            return None
        has_risen = is_firing and (last.severity, item["severity"]) == ("warning", "critical")
        is_news = has_risen or item.get("is_reminder") or item.get("was_missed")
        return "duplicate" if was_calm and not is_news else None

    def _knows_cause(self, channel, sender, incident):
        """Return whether a sender is sure that a channel has got an incident's cause."""
        truth, cause = self.truth, Incident("down", self.truth.host)
        last = self._received.get((cause, channel))
        if channel != PHONE_CHANNEL or last is None or not has_known_host(truth, sender, incident):
            return False
        is_sure, _ = self._tracks[cause].beliefs.get(sender, (False, 0))
        has_got_it = last.is_firing and last.severity == "critical"
        return is_sure and has_got_it and truth.has_long_known(sender, last.fact)

    # Configuration

    def inspect(self, machine, names, warnings):
        """Judge the `names` of the channels, rules, checks and jobs that an agent lists."""
        truth = self.truth
        for name, fact in truth.added.items():
            if name in truth.removed:
                if name in names and truth.has_long_known(machine, truth.removed[name]):
                    self.report("revived configuration", f"{machine.name} lists {name}")
            elif name in names:
                continue
            elif truth.has_long_known(machine, fact):
                self.report("lost configuration", f"{machine.name} does not list {name}")
            elif machine in fact.damaged and not warnings:
                self.report("silent loss", f"{machine.name} has lost {name}, and does not say so")
