"""The driver leaves out readings and scans of versions that would find nothing."""

from unittest.mock import Mock

import numpy as np
import pytest

from priomon_core.config import SECOND
from priomon_core.tree.strategy import Tree
from priomon_sim.engine.traffic import DeliveryLog
from priomon_sim.runner.building.replicas import build_simulation
from tests.support import bare

NODES = 8
MEMORY = 1
RESTART = {"kind": "crash", "at": 21.3, "nodes": 2, "back_after": 9}
SPIKE = {"kind": "spike", "at": 30.2, "nodes": 4, "metric": "memory", "value": 95, "lasts": 2}


def build_driver(period=1, average=False, strategy="tree", **settings):
    """Return a driver whose nodes have bursts of memory, and gaps in their readings."""
    scenario = bare.load(
        nodes=NODES,
        duration=130,
        gossip={"period": period, "strategy": strategy},
        network={"latency": "20 ms", "loss": "10%"},
        metrics={"memory": {"alarm": 80}, "cpu": {"alarm": 35, "average": True} if average else {}},
        workload={"kind": "synthetic", "every": "1 s"},
        **settings,
    )
    driver = build_simulation(scenario).driver
    random = np.random.default_rng(1)
    for rows in driver.workload.series:
        levels = random.choice([20, 20, 20, 50, 80, 99, np.nan], len(rows))
        rows[:, MEMORY] = levels.repeat(random.integers(1, 25, len(rows)))[: len(rows)]
    driver.workload.check = Mock(wraps=driver.workload.check)
    return driver


@pytest.mark.parametrize(
    "settings",
    [{}, {"period": 60}, {"period": 5, "faults": [RESTART, SPIKE]}, {"period": 5, "average": True}],
)
def test_calm_checks_publish_the_same_as_checks_that_always_read(settings):
    skipping, reading = build_driver(**settings), build_driver(**settings)
    reading.workload.calm_until = lambda node, metric, threshold, now: now
    for driver in (skipping, reading):
        driver.clock.run_to(130 * SECOND)
    assert np.array_equal(skipping.publications.times, reading.publications.times)
    assert np.array_equal(skipping.publications.levels, reading.publications.levels)


def test_value_that_stays_below_its_threshold_is_read_once():
    driver = build_driver()
    for rows in driver.workload.series:
        rows[:, MEMORY] = np.arange(len(rows)) % 80
    driver.clock.run_to(60 * SECOND)
    assert driver.workload.check.call_count == NODES


class ScannedTree(Tree):
    """The driver scans all versions of a user's strategy."""


def log_deliveries(strategy, **settings):
    driver = build_driver(strategy=strategy, **settings)
    rows = []
    tracks = range(len(driver.versions))[::-1]
    held = np.zeros((NODES, len(tracks)), np.int32)
    log = DeliveryLog(tracks, held, lambda new: rows.extend(new.tolist()))
    driver.delivery_logs.append(log)
    driver.clock.run_to(60 * SECOND)
    log.flush()
    return rows


@pytest.mark.parametrize("faults", [[], [RESTART], [{"kind": "leave", "at": 9, "nodes": 1}]])
def test_deliveries_from_pushes_are_those_that_a_scan_finds(faults):
    settings = {"faults": faults, "detection": {"detector": "swim", "tombstone": "20 s"}}
    rows = log_deliveries("tree", **settings)
    assert rows and rows == log_deliveries(ScannedTree, **settings)
