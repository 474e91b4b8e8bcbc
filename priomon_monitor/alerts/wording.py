"""Builds the human-readable text of alerts and notifications.

Code must not parse this text. Use an alert's rule, subject and `Reason` instead.
"""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from enum import StrEnum
from typing import NamedTuple

from priomon_core.alerting.incidents import CUT_OFF, DOWN, MACHINE, Subject
from priomon_core.helpers.formatting import (
    format_duration,
    format_exact_duration,
    format_names,
    format_quantity,
)
from priomon_core.metrics import ABSENT, CHECK_UNIT, CPU, LOAD, MEMORY, STORAGE, SWAP, Metric
from priomon_core.shared.busiest import Busiest
from priomon_core.shared.filesystems import FileSystem
from priomon_core.state.description import standard_metric
from priomon_core.state.messages import State
from priomon_monitor.alerts.evaluation.limits import Limit
from priomon_node.cluster.machines import Machine
from priomon_node.cluster.readings import FULL_PERCENT, finite_value
from priomon_node.runtime.logs import NO_AGENT
from priomon_node.settings.rules import NOT_MEASURED, SAME_NAME, Rule

FILLING_METRICS = (STORAGE.name, MEMORY.name)  # these are described as "full"
# An alert on one of these metrics names the biggest consumers of the given resource.
RESOURCE_BY_METRIC = {
    CPU.name: CPU.name,
    LOAD.name: CPU.name,
    MEMORY.name: MEMORY.name,
    SWAP.name: MEMORY.name,
}
MAX_NAMED_MACHINES = 4  # a cut-off alert gives only a count if more machines are unreachable


class Reason(StrEnum):
    """The reason why an alert fires or was resolved. The values appear in webhooks and the API."""

    # Firing
    CONDITION = "condition"  # the rule's condition holds
    UNREACHABLE = "unreachable"
    AGENT_DEAD = "agent_dead"  # the machine itself still responds
    MISSING = "missing"  # the machine has sent nothing since this agent started
    STOPPED = "stopped"

    # Resolved
    RECOVERED = "recovered"
    RULE_OFF = "rule_off"  # the rule was switched off or removed
    REMOVED = "removed"  # the machine is no longer a member
    UNMOUNTED = "unmounted"  # the file system was unmounted or is no longer measured
    NOT_MEASURED = "not_measured"
    DELETED = "deleted"  # the check, container or other subject no longer exists
    PAUSED = "paused"  # a user has paused the check or heartbeat
    ACCEPTED = "accepted"  # a user has accepted the subject's state


class Statement(NamedTuple):
    """The text of an alert, in parts, so it can be shown with or without the machine's name."""

    thing: str  # such as "/srv" or "memory"; empty for the machine itself
    predicate: str  # such as "is 96% full"
    details: str = ""  # further sentences

    def title(self, node: str) -> str:
        """Return the first sentence without its period, such as "/srv on db-1 is 96% full"."""
        name = " on ".join(filter(None, (self.thing, node)))
        return f"{name} {self.predicate}"

    def text(self, node: str) -> str:
        """Return the title followed by the details."""
        return f"{self.title(node)}. {self.details}".rstrip()

    @property
    def summary(self) -> str:
        """The title without the machine's name, such as "/srv is 96% full"."""
        return f"{self.thing} {self.predicate}".lstrip()

    def with_detail(self, sentence: str) -> Statement:
        """Return this statement with one more sentence at the end."""
        return self._replace(details=f"{self.details} {sentence}".lstrip())


def describe_absence(machine: Machine) -> tuple[Reason, Statement]:
    """Return the reason and the alert text for a machine that is dead or has left."""
    if machine.state == State.LEFT:
        return Reason.STOPPED, Statement("", "was stopped and has not come back")
    if machine.host_responds:
        return Reason.AGENT_DEAD, Statement("", NO_AGENT)
    if not machine.version:
        return Reason.MISSING, Statement("", "has not come back")
    details = []
    if machine.only_sends:
        details.append("It sends, but does not answer, so look for a firewall or packet loss.")
    if machine.accuser_count > 1:
        details.append(f"{machine.accuser_count} machines could not reach it.")
    load = [
        f"{metric.name} {format_quantity(finite_value(metric, level), metric.unit)}"
        for metric, level, *_ in machine.readings.values()
        if level < ABSENT and metric.unit == "%" and standard_metric(metric.name) is None
    ]
    if load:
        details.append(f"Last known usage: {', '.join(load)}.")
    return Reason.UNREACHABLE, Statement("", "is down", " ".join(details))


