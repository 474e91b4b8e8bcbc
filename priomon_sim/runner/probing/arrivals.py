"""Logs when updates arrive: all updates of the tracked origins, and the alarms of other nodes."""

from __future__ import annotations

from collections.abc import Sequence

import numpy as np
from numpy.typing import NDArray

from priomon_results.measure.intervals import (
    LOG_OBSERVER,
    LOG_OLD_VERSION,
    LOG_TIME,
    LOG_TRACK,
    LOG_VERSION,
    NO_ARRIVALS,
    ORIGIN,
    Arrivals,
    ClusterSnapshot,
)
from priomon_sim.engine.driver import Driver
from priomon_sim.engine.traffic import DeliveryLog

ARRIVAL_COLUMNS = np.array([LOG_TIME, LOG_OBSERVER, LOG_TRACK, LOG_OLD_VERSION, LOG_VERSION])
MAX_ALARM_ORIGINS = 1000  # at a time; each makes the delivery of every message slower


class OriginLog:
    """Appends the arrivals from the current generations of some nodes to `output`."""

    def __init__(self, driver: Driver, origins: Sequence[int], output: list[Arrivals]) -> None:
        self.slots = [driver.slots[origin] for origin in origins]
        self._driver = driver
        self._origins, self._slots = np.array(origins), np.array(self.slots)
        self._output = output
        self._held = np.zeros((len(driver.slots), len(origins)), np.int32)
        self._log = DeliveryLog(self.slots, self._held, self._convert)
        driver.delivery_logs.append(self._log)
        self.flush()

    def _convert(self, rows: NDArray[np.int64]) -> None:
        arrivals = rows.take(ARRIVAL_COLUMNS, axis=1)
        arrivals[:, ORIGIN] = self._origins.take(rows[:, LOG_TRACK])  # from the track to its node
        self._output.append(arrivals)

    def flush(self) -> None:
        """Pass on the arrivals so far."""
        self._log.flush()
        # A node loses its versions when it restarts, and the delivery log does not see that.
        held = self._driver.versions.take(self._slots, axis=1)
        self._held[:] = held[self._driver.slots] if self._driver.generations.has_restarts else held

    def close(self) -> None:
        """Stop logging."""
        self._driver.delivery_logs.remove(self._log)
        del self._log  # it refers to this object, and the garbage collector is off


class ArrivalLogs:
    """Logs the tracked `origins` at all times, and any other node while its alarm spreads.

    The (slot, version) of each alarm beyond the limit is added to `untracked`.
    """

    def __init__(
        self, driver: Driver, origins: Sequence[int], untracked: set[tuple[int, int]]
    ) -> None:
        self._driver = driver
        self._origins = origins
        self._untracked = untracked
        self._arrivals: list[Arrivals] = []
        self._tracked = OriginLog(driver, origins, self._arrivals)
        self._alarms: dict[int, tuple[OriginLog, int]] = {}  # by slot, with the alarm's version
        driver.publications.on_alarm = self._follow_alarm

    def _follow_alarm(self, slot: int, version: int) -> None:
        node = self._driver.generations.node[slot]
        if version == 1 or node in self._origins:
            return
        if slot in self._alarms:
            self._alarms[slot] = self._alarms[slot][0], version
        elif len(self._alarms) < MAX_ALARM_ORIGINS:
            self._alarms[slot] = OriginLog(self._driver, [node], self._arrivals), version
        else:
            self._untracked.add((slot, version))

    def take(self, snapshot: ClusterSnapshot) -> Arrivals:
        """Return the arrivals since the previous snapshot."""
        driver = self._driver
        self._tracked.flush()
        if self._tracked.slots != [driver.slots[origin] for origin in self._origins]:
            self._tracked.close()
            self._tracked = OriginLog(driver, self._origins, self._arrivals)
        for slot, (log, version) in list(self._alarms.items()):
            log.flush()
            node = driver.generations.node[slot]
            held = snapshot.versions[snapshot.live, node]
            if driver.slots[node] != slot or (len(held) > 1 and held.min() >= version):
                log.close()
                del self._alarms[slot]
        arrivals = np.concatenate(self._arrivals)
        self._arrivals.clear()
        return arrivals


class ChangingOriginLog:
    """Logs the arrivals from a set of nodes that changes during the run."""

    def __init__(self, driver: Driver) -> None:
        self._driver = driver
        self._arrivals: list[Arrivals] = []
        self._log: OriginLog | None = None

    def follow(self, origins: Sequence[int]) -> None:
        """Log the current generations of these nodes from now on. Call `take` first."""
        if self._log and self._log.slots != [self._driver.slots[origin] for origin in origins]:
            self._log.close()
            self._log = None
        if origins and not self._log:
            self._log = OriginLog(self._driver, origins, self._arrivals)

    def take(self) -> Arrivals:
        """Return the arrivals since the previous call."""
        if self._log:
            self._log.flush()
        arrivals = np.concatenate([NO_ARRIVALS, *self._arrivals])
        self._arrivals.clear()
        return arrivals
