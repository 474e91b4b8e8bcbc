"""Decides from the votes of the assigned machines whether the target of a shared check is down.

The *voters* are the assigned machines that do not abstain. If they are in several locations, each
location has one vote, which its voters decide by the same rules. Otherwise each machine has one
vote.

    down       more than half of the votes fail
    partial    at least half pass, but some machine fails
    up         at least half pass, and no machine fails
    unknown    too many votes are missing to say

The majority is that of all voters, including those that have not voted, so silence never makes it
easier to reach. Of two voters, both must fail. A single voter decides alone, but needs one more
failed probe.

Each node computes the verdict by itself. No consensus is needed, because a vote has only one
writer, and the delivery receipts of an alert keep several nodes from reporting the same result.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Callable, Iterable, Sequence
from enum import StrEnum
from typing import NamedTuple

from priomon_core.cluster.assignment import Candidate, assign
from priomon_core.cluster.votes import Outcome, Vote

REQUIRED_FAILURES = 2  # consecutive failed probes before a machine votes that the target is down
REQUIRED_FAILURES_ALONE = 3
MAX_LISTED_DEPUTIES = 32


class Status(StrEnum):
    """The overall status of a check, as decided by the votes of the machines that run the check."""

    UP = "up"
    PARTIAL = "partial"
    DOWN = "down"
    UNKNOWN = "unknown"


class Ballot(NamedTuple):
    """A machine that is assigned to a check, and its current vote (None if there is none)."""

    machine: str
    location: str
    vote: Vote | None

    @property
    def outcome(self) -> Outcome | None:
        """The outcome of the vote, if there is one."""
        return None if self.vote is None else self.vote.outcome

    @property
    def lacks_dns(self) -> bool:
        """Whether the machine abstains because it seems unable to look up any name."""
        return self.vote is not None and self.vote.lacks_dns

    @property
    def is_voter(self) -> bool:
        """Whether the machine counts towards the majority."""
        return self.vote is None or not self.vote.outcome.abstains


class Verdict(NamedTuple):
    """The status of a check, and the ballots of all machines that are assigned to it."""

    status: Status
    ballots: tuple[Ballot, ...]

    @property
    def voters(self) -> list[Ballot]:
        """The ballots of the machines that do not abstain."""
        return [ballot for ballot in self.ballots if ballot.is_voter]

    @property
    def required_failures(self) -> int:
        """The number of failed probes in a row after which a machine casts a failing vote."""
        return REQUIRED_FAILURES if len(self.voters) > 1 else REQUIRED_FAILURES_ALONE

    @property
    def is_reachable(self) -> bool:
        """Whether enough votes pass to rule out that the target is down."""
        return self.status in (Status.UP, Status.PARTIAL)

    @property
    def may_be_public(self) -> bool:
        """Whether a machine has found the target's address to be public, or none has voted yet."""
        votes = self.votes(*Outcome).values()
        return not votes or any(vote.is_public for vote in votes)

    @property
    def is_slow(self) -> bool:
        """Whether most of the machines that reach the target find it slow."""
        passing = self.votes(Outcome.PASSING).values()
        return 2 * sum(vote.is_slow for vote in passing) > len(passing)

    @property
    def is_flaky(self) -> bool:
        """Whether the target is not down, but a voter sees it fail intermittently."""
        votes = self.votes(Outcome.PASSING, Outcome.RETRYING, Outcome.FAILING).values()
        return self.status != Status.DOWN and any(vote.failure_rate for vote in votes)

    @property
    def failure_rate(self) -> float:
        """The median share of probes that fail if the target is flaky, and otherwise 0."""
        votes = self.votes(Outcome.PASSING, Outcome.RETRYING, Outcome.FAILING).values()
        return (self.is_flaky and _lower_median(vote.failure_rate for vote in votes)) or 0.0

    @property
    def seconds(self) -> float | None:
        """The median of the passing votes' typical response times."""
        return _lower_median(vote.seconds for vote in self.votes(Outcome.PASSING).values())

    @property
    def latest_seconds(self) -> float | None:
        """The median of the passing votes' latest response times."""
        return _lower_median(vote.latest_seconds for vote in self.votes(Outcome.PASSING).values())

    def votes(self, *outcomes: Outcome) -> dict[str, Vote]:
        """Return the votes that have one of these outcomes, by machine."""
        return {
            machine: vote
            for machine, _, vote in self.ballots
            if vote is not None and vote.outcome in outcomes
        }


def collect_ballots(
    candidates: Sequence[Candidate],
    votes: int,
    vote_of: Callable[[str], Vote | None],
    find_candidate: Callable[[str], Candidate | None] = lambda name: None,
) -> list[Ballot]:
    """Assign a check to machines from its `shortlist`, and return their ballots.

    `vote_of` returns the current vote of a machine. It must return None for a dead one.
    `find_candidate` returns the machine of a name, if it may run the check.

    Behind firewalls, no machine on the shortlist may reach the target. So the deputies that a vote
    names come right after its machine, and may name deputies of their own.
    """
    ballots: dict[str, Ballot] = {}
    listed: list[Candidate] = []
    waiting = list(candidates)
    while waiting and len(listed) < len(candidates) + MAX_LISTED_DEPUTIES:
        each = waiting.pop(0)
        if each.name not in ballots:
            vote = vote_of(each.name)
            ballots[each.name] = Ballot(each.name, each.location, vote)
            listed.append(each)
            if vote is not None:
                waiting[:0] = filter(None, map(find_candidate, vote.deputies))
    abstaining = {name for name, ballot in ballots.items() if not ballot.is_voter}
    return [ballots[each.name] for each in assign(listed, votes, abstaining)]


def decide(ballots: Sequence[Ballot]) -> Status:
    """Count the ballots of one check."""
    voters = [ballot for ballot in ballots if ballot.is_voter]
    has_several_locations = len({ballot.location for ballot in voters}) > 1
    groups: dict[str, Counter[Outcome | None]] = {}
    for ballot in voters:
        group = ballot.location if has_several_locations else ballot.machine
        groups.setdefault(group, Counter())[ballot.outcome] += 1

    failing = passing = 0
    for outcomes in groups.values():
        if 2 * outcomes[Outcome.FAILING] > outcomes.total():
            failing += 1
        elif 2 * outcomes[Outcome.PASSING] >= outcomes.total():
            passing += 1
    if 2 * failing > len(groups):
        return Status.DOWN
    if not passing or 2 * passing < len(groups):
        return Status.UNKNOWN
    if any(ballot.outcome == Outcome.FAILING for ballot in voters):
        return Status.PARTIAL
    return Status.UP


def _lower_median(values: Iterable[float | None]) -> float | None:
    known = sorted(value for value in values if value is not None)
    return known[(len(known) - 1) // 2] if known else None
