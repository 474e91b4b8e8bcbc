"""Receipts: what each channel was last sent about an incident.

A channel is *owed* a message while its receipt differs from the incident's episode. The latest
receipt wins, because the latest message is the one that the channel's readers believe.
"""

from __future__ import annotations

from enum import Enum, auto
from typing import NamedTuple

from priomon_core.alerting.episodes import Episode, severity_rank

# The severity of a receipt whose message may not have arrived. Every real severity is higher.
UNCONFIRMED = "unconfirmed"


class Receipt(NamedTuple):
    """The phase, severity and start time (Unix seconds) of the episode that a channel was sent."""

    phase: int = 0
    severity: str = ""
    since: int = 0
    former_severity: str = ""  # a lower one that the channel was sent, and that has not ended

    @property
    def is_firing(self) -> bool:
        """Whether the channel believes that the incident is firing."""
        return self.phase % 2 == 1

    def to_text(self) -> str:
        """Return the text of the receipt's entry."""
        return f"{self.phase} {self.severity} {self.since} {self.former_severity}".rstrip()

    @classmethod
    def from_text(cls, text: str) -> Receipt | None:
        """Parse the result of `to_text`, or return None. Later releases may append fields."""
        phase, severity, since, former_severity = [*text.split(" "), "", "", ""][:4]
        if not phase.isdecimal() or not since.removeprefix("-").isdecimal():
            return None
        return cls(int(phase), severity, max(int(since), 0), former_severity)


def receipt_for(episode: Episode, previous: Receipt | None = None) -> Receipt:
    """Return the receipt of a channel that has been sent an episode."""
    former = ""
    if previous is not None and previous.is_firing and episode.is_firing:
        first = previous.former_severity or previous.severity
        if 0 < severity_rank(first) < severity_rank(episode.severity):
            former = first
    # A machine that boots in 1970 can compute a negative time, which a receipt cannot hold.
    return Receipt(episode.phase, episode.severity, max(episode.since, 0), former)


class Kind(Enum):
    """The kinds of notification."""

    FIRING = auto()  # the incident has begun, or has become more severe
    RESOLVED = auto()
    MISSED = auto()  # it began and ended before the channel could be notified
    REMINDER = auto()  # it is still firing


def owed(episode: Episode, receipt: Receipt) -> Kind | None:
    """Return the kind of notification that a channel with this receipt is owed, if any."""
    if episode.is_firing:
        if not episode.problem:
            return None  # it is known only from a receipt, and no node has described it
        sent = receipt.severity or episode.severity  # a stored record may have none
        is_worse = severity_rank(episode.severity) > severity_rank(sent)
        return Kind.FIRING if receipt.phase != episode.phase or is_worse else None
    if receipt.is_firing:
        return Kind.RESOLVED
    return Kind.MISSED if episode.is_due and receipt.phase < episode.phase else None
