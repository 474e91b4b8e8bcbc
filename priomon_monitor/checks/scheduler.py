"""Probes the shared checks that are assigned to this machine.

The machines of a check take turns. When one of them sees a change, the others do not wait for their
turn, so a majority forms within seconds however long the interval is.
"""

from __future__ import annotations

import asyncio
from collections.abc import Callable, Mapping
from functools import partial

from priomon_core.cluster.assignment import next_probe_delay
from priomon_core.cluster.verdict import Status, Verdict
from priomon_core.cluster.votes import Outcome, Vote
from priomon_core.config import SECOND
from priomon_monitor.checks.connectivity import ConnectivityTester, Probe, is_unanswered, needs_test
from priomon_monitor.checks.definitions import CheckDefinition
from priomon_monitor.checks.firewalls import FirewallExcuse
from priomon_monitor.checks.hosts import MemberHosts
from priomon_monitor.checks.voter import Voter
from priomon_node.agent import Agent
from priomon_node.probes.result import ProbeResult

# From the start of one probe to that of an extra one. An outage must last this long to count.
RETRY_DELAY_NS = 10 * SECOND
MAX_FAILING_INTERVAL_SECONDS = 60.0  # so that a check with a long interval recovers promptly
# A TLS connection needs about 0.3 MB, which the process does not return to the system. So a probe
# starts only when the previous one has finished or has had a head start. The first probe of a kind
# gets more time, because it loads libraries, and all later ones would pile up behind it.
HEAD_START_SECONDS = 0.1
FIRST_HEAD_START_SECONDS = 5.0
MAX_CONCURRENT_PROBES = 32  # leaves room for many probes that wait for their timeout


class _Job:
    """One check on this machine. Times are in ns."""

    def __init__(
        self, check: CheckDefinition, verdict: Verdict, now: int, excuse: FirewallExcuse
    ) -> None:
        self.check = check
        self.excuse = excuse
        self.verdict = verdict
        self.voter = Voter(check)
        self.due = now
        self.started = now - RETRY_DELAY_NS  # the start and end of the last probe
        self.finished = now
        self.measured_at: int | None = None  # the start of the last probe that has finished
        self.is_requested = False  # whether to probe as soon as the job is not busy
        self.is_busy = False  # queued or running

    def expedite(self) -> None:
        """Move this check's next probe forward, to `RETRY_DELAY_NS` after the last one began."""
        self.due = min(self.due, self.started + RETRY_DELAY_NS)


