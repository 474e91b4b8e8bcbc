"""Checks the notifications of a run against what was really true.

The judge sees two lists: the facts that the scenario recorded, and the notifications that the
receiver got. It replays both and reports:

- lost: an alert or its resolution was due, delivery was possible for long enough, and the receiver
  did not get it;
- false: a notification was not true when it arrived, or arrived for a silenced alert;
- duplicate: a notification repeated what the receiver already knew, and was neither a daily
  reminder nor an escalation.
"""

import math
from collections import Counter, deque
from dataclasses import dataclass, field
from typing import NamedTuple

MINUTE, HOUR, DAY = 60, 3600, 86_400

# Times from docs/alerts.md, in seconds.
AWAY_AFTER = 10 * MINUTE
GUEST_EXPIRY = HOUR
MISSING_AFTER_POWER_CUT = 3 * MINUTE
RESOLVE_AFTER = MINUTE  # doubles each time the same alert fires again,
MAX_RESOLVE_AFTER = 32 * MINUTE  # up to this
FLAP_MEMORY = DAY
RESOLVE_BATCH = MINUTE  # resolutions that fall due together share a message
HANDOVER = MINUTE  # until another agent resolves an alert whose sender has restarted or gone
REMINDER_INTERVAL = DAY

# The time that the cluster gets to measure, spread and send a change, while nothing prevents
# delivery.
DELIVERY_SECONDS = 90
DISK_INTERVAL = 10  # between two measurements of a file system
# The time for which a notification may lag behind the truth: one DISK_INTERVAL, and a few seconds
# for detection and sending.
STALE_SECONDS = 30
TICK_SECONDS = 5
TRANSIT_SECONDS = 1  # from a sender to the receiver

# Times from docs/checks.md. Agents learn of a site's state only when they probe it, so alerts about
# checks get one interval more for delivery, and may lag behind the truth by one interval more.
CHECK_INTERVAL = 30
MIN_OUTAGE = 10
NO_INTERNET_AFTER = 30


class Alert(NamedTuple):
    """The identity of an alert. `subject` is a mount point, or empty for the machine itself.

    An alert about a check has no machine, and the check's name as its subject.
    """

    rule: str
    machine: str
    subject: str = ""

    @property
    def sampling_interval(self):
        """The time between two measurements of a disk, and 0 for other alerts.

        Agents can miss a break that is shorter, and can see a condition last that much longer.
        """
        return DISK_INTERVAL if self.machine and self.subject else 0

    @property
    def probe_lag(self):
        """The seconds for which a change can go unnoticed between two probes."""
        return CHECK_INTERVAL if self.subject and not self.machine else 0


# One incident for the whole minority, whichever of its machines reports it.
CUT_OFF = Alert("cut-off", "")
NO_INTERNET = Alert("no_internet", "", "local")


class Fact(NamedTuple):
    """A change in the world at `time`. `Truth.apply` lists the kinds."""

    time: float
    kind: str
    key: object = None
    value: object = None


class Notification(NamedTuple):
    time: float
    alert: Alert
    firing: bool
    severity: str
    sender: str


class Rule(NamedTuple):
    metric: str
    above: float
    wait: float


class Finding(NamedTuple):
    time: float
    kind: str
    alert: Alert
    detail: str


@dataclass
class Verdict:
    incidents: Counter = field(default_factory=Counter)
    """Alerts that were due and arrived, by rule."""
    notifications: int = 0
    findings: list = field(default_factory=list)

    def count(self, kind):
        return sum(finding.kind == kind for finding in self.findings)


@dataclass
class Machine:
    state: str  # up, crashed, stopped or isolated
    since: float
    values: dict = field(default_factory=dict)  # by (metric, subject)


class Check(NamedTuple):
    is_public: bool
    is_failing: bool


