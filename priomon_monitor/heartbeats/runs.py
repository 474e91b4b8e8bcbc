"""Matches the end of each run of a job to its start. All functions are pure.

A client that gives its run an ID, as `heartbeat run` does, gets an exact match. An end without an
ID belongs to the latest start without one. If it is a success, it also ends the earlier such
starts, which a retry loop leaves behind. A start and its end may reach different agents, and arrive
here in any order.

Lists of runs are sorted with the latest ping first.
"""

from __future__ import annotations

from collections.abc import Iterable, Sequence
from hashlib import blake2b
from typing import NamedTuple

from priomon_core.shared.entry import MAX_COUNTER

START, SUCCESS, FAILURE = "start", "ok", "fail"
UNFINISHED = "unfinished"  # the run has started, and its end is no longer expected
# The first letter of a run's ID says where the ID comes from. An unlisted run has lost its own.
FROM_CLIENT, ANONYMOUS, UNLISTED = "c", "a", "o"
# An age loses up to a second on each hop, so ages this close do not show which ping came first.
AGE_TOLERANCE_SECONDS = 5
# A start without an ID that follows another so soon is a retry: `curl -m 10` waits for 11 s.
RETRY_SECONDS = 15
MAX_OPEN_RUNS = 20


class Run(NamedTuple):
    """One run of a job, or one ping that has not been matched yet."""

    id: str
    outcome: str  # `START` while the run is open, `UNFINISHED`, `SUCCESS`, `FAILURE` or exit code
    seconds: float | None = None  # the duration, if it is known
    machine: str = ""  # the name or address from which the job pinged, if it is known
    receiver: str = ""  # the name of the agent that received the latest ping, if it is known
    output_id: str = ""  # under which the receiver keeps the job's output, if there was any
    age: int = 0  # the seconds since the end, or since the start if the run has not ended
    counter: int = MAX_COUNTER  # that of the run's entry in the store; it orders equal ages

    @property
    def is_open(self) -> bool:
        """Whether the run has started, and its end is expected."""
        return self.outcome == START

    @property
    def has_ended(self) -> bool:
        """Whether the job has reported the run's result."""
        return self.outcome not in (START, UNFINISHED)

    @property
    def has_failed(self) -> bool:
        """Whether the job has reported a failure."""
        return self.has_ended and self.outcome != SUCCESS

    @property
    def start_age(self) -> float:
        """The seconds since the run began. A run of unknown duration counts as instant."""
        return self.age + (self.seconds or 0)


def client_run_id(text: str) -> str:
    """Return the ID of the run that a client calls `text`."""
    return FROM_CLIENT + blake2b(text.encode(errors="replace"), digest_size=5).hexdigest()


def match_runs(records: Iterable[Run], grace_seconds: float) -> list[Run]:
    """Return the runs that stored starts and ends describe.

    An open run becomes `UNFINISHED` once a successful run supersedes it.
    """
    ordered = _latest_first(records)
    closed = {run.id: run for run in ordered if not run.is_open}
    starts_by_id = {run.id: run for run in ordered if run.is_open}
    starts = [run for run in starts_by_id.values() if run.id not in closed]
    runs = []
    for end in reversed(closed.values()):
        start = None
        if end.has_ended and end.seconds is None:
            start = starts_by_id.get(end.id) or _find_start(starts, end)
        if start in starts:
            starts.remove(start)
        runs.append(end if start is None else _join(start, end))
    successes = [run for run in runs if run.outcome == SUCCESS]
    for start in starts:
        is_superseded = any(_supersedes(success, start, grace_seconds) for success in successes)
        runs.append(start._replace(outcome=UNFINISHED) if is_superseded else start)
    return _latest_first(runs)


def add_ping(runs: Sequence[Run], ping: Run) -> list[Run]:
    """Return the runs after a ping that has just arrived. A repeated start changes nothing."""
    same_run = next((run for run in runs if run.id == ping.id), None)
    starts = [run for run in runs if run.is_open]
    if ping.is_open:
        is_repeated = same_run is not None or any(_is_retry(ping, start) for start in starts)
        return list(runs) if is_repeated else [ping, *runs]
    earlier = same_run or _find_start(starts, ping)
    if earlier is None:
        return [ping, *runs]
    return [_join(earlier, ping), *(run for run in runs if run is not earlier)]


def trim_runs(runs: Sequence[Run], limit: int) -> list[Run]:
    """Return the open runs and the last `limit` others.

    These always include the last success and the first failure after it, which show how long a job
    has been failing. Of too many open runs, the oldest stays open, because it is the first to be
    late.
    """
    starts = [run for run in runs if run.is_open]
    excess = starts[MAX_OPEN_RUNS - 1 : -1]
    runs = [run._replace(outcome=UNFINISHED) if run in excess else run for run in runs]
    landmarks = (last_success(runs), first_failure(runs))
    closed = sorted((run for run in runs if not run.is_open), key=lambda run: run not in landmarks)
    dropped = set(closed[limit:])
    return [run for run in runs if run not in dropped]


def last_success(runs: Sequence[Run]) -> Run | None:
    """Return the latest run that succeeded, or None."""
    return next((run for run in runs if run.outcome == SUCCESS), None)


def first_failure(runs: Sequence[Run]) -> Run | None:
    """Return the first run that failed since the last success, or None."""
    failure = None
    for run in runs:
        if run.outcome == SUCCESS:
            break
        if run.has_failed:
            failure = run
    return failure


def _latest_first(runs: Iterable[Run]) -> list[Run]:
    return sorted(runs, key=lambda run: (run.age, -run.counter, run.id))


def _supersedes(success: Run, start: Run, grace_seconds: float) -> bool:
    """Return whether a success ends the wait for another run."""
    if FROM_CLIENT in (success.id[0], start.id[0]):
        return success.start_age < start.age - grace_seconds  # it began after the deadline
    return _latest_first([success, start])[0] is success


def _find_start(starts: Sequence[Run], end: Run) -> Run | None:
    """Return the open run to which an end belongs, given that none has the same ID."""
    candidates = [start for start in starts if _may_belong_together(start, end)]
    return min(candidates, key=lambda start: start.machine != end.machine, default=None)


def _may_belong_together(start: Run, end: Run) -> bool:
    origins = {start.id[0], end.id[0]}
    if FROM_CLIENT in origins and UNLISTED not in origins:
        return False
    if start.receiver == end.receiver:
        return start.counter < end.counter
    return start.age + AGE_TOLERANCE_SECONDS >= end.age


def _is_retry(ping: Run, start: Run) -> bool:
    are_anonymous = ping.id[0] == start.id[0] == ANONYMOUS
    return are_anonymous and ping.machine == start.machine and start.age <= RETRY_SECONDS


def _join(earlier: Run, end: Run) -> Run:
    """Combine an end with its start, or with an earlier copy of the same end."""
    seconds = earlier.seconds if earlier.has_ended else max(earlier.age - end.age, 0)
    return end._replace(
        id=earlier.id,
        seconds=seconds if end.seconds is None else end.seconds,
        machine=end.machine or earlier.machine,
    )