class Scheduler:
    """Schedules and runs the probes of the checks that are assigned to this machine."""

    def __init__(self, agent: Agent, probe: Probe, connectivity: ConnectivityTester) -> None:
        self._agent = agent
        self._probe = probe
        self._connectivity = connectivity
        self._jobs: dict[str, _Job] = {}
        self._verdicts: Mapping[str, Verdict] = {}
        self._queue: asyncio.Queue[_Job] = asyncio.Queue()

    def votes(self, hosts: MemberHosts) -> dict[str, tuple[str, Vote]]:
        """Return (definition revision, this machine's vote) by name for each probed check."""
        votes = {}
        for name, job in self._jobs.items():
            if job.voter.vote is not None:
                member = hosts.resolved_member(job.check, job.voter.addresses)
                votes[name] = job.check.revision, job.voter.vote._replace(member=member)
        return votes

    def last_result(self, name: str) -> ProbeResult | None:
        """Return the result of a check's latest probe, if the check is assigned to this machine."""
        job = self._jobs.get(name)
        return None if job is None else job.voter.last_result

    def update(
        self, checks: Mapping[str, CheckDefinition], verdicts: Mapping[str, Verdict]
    ) -> None:
        """Update which checks this machine probes, and queue the probes that are due.

        Call this once a second.
        """
        now = self._agent.now_ns()
        own_name = self._agent.identity.name
        jobs = {}
        for name, verdict in verdicts.items():
            if all(ballot.machine != own_name for ballot in verdict.ballots):
                continue
            job = self._jobs.get(name)
            if job is None or job.check.revision != checks[name].revision:
                job = _Job(checks[name], verdict, now, FirewallExcuse(self._agent))
            job.verdict = verdict
            if verdict.status == Status.DOWN:
                job.voter.note_outage()
            jobs[name] = job
        self._jobs = jobs
        if verdicts is not self._verdicts:
            self._follow_changes(checks, verdicts)
            self._verdicts = verdicts
        for job in jobs.values():
            if (job.due <= now or job.is_requested) and not job.is_busy:
                job.is_busy, job.is_requested = True, False
                self._queue.put_nowait(job)

    def probe_now(self, is_wanted: Callable[[str], bool]) -> None:
        """Probe the checks whose names pass a filter, without waiting for their turns."""
        for name, job in self._jobs.items():
            job.is_requested |= is_wanted(name)

    def measured_at(self, name: str, must_fail: bool) -> int | None:
        """Return when this machine last probed a check (ns), or None if it has no such result."""
        job = self._jobs.get(name)
        if job is None or (must_fail and job.voter.outcome != Outcome.FAILING):
            return None
        return job.measured_at

    def expedite_all(self) -> None:
        """Probe all checks soon, because this machine's network or settings have changed."""
        for job in self._jobs.values():
            job.expedite()

    def _follow_changes(
        self, checks: Mapping[str, CheckDefinition], verdicts: Mapping[str, Verdict]
    ) -> None:
        """Probe a check early if another machine's new result disagrees with this machine's.

        After a failure, the other checks of the same host and those that it depends on are
        probed early too, so that one notification covers them all.
        """
        failing_hosts = set()
        suspected: set[str] = set()
        recovered = set()
        for name, verdict in verdicts.items():
            previous = self._verdicts.get(name)
            if previous is None or previous == verdict:
                continue
            if _new_voters(previous, verdict, Outcome.RETRYING, Outcome.FAILING):
                failing_hosts.add(checks[name].target.host)
                suspected.update(checks[name].depends)
            if _new_voters(previous, verdict, Outcome.PASSING):
                recovered.add(name)
        for name, job in self._jobs.items():
            if job.voter.outcome == Outcome.PASSING:
                if job.check.target.host in failing_hosts or name in suspected:
                    job.expedite()
            elif job.voter.outcome == Outcome.FAILING and name in recovered:
                job.expedite()

    async def run(self) -> None:
        """Run the queued probes."""
        slots = asyncio.Semaphore(MAX_CONCURRENT_PROBES)
        started_kinds = set()

        def finish(job: _Job, _: object) -> None:
            job.is_busy = False
            slots.release()

        async with asyncio.TaskGroup() as tasks:
            while True:
                await slots.acquire()
                job = await self._queue.get()
                task = tasks.create_task(self._probe_once(job))
                task.add_done_callback(partial(finish, job))
                is_first = job.check.kind not in started_kinds
                started_kinds.add(job.check.kind)
                head_start = FIRST_HEAD_START_SECONDS if is_first else HEAD_START_SECONDS
                await asyncio.wait([task], timeout=head_start)

    async def _probe_once(self, job: _Job) -> None:
        if self._jobs.get(job.check.name) is not job:
            return  # it was removed while it waited in the queue
        voter = job.voter
        connectivity = None
        has_deputies = voter.vote is not None and voter.vote.deputies
        if voter.last_result is not None and needs_test(voter.last_result) and not has_deputies:
            # Test between two probes. A test after the second could succeed only because the
            # connection has just come back.
            is_settled = voter.outcome in (Outcome.FAILING, Outcome.OFFLINE)
            roll_call = is_unanswered(voter.last_result) and not is_settled
            connectivity = await self._connectivity.test(
                job.check, voter.last_result, job.finished, roll_call, voter.is_public is False
            )
        job.started = self._agent.now_ns()
        result = await self._probe(job.check)
        job.finished = self._agent.now_ns()
        self._connectivity.observe(job.check, result, job.started)
        required, excuse = job.verdict.required_failures, job.excuse.judge(result)
        voter.record(result, connectivity, required, self._agent.unix_time(), excuse)
        job.measured_at = job.started
        job.due = self._next_turn(job)
        if voter.is_in_doubt:
            job.due = job.started + RETRY_DELAY_NS

    def _next_turn(self, job: _Job) -> int:
        """Return the time (ns) of this machine's next regular probe."""
        interval = job.check.every_seconds
        if job.voter.outcome != Outcome.PASSING:
            interval = min(interval, MAX_FAILING_INTERVAL_SECONDS)
        voters = [ballot.machine for ballot in job.verdict.voters]
        own_name = self._agent.identity.name
        position = voters.index(own_name) if own_name in voters else 0
        # Skip a turn that would directly follow an extra probe.
        pause = min(round(interval * SECOND) // 2, RETRY_DELAY_NS)
        earliest = max(job.started + pause, job.finished)
        unix_earliest = self._agent.unix_time() + (earliest - job.finished) / SECOND
        delay = next_probe_delay(
            job.check.name, position, len(voters) or 1, interval, unix_earliest
        )
        return earliest + round(delay * SECOND)


def _new_voters(previous: Verdict, verdict: Verdict, *outcomes: Outcome) -> set[str]:
    """Return the machines whose votes have changed to one of these outcomes."""
    return verdict.votes(*outcomes).keys() - previous.votes(*outcomes).keys()