class Truth:
    """The true state of the simulated cluster, built by applying facts."""

    def __init__(self):
        self.machines = {}
        self.rules = {}
        self.checks = {}  # those that exist and are not paused
        self.has_internet = True
        # (start, end) by (machine, subject); an empty subject covers the whole machine.
        self.silences = {}
        self.obstacles = {}  # reasons why nothing can be delivered, and since when
        self.power_restored = -math.inf
        # The start and end of the last period in which no agent ran.
        self.last_pause = (-math.inf, -math.inf)

    def apply(self, fact):
        match fact.kind:
            case "joined":
                self.machines[fact.key] = Machine("up", fact.time)
            case "state":
                self.machines[fact.key].state = fact.value
                self.machines[fact.key].since = fact.time
            case "removed":
                del self.machines[fact.key]
            case "value":
                machine, metric, subject = fact.key
                self.machines[machine].values[metric, subject] = fact.value
            case "rule" if fact.value is None:
                del self.rules[fact.key]
            case "rule":
                self.rules[fact.key] = fact.value
            case "check" if fact.value is None:
                del self.checks[fact.key]
            case "check":
                self.checks[fact.key] = fact.value
            case "internet":
                self.has_internet = fact.value
            case "silence":
                self.silences[fact.key] = fact.time, fact.value
            case "blocked":
                self.obstacles[fact.key] = fact.time
            case "unblocked":
                began = self.obstacles.pop(fact.key)
                if fact.key in ("power cut", "quiet days"):
                    self.last_pause = began, fact.time
                if fact.key == "power cut":
                    self.power_restored = fact.time
            case _:
                raise ValueError(f"unknown fact {fact}")

    def conditions(self):
        """Return the alerts whose condition is true, each with its pending period in seconds."""
        holding = {}
        for name, machine in self.machines.items():
            if machine.state != "up":
                holding[Alert("down", name)] = AWAY_AFTER if machine.state == "stopped" else 0
            if machine.state == "isolated":
                holding[CUT_OFF] = 0
            for rule_name, rule in self.rules.items():
                for (metric, subject), value in machine.values.items():
                    if metric == rule.metric and value >= rule.above:
                        holding[Alert(rule_name, name, subject)] = rule.wait
        for name, check in self.checks.items():
            if check.is_failing:
                holding[Alert("check_down", "", name)] = MIN_OUTAGE
        if not self.has_internet:
            holding[NO_INTERNET] = NO_INTERNET_AFTER
        return holding

    def is_silenced(self, alert, time, margin=0):
        """Return whether a silence covers an alert, apart from `margin` seconds at each end."""
        periods = [
            self.silences[key]
            for key in ((alert.machine, ""), (alert.machine, alert.subject))
            if key in self.silences
        ]
        return any(start + margin <= time < end - margin for start, end in periods)

    def first_seen(self, changed):
        """Return the earliest time at which an agent could have seen a change.

        A change made while no agent was running becomes visible when that pause ends.
        """
        start, end = self.last_pause
        return end if start <= changed <= end else changed

    def time_sent(self, arrived):
        """Return when a notification was sent. One that arrives as a pause ends predates it."""
        start, end = self.last_pause
        return start if end <= arrived < end + TRANSIT_SECONDS else arrived

    def may_be_booting(self, alert):
        """Return whether an alert is about a machine that went off in the current power cut."""
        machine = self.machines.get(alert.machine)
        if alert.rule != "down" or machine is None:
            return False
        return machine.since >= self.obstacles.get("power cut", math.inf)

    def can_observe(self, alert, time):
        """Return whether the cluster can know the state of an alert.

        If it cannot, no notification is due.
        """
        if alert.rule == "check_down" and alert.subject in self.checks:
            return self.has_internet or not self.checks[alert.subject].is_public
        machine = self.machines.get(alert.machine)
        if machine is None:
            return True
        if alert.rule == "down" and machine.state != "up":
            return time >= self.power_restored + MISSING_AFTER_POWER_CUT
        return machine.state == "up"


@dataclass
class Track:
    """The judge's state for one alert."""

    holds: bool = False
    changed: float = -math.inf  # when `holds` last changed
    # Since when the condition has held, apart from breaks that can fall between two measurements.
    measured_since: float = -math.inf
    # The last time at which the condition had held for long enough to fire.
    last_firing: float = -math.inf
    due_since: float | None = None  # since when a notification has been due and deliverable
    reported_lost: bool = False
    received: Notification | None = None  # the last one
    times_fired: int = 0

    @property
    def known_firing(self):
        return self.received is not None and self.received.firing

    @property
    def resolve_after(self):
        return min(RESOLVE_AFTER * 2 ** max(self.times_fired - 1, 0), MAX_RESOLVE_AFTER)


