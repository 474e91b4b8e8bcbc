"""The sentences in alerts and notifications.

No logic reads them: it uses an alert's rule, subject and `Reason`.
"""

from __future__ import annotations

from collections.abc import Sequence
from enum import StrEnum
from typing import NamedTuple

from priomon_core.cluster.incidents import CUT_OFF, DOWN, MACHINE, Subject
from priomon_core.formatting import format_duration, format_names, format_quantity
from priomon_core.identity import abbreviate_metric
from priomon_core.messages import State
from priomon_core.metrics import ABSENT, CHECK_UNIT, MEMORY, STORAGE, Metric
from priomon_core.shared.filesystems import FileSystem
from priomon_node.logs import NO_AGENT
from priomon_node.machines import FULL_PERCENT, Machine, finite_value
from priomon_node.settings.rules import NOT_MEASURED, SAME_NAME, Rule

FILLING_METRICS = (STORAGE.name, MEMORY.name)
MAX_NAMED_MACHINES = 4  # machines in the message of a node that is cut off


class Reason(StrEnum):
    """Why an alert fires, or why it was resolved."""

    CONDITION = "condition"  # the rule's condition holds
    UNREACHABLE = "unreachable"
    AGENT_DEAD = "agent_dead"  # the machine itself still answers
    MISSING = "missing"  # it has not been heard since this agent started
    STOPPED = "stopped"

    RECOVERED = "recovered"
    RULE_OFF = "rule_off"  # or removed
    REMOVED = "removed"  # the machine is no longer a member
    UNMOUNTED = "unmounted"  # or excluded from measuring
    NOT_MEASURED = "not_measured"


class Statement(NamedTuple):
    """A statement about a `thing` on a machine, or about the machine itself if `thing` is empty.

    `details` are further sentences.
    """

    thing: str
    predicate: str
    details: str = ""

    def text(self, node: str) -> str:
        """Return the full text, such as "/srv on db-1 is 96 % full. 4 GB free." """
        name = f"{self.thing} on {node}" if self.thing else node
        return f"{name} {self.predicate}. {self.details}".rstrip()

    @property
    def summary(self) -> str:
        """The first sentence without the machine's name, such as "/srv is 96 % full"."""
        return f"{self.thing} {self.predicate}".lstrip()


def describe_absence(machine: Machine) -> tuple[Reason, Statement]:
    """Describe a machine that is dead or has left."""
    if machine.state == State.LEFT:
        return Reason.STOPPED, Statement("", "was stopped and has not come back")
    if machine.host_responds:
        return Reason.AGENT_DEAD, Statement("", NO_AGENT)
    if not machine.version:
        return Reason.MISSING, Statement("", "has not come back")
    details = []
    if machine.accuser_count > 1:
        details.append(f"{machine.accuser_count} machines tried to reach it.")
    load = [
        f"{metric.name} {format_quantity(finite_value(metric, level), metric.unit)}"
        for metric, level, _ in machine.readings.values()
        if level < ABSENT and metric.unit == "%" and not abbreviate_metric(metric)
    ]
    if load:
        details.append(f"Last load: {', '.join(load)}.")
    return Reason.UNREACHABLE, Statement("", "is down", " ".join(details))


def describe_cut_off(own: str, silent: Sequence[str], others: int, likely_cause: str) -> Statement:
    """Describe the machine `own`, which cannot reach the `silent` ones among its peers."""
    unreachable = f"{len(silent)} of the other {others} machines"
    if 0 < len(silent) <= MAX_NAMED_MACHINES:
        unreachable = format_names(silent, MAX_NAMED_MACHINES)
    details = f"Either they are down or {own} is offline."
    if likely_cause:
        details += f" Likely {likely_cause}."
    return Statement("", f"cannot reach {unreachable}", details)


def describe_not_measured(metrics: Sequence[str]) -> Statement:
    """Describe a machine that cannot measure some metrics."""
    return Statement(
        "", f"can no longer measure {' and '.join(metrics)}", "See its log for the reason."
    )


def describe_same_name() -> Statement:
    """Describe a machine whose name is taken."""
    return Statement("", "has the same name as another machine", "Rename one of them with --name.")


def describe_threshold(metric: Metric, current: float, threshold: float) -> Statement:
    """Describe a metric that has reached a threshold."""
    name, shown = metric.name.replace("_", " "), format_quantity(current, metric.unit).strip()
    if metric.unit == CHECK_UNIT:
        return Statement(f"check {name}", "is failing")
    if metric.name in FILLING_METRICS:
        return Statement(name, f"is {shown} full")
    if name.endswith(f" {metric.unit}"):  # such as "failed units", whose unit is "units"
        return Statement("", f"has {current:.3g} {name}", f"The threshold is {threshold:.3g}.")
    return Statement(
        name, f"is {shown}", f"The threshold is {format_quantity(threshold, metric.unit).strip()}."
    )


def describe_full_filesystem(filesystem: FileSystem) -> Statement:
    """Describe a file system that has reached a threshold."""
    details = f"{format_quantity(filesystem.size - filesystem.used, 'B')} free."
    if (
        filesystem.size
        and FULL_PERCENT * filesystem.used / filesystem.size < filesystem.percent - 1
    ):
        details = "It is running out of inodes."
    return Statement(
        filesystem.mount, f"is {format_quantity(filesystem.percent, '%')} full", details
    )


def describe_growth(
    thing: str, metric: Metric, current: float, threshold: float, seconds: float, per_hour: float
) -> Statement:
    """Describe a value that will reach a threshold in `seconds`."""
    goal = f"reach {format_quantity(threshold, metric.unit)}"
    if metric.name in FILLING_METRICS and threshold == FULL_PERCENT:
        goal = "be full"
    rate = format_quantity(float(f"{per_hour:.2g}"), metric.unit)
    details = f"It is at {format_quantity(current, metric.unit)} and growing by {rate} an hour."
    return Statement(thing, f"will {goal} in {format_duration(seconds)}", details)


def describe_resolution(
    rule: Rule, subject: Subject, reason: Reason, is_check: bool = False
) -> Statement:
    """Describe the end of an alert.

    Only the name of `rule` has to be right; its other fields make the sentence more precise.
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
        return Statement(subject.name, f"is no longer watched by the rule {rule.name}")
    if reason == Reason.UNMOUNTED:
        return Statement(thing, "is no longer mounted or monitored")
    if reason == Reason.NOT_MEASURED:
        return Statement(thing, "is no longer measured")

    if rule.name == DOWN:
        return Statement("", "is back")
    if rule.name == CUT_OFF:
        return Statement("", "can reach the other machines again")
    if rule.name == NOT_MEASURED:
        return Statement("", "measures all its metrics again")
    if is_check:
        return Statement(thing, "passes again")
    if rule.metric in FILLING_METRICS and rule.below is None:
        return Statement(thing, "is no longer filling up" if rule.within else "is no longer full")
    return Statement(thing, "is back to normal")
