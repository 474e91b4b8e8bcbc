"""Warns about the rules that agents of earlier releases evaluate differently."""

from __future__ import annotations

from collections.abc import Iterable, Iterator

from priomon_core.formatting import format_names
from priomon_node.cluster import releases
from priomon_node.cluster.machines import Machine
from priomon_node.settings.rules import Rule

MAX_NAMES = 10


def describe_older_evaluators(rule: Rule, machines: Iterable[Machine]) -> Iterator[str]:
    """Yield a warning for each key of a rule that some of the machines ignore."""
    machines = list(machines)
    for is_set, capability, feature in (
        (rule.average, releases.AVERAGES, "averaging"),
        (rule.resolve_at is not None, releases.ASSESSMENTS, "`resolve_at`"),
    ):
        older = sorted(each.name for each in machines if each.lacks(capability))
        if is_set and older:
            major, minor = capability.since
            yield (
                f"agents before {major}.{minor}.0 evaluate {rule.name} without {feature}; "
                f"upgrade {format_names(older, MAX_NAMES)}"
            )