class Judge:
    def __init__(self):
        self.truth = Truth()
        self.verdict = Verdict()
        self.tracks = {}
        self.active = set()  # alerts whose condition holds, or that the receiver takes for firing

    def replay(self, facts, notifications, end):
        events = deque(sorted([*facts, *notifications], key=lambda event: event.time))
        time = events[0].time
        while time <= end:
            if events and events[0].time <= time + TICK_SECONDS:
                event = events.popleft()
                time = event.time
                self.check_deadlines(time)
                if isinstance(event, Fact):
                    self.truth.apply(event)
                    self.check_deadlines(time)
                else:
                    self.check_notification(event)
            elif "quiet days" in self.truth.obstacles:
                time = events[0].time - TICK_SECONDS / 2
            else:
                time += TICK_SECONDS
                self.check_deadlines(time)
        return self.verdict

    def check_deadlines(self, time):
        """Update the state of every alert, and report notifications that are overdue."""
        conditions = self.truth.conditions()
        self.active |= conditions.keys()
        for alert in sorted(self.active):
            track = self.tracks.setdefault(alert, Track())
            if track.holds != (alert in conditions):
                is_short_break = time - track.changed < alert.sampling_interval
                if not track.holds and not is_short_break:
                    track.measured_since = time
                track.holds = not track.holds
                track.changed = time
                track.due_since = None
                track.reported_lost = False
            held = time - track.changed
            measured = time - track.measured_since + alert.sampling_interval
            if track.holds and measured >= conditions[alert] - TICK_SECONDS:
                track.last_firing = time

            if track.holds:
                is_due = not track.known_firing and held >= conditions[alert]
            else:
                is_due = (
                    track.known_firing
                    and time - self.truth.first_seen(track.changed) >= track.resolve_after
                )
            is_deliverable = (
                not self.truth.obstacles
                and not self.truth.is_silenced(alert, time)
                and self.truth.can_observe(alert, time)
            )
            if not (is_due and is_deliverable):
                track.due_since = None
            elif track.due_since is None:
                track.due_since = time
            elif not track.reported_lost and self.is_overdue(alert, track, time):
                track.reported_lost = True
                self.report(
                    time,
                    "lost",
                    alert,
                    f"no {'alert' if track.holds else 'resolution'}, {held:.0f} s after the change",
                )
            if not track.holds and not track.known_firing:
                self.active.remove(alert)

    def is_overdue(self, alert, track, time):
        return time - track.due_since > self.time_allowed(track) + alert.probe_lag

    def time_allowed(self, track):
        """Return the seconds that a notification may take once it is due."""
        if track.holds:
            return DELIVERY_SECONDS
        sender = self.truth.machines.get(track.received.sender)
        sender_has_stayed = sender is not None and sender.since <= track.received.time
        return DELIVERY_SECONDS + RESOLVE_BATCH + (0 if sender_has_stayed else HANDOVER)

    def check_notification(self, notification):
        time, alert = notification.time, notification.alert
        track = self.tracks.setdefault(alert, Track())
        previous = track.received
        what = f"{'alert' if notification.firing else 'resolution'} from {notification.sender}"
        stale_seconds = STALE_SECONDS + alert.probe_lag
        self.verdict.notifications += 1

        if self.truth.is_silenced(alert, time, margin=TICK_SECONDS):
            self.report(time, "false", alert, f"{what} during a silence")
        elif notification.firing and self.truth.may_be_booting(alert):
            self.report(time, "false", alert, f"{what}, before the machine had time to boot")
        elif notification.firing and time - track.last_firing > stale_seconds:
            self.report(
                time, "false", alert, f"{what}, but the condition has not held for long enough"
            )
        elif (
            not notification.firing
            and track.holds
            and time - track.changed > stale_seconds
            and track.known_firing
        ):
            self.report(
                time,
                "false",
                alert,
                f"{what}, but the condition has held for {time - track.changed:.0f} s",
            )
        elif notification.firing == track.known_firing and not is_expected_repeat(
            notification, previous
        ):
            self.report(time, "duplicate", alert, what)

        if notification.firing and not track.known_firing:
            if previous is not None and self.truth.time_sent(time) - previous.time > FLAP_MEMORY:
                track.times_fired = 0
            track.times_fired += 1
            self.verdict.incidents[alert.rule] += 1
        track.received = notification
        self.active.add(alert)

    def report(self, time, kind, alert, detail):
        self.verdict.findings.append(Finding(time, kind, alert, detail))


def is_expected_repeat(notification, previous):
    """Return whether a repeated alert is a daily reminder or an escalation."""
    if previous is None or not notification.firing:
        return False
    is_reminder = (
        notification.alert.rule == "down"
        and notification.time - previous.time >= REMINDER_INTERVAL - HOUR
    )
    return is_reminder or (previous.severity, notification.severity) == ("warning", "critical")


def judge(facts, notifications, end):
    """Return the verdict on a run that ended at time `end`."""
    return Judge().replay(facts, notifications, end)
