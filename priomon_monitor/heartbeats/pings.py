"""Keeps the pings and runs of each heartbeat in the replicated ping store.

A heartbeat has these entries, each of which any agent may overwrite:

    reset ID      the heartbeat was added, resumed or given a new schedule, or a run has changed its
                  state; the text is "added", or "reset" if the original entry was lost
    start ID      the latest run began; the text is "run" if that run has an entry of its own
    end ID        the latest run ended; the text is "ok", "fail" or an exit code, or "resumed" if
                  resuming the heartbeat has cleared a failure
    open ID RUN   a run has started; the text is a JSON list of the `STORED_FIELDS` of a `Run`
    run ID RUN    a run is over; the text is the same kind of list
    first ID      a heartbeat was added with this token; the text is the heartbeat's name

Agents that add one name at once choose different tokens. One definition wins, and the entries
`first ID` keep the other URLs working, until the heartbeat is removed or gets a new token.

A ping leaves only `start ID` or `end ID` if the store is full.

A run's start and end have different keys, so neither can overwrite the other. A removed entry may
come back from a machine that was off, which is harmless: the next ping removes it again.

The entries contain no times. Their age is a duration that the store carries along, so the result is
the same on machines whose clocks disagree.
"""

from __future__ import annotations

import json
from collections.abc import Iterable, Mapping, Sequence
from itertools import groupby
from operator import attrgetter
from typing import NamedTuple

from priomon_core.errors import SettingError
from priomon_core.shared.entry import FOREVER, Entry
from priomon_core.shared.kinds import CLOSED_RUN, OPEN_RUN, TIMER_RESET
from priomon_core.shared.store import Change, Store, StoreFullError
from priomon_monitor.heartbeats.runs import (
    AGE_TOLERANCE_SECONDS,
    FAILURE,
    START,
    SUCCESS,
    UNFINISHED,
    UNLISTED,
    Run,
    add_ping,
    match_runs,
    trim_runs,
)

RESUMED = "resumed"
START_OF_RUN = "run"
ADDED, RESET = "added", "reset"
FIRST_TOKEN = "first "
STORED_FIELDS = ("outcome", "seconds", "machine", "receiver", "output_id")
MAX_EXIT_CODE = 255
MAX_RUNS = 50  # for each heartbeat
MAX_TOTAL_RUNS = 3500  # this leaves room for the other entries in the store's quota
TOMBSTONE_SECONDS = 600  # short, because every run leaves two
_COUNTER = attrgetter("counter")


class PingDetails(NamedTuple):
    """The details of a ping besides its event."""

    run_id: str = ""  # chosen by the client
    seconds: float | None = None  # the run's duration
    machine: str = ""
    output: bytes = b""


class Pings(NamedTuple):
    """The latest pings of one job. Ages are in seconds, and None if there was no such ping."""

    reset_age: int | None = None
    end_age: int | None = None
    outcome: str = ""  # `SUCCESS`, `FAILURE`, an exit code other than 0, or `RESUMED`
    running_seconds: int | None = None  # the age of the oldest open run
    is_new: bool = False  # whether no run has ended since the heartbeat was added
    writer: int | None = None  # the key of the agent that received the latest ping or reset
    runs: Sequence[Run] = ()  # to save time, only while a run is open or the job has failed

    @property
    def has_failed(self) -> bool:
        """Whether the latest run failed."""
        return self.outcome not in ("", SUCCESS, RESUMED)

    @property
    def failed_run(self) -> Run | None:
        """The latest run that failed, or None if the job has succeeded or was resumed since."""
        return next((run for run in self.runs if run.has_failed), None) if self.has_failed else None

    @property
    def waiting_seconds(self) -> int | None:
        """The seconds since the job last finished or its timer was reset, or None if neither."""
        return min((age for age in (self.reset_age, self.end_age) if age is not None), default=None)


def parse_event(text: str) -> str:
    """Parse the last part of a ping URL: "start", "fail", an exit code, or "" for success.

    Return the event to record. Raises `SettingError`.
    """
    if text in (START, FAILURE):
        return text
    if not text:
        return SUCCESS
    if text.isascii() and text.isdecimal() and len(text) <= 3 and int(text) <= MAX_EXIT_CODE:
        return str(int(text)) if int(text) else SUCCESS
    raise SettingError(f"expected start, fail or an exit code from 0 to {MAX_EXIT_CODE}")


