"""Tests the correction of episodes that were recorded with a wrong clock."""

import pytest

from priomon_core.alerting.dating import redate_episode, redate_receipt
from priomon_core.alerting.episodes import Episode
from priomon_core.alerting.ledger import Stamp
from priomon_core.alerting.receipts import Receipt
from priomon_core.config import SECOND

NOON = 1_800_000_000  # the true time at the node's time 0
YEAR = 365 * 24 * 3600
AN_HOUR_LATER = 3600 * SECOND, NOON + 3600


@pytest.mark.parametrize(("error", "remaining"), [(0, 0), (100, 100), (-7200, 0), (YEAR, 0)])
def test_only_a_large_error_is_corrected(error, remaining):
    start = NOON + error
    text = Episode(2, "warning", start, start + 500, written=start + 560).to_text(800)
    episode = redate_episode(Episode.from_text(text), Stamp(at=560 * SECOND), *AN_HOUR_LATER)
    assert (episode.since, episode.ended) == (NOON + remaining, NOON + remaining + 500)
    receipt = Receipt(1, "warning", start)
    receipt = redate_receipt(receipt, Stamp(at=300 * SECOND), episode, *AN_HOUR_LATER)
    assert receipt.since == episode.since


@pytest.mark.parametrize("lost_age", [0, 7])
def test_open_episode_stays_open_and_gets_the_same_start_on_all_nodes(lost_age):
    episode = Episode(1, "warning", NOON - 7200, written=NOON - 7200)
    episode = redate_episode(episode, Stamp(at=lost_age * SECOND), *AN_HOUR_LATER)
    assert (episode.since, episode.ended) == (NOON, 0)


def test_episode_of_an_earlier_release_keeps_its_times():
    episode = Episode(1, "warning", NOON - YEAR)
    assert redate_episode(episode, Stamp(), *AN_HOUR_LATER) == episode
