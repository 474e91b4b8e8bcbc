"""Logs when updates arrive: all updates of the tracked origins, and the alarms of other nodes."""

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
    """Logs the arrivals from some nodes. Several logs can share one `output`."""

    def __init__(self, driver: Driver, origins: Sequence[int], output: list[Arrivals]) -> None:
        self._driver = driver
        self._output = output
        self._slots: list[int] = []
        self._log: DeliveryLog | None = None
        self.follow(origins)

    def follow(self, origins: Sequence[int]) -> None:
        """Log the current generations of only these nodes from now on. Call `flush` first."""
        driver = self._driver
        slots = [driver.slots[origin] for origin in origins]
        if slots == self._slots:
            return
        if self._log is not None:
            driver.delivery_logs.remove(self._log)
            self._log = None  # it refers to this object, and the garbage collector is off
        self._origins, self._slots = np.array(origins), slots
        if slots:
            self._held = np.zeros((len(driver.slots), len(origins)), np.int32)
            self._log = DeliveryLog(slots, self._held, self._convert)
            driver.delivery_logs.append(self._log)
            self.flush()

    def _convert(self, rows: NDArray[np.int64]) -> None:
        arrivals = rows.take(ARRIVAL_COLUMNS, axis=1)
        arrivals[:, ORIGIN] = self._origins.take(rows[:, LOG_TRACK])  # from the track to its node
        self._output.append(arrivals)

    def flush(self) -> None:
        """Pass on the arrivals so far."""
        if self._log is None:
            return
        self._log.flush()
        # A node loses its versions when it restarts, and the delivery log does not see that.
        held = self._driver.versions.take(self._slots, axis=1)
        self._held[:] = held[self._driver.slots] if self._driver.generations.has_restarts else held

    def take(self) -> Arrivals:
        """Remove and return the arrivals in the output. Call `flush` first."""
        arrivals = np.concatenate([NO_ARRIVALS, *self._output])
        self._output.clear()
        return arrivals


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
        self._tracked.follow(self._origins)
        for slot, (log, version) in list(self._alarms.items()):
            log.flush()
            node = driver.generations.node[slot]
            held = snapshot.versions[snapshot.live, node]
            if driver.slots[node] != slot or (len(held) > 1 and held.min() >= version):
                log.follow([])
                del self._alarms[slot]
        return self._tracked.take()
