"""Runs a scenario's `queries`, in which a node reads another's values at a consistency level.

Each read is a SimPy process that starts the read and wakes the reading node whenever responses are
overdue. The publication log supplies the ground truth: how old the result is, and how many versions
it is behind. Reads that are in progress when the reading node crashes are not counted, because no
caller is left to see them fail.
"""

from collections.abc import Generator, Sequence
from dataclasses import dataclass
from random import Random
from typing import Any

import numpy as np
import simpy

from priomon_core.config import NEVER
from priomon_core.errors import QueryError
from priomon_core.reads import Level, Outcome, Reads, parse_level
from priomon_results.measure.queries import Query
from priomon_sim.engine.driver import Driver
from priomon_sim.engine.generations import Addresses
from priomon_sim.engine.publications import PublicationLog
from priomon_sim.faults.targets import parse_targets
from priomon_sim.scenario.faults import Queries


@dataclass(frozen=True, slots=True)
class _PendingRead:
    """An unfinished quorum read, in which one node asks others for a target node's state.

    The field `at` is the start time (ns), and `slot` is the target's index among all generations.
    """

    at: int
    reader: int
    slot: int
    reads: Reads
    number: int


class QueryDraws:
    """The random times and nodes of reads, which are the same for simulated and real nodes."""

    def __init__(self, settings: Queries, names: Sequence[str], seed: int) -> None:
        self._rate = settings.rate
        self._random = Random(f"{seed} queries")
        self._readers, self._targets = (
            parse_targets(str(selector)).choose(names, [True] * len(names), self._random)
            for selector in (settings.readers, settings.targets)
        )

    def draw_gap(self) -> int:
        """Return the time (ns) until the next read of a Poisson process."""
        return round(self._random.expovariate(self._rate) * 1e9)

    def draw_nodes(self, awake: Sequence[int], running: Sequence[int]) -> tuple[int, int] | None:
        """Return a reader that is awake and a target that is running, if there are any."""
        readers = [node for node in self._readers if awake[node]]
        targets = [node for node in self._targets if running[node]]
        if not (readers and targets):
            return None
        return self._random.choice(readers), self._random.choice(targets)


def measure_staleness(log: PublicationLog, slot: int, version: int, now: int) -> tuple[int, int]:
    """Return the age (ns) of a version, and the number of newer versions at the time `now`."""
    times = log.times[slot, 1 : log.newest[slot] + 1]
    published = int(np.searchsorted(times, now, side="right"))
    return now - int(log.times[slot, version]), max(0, published - version)


class QueryLoad:
    """A generator of random quorum reads, in which one node asks others for a node's state.

    Every read starts early enough to finish or time out by `end`, the end of the run (ns).

    Raises `SettingError` if the settings name readers or targets that do not exist.
    """

    def __init__(self, driver: Driver, settings: Queries, seed: int, end: int) -> None:
        self._driver = driver
        self._level: Level = parse_level(settings.level)
        self._settings = settings
        self._last_start = end - settings.deadline  # so that slow reads finish and are counted
        self._draws = QueryDraws(settings, driver.generations.names, seed)
        self._pending: list[_PendingRead] = []
        self._finished: list[Query] = []
        driver.clock.process(self._generate_reads())

    def take_finished(self) -> list[Query]:
        """Return the reads that have finished since the last call, sorted by start time."""
        outcomes: dict[tuple[int, int], Outcome] = {}
        for pending in self._pending:
            for finished in pending.reads.outcomes:
                outcomes[id(pending.reads), finished.number] = finished
            pending.reads.outcomes.clear()

        still_pending = []
        for pending in self._pending:
            outcome = outcomes.get((id(pending.reads), pending.number))
            if outcome is not None:
                self._finished.append(self._make_query(pending, outcome))
            elif self._is_reader_up(pending):
                still_pending.append(pending)
        self._pending = still_pending

        queries = sorted(self._finished, key=lambda query: query.at)
        self._finished = []
        return queries

    def _is_reader_up(self, pending: _PendingRead) -> bool:
        """Return whether the node that started a read is running and has not restarted since."""
        driver = self._driver
        return (
            driver.running[pending.reader] and driver.nodes[pending.reader].reads is pending.reads
        )

    def _generate_reads(self) -> Generator[simpy.Event, Any]:
        """Start reads between random nodes, as a Poisson process."""
        driver = self._driver
        yield driver.clock.timeout(self._settings.after)
        while True:
            yield driver.clock.timeout(self._draws.draw_gap())
            if driver.now > self._last_start:
                return
            if pair := self._draws.draw_nodes(driver.awake_mask().tolist(), driver.running):
                driver.clock.process(self._read(*pair))

    def _read(self, reader: int, target: int) -> Generator[simpy.Event, Any]:
        """Start one read, and run the reading node's timers until all of its reads finish."""
        driver = self._driver
        node = driver.nodes[reader]
        try:
            pending = self._start_read(reader, target)
        except QueryError:
            level = str(self._level)
            refused = Query(driver.now, reader, target, level, False, False, None, 0, None, None)
            self._finished.append(refused)
            return
        self._pending.append(pending)
        driver.flush(reader)
        while pending.reads.deadline < NEVER:
            if driver.is_awake(reader):
                due = driver.clocks.to_global(reader, node.read_due)
                yield driver.clock.timeout(max(0, due - driver.now))
            else:
                yield driver.clock.timeout(driver.settings.period)  # poll until the reader resumes
            if not self._is_reader_up(pending):
                return
            if driver.is_awake(reader):
                node.read(driver.clocks.to_local(reader, driver.now))
                driver.flush(reader)

    def _start_read(self, reader: int, target: int) -> _PendingRead:
        """Start a read.

        Raises `QueryError` if the reading node does not know the target, or knows too few nodes for
        the consistency level.
        """
        driver = self._driver
        node = driver.nodes[reader]
        key = Addresses(driver.generations, node.replica).key_at(target)
        if key is None or node.reads is None:
            raise QueryError("unknown target node")
        local = driver.clocks.to_local(reader, driver.now)
        number = node.query(key, self._level, self._settings.deadline, local)
        slot = driver.publications.find(key)
        assert slot is not None, "every known key has a slot"
        return _PendingRead(driver.now, reader, slot, node.reads, number)

    def _make_query(self, pending: _PendingRead, outcome: Outcome) -> Query:
        """Build the record of a finished read, including how stale its result was."""
        driver = self._driver
        log = driver.publications
        latency = round((outcome.ended - outcome.began) / driver.clocks.rate(pending.reader))
        ended = pending.at + latency
        return Query(
            pending.at,
            pending.reader,
            driver.generations.node[pending.slot],
            str(outcome.level),
            outcome.met,
            not outcome.met,
            latency,
            outcome.messages,
            *measure_staleness(log, pending.slot, outcome.result.version, ended),
        )
