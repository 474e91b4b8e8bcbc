"""The threshold of a rule, in the form in which an episode records it."""

from __future__ import annotations

from dataclasses import replace
from typing import NamedTuple

from priomon_node.settings.rules import Rule


class Threshold(NamedTuple):
    """A condition such as "memory above 90". `side` is "above" or "below"."""

    metric: str
    side: str
    limit: float

    def __str__(self) -> str:
        return f"{self.metric} {self.side} {self.limit}"

    @classmethod
    def parse(cls, text: str) -> Threshold | None:
        """Parse the result of `str`, or return None."""
        try:
            metric, side, limit = text.rsplit(" ", 2)
            return cls(metric, side, float(limit))
        except ValueError:
            return None

    @classmethod
    def of(cls, rule: Rule | None) -> Threshold | None:
        """Return the threshold of a rule, or None unless that is its whole condition."""
        if rule is None or rule.within or rule.average or rule.resolve_at is not None:
            return None
        if rule.above is not None and rule.below is None:
            return cls(rule.metric, "above", rule.above)
        if rule.below is not None and rule.above is None:
            return cls(rule.metric, "below", rule.below)
        return None

    def is_comparable(self, other: Threshold | None) -> bool:
        """Return whether two thresholds differ in their limits at most."""
        return other is not None and (self.metric, self.side) == (other.metric, other.side)

    def is_stricter(self, other: Threshold | None) -> bool:
        """Return whether this threshold is crossed before a comparable one."""
        if other is None or not self.is_comparable(other):
            return False
        return self.limit < other.limit if self.side == "above" else self.limit > other.limit

    def applied_to(self, rule: Rule) -> Rule:
        """Return a rule with a comparable threshold, changed to this limit."""
        if self.side == "above":
            return replace(rule, above=self.limit)
        return replace(rule, below=self.limit)
