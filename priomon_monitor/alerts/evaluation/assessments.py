"""The results of applying rules to a machine's own samples, as a topic of the status store.

A machine has one item for each rule that it assesses, even while all is well. The item names the
rule's condition and the machine's generation. A reader thus never relies on the result of another
version of the rule, or on one that an earlier generation has left behind.

If the items exceed their quota, readers judge some rules by the published values instead.
"""

from __future__ import annotations

import json
from enum import StrEnum
from functools import lru_cache
from hashlib import blake2b
from math import isfinite
from typing import NamedTuple

from priomon_core.alerting.episodes import Evidence
from priomon_core.metrics import CHECK_UNIT, Metric
from priomon_core.shared.status import (
    ASSESSMENT_TOPIC,
    DECODE_ERRORS,
    URGENT_MARK,
    StatusItem,
    StatusStore,
    encode_json,
)
from priomon_node.settings.rules import Rule

PROBLEM_IMPORTANCE = 95
IMPORTANCE = 45  # over the quota, the assessments that report no problem are left out


class State(StrEnum):
    """The state of a rule's condition."""

    UNKNOWN = "unknown"  # the metric has no value, or its average is incomplete
    CLEAR = "clear"
    PENDING = "pending"
    FIRING = "firing"


class Assessment(NamedTuple):
    """The state of one rule on the machine that measures its metric."""

    condition: str  # see `hash_condition`
    generation: int
    version: int  # grows with every change within a generation
    state: State
    value: float | None = None  # the sample or mean to quote, if the condition holds
    seconds: float = 0  # the time that a mean covers
    latest: float | None = None  # the current value, if it has fallen back from the threshold

    @property
    def evidence(self) -> Evidence:
        """The version of this result. Its series differs from that of the published values."""
        return Evidence(-self.generation, self.version)

    def applies_to(self, rule: Rule, generation: int) -> bool:
        """Return whether this is about a rule's condition, and from a machine's `generation`."""
        return (self.condition, self.generation) == (hash_condition(rule), generation)

    def to_item(self, is_urgent: bool) -> StatusItem:
        """Encode the assessment. An urgent one is sent at once, instead of with the next round."""
        fields = self[:-1] if self.latest is None else self
        text = (URGENT_MARK if is_urgent else "") + encode_json(fields)
        return StatusItem(text, IMPORTANCE if self.value is None else PROBLEM_IMPORTANCE)


def is_assessed(rule: Rule, metric: Metric) -> bool:
    """Return whether machines assess a rule.

    Forecasts need the history. Checks and file systems are published when they cross a threshold.
    """
    return not (rule.within or rule.is_per_filesystem or metric.unit == CHECK_UNIT)


@lru_cache(maxsize=1024)
def hash_condition(rule: Rule) -> str:
    """Return a hash of the fields that decide when a rule fires and ends."""
    numbers = rule.above, rule.below, rule.resolve_at, rule.wait
    fields = [rule.metric, rule.average, *(None if it is None else float(it) for it in numbers)]
    return blake2b(json.dumps(fields).encode(), digest_size=4).hexdigest()


def read_assessment(status: StatusStore, machine: str, rule: Rule) -> Assessment | None:
    """Return a machine's latest assessment under a rule's name; see `Assessment.applies_to`."""
    text = status.read_text(machine, ASSESSMENT_TOPIC, rule.name)
    return _decode(text) if text else None


def _decode(text: str) -> Assessment | None:
    """Parse an item, or return None if it is invalid. Later releases may append fields."""
    try:
        fields = json.loads(text.removeprefix(URGENT_MARK))
        condition, generation, version, state, value, seconds, *more = fields
        latest = more[0] if more else None
        found = Assessment(condition, int(generation), int(version), State(state))
        if found.state in (State.UNKNOWN, State.CLEAR):
            return found
        is_valid = isfinite(value) and isfinite(seconds) and isfinite(latest or 0)
    except DECODE_ERRORS:
        return None
    return found._replace(value=value, seconds=seconds, latest=latest) if is_valid else None
