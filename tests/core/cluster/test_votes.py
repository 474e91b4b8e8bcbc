import pytest

from priomon_core.cluster.votes import (
    MAX_REASON_BYTES,
    Outcome,
    Vote,
    is_within_error_bound,
    opted_out_machines,
    publish_opt_out,
    publish_votes,
    read_vote,
    vote_stamp,
)
from priomon_core.shared.status import MAX_ITEMS, MAX_VOTES, VOTE_TOPIC, StatusItem, StatusStore
from priomon_core.shared.store import Writer

STAMP = vote_stamp("revision", 1)


@pytest.fixture
def status():
    return StatusStore(Writer(lambda: 1, lambda *_: None), lambda: "web")


@pytest.mark.parametrize(
    "vote",
    [
        Vote(Outcome.PASSING, "", 0.0123, 1_800_000_000, is_slow=True, is_public=True),
        Vote(Outcome.FAILING, 'HTTP 502 "ü"', may_be_offline=True, is_urgent=True),
        Vote(Outcome.PASSING, seconds=0.1, outlier_seconds=4.002),
        Vote(Outcome.RETRYING, failure_rate=0.3),
        Vote(Outcome.ABSTAINING, lacks_dns=True),
    ],
)
def test_vote_survives_encoding_and_is_pushed_at_once_only_if_urgent(status, vote):
    publish_votes(status, {"shop": (STAMP, vote)}, 0)
    assert read_vote(status, "web", "shop", STAMP) == vote
    (entry,) = status.table.dump(0)
    assert status.table.is_urgent(entry) == vote.is_urgent


def test_vote_on_another_revision_or_from_another_run_is_not_current(status):
    publish_votes(status, {"shop": (STAMP, Vote(Outcome.FAILING))}, 0)
    assert read_vote(status, "web", "shop", vote_stamp("edited", 1)) is None
    assert read_vote(status, "web", "shop", vote_stamp("revision", 2)) is None


def test_votes_and_other_status_items_have_separate_quotas(status):
    status.publish("fs", {str(number): StatusItem("full") for number in range(MAX_ITEMS)}, 0)
    vote = Vote(
        Outcome.FAILING,
        '"\n' * 1000,
        10.1234,
        1_800_000_000,
        outlier_seconds=59.1234,
        failure_rate=0.33,
    )
    publish_votes(status, {f"{number:063}": (STAMP, vote) for number in range(MAX_VOTES + 1)}, 0)
    assert len(status.get("web", "fs")) == MAX_ITEMS
    assert len(status.get("web", VOTE_TOPIC)) == MAX_VOTES
    assert status.dropped("web") == 1
    assert read_vote(status, "web", "0" * 63, STAMP).reason == '"?' * (MAX_REASON_BYTES // 2)
    status.publish("fs", {}, 0)
    assert status.used_percent() <= 1


@pytest.mark.parametrize(
    "text",
    [
        "!",
        "{}",
        "[" * 500,
        '["S","maybe","",null,null,""]',
        '["S","pass",7,null,null,""]',
        '["S","pass","",-1,null,""]',
        '["S","pass","",NaN,null,""]',
        '["S","pass","",null,"soon",""]',
        '["S","pass","",null,null,7]',
    ],
)
def test_invalid_vote_counts_as_missing(status, text):
    status.publish(VOTE_TOPIC, {"shop": StatusItem(text)}, 0)
    assert read_vote(status, "web", "shop", "S") is None


def test_later_releases_may_add_fields_and_flags(status):
    status.publish(VOTE_TOPIC, {"shop": StatusItem('["S","pass","",null,null,"x",{}]')}, 0)
    assert read_vote(status, "web", "shop", "S") == Vote(Outcome.PASSING)


def test_machine_can_disable_shared_checks_and_enable_them_again(status):
    for opts_out in (True, False):
        publish_opt_out(status, opts_out, 0)
        assert ("web" in opted_out_machines(status)) == opts_out


@pytest.mark.parametrize(
    ("short", "long", "is_within"),
    [(2, 3, True), (2, 3.01, False), (0.01, 0.059, True), (0.01, 0.061, False)],
)
def test_response_time_is_republished_beyond_a_factor_and_a_difference(short, long, is_within):
    assert is_within_error_bound(short, long) is is_within_error_bound(long, short) is is_within


def test_optional_fields_of_a_vote_reach_the_reader(status):
    vote = Vote(Outcome.PASSING, "", 0.1234, outlier_seconds=2.3456, failure_rate=1, member="db")
    publish_votes(status, {"shop": (STAMP, vote)}, 0)
    assert read_vote(status, status.own_name(), "shop", STAMP) == vote
