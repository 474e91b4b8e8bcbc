"""Silences, which hold back the notifications of some alerts for a while.

Any agent accepts one, and it applies on all of them.
"""

from __future__ import annotations

from collections.abc import Collection, Sequence
from typing import NamedTuple

from priomon_core.cluster.incidents import HasStores, Subject
from priomon_core.config import SECOND
from priomon_core.errors import SettingError
from priomon_node.settings.rules import matches

SILENCE_PREFIX = "silence "  # the prefix of the entries' keys
MAX_KEY_BYTES = 190
MAX_SILENCE_BYTES = 192  # of key and reason: the most that older agents accept

# These follow the pattern of machines in a key. Older agents take the whole key for the pattern, so
# it matches no machine there.
SUBJECT_MARK, RULE_MARK = " subject=", " rule="


class Silence(NamedTuple):
    """A silence that lasts `seconds` more.

    `nodes` is a pattern of names or tags. `subject`, a pattern, and `rule` narrow it if set.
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
        """The key of its entry, which is the same for all silences with this target."""
        key = SILENCE_PREFIX + self.nodes
        if self.subject:
            key += SUBJECT_MARK + self.subject
        if self.rule:
            key += RULE_MARK + self.rule
        return key

    def covers(self, node: str, tags: Sequence[str] = ()) -> bool:
        """Return whether the pattern matches a machine's name or one of its tags, such as role=db."""
        return matches([self.nodes], [node, *tags])

    def covers_alert(
        self, rule_names: Collection[str], subject: Subject, tags: Sequence[str]
    ) -> bool:
        """Return whether this silences the alert of a rule, which may have several names, on a
        subject.
        """
        if self.rule and self.rule not in rule_names:
            return False
        if self.subject and not (subject.name and matches([self.subject], [subject.name])):
            return False
        return self.covers(subject.node, tags)


def active_silences(node: HasStores, now: int) -> list[Silence]:
    """Return all silences at `now` (ns)."""
    found = []
    for note in node.stores.config.find(SILENCE_PREFIX, now):
        target, _, rule = note.key.removeprefix(SILENCE_PREFIX).partition(RULE_MARK)
        nodes, _, subject = target.partition(SUBJECT_MARK)
        found.append(Silence(nodes, note.life, note.text.strip(), subject, rule))
    return found


def start_silence(
    node: HasStores,
    nodes: str,
    seconds: float,
    reason: str,
    now: int,
    subject: str = "",
    rule: str = "",
) -> None:
    """Start a silence, or replace the one with the same target. Raises `SettingError`."""
    key = Silence(nodes, seconds, reason, subject, rule).key
    if not (key + reason).isprintable():
        raise SettingError("a silence cannot contain line breaks or other control characters")
    if (excess := len(key.encode()) - MAX_KEY_BYTES) > 0:
        raise SettingError(
            f"the silence's machines and subject are {excess} bytes too long; use a shorter pattern"
        )
    if (excess := len((key + reason).encode()) - MAX_SILENCE_BYTES) > 0:
        raise SettingError(f"the reason is {excess} bytes too long")
    # An entry without a text counts as removed.
    node.stores.config.put({key: reason or " "}, now, round(max(1.0, seconds) * SECOND))


def end_silence(node: HasStores, nodes: str, now: int, subject: str = "", rule: str = "") -> None:
    """End the silence with this target. Raises `SettingError` if there is none."""
    target = Silence(nodes, 0, "", subject, rule)
    if node.stores.config.get(target.key, now) is None:
        known = ", ".join(map(str, active_silences(node, now))) or "nothing"
        raise SettingError(f"there is no silence for {str(target)!r}; silenced now: {known}")
    node.stores.config.remove([target.key], now)
