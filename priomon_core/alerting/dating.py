"""Corrects the times of an episode that was recorded with a wrong clock.

All times in an episode refer to the clock of the node that opened it, so their differences are
right even if that clock is not. One of them, `written`, is the time of the episode's entry. The age
of that entry depends on no clock, so every reader can tell how far these times are from its own.
"""

from __future__ import annotations

from priomon_core.alerting.episodes import Episode
from priomon_core.alerting.ledger import Stamp
from priomon_core.alerting.receipts import Receipt
from priomon_core.config import SECOND

TOLERANCE_SECONDS = 120  # an age is rounded down whenever its entry is forwarded or saved
MINUTE_SECONDS = 60


def clock_lag(episode: Episode, stamp: Stamp, now: int, unix_now: int) -> int:
    """Return by how many seconds an episode's clock is behind the one that shows `unix_now`.

    The result is 0 if they agree, or if the episode does not say when it was written.
    """
    lag = _written_at(stamp, now, unix_now) - episode.written
    return lag if episode.written and abs(lag) > TOLERANCE_SECONDS else 0


def redate_episode(episode: Episode, stamp: Stamp, now: int, unix_now: int) -> Episode:
    """Return an episode with its times on the clock that shows `unix_now`, for display."""
    # With whole minutes, all nodes usually get the same result.
    lag = round(clock_lag(episode, stamp, now, unix_now) / MINUTE_SECONDS) * MINUTE_SECONDS
    return episode._replace(
        since=episode.since + lag,
        ended=episode.ended and episode.ended + lag,
        written=episode.written + lag,
    )


def redate_receipt(
    receipt: Receipt, stamp: Stamp, episode: Episode, now: int, unix_now: int
) -> Receipt:
    """Return a receipt with its start on the clock of `episode`, which has been redated.

    The receipt may belong to an earlier episode, which began shortly before it was sent.
    """
    since = min(episode.since, _written_at(stamp, now, unix_now))
    is_wrong = episode.written and receipt.since and abs(receipt.since - since) > TOLERANCE_SECONDS
    return receipt._replace(since=since) if is_wrong else receipt


def _written_at(stamp: Stamp, now: int, unix_now: int) -> int:
    return unix_now - (now - stamp.at) // SECOND