def describe_cut_off(
    own_name: str,
    unreachable: Sequence[str],
    peer_count: int,
    likely_cause: str,
    hubs: Sequence[str] = (),
) -> Statement:
    """Return the alert text for a machine that cannot reach most of its `peer_count` peers.

    `hubs` are those of the unreachable machines through which it has reached the others.
    """
    targets = f"{len(unreachable)} of the other {peer_count} machines"
    if 0 < len(unreachable) <= MAX_NAMED_MACHINES:
        targets = format_names(unreachable, MAX_NAMED_MACHINES)
    details = f"Either they are down or {own_name} is offline."
    if hubs:
        names = format_names(hubs, MAX_NAMED_MACHINES)
        ways, they_are = ("way", f"{names} is") if len(hubs) == 1 else ("ways", "those are")
        details = (
            f"It has lost {names}, its only {ways} to the others. "
            f"Either {they_are} down or {own_name} is offline."
        )
    if likely_cause:
        details += f" Likely cause: {likely_cause}."
    return Statement("", f"cannot reach {targets}", details)


def describe_own_view(own_name: str) -> str:
    """Return the sentence that labels an alert from a machine without a majority."""
    return f"This is only the view of {own_name}, which cannot reach most of the cluster."


def describe_not_measured(metrics: Sequence[str], storage_errors: Mapping[str, str]) -> Statement:
    """Return the alert text for a machine that cannot measure some metrics.

    `storage_errors` has the reasons for those that belong to file systems, by metric.
    """
    reasons = dict.fromkeys(storage_errors[name] for name in metrics if name in storage_errors)
    others = [name for name in metrics if name not in storage_errors]
    things = others.copy()
    if reasons:
        count = "a file system" if len(reasons) == 1 else f"{len(reasons)} file systems"
        things.append(f"{count}: {'; '.join(reasons)}")
    details = "See its log for the reason." if others else ""
    return Statement("", f"can no longer measure {' and '.join(things)}", details)


def describe_same_name() -> Statement:
    """Return the alert text for a machine whose name is also used by a second machine."""
    return Statement("", "has the same name as another machine", "Rename one of them with --name.")


def describe_threshold(metric: Metric, current: float, threshold: float) -> Statement:
    """Return the alert text for a metric that has reached a threshold."""
    name = metric.name.replace("_", " ")
    value = format_quantity(current, metric.unit).strip()
    if metric.unit == CHECK_UNIT:
        return Statement(f"check {name}", "is failing")
    if metric.name in FILLING_METRICS:
        return Statement(name, f"is {value} full")
    if name.endswith(f" {metric.unit}"):  # such as "failed units", whose unit is "units"
        return Statement("", f"has {current:.3g} {name}", f"The threshold is {threshold:.3g}.")
    limit = format_quantity(threshold, metric.unit).strip()
    return Statement(name, f"is {value}", f"The threshold is {limit}.")


def describe_average(metric: Metric, mean: float, threshold: float, seconds: float) -> Statement:
    """Return the alert text for a metric whose mean over some time has reached a threshold."""
    value, limit = (format_quantity(each, metric.unit).strip() for each in (mean, threshold))
    predicate = f"averages {value} over {format_exact_duration(seconds)}"
    return Statement(metric.name.replace("_", " "), predicate, f"The threshold is {limit}.")


def describe_margin(
    metric: Metric, reached: float, current: float, threshold: float, is_average: bool
) -> Statement:
    """Return the text of an open alert whose value is between its threshold and its end."""
    worst, now, limit = (
        format_quantity(each, metric.unit).strip() for each in (reached, current, threshold)
    )
    predicate = f"reached {'an average of ' if is_average else ''}{worst}, now {now}"
    return Statement(metric.name.replace("_", " "), predicate, f"The threshold is {limit}.")


def describe_wide_margin(limit: Limit, metric: Metric) -> str:
    """Return the warning for a rule whose alert ends far from its threshold by default."""
    suggestion = limit.threshold * (0.9 if limit.is_upper else 1.1)
    return (
        f"an alert resolves only {describe_end(limit, metric.unit)}, a factor of {metric.bound:g} "
        f"from the threshold, and no new one is sent until then; to end it sooner, set resolve_at, "
        f"such as --resolve-at {suggestion:.12g}"
    )


