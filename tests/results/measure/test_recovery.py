"""Tests the time that a cluster needs to recover from a partition, and to agree after any fault."""

from itertools import permutations
from random import Random
from types import SimpleNamespace

import numpy as np
import pytest

from priomon_core.failure.liveness import State
from priomon_results.measure.detection import DetectionTracker
from priomon_results.measure.recovery import RecoveryTracker
from priomon_sim.runner.probing import replicas as probes
from tests.support import bare


def recovery(latency, lasts="5 s"):
    fault = {"kind": "partition", "at": "5 s", "lasts": lasts, "nodes": "node0"}
    run = bare.run(
        nodes=3,
        duration="30 s",
        filter="none",
        gossip={"strategy": "scuttlebutt"},
        network={"latency": latency},
        faults=[fault],
        start="known",
        quiet=True,
    )
    return run.summary["recovery"]


def test_recovery_lasts_until_the_missed_updates_have_arrived():
    assert 0 < recovery("1 ms")["seconds"] < 3 < recovery("2 s")["seconds"]


def test_run_that_ends_first_has_no_recovery_time():
    assert recovery("2 s", lasts="24 s") == {"seconds": None}


def add_probe(views, second, counts, verdicts=None, coverage=1):
    """Add a probe of three nodes, of which the last is down."""
    is_unaware = verdicts is not None and verdicts.has_unaware_observers()
    batch = SimpleNamespace(
        live=[0, 1],
        times=np.array([second * 10**9]),
        believed_alive=np.array([counts[:2]]),
        staleness=SimpleNamespace(coverage=np.array([coverage]), longest_lag=np.zeros(1)),
        probes=[SimpleNamespace(has_unaware_observers=is_unaware)],
    )
    views.add_probes(batch)


@pytest.mark.parametrize(("counts", "coverage"), [([2, 1, 0], 1), ([2, 3, 0], 1), ([2, 2, 0], 0.5)])
def test_agreement_must_last(counts, coverage):
    views = RecoveryTracker()
    add_probe(views, 1, [2, 2, 0])
    add_probe(views, 2, counts, coverage=coverage)
    add_probe(views, 3, [2, 2, 0])
    assert (views.seconds_to_recover(0), views.seconds_to_agree(0)) == (1, 3)


def test_recovery_waits_for_the_last_node_that_misses_a_peer():
    views = RecoveryTracker()
    add_probe(views, 1, [2, 1, 0])
    add_probe(views, 2, [2, 2, 0])
    assert views.seconds_to_recover(0) == 2


def test_false_death_does_not_make_up_for_an_unnoticed_crash():
    views, verdicts = RecoveryTracker(), DetectionTracker(range(3), range(3), 0)
    verdicts.on_stop(2, 0, announced=False, knowing=[0, 1])
    verdicts.on_declared_dead(1, observer=1, subject=2)
    verdicts.on_declared_dead(1, observer=0, subject=1)
    add_probe(views, 1, [2, 2, 0], verdicts)
    assert views.seconds_to_agree(0) is None


def inspect_nodes(driver, since):
    """Ask every live node about every other. Return whether they have (recovered, agreed)."""
    live = [node for node in range(len(driver.nodes)) if driver.is_awake(node)]
    log, is_current = driver.publications, True
    for observer, origin in permutations([driver.slots[node] for node in live], 2):
        lacking = range(driver.versions[observer, origin] + 1, log.newest[origin] + 1)
        is_current &= all(log.times[origin, version] >= since * 1e9 for version in lacking)
    nodes = [driver.nodes[node] for node in live]
    views = [
        {
            origin.key
            for origin in driver.generations.origins
            if node.replica.known(origin.key) is not None
            and node.detection.membership.state(origin.key) < State.DEAD
        }
        for node in nodes
    ]
    truth = {node.replica.key for node in nodes}
    return (
        is_current and all(len(view) >= len(truth) for view in views),
        is_current and all(view == truth for view in views),
    )


@pytest.mark.parametrize(
    "seed", [0, 1, *(pytest.param(seed, marks=pytest.mark.verify) for seed in range(2, 8))]
)
def test_recovery_and_agreement_match_the_nodes_own_state(monkeypatch, seed):
    random = Random(seed)
    period = [1, 60, 1, 5][seed % 4]
    healed, last = 20 * period, random.choice([20, 22, 30]) * period
    other = random.choice(
        [
            {"kind": "crash", "at": last},
            {"kind": "leave", "at": last},
            {"kind": "crash", "at": last - 2 * period, "back_after": 2 * period},
            {"kind": "pause", "at": last - 8 * period, "lasts": 8 * period},
        ]
    )
    recovered, agreed, count = {}, {}, probes.live_counts

    def inspect(driver):
        if (now := driver.now / 1e9) >= healed:
            recovered[now - healed] = inspect_nodes(driver, healed)[0]
        if now >= last:
            agreed[now - last] = inspect_nodes(driver, last)[1]
        return count(driver)

    monkeypatch.setattr(probes, "live_counts", inspect)
    cut = random.choice([3, 15]) * period
    run = bare.run(
        nodes=6,
        seed=seed,
        start="known",
        duration=50 * period,
        gossip={"period": period},
        measure={"every": f"{900 * period} ms"},
        topology={"kind": random.choice(["ring", "complete"])},
        network={"loss": random.choice(["0%", "20%"])},
        detection={"detector": "swim"},
        faults=[
            {"kind": "partition", "at": healed - cut, "lasts": cut, "nodes": 2},
            other | {"nodes": 1},
        ],
        quiet=True,
    )
    first = min((at for at, is_right in recovered.items() if is_right), default=None)
    assert run.recovery["seconds"] == pytest.approx(first)
    last_wrong = max((at for at, is_right in agreed.items() if not is_right), default=-1)
    lasting = min((at for at in agreed if at > last_wrong), default=None)
    assert run.agreement == {"since": last, "seconds": pytest.approx(lasting)}
