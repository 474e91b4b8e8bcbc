import pytest

from priomon_core.cluster.assignment import Candidate
from priomon_core.cluster.verdict import Ballot, Status, Verdict, collect_ballots, decide
from priomon_core.cluster.votes import Outcome, Vote

VOTES = {
    "+": Vote(Outcome.PASSING),
    "-": Vote(Outcome.FAILING),
    "r": Vote(Outcome.RETRYING),
    "a": Vote(Outcome.ABSTAINING),
    "o": Vote(Outcome.OFFLINE),
    "?": None,
}


def ballots(text):
    """Return a ballot for each key of `VOTES` in the text. Spaces separate the locations."""
    return tuple(
        Ballot(f"{location}-{number}", str(location), VOTES[symbol])
        for location, symbols in enumerate(text.split())
        for number, symbol in enumerate(symbols)
    )


CASES = {
    "no machine": ("", Status.UNKNOWN),
    "all pass": ("+++", Status.UP),
    "majority fails": ("--+", Status.DOWN),
    "minority fails": ("-++", Status.PARTIAL),
    "majority passes and one is silent": ("++?", Status.UP),
    "majority fails and one is silent": ("--?", Status.DOWN),
    "silence does not lower the majority": ("-??", Status.UNKNOWN),
    "the silent machine would decide": ("-+?", Status.UNKNOWN),
    "one unconfirmed failure": ("r++", Status.UP),
    "unconfirmed failures are not votes": ("rr-", Status.UNKNOWN),
    "abstentions do not count": ("ao--+", Status.DOWN),
    "all abstain": ("aoa", Status.UNKNOWN),
    "one machine fails": ("-", Status.DOWN),
    "two machines agree": ("--", Status.DOWN),
    "two machines disagree": ("-+", Status.PARTIAL),
    "one of two fails and the other is silent": ("-?", Status.UNKNOWN),
    "two of five fail": ("--+++", Status.PARTIAL),
    "many machines in one location have one vote": ("--- + +", Status.PARTIAL),
    "both of two locations must fail": ("-- +", Status.PARTIAL),
    "two locations fail": ("-- -", Status.DOWN),
    "silence does not lower the majority in a location": ("-? -", Status.UNKNOWN),
    "a divided location passes": ("-+ -", Status.PARTIAL),
    "two of three locations fail": ("- - +++", Status.DOWN),
    "an offline location has no vote": ("oo --+", Status.DOWN),
}


@pytest.mark.parametrize(("votes", "status"), CASES.values(), ids=CASES)
def test_verdict_follows_from_the_votes(votes, status):
    assert decide(ballots(votes)) == status


@pytest.mark.parametrize(("votes", "failures"), [("+", 3), ("+a", 3), ("+?", 2), ("+++", 2)])
def test_single_probing_machine_needs_an_extra_failed_probe_to_report_an_outage(votes, failures):
    assert Verdict(Status.UP, ballots(votes)).required_failures == failures


def test_votes_of_machines_that_are_not_needed_are_ignored():
    votes = {"a": VOTES["a"], "b": VOTES["+"], "c": None, "d": VOTES["-"]}
    collected = collect_ballots(list(map(Candidate, votes)), 2, votes.get)
    assert [ballot.machine for ballot in collected] == ["a", "b", "c"]


@pytest.mark.parametrize(
    ("times", "median", "is_slow"),
    [
        ([], None, False),
        ([0.1, 9], 0.1, False),
        ([0.1, 9, 0.2], 0.2, False),
        ([9, 0.1, 3], 3, True),
    ],
)
def test_response_time_is_that_of_the_majority(times, median, is_slow):
    votes = [Vote(Outcome.PASSING, seconds=seconds, is_slow=seconds > 2) for seconds in times]
    verdict = Verdict(Status.UP, tuple(Ballot(str(vote.seconds), "", vote) for vote in votes))
    assert (verdict.seconds, verdict.is_slow) == (median, is_slow)


def verdict_of(status, *votes):
    return Verdict(status, tuple(Ballot(str(n), "", vote) for n, vote in enumerate(votes)))


@pytest.mark.parametrize(
    ("status", "rates", "is_flaky", "rate"),
    [
        (Status.UP, [0, 0, 0], False, 0),
        (Status.UP, [0, 0, 0.5], True, 0),
        (Status.UNKNOWN, [0.6, 0.3, 0.4], True, 0.4),
        (Status.DOWN, [0.6, 0.3, 0.4], False, 0),
    ],
)
def test_flaky_target_fails_as_often_as_the_median_machine_sees(status, rates, is_flaky, rate):
    votes = [VOTES[s]._replace(failure_rate=r) for s, r in zip("+r-a", [*rates, 1], strict=True)]
    verdict = verdict_of(status, *votes)
    assert (verdict.is_flaky, verdict.failure_rate) == (is_flaky, rate)
    assert verdict.is_reachable is (status == Status.UP)


def test_target_may_be_public_until_all_votes_say_that_it_is_not():
    private, public = VOTES["+"], VOTES["-"]._replace(is_public=True)
    cases = [[None], [private, None], [private, public]]
    assert [verdict_of(Status.UP, *votes).may_be_public for votes in cases] == [True, False, True]


def test_latest_response_time_includes_outliers():
    usual = Vote(Outcome.PASSING, seconds=0.1)
    verdict = verdict_of(Status.UP, usual, *[usual._replace(outlier_seconds=3)] * 2)
    assert (verdict.seconds, verdict.latest_seconds) == (0.1, 3)
