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
8. A message that a channel refuses is no fault, so all other incidents stay as prompt as in 5.
9. Each fault excuses only a few duplicates, and a reminder is due after a day. (flood, lost
   reminder)
10. Quiet hours postpone warnings, which stay due. (ignored quiet hours)
11. A site or container that was broken only during a silence is never reported. After a clean stop
    of their host, the site and the job get three minutes, and they may after a power cut. (stale
    alert, ignored reboot)
12. Durations in messages are possible. So are all times in messages and on the status page, unless
    the agent has a wrong clock and no peer to tell it so. (wrong time)

All of these hold while one machine's clock is wrong, which is an incident of its own, and while an
entry of the configuration cannot be read, which ends no incident.
"""

import math
from collections import Counter, defaultdict
from dataclasses import dataclass, field
from typing import NamedTuple

from tests.histories import times
from tests.histories.conditions import (
    UNREACHABLE,
    Incident,
    Majority,
    find_conditions,
)
from tests.histories.deliveries import Deliveries
from tests.histories.dependencies import has_known_host, possible_hosts
from tests.histories.truth import SPREAD_SECONDS

RESOLVE_SECONDS = 60  # doubles with each recurrence,
MAX_RESOLVE_SECONDS = 32 * 60  # up to this
REMEASURED_RULES = ("check_down", "container_failing", "array_degraded")
RECHECK_SECONDS = 60


class Violation(NamedTuple):
    time: float
    kind: str
    detail: str

    def __str__(self):
        return f"{self.kind} at {self.time:.0f} s: {self.detail}"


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
    was_exposed: bool = False
    """Whether it has held while some agent may not have known of a silence."""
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
        self.messages = defaultdict(list)
        """The messages that arrived, by channel."""
        self._time = truth.now
        self._conditions = find_conditions(truth)
        self._tracks = defaultdict(Track)
        self._deliveries = Deliveries(truth, self._tracks, self.report)

    @property
    def is_waiting(self):
        """Whether a message is owed and not yet overdue, or a silence may be holding one back."""
        mutes = [*self.truth.silences.values(), *self.truth.reboots]
        is_muted = any(self.truth.now < each.end + RECHECK_SECONDS + 10 for each in mutes)
        return is_muted or self._deliveries.is_waiting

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
        for incident, condition in self._conditions.items():
            self._follow(self._tracks[incident], previous.get(incident), condition, elapsed)
            if incident.rule in REMEASURED_RULES and not (
                condition.may_clear and previous.get(incident, condition).may_clear
            ):
                self._tracks[incident].was_exposed |= not self._is_silenced_everywhere(incident)
        self._deliveries.observe(self._conditions, self._silences)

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
        resolving = track.resolve_seconds + self.truth.sync_seconds
        needed = condition.lag + (0 if condition.holds else resolving)
        for machine, (_, since) in track.watching.items():
            if now - since >= needed:
                track.beliefs[machine] = condition.holds, now
        for machine, (belief, _) in list(track.beliefs.items()):
            if condition.may_clear if belief else holds:
                del track.beliefs[machine]
        if condition.may_clear if condition.holds else holds:
            track.watching = {}

    def _silences(self, incident):
        """Return the silences that may cover an incident, by target."""
        now = self.truth.now
        targets = "*", incident.node or incident.name, *possible_hosts(self.truth, incident)
        targets += (self.truth.former_names.get(incident.node),)
        silences = dict(self.truth.silences)
        if self.truth.reboots and possible_hosts(self.truth, incident):
            silences["reboot"] = self.truth.reboots[-1]
            targets += ("reboot",)
        # A problem that ends before it is measured again is not reported.
        margin = SPREAD_SECONDS + (RECHECK_SECONDS if incident.rule in REMEASURED_RULES else 10)
        return {
            target: silence
            for target, silence in silences.items()
            if silence.start - SPREAD_SECONDS < now < silence.end + margin
            and (target in targets or incident == UNREACHABLE)
        }

    def _is_silenced_everywhere(self, incident):
        truth = self.truth
        silence = truth.silences.get(incident.node or incident.name)
        if silence is None or not silence.start + SPREAD_SECONDS < truth.now < silence.end - 1.5:
            return False
        return all(truth.has_long_known(each, silence.fact) for each in truth.running)

    def _is_stale(self, incident):
        """Return whether agents can have seen a problem only during its silence."""
        truth = self.truth
        can_measure = truth.last_fault < 0 and all(
            each.since < 0 for each in truth.machines.values()
        )
        return (
            can_measure
            and incident.rule in REMEASURED_RULES
            and not self._tracks[incident].was_exposed
        )

    def _is_sure_of_reboot(self, sender, incident):
        truth = self.truth
        return has_known_host(truth, sender, incident) and any(
            truth.now < reboot.end - SPREAD_SECONDS and truth.has_long_known(sender, reboot.fact)
            for reboot in truth.reboots
        )

    def _is_sure_of_silence(self, sender, incident):
        truth = self.truth
        if sender.is_lost_in_time:
            return False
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
        self.messages[channel].append(message)
        if channel in truth.removed and truth.has_long_known(sender, truth.removed[channel]):
            self.report("revived configuration", f"{sender.name} sent a message to {channel}")
        for item in message["alerts"]:
            if item["rule"] == "undeliverable" and channel in truth.restrictions:
                continue
            subject = item["subject"]
            name = "" if subject["kind"] == "machine" else subject["name"]
            if subject["kind"] == "channel":
                name = name.split()[1].removesuffix(".invalid")
            incident = Incident(item["rule"], item["node"], name)
            if kind := self._find_fault(channel, sender, incident, item):
                self.report(kind, f"{incident} from {sender.name} to {channel}: {item['text']}")
            is_firing = item["state"] == "firing"
            was_firing = self._deliveries.is_firing(incident, channel)
            self.alerts[incident.rule] += is_firing and not was_firing
            self._deliveries.record(channel, sender, incident, item)

    def _find_fault(self, channel, sender, incident, item):
        """Return the kind of violation that one alert of a message is, or None."""
        track = self._tracks[incident]
        is_firing = item["state"] == "firing"
        belief, confirmed_at = track.beliefs.get(sender, (None, -math.inf))
        if confirmed_at <= sender.damaged_at:
            belief = None
        is_labelled = item.get("is_own_view") or not (is_firing or incident.rule == "cluster_down")
        has_grounds = track.has_fired or (track.has_fired_as_own_view and is_labelled)
        if not has_grounds or (is_firing and belief is False):
            return "false alert"
        is_removal = item["reason"] != "recovered" and track.may_be_removed
        if not is_firing and not is_removal and (belief or not track.has_cleared):
            return "false resolution"
        if self._is_sure_of_silence(sender, incident):
            return "ignored silence"
        if self._is_stale(incident):
            return "stale alert"
        if is_firing and self._is_sure_of_reboot(sender, incident):
            return "ignored reboot"
        return self._deliveries.find_fault(channel, sender, incident, item)

    # Times, in a history from `start` to `now` (Unix seconds)

    def check_message_times(self, message, start, now):
        """Judge the times and durations in a message."""
        problems = list(times.find_wrong_durations(message["text"], now - start))
        if self._knows_time(self.truth.machines[message["sender"]]):
            problems += times.find_wrong_message_times(message, start, now)
        for problem in problems:
            self.report("wrong time", f"from {message['sender']}: {problem}")

    def check_page_times(self, machine, html, start, now):
        """Judge the times and durations on a machine's status page."""
        if self._knows_time(machine):
            for problem in times.find_wrong_page_times(html, start, now):
                self.report("wrong time", f"on {machine.name}: {problem}")

    def _knows_time(self, machine):
        return self.truth.now - machine.last_lost_in_time > times.MAX_SKEW_SECONDS

    # Configuration

    def inspect(self, machine, names, warnings):
        """Judge the `names` of the channels, rules, checks and jobs that an agent lists."""
        truth = self.truth
        for name, fact in truth.added.items():
            if name in truth.removed:
                if name in names and truth.has_long_known(machine, truth.removed[name]):
                    self.report("revived configuration", f"{machine.name} lists {name}")
            elif (
                name in names
                or name == truth.garbled
                or (name == "move" and machine.is_lost_in_time)
            ):
                continue
            elif truth.has_long_known(machine, fact):
                self.report("lost configuration", f"{machine.name} does not list {name}")
            elif machine in fact.damaged and not warnings:
                self.report("silent loss", f"{machine.name} has lost {name}, and does not say so")
