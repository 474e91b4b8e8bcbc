"""Churn follows its distributions, whether it is stored, streamed or generated in batches."""

import math
from bisect import bisect
from functools import partial

import numpy as np
import pytest

import priomon_sim as sim
from priomon_sim.faults.actions import StopNode
from priomon_sim.planning.array_churn import ChurnBatch
from priomon_sim.planning.fault_plan import plan_faults
from priomon_sim.protocols import PushSum, PushSumNode
from tests.support import bare

LEVELS = pytest.mark.parametrize("protocol", ["tree", PushSumNode, PushSum])
CHURN = {"kind": "churn", "at": 0, "down": 1, "steady": False}


def changes(protocol, *faults, nodes=1000, duration=10, **settings):
    """Return each node's times (s) of stops and starts, and check that they alternate."""
    scenario = bare.load(
        nodes=nodes,
        duration=duration,
        gossip={"strategy": protocol},
        faults=list(faults),
        **settings,
    )
    timeline = plan_faults(scenario, scenario.node_names())
    times = [[] for _ in range(nodes)]
    for at, action in sorted(
        [*timeline.actions, *timeline.stream_churn()], key=lambda pair: pair[0]
    ):
        if isinstance(action, ChurnBatch):
            events = [(n, True) for n in action.stopped] + [(n, False) for n in action.started]
        else:
            events = [(action.node, isinstance(action, StopNode))]
        for node, is_stop in events:
            assert is_stop == (len(times[node]) % 2 == 0)
            times[node].append(at / 1e9)
    return times


@LEVELS
@pytest.mark.parametrize(
    ("lifetime", "survival"),
    [
        (2, lambda t: math.exp(-t / 2)),
        ({"kind": "weibull", "mean": 2, "shape": 0.5}, lambda t: math.exp(-math.sqrt(t))),
        ({"kind": "pareto", "mean": 2, "shape": 2}, lambda t: min(1, t**-2)),
    ],
)
def test_lifetimes_have_their_survival_function(protocol, lifetime, survival):
    times = [[*own, *[math.inf] * 3] for own in changes(protocol, CHURN | {"lifetime": lifetime})]
    first = np.array([own[0] for own in times])
    second = np.array([own[2] - own[1] for own in times if own[1] < 6])
    for age in (0.3, 0.9, 1.5, 4):
        assert [np.mean(first > age), np.mean(second > age)] == pytest.approx(
            [survival(age)] * 2, abs=0.05
        )
    assert np.median([own[1] - own[0] for own in times if own[0] < 6]) == pytest.approx(
        math.log(2), abs=0.1
    )


@LEVELS
def test_rate_applies_to_one_sample_of_nodes_while_the_fault_lasts(protocol):
    fault = CHURN | {"at": 2, "lasts": 5, "per_minute": 12_000, "down": 0.2, "nodes": "10%"}
    times = changes(protocol, fault)
    stops = [at for own in times for at in own[::2]]
    assert sum(map(bool, times)) == 100 and 2 <= min(stops) < max(stops) < 7
    assert len(stops) == pytest.approx(1000, rel=0.1)


@LEVELS
def test_churn_and_other_faults_agree_on_which_nodes_run(protocol):
    others = [
        {"kind": "crash", "at": 2, "nodes": "90%", "back_after": 1},
        {"kind": "restart", "at": 5, "nodes": "down"},
    ]
    times = changes(
        protocol, CHURN | {"lifetime": 1}, CHURN | {"per_minute": 900}, *others, nodes=50
    )
    assert all(5 in own or np.searchsorted(own, 5) % 2 == 0 for own in times)


@pytest.mark.parametrize("protocol", [PushSumNode, PushSum])
def test_long_churn_is_not_stored(protocol):
    faults = [CHURN | {"per_minute": 60_600}]
    scenario = sim.load(
        nodes=100_000, duration="24 h", gossip={"strategy": protocol}, faults=faults
    )
    assert not plan_faults(scenario, scenario.node_names()).actions


@pytest.mark.parametrize("protocol", [PushSumNode, PushSum])
def test_rates_are_per_running_node_also_when_a_process_interferes(protocol):
    def restart_all(env, cluster):
        yield env.timeout(5)
        for node in cluster.nodes:
            cluster.restart(node)

    gossip = {"strategy": protocol, "period": "200 ms"} | (
        {"step": 0.02} if protocol is PushSum else {}
    )
    faults = [CHURN | {"lifetime": 4, "down": 4}]
    run = bare.run(
        nodes=200, duration=20, gossip=gossip, faults=faults, processes=[restart_all], quiet=True
    )
    assert [*run.db["sample"].rows][-1]["live"] == pytest.approx(100, abs=22)
    assert run.messages_per_node_per_second == pytest.approx(5, rel=0.06)
    assert run.loss == pytest.approx(0.35, abs=0.1)


@pytest.mark.parametrize("protocol", [PushSumNode, PushSum])
@pytest.mark.parametrize(
    "rate",
    [
        {"per_minute": 48_000},
        {"lifetime": 4},
        {"lifetime": {"kind": "weibull", "mean": 4, "shape": 0.5}},
        {"lifetime": {"kind": "pareto", "mean": 4, "shape": 2}},
    ],
)
def test_steady_churn_has_its_long_run_rate_and_downtime_from_the_start(protocol, rate):
    times = changes(protocol, CHURN | rate | {"steady": True}, nodes=4000, duration=3)
    stops, _ = np.histogram([at for own in times for at in own[::2] if at], [0, 1, 2, 3])
    down = [sum(bisect(own, at) % 2 for own in times) for at in (0, 1, 2)]
    assert [*stops, *down] == pytest.approx([800] * 6, rel=0.12)


def test_steady_churn_allows_the_heaviest_tails():
    lifetime = {"kind": "pareto", "mean": 1, "shape": 1.001}
    times = changes("tree", CHURN | {"lifetime": lifetime, "steady": True}, nodes=200, duration=1)
    assert times.count([]) == pytest.approx(100, abs=25)


@LEVELS
@pytest.mark.parametrize("steady", [False, True])
def test_summary_has_the_departures_until_the_run_stops(protocol, steady):
    def stop(env, cluster):
        yield env.timeout(4)
        cluster.stop_run()

    fault = CHURN | {"at": 1, "lifetime": 2, "steady": steady}
    gossip = {"strategy": protocol}
    run = bare.run(
        nodes=12, duration=10, gossip=gossip, faults=[fault], processes=[stop], quiet=True
    )
    stops = sum(1 < at <= 4 for own in changes(protocol, fault, nodes=12) for at in own[::2])
    assert f"{stops} departures, or {20 * stops} per minute; its long-run rate is 240." in str(run)


def test_churn_has_its_long_run_rate_from_the_start():
    fault = {"kind": "churn", "at": 0, "down": 1}
    fault["lifetime"] = {"kind": "pareto", "mean": 10, "shape": 2}
    run = bare.run(nodes=2000, duration=2, gossip={"strategy": PushSum}, faults=[fault], quiet=True)
    [churn] = run.churn
    assert churn["per_minute"] == pytest.approx(churn["steady_per_minute"], rel=0.15)


def test_fault_seed_gives_all_seeds_the_same_faults():
    churn = partial(changes, PushSumNode, CHURN | {"lifetime": 2}, nodes=10)
    assert churn(seed=0) == churn(seed=2, fault_seed=0) != churn(seed=2)