def run_limit(heartbeats: int) -> int:
    """Return how many runs each heartbeat keeps in a cluster with this many heartbeats."""
    return min(MAX_RUNS, MAX_TOTAL_RUNS // max(heartbeats, 1))


class PingLog:
    """The pings and runs of each heartbeat, kept in the shared `store` by heartbeat ID.

    The methods take `now`, the time on the agent's clock (ns).
    """

    def __init__(self, store: Store) -> None:
        self._store = store

    def read(self, job: str, grace_seconds: float, now: int) -> Pings:
        """Return the latest pings of a job."""
        reset, start, end = entries = [self._store.get(key, now) for key in _keys(job)]
        latest = max(filter(None, entries), key=lambda entry: entry.version, default=None)
        pings = Pings(
            reset_age=None if reset is None else reset.age,
            end_age=None if end is None or end.text == RESUMED else end.age,
            outcome="" if end is None else end.text,
            is_new=end is None and reset is not None and reset.text == ADDED,
            writer=None if latest is None else latest.writer,
        )
        has_start = self._store.find(f"{OPEN_RUN}{job} ", now) or _unlisted_start(start, end)
        if not (has_start or pings.has_failed):
            return pings
        runs = self.runs(job, grace_seconds, now)
        running_seconds = max((run.age for run in runs if run.is_open), default=None)
        return pings._replace(running_seconds=running_seconds, runs=runs)

    def runs(self, job: str, grace_seconds: float, now: int) -> list[Run]:
        """Return the runs of a job, the latest first."""
        _, start, end = (self._store.get(key, now) for key in _keys(job))
        stored = [run for entry in self._run_entries(job, now) if (run := _decode(entry))]
        unlisted = [_unlisted_start(start, end)]
        if end is not None and end.text != RESUMED:
            unlisted.append(_unlisted_end(end, stored))
        return match_runs([*stored, *filter(None, unlisted)], grace_seconds)

    def record(
        self, job: str, ping: Run, grace_seconds: float, limit: int, now: int, is_up: bool = True
    ) -> None:
        """Record a job's start or end, and keep its last `limit` runs.

        `is_up` is the job's state before the ping. An end that may change it also resets the timer,
        which makes the ping reach all agents at once; see `PingStore.is_routine`.
        """
        reset_key, start_key, end_key = _keys(job)
        runs = add_ping(self.runs(job, grace_seconds, now), ping)
        runs = trim_runs(match_runs(runs, grace_seconds), limit)
        latest = {start_key: START_OF_RUN} if ping.is_open else {end_key: ping.outcome}
        if ping.has_ended and (ping.has_failed or not is_up):
            latest[reset_key] = self._reset_text(reset_key, now)
        try:
            self._save(job, runs, latest, now)
        except StoreFullError:  # the job's state matters more than its list of runs
            self._store.put({start_key if ping.is_open else end_key: ping.outcome}, now, None)

    def add(self, job: str, name: str, now: int) -> None:
        """Start waiting for the first ping of a new heartbeat."""
        self._remove_orphans(now)
        self.rename_first_tokens(name, "", now)
        self._store.put({TIMER_RESET + job: ADDED, FIRST_TOKEN + job: name}, now, None)

    def find_first_name(self, job: str, now: int) -> str:
        """Return the name of the heartbeat that was added with this ID, or ""."""
        entry = self._store.get(FIRST_TOKEN + job, now)
        return "" if entry is None else entry.text

    def rename_first_tokens(self, old: str, new: str, now: int) -> None:
        """Let the tokens with which a heartbeat was added lead to a new name, or nowhere if ""."""
        keys = [entry.key for entry in self._store.find(FIRST_TOKEN, now) if entry.text == old]
        if new:
            self._store.put(dict.fromkeys(keys, new), now, None)
        else:
            self._store.remove(keys, now)

    def move(self, job: str, new: str, now: int) -> None:
        """Move a job's pings and runs to another ID. They keep their ages and their order."""
        entries = [self._store.get(key, now) for key in _keys(job)]
        ordered = sorted([*filter(None, entries), *self._run_entries(job, now)], key=_COUNTER)
        self.remove(job, now)
        for _, together in groupby(ordered, _COUNTER):
            changes = [Change(e.key.replace(job, new, 1), e.text, FOREVER, e.age) for e in together]
            self._store.write(changes, now)

    def reset(self, job: str, now: int) -> None:
        """Start waiting for the job's next ping from now."""
        reset_key = TIMER_RESET + job
        self._store.put({reset_key: self._reset_text(reset_key, now)}, now, None)

    def clear_problems(self, job: str, grace_seconds: float, now: int) -> None:
        """Clear a job's failed and open runs, so that they no longer raise an alert."""
        _, start_key, end_key = _keys(job)
        runs = [
            run._replace(outcome=UNFINISHED) if run.is_open else run
            for run in self.runs(job, grace_seconds, now)
        ]
        # Removing the entry would not resolve the alert, because missing data is no recovery.
        has_failed = self.read(job, grace_seconds, now).has_failed
        self._save(job, runs, {end_key: RESUMED} if has_failed else {}, now)
        self._store.remove([start_key], now)

    def remove(self, job: str, now: int) -> None:
        """Remove all entries of a job."""
        self._store.remove(_keys(job), now)
        self._save(job, [], {}, now)

    def _reset_text(self, reset_key: str, now: int) -> str:
        previous = self._store.get(reset_key, now)
        return RESET if previous is None else previous.text

    def _run_entries(self, job: str, now: int) -> list[Entry]:
        prefixes = (f"{OPEN_RUN}{job} ", f"{CLOSED_RUN}{job} ")
        return [entry for prefix in prefixes for entry in self._store.find(prefix, now)]

    def _save(self, job: str, runs: Iterable[Run], texts: Mapping[str, str], now: int) -> None:
        """Write `texts`, and the differences between the stored runs and `runs`, as one change."""
        stored = {entry.key: entry for entry in self._run_entries(job, now)}
        changes = [Change(key, text, FOREVER) for key, text in texts.items()]
        for run in runs:
            key = f"{OPEN_RUN if run.is_open else CLOSED_RUN}{job} {run.id}"
            entry = stored.pop(key, None)
            if entry is None or _decode(entry) != run:
                changes.append(Change(key, _encode(run), FOREVER, run.age))
        self._store.write([*changes, *map(_tombstone, stored)], now)

    def _remove_orphans(self, now: int) -> None:
        """Remove the runs of heartbeats that were removed by an agent that lacked those runs."""
        orphans = []
        for entry in self._store.find(OPEN_RUN, now) + self._store.find(CLOSED_RUN, now):
            reset = self._store.get_raw(TIMER_RESET + entry.key.split(" ")[1], now)
            if reset is not None and not reset.text:
                orphans.append(_tombstone(entry.key))
        self._store.write(orphans, now)


def _keys(job: str) -> tuple[str, str, str]:
    return f"{TIMER_RESET}{job}", f"start {job}", f"end {job}"


def _tombstone(key: str) -> Change:
    return Change(key, "", TOMBSTONE_SECONDS)


def _encode(run: Run) -> str:
    fields = [getattr(run, name) for name in STORED_FIELDS]
    return json.dumps(fields, separators=(",", ":"), ensure_ascii=False)


def _decode(entry: Entry) -> Run | None:
    """Return the run in an entry, or None if it is invalid. Later releases may add fields."""
    run_id = entry.key.rpartition(" ")[2]
    try:
        outcome, seconds, machine, receiver, output_id, *_ = json.loads(entry.text)
        seconds = None if seconds is None else float(seconds)
    except (ValueError, TypeError):
        return None
    texts = str(machine), str(receiver), str(output_id)
    return Run(run_id, str(outcome), seconds, *texts, entry.age, entry.counter) if run_id else None


def _unlisted_start(start: Entry | None, end: Entry | None) -> Run | None:
    """Return the open run that only the entry `start ID` records, or None."""
    if start is None or start.text != START:
        return None
    # A quick job may ping two agents, whose clocks put the end before the start.
    follows_end = end is None or (
        start.version > end.version and start.age + AGE_TOLERANCE_SECONDS < end.age
    )
    return _as_run(start) if follows_end else None


def _unlisted_end(end: Entry, runs: Iterable[Run]) -> Run | None:
    """Return the run that only the entry `end ID` records, or None if it is among `runs`."""
    is_listed = any(run.has_ended and run.counter >= end.counter for run in runs)
    return None if is_listed else _as_run(end)


def _as_run(entry: Entry) -> Run:
    run_id = f"{UNLISTED}{entry.counter:x}"
    return Run(run_id, entry.text, age=entry.age, counter=entry.counter)
