"""Turns one machine's probe results for one check into its vote."""

from __future__ import annotations

from collections import deque
from collections.abc import Sequence

from priomon_core.cluster.votes import Outcome, Vote, is_within_error_bound
from priomon_node.checks.connectivity import (
    Connectivity,
    has_public_address,
    is_unanswered,
    lacks_default_route,
)
from priomon_node.checks.definitions import CheckDefinition
from priomon_node.probes.result import Cause, ProbeResult

MEDIAN_PROBES = 9  # the response time is the median of this many probes, which ignores outliers
REMEMBERED_PROBES = 30

_ABSTENTIONS = {
    Connectivity.OFFLINE: (Outcome.OFFLINE, "no public address answers this machine"),
    Connectivity.CUT_OFF: (Outcome.ABSTAINING, "this machine is cut off from the cluster"),
}


class Voter:
    """Turns this machine's probe results for one check into a vote, such as passing or failing."""

    def __init__(self, check: CheckDefinition) -> None:
        self.vote: Vote | None = None
        """None until the first probe has finished."""
        self.last_result: ProbeResult | None = None
        self._check = check
        self._failures = 0  # consecutive ones
        self._is_public: bool | None = None  # until the name has been resolved
        self._response_times: deque[float] = deque(maxlen=REMEMBERED_PROBES)
        self._settled_outcome: Outcome | None = None  # the last one other than `RETRYING`

    @property
    def outcome(self) -> Outcome | None:
        """The outcome of this machine's vote, such as passing, or None if it has not voted."""
        return None if self.vote is None else self.vote.outcome

    @property
    def is_in_doubt(self) -> bool:
        """Whether the last probe failed and a quick retry is needed to confirm the failure."""
        has_failed = self.last_result is not None and self.last_result.cause is not None
        return has_failed and self.outcome in (Outcome.PASSING, Outcome.RETRYING)

    def record(
        self,
        result: ProbeResult,
        connectivity: Connectivity | None,
        required_failures: int,
        unix_seconds: float,
    ) -> None:
        """Update the vote. `connectivity` was tested right before the probe, or is None."""
        is_first_doubt = self.outcome == Outcome.PASSING and not self.is_in_doubt
        self.last_result = result
        if result.cause in (Cause.RESOLVER, Cause.NO_ROUTE) and is_first_doubt:
            return  # one such failure is no reason to hand the check to another machine
        if result.addresses:
            self._is_public = has_public_address(result)
        # A name that this machine cannot look up is probably public.
        is_public = result.cause == Cause.RESOLVER if self._is_public is None else self._is_public
        if result.cause is None:
            self._failures = 0
            vote = self._passing_vote(result, unix_seconds)
        elif result.cause.is_inconclusive:
            self._failures = 0
            is_offline = is_public and connectivity == Connectivity.OFFLINE
            if is_offline or lacks_default_route(result):
                vote = Vote(Outcome.OFFLINE, result.reason)
            else:
                vote = Vote(Outcome.ABSTAINING, result.reason)
        elif is_unanswered(result) and connectivity in _ABSTENTIONS:
            self._failures = 0
            vote = Vote(*_ABSTENTIONS[connectivity])
        else:
            self._failures += 1
            vote = self._failing_vote(result, connectivity, required_failures)
        self._cast(vote._replace(is_public=is_public))

    def _failing_vote(
        self, result: ProbeResult, connectivity: Connectivity | None, required_failures: int
    ) -> Vote:
        is_untested = is_unanswered(result) and connectivity is None
        is_confirmed = self._failures >= required_failures and not is_untested
        if not is_confirmed and self.outcome != Outcome.FAILING:
            return Vote(Outcome.RETRYING, result.reason)
        may_be_offline = is_unanswered(result) and connectivity == Connectivity.UNTESTABLE
        return Vote(Outcome.FAILING, result.reason, may_be_offline=may_be_offline)

    def _passing_vote(self, result: ProbeResult, unix_seconds: float) -> Vote:
        self._response_times.append(result.seconds)
        measured = _median(list(self._response_times)[-MEDIAN_PROBES:])
        threshold = self._check.slow_seconds

        def is_slow(seconds: float) -> bool:
            return threshold is not None and seconds > threshold

        # Keep the published time if possible. Otherwise prefer the long-term median, which is the
        # value most likely to stay within the error bound.
        published = None if self.vote is None else self.vote.seconds
        seconds = next(
            each
            for each in (published, _median(self._response_times), measured)
            if each is not None
            and is_within_error_bound(each, measured)
            and is_slow(each) == is_slow(measured)
        )
        vote = Vote(Outcome.PASSING, seconds=seconds, is_slow=is_slow(measured))
        certificate = result.certificate
        if certificate is None:
            return vote
        if certificate.expires_soon(unix_seconds):
            vote = vote._replace(reason=certificate.describe_expiry(unix_seconds))
        return vote._replace(certificate_expires=max(0, int(certificate.not_after)))

    def _cast(self, vote: Vote) -> None:
        """Replace this machine's vote, marking a change as urgent if it can affect an alert."""
        previous = self.vote
        if previous is not None and vote == previous._replace(is_urgent=False):
            return
        is_urgent = previous is None
        if vote.outcome != Outcome.RETRYING:
            is_urgent |= vote.outcome != self._settled_outcome
            self._settled_outcome = vote.outcome
        self.vote = vote._replace(is_urgent=is_urgent)


def _median(values: Sequence[float]) -> float:
    return sorted(values)[(len(values) - 1) // 2]
