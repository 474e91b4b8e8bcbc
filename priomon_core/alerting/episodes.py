"""Episodes: what the cluster holds to be true about an incident.

Each incident has one replicated `Episode`. It has no owner: any node that observes a change
advances it with the pure functions of this module, and the latest write wins. If two nodes write
at once, or on both sides of a partition, the next observation corrects the result.

    phase 0 -> 1 (firing) -> 2 (resolved) -> 3 (firing again) -> ...

An observation is `Firing`, `Cleared`, or missing if the node cannot tell. A missing observation
changes nothing, so the incidents of a dead machine stay open.
"""

from __future__ import annotations

import json
from typing import Any, NamedTuple

from priomon_core.config import SECOND
from priomon_core.shared.status import DECODE_ERRORS
from priomon_core.state.identity import truncate_utf8

RESOLVE_DELAY_NS = 60 * SECOND  # how long a condition must be clear before its episode ends
MAX_DOUBLINGS = 5  # that delay doubles with each recurrence, up to 32 minutes
FLAP_WINDOW_SECONDS = 24 * 3600  # an incident that stays resolved for this long has not recurred
SEVERITY_RANKS = {"critical": 2, "warning": 1}


def severity_rank(severity: str) -> int:
    """Return a number that is higher for a worse severity."""
    return SEVERITY_RANKS.get(severity, 0)


class Evidence(NamedTuple):
    """The version of the data behind an observation. Versions of one `series` can be compared."""

    series: int = 0
    version: int = 0

    def is_older_than(self, other: Evidence) -> bool:
        """Return whether this data is known to predate the other."""
        return self.series == other.series and self.version < other.version

    def precedes_restart(self, other: Evidence) -> bool:
        """Return whether this data is from an earlier generation of a machine than the other."""
        return 0 < abs(self.series) < abs(other.series)  # a series is a generation or its negative


class Episode(NamedTuple):
    """The latest occurrence of an incident. Points in time are Unix seconds."""

    phase: int = 0
    severity: str = ""  # the highest that it has had
    since: int = 0
    ended: int = 0
    times: int = 0  # how often the incident has fired without a quiet `FLAP_WINDOW_SECONDS`
    is_due: bool = False  # whether it has fired while no silence covered it
    is_own_view: bool = False  # whether it rests on the view of a node without a majority
    evidence: Evidence = Evidence()
    rule_version: str = ""  # the version of the rule that fired, if machines differ in it
    threshold: str = ""  # of that version, such as "memory above 90", if it has exactly one
    rule: str = ""  # the rule's name, if it is not the incident's
    check: str = ""  # the name of the machine's own check that has failed, if any
    cause: str = ""  # the open incident that explained it when it last fired, if any
    reason: str = ""  # why it fires, or why it has ended
    problem: str = ""  # the title of its notification
    title: str = ""  # the title of its resolution, once it has ended
    details: str = ""  # the sentences after the current title
    written: int = 0  # when this version was recorded, or 0 if that is unknown; see dating.py

    @property
    def is_firing(self) -> bool:
        """Whether the episode is open."""
        return self.phase % 2 == 1

    def to_text(self, max_bytes: int) -> str:
        """Return the episode as a JSON array. Long sentences are cut so that it fits."""
        fields = [int(field) if isinstance(field, bool) else field for field in self[:-4]]
        sentences = [_printable(sentence) for sentence in self[-4:-1]]
        written = [self.written] if self.written else []
        while True:
            values = [*fields, *sentences, *written]
            text = json.dumps(values, ensure_ascii=False, separators=(",", ":"))
            excess = len(text.encode()) - max_bytes
            longest = max(sentences, key=len)
            if excess <= 0 or len(longest) <= 1:
                return text
            size = len(longest.encode()) - len("…".encode())
            kept = truncate_utf8(longest, max(size - excess, size // 2, 0))
            sentences[sentences.index(longest)] = kept + "…"

    @classmethod
    def from_text(cls, text: str) -> Episode | None:
        """Parse the result of `to_text`, or return None. Later releases may append fields."""
        try:
            phase, severity, since, ended, times, is_due, is_own_view, evidence, *texts = (
                json.loads(text)
            )
            episode = cls(
                int(phase),
                str(severity),
                int(since),
                int(ended),
                int(times),
                bool(is_due),
                bool(is_own_view),
                Evidence(*map(int, evidence)),
            )
            fields: dict[str, Any] = dict(zip(cls._fields[8:-1], map(str, texts), strict=False))
            if len(texts) > len(fields) and isinstance(written := texts[len(fields)], int):
                fields["written"] = written
            return episode._replace(**fields)
        except DECODE_ERRORS:
            return None


def _printable(text: str) -> str:
    if text.isprintable():
        return text
    return "".join(character if character.isprintable() else " " for character in text)


class Firing(NamedTuple):
    """The observation that a condition has held for its rule's wait time.

    `episode` describes it; its phase and count are ignored. `needs_majority` marks a claim that a
    node which has just been cut off would make in error. `adopts_rule` says that this node's
    version of the rule replaces the one in the current episode.
    """

    episode: Episode
    needs_majority: bool = False
    adopts_rule: bool = False


class Cleared(NamedTuple):
    """The observation that a condition does not hold, with the wording of its resolution.

    `last_held` is when this node last saw the condition (ns), if it did. `since` is when the
    condition ended, if that was before the node could record anything.
    """

    reason: str
    title: str = ""
    details: str = ""
    evidence: Evidence = Evidence()
    last_held: int | None = None
    needs_majority: bool = False
    since: int | None = None


def fire(episode: Episode, observed: Firing, unix_now: int) -> Episode:
    """Return an episode after an observation that its condition holds."""
    new = observed.episode
    if new.evidence.is_older_than(episode.evidence):
        return episode
    if not episode.is_firing:
        times = episode.times if unix_now - episode.ended < FLAP_WINDOW_SECONDS else 0
        return new._replace(phase=episode.phase + 1, times=times + 1)
    if severity_rank(new.severity) > severity_rank(episode.severity) or not episode.problem:
        episode = new._replace(
            phase=episode.phase,
            since=episode.since or new.since,
            times=episode.times or 1,
            is_due=episode.is_due,
        )
    owner = new if observed.adopts_rule else episode
    return episode._replace(
        is_due=episode.is_due or new.is_due,
        cause=new.cause,
        is_own_view=episode.is_own_view and new.is_own_view,
        rule_version=owner.rule_version,
        threshold=owner.threshold,
    )


def resolve(episode: Episode, observed: Cleared, ended: int) -> Episode:
    """Return an episode after its condition has been clear since the Unix time `ended`."""
    return episode._replace(
        phase=episode.phase + 1,
        ended=max(ended, episode.since),
        evidence=observed.evidence,
        reason=observed.reason,
        title=observed.title,
        details=observed.details,
    )


def resolve_delay(episode: Episode) -> int:
    """Return how long (ns) after the end of its condition an episode is resolved."""
    return RESOLVE_DELAY_NS << min(max(episode.times - 1, 0), MAX_DOUBLINGS)