def describe_name_regained(name: str) -> Statement:
    """Describe the end of an alert that a machine had under a name with its address."""
    return Statement("", f"is called {name} again", "Any open alerts continue under that name.")


def describe_end(limit: Limit, unit: str) -> str:
    """Return where an alert resolves, such as "at 85%", or "" for a check."""
    if unit == CHECK_UNIT:
        return ""
    side = "below" if limit.is_upper else "above"
    word = side if limit.resolve_at == limit.threshold else "at"
    return f"{word} {format_quantity(limit.resolve_at, unit).strip()}"


def describe_full_filesystem(filesystem: FileSystem) -> Statement:
    """Return the alert text for a file system whose usage has reached a threshold."""
    size, used = filesystem.size, filesystem.used
    details = f"{format_quantity(size - used, 'B')} free."
    # `percent` is the higher of the usage in bytes and the usage in inodes.
    if size and FULL_PERCENT * used / size < filesystem.percent - 1:
        details = "It is running out of inodes."
    usage = format_quantity(filesystem.percent, "%")
    return Statement(filesystem.mount, f"is {usage} full", details)


def describe_consumers(busiest: Busiest, metric: str) -> str:
    """Return a phrase such as "postgres (3.1 GB) and container web (800 MB)", or "" if none."""
    resource = RESOURCE_BY_METRIC.get(metric, "")
    unit = "%" if resource == CPU.name else "B"
    phrases = []
    for consumer in busiest.get(resource, ()):
        name = f"container {consumer.name}" if consumer.kind == "container" else consumer.name
        phrases.append(f"{name} ({format_quantity(consumer.usage(resource), unit)})")
    return format_names(phrases) if phrases else ""


def describe_growth(
    thing: str, metric: Metric, current: float, threshold: float, seconds: float, per_hour: float
) -> Statement:
    """Return the alert text for a value that will reach a threshold in `seconds`."""
    goal = f"reach {format_quantity(threshold, metric.unit)}"
    if metric.name in FILLING_METRICS and threshold == FULL_PERCENT:
        goal = "be full"
    rate = format_quantity(float(f"{per_hour:.2g}"), metric.unit)
    details = f"It is at {format_quantity(current, metric.unit)} and growing by {rate} an hour."
    return Statement(thing, f"will {goal} in about {format_duration(seconds)}", details)


def describe_changed_threshold(
    rule: Rule, subject: Subject, metric: Metric, threshold: float
) -> Statement:
    """Describe the end of an alert whose value need not have changed."""
    thing = metric.name.replace("_", " ") if subject.kind == MACHINE else subject.name
    limit = format_quantity(threshold, metric.unit).strip()
    predicate = f"is within the new threshold of the rule {rule.name}"
    return Statement(thing, predicate, f"The threshold is now {limit}.")


def describe_resolution(
    rule: Rule, subject: Subject, reason: Reason, is_check: bool = False
) -> Statement:
    """Describe the end of an alert.

    Only the name of `rule` is required. Its other fields make the sentence more precise.
    """
    thing = rule.metric.replace("_", " ") or rule.name.replace("_", " ")
    if subject.kind != MACHINE:
        thing = subject.name
    elif is_check:
        thing = f"check {thing}"

    if rule.name == SAME_NAME and reason != Reason.RULE_OFF:
        return Statement("", "no longer has the same name as another machine")
    if reason == Reason.REMOVED:
        details = "" if rule.name == DOWN else f"Its alert for {thing} is closed."
        return Statement("", "was removed from the cluster", details)
    if reason == Reason.RULE_OFF:
        return Statement(subject.name, f"is no longer monitored by the rule {rule.name}")
    if reason == Reason.UNMOUNTED:
        return Statement(thing, "is no longer mounted or monitored")
    if reason == Reason.NOT_MEASURED:
        return Statement(thing, "is no longer measured")

    if rule.name == DOWN:
        return Statement("", "is back")
    if rule.name == CUT_OFF:
        return Statement("", "can reach the other machines again")
    if rule.name == NOT_MEASURED:
        return Statement("", "can measure all its metrics again")
    if is_check:
        return Statement(thing, "passes again")
    if rule.metric in FILLING_METRICS and rule.below is None:
        return Statement(thing, "is no longer filling up" if rule.within else "is no longer full")
    return Statement(thing, "is back to normal")
