"""Manages silences, which mute the notifications of some alerts for a while.

A silence is an expiring entry in the replicated configuration store, so it applies on all agents.
"""

from __future__ import annotations

from collections.abc import Collection, Sequence
from typing import NamedTuple

from priomon_core.alerting.incidents import HasStores, Subject
from priomon_core.config import SECOND
from priomon_core.errors import FieldError, SettingError
from priomon_core.shared.kinds import SILENCE_PREFIX as SILENCE_PREFIX
from priomon_core.state.identity import strip_address
from priomon_node.settings.rules import PARENT_RULES, matches, matches_service

MAX_KEY_BYTES = 190
MAX_SILENCE_BYTES = 192  # for key and reason together

# Separators in a key, after the machine pattern.
SUBJECT_MARK = " subject="
RULE_MARK = " rule="


class Silence(NamedTuple):
    """A silence that expires after `seconds`.

    `nodes` is a pattern of machine names or tags, or of the names of checks and heartbeats. If set,
    `subject` (a pattern for the parts of a machine, such as mount points or containers) and `rule`
    (a rule name) restrict the silence to matching alerts.
    """

    nodes: str
    seconds: float
    reason: str
    subject: str = ""
    rule: str = ""

    def __str__(self) -> str:
        target = f"{self.subject} on {self.nodes}" if self.subject else self.nodes
        return f"{self.rule} for {target}" if self.rule else target

    @property
    def key(self) -> str:
        """The silence's key in the shared store. Silences with the same target share a key."""
        key = SILENCE_PREFIX + self.nodes
        if self.subject:
            key += SUBJECT_MARK + self.subject
        if self.rule:
            key += RULE_MARK + self.rule
        return key

    def covers(self, node: str, tags: Sequence[str] = ()) -> bool:
        """Return whether the silence's `nodes` pattern matches a machine's name or a tag."""
        return matches([self.nodes], [node, strip_address(node), *tags])

    def covers_all_of(self, subject: Subject, tags: Sequence[str]) -> bool:
        """Return whether this silence mutes every alert of a machine, check or job."""
        return not (self.subject or self.rule) and self.covers(subject.node or subject.name, tags)

    def covers_alert(
        self, rule_names: Collection[str], subject: Subject, tags: Sequence[str]
    ) -> bool:
        """Return whether this silence mutes an alert. `rule_names` are the names of its rule."""
        if self.rule and self.rule not in (*rule_names, *map(PARENT_RULES.get, rule_names)):
            return False
        if subject.is_cluster_wide:
            return not self.subject and self.covers(subject.name)
        return (not self.subject or self._covers_part(subject)) and self.covers(subject.node, tags)

    def _covers_part(self, part: Subject) -> bool:
        if part.kind in ("container", "unit"):
            return matches_service([self.subject], part.name)
        return bool(part.name) and matches([self.subject], [part.name])


def active_silences(node: HasStores, now: int) -> list[Silence]:
    """Return the silences at `now` (ns), apart from planned ones; see maintenance.py."""
    silences = []
    for entry in node.stores.config.find(SILENCE_PREFIX, now):
        target, _, rule = entry.key.removeprefix(SILENCE_PREFIX).partition(RULE_MARK)
        nodes, _, subject = target.partition(SUBJECT_MARK)
        silences.append(Silence(nodes, entry.life, entry.text.strip(), subject, rule))
    return silences


def validate_silence(silence: Silence) -> None:
    """Raise `SettingError` if a silence cannot be stored."""
    key, reason = silence.key, silence.reason
    if not (key + reason).isprintable():
        raise SettingError("a silence cannot contain line breaks or other control characters")
    key_excess = len(key.encode()) - MAX_KEY_BYTES
    if key_excess > 0:
        raise FieldError(
            "nodes", f"the silence's target is {key_excess} bytes too long; use a shorter pattern"
        )
    reason_excess = len((key + reason).encode()) - MAX_SILENCE_BYTES
    if reason_excess > 0:
        raise FieldError("reason", f"the reason is {reason_excess} bytes too long")


def start_silence(node: HasStores, silence: Silence, now: int) -> None:
    """Start a silence, or replace the one with the same target. Raises `SettingError`."""
    validate_silence(silence)
    lifetime = round(max(1.0, silence.seconds) * SECOND)
    # The store treats an entry with an empty text as removed.
    node.stores.config.put({silence.key: silence.reason or " "}, now, lifetime)
