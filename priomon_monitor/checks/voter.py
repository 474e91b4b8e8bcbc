"""Turns one machine's probe results for one check into its vote."""

from __future__ import annotations

from collections import deque
from collections.abc import Sequence

from priomon_core.cluster.votes import Outcome, Vote, is_within_error_bound
from priomon_monitor.checks.connectivity import (
    Connectivity,
    has_public_address,
    is_unanswered,
    lacks_default_route,
)
from priomon_monitor.checks.definitions import CheckDefinition
from priomon_node.probes.failure_window import FailureWindow
from priomon_node.probes.result import Cause, ProbeResult

MEDIAN_PROBES = 9  # the response time is the median of this many probes, which ignores outliers
REMEMBERED_PROBES = 30
# A response time that differs from the median by both this factor and this time is an outlier.
OUTLIER_FACTOR = 2.5  # ordinary noise rarely reaches this, so a steady check causes no gossip
OUTLIER_SECONDS = 0.1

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
        self.is_public: bool | None = None
        """Whether the target has a public address, or None until its name has been resolved."""
        self.addresses: Sequence[str] = ()
        """The addresses that were tried when the target's name was last resolved."""
        self._check = check
        self._failures = 0  # consecutive ones
        self._is_lookup_untested = False
        self._recent = FailureWindow()
        self._response_times: deque[float] = deque(maxlen=REMEMBERED_PROBES)
        self._settled_outcome: Outcome | None = None  # the last one other than `RETRYING`

    @property
    def outcome(self) -> Outcome | None:
        """The outcome of this machine's vote, such as passing, or None if it has not voted."""
        return None if self.vote is None else self.vote.outcome

    @property
    def is_in_doubt(self) -> bool:
        """Whether the last probe failed and a quick retry is needed to confirm the failure."""
        if self.last_result is None or self.last_result.cause is None:
            return False
        if self.outcome == Outcome.ABSTAINING:
            return self._is_lookup_untested
        return self.outcome in (Outcome.PASSING, Outcome.RETRYING)

    def note_outage(self) -> None:
        """Record that the check is down, so that its current failures are not intermittent ones."""
        self._recent.discard_current_failures()

    def record(
        self,
        result: ProbeResult,
        connectivity: Connectivity | None,
        required_failures: int,
        unix_seconds: float,
        excuse: Vote | None = None,
    ) -> None:
        """Update the vote. `connectivity` was tested right before the probe, or is None.

        `excuse` is the abstention to cast if a firewall explains the failure.
        """
        is_first_doubt = self.outcome == Outcome.PASSING and not self.is_in_doubt
        self.last_result = result
        if result.cause in (Cause.RESOLVER, Cause.NO_ROUTE) and is_first_doubt:
            return  # one such failure is no reason to hand the check to another machine
        if result.addresses:
            self.is_public = has_public_address(result)
            self.addresses = result.addresses
        self._is_lookup_untested = result.cause == Cause.RESOLVER and connectivity is None
        if result.cause is None:
            self._failures = 0
            self._recent.add(has_failed=False)
            vote = self._passing_vote(result, unix_seconds)
        elif abstention := excuse or self._abstention(result, result.cause, connectivity):
            self._failures = 0
            self._recent.discard_current_failures()  # they had the same cause
            vote = abstention
        else:
            self._failures += 1
            self._recent.add(has_failed=True)
            vote = self._failing_vote(result, connectivity, required_failures)
        # A name that this machine cannot look up is probably public.
        is_public = result.cause == Cause.RESOLVER if self.is_public is None else self.is_public
        failure_rate = 0.0 if vote.outcome.abstains else self._recent.failure_rate
        self._cast(vote._replace(is_public=is_public, failure_rate=failure_rate))

    def _abstention(
        self, result: ProbeResult, cause: Cause, connectivity: Connectivity | None
    ) -> Vote | None:
        """Return an abstention if a failure may be this machine's fault, and otherwise None."""
        if cause == Cause.RESOLVER:
            if connectivity == Connectivity.RESOLVING:
                return None
            if self.outcome == Outcome.OFFLINE and connectivity in (None, Connectivity.OFFLINE):
                return Vote(Outcome.OFFLINE, result.reason)  # now the cached names have expired
            lacks_dns = connectivity not in (None, Connectivity.CUT_OFF)
            return Vote(Outcome.ABSTAINING, result.reason, lacks_dns=lacks_dns)
        if cause.is_inconclusive:
            outcome = Outcome.OFFLINE if lacks_default_route(result) else Outcome.ABSTAINING
            return Vote(outcome, result.reason)
        if is_unanswered(result) and connectivity in _ABSTENTIONS:
            return Vote(*_ABSTENTIONS[connectivity])
        return None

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
        if _is_outlier(result.seconds, measured):
            vote = vote._replace(outlier_seconds=result.seconds)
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


def _is_outlier(seconds: float, median: float) -> bool:
    shorter, longer = sorted((seconds, median))
    return longer > max(shorter * OUTLIER_FACTOR, shorter + OUTLIER_SECONDS)


def _median(values: Sequence[float]) -> float:
    return sorted(values)[(len(values) - 1) // 2]
