"""Warns about the rules that agents of earlier releases evaluate differently."""

from __future__ import annotations

from collections.abc import Iterable, Iterator

from priomon_core.formatting import format_names
from priomon_node.cluster import releases
from priomon_node.cluster.machines import Machine
from priomon_node.settings.rules import Rule

MAX_NAMES = 10


def describe_older_evaluators(rule: Rule, machines: Iterable[Machine]) -> Iterator[str]:
    """Yield a warning if some of the machines ignore a rule's `average`."""
    older = sorted(each.name for each in machines if each.lacks(releases.AVERAGES))
    if rule.average and older:
        yield (
            f"agents before 0.6.0 evaluate {rule.name} without averaging; "
            f"upgrade {format_names(older, MAX_NAMES)}"
        )
