"""Checks alarms, rates, budgets and cut-off deaths against counts that share no code with them."""

import math
from collections import defaultdict
from random import Random

import numpy as np
import pytest

import priomon_sim as sim
from priomon_results.measure.detection import DetectionTracker
from priomon_results.measure.overtaken import AlarmKey, OvertakenAlarms
from priomon_results.overview.run import list_warnings
from priomon_results.plots.distribution import _alarm_curve

pytestmark = pytest.mark.essential

SECOND = 10**9
WITHIN = 2  # s
POLL = 0.02  # s
ALARMS = ("memory", "storage")


def run(**settings):
    return sim.run(quiet=True, **settings)


def cut(nodes, at, lasts):
    return {"kind": "partition", "nodes": nodes, "at": at, "lasts": lasts}


def run_and_poll(crossings, nodes, **settings):
    """Return a run, and the times after which other nodes held the value of each crossing.

    A crossing is (time, node, metric, value).
    """
    seen = defaultdict(dict)

    def cross(env, cluster):
        for at, *change in sorted(crossings):
            yield env.timeout(max(0, at - env.now))
            cluster.set_value(*change)
            env.process(poll(env, cluster, at, *change))

    def poll(env, cluster, at, origin, metric, value):
        times = seen[at, origin, metric]
        while len(times) < nodes - 1:
            yield env.timeout(POLL)
            for node in set(range(nodes)) - {origin, *times}:
                if abs(cluster.view(node, origin)[metric] - value) < 2:
                    times[node] = env.now - at

    constant = {"model": "constant", "value": 40}
    result = run(
        nodes=nodes,
        start="known",
        sample_every=0.25,
        metrics={name: {"alarm": 80} for name in ALARMS} | {"network": {"enabled": False}},
        workload={"kind": "synthetic", **dict.fromkeys([*ALARMS, "cpu"], constant)},
        measure={"after": 0, "alarm_within": WITHIN, "spread_origins": 2},
        processes=[cross],
        **settings,
    )
    return result, [sorted(times.values()) for _, times in sorted(seen.items())]


def check_alarms(result, seen, share):
    needed = math.ceil(share * (result.nodes - 1))
    delays = [times[needed - 1] if len(times) >= needed else math.inf for times in seen]
    stored = [row["t99"] or math.inf for row in result.db["alarm"].rows]
    assert stored == pytest.approx(delays, abs=POLL + 1e-6)
    alarms = result.truth["alarms"]
    assert alarms["in_time"] == pytest.approx(sum(each <= WITHIN for each in delays) / len(delays))
    assert alarms["overtaken"] == delays.count(math.inf)
    assert alarms["reaction_seconds"]["count"] == sum(map(len, seen))


@pytest.mark.parametrize("seed", range(4))
@pytest.mark.parametrize("share", [0.99, 0.75])  # 75% of 4 leaves one node out, as 99% of 100 does
def test_alarm_accuracy_equals_a_polling_of_all_nodes(monkeypatch, seed, share):
    for module in ("dissemination", "observer"):
        monkeypatch.setattr(f"priomon_results.measure.{module}.SHARES", (0.5, share, 1.0))
    monkeypatch.setattr(
        "priomon_results.measure.intervals.MAX_ARRIVALS", [1, 10_000][seed // 2 % 2]
    )
    random, crossings = Random(seed), []
    for node in range(5):
        at = random.uniform(1, 7)  # both metrics rise in one update, but fall at different times
        for metric in ALARMS:
            crossings += [(at, node, metric, 95), (at + random.uniform(0.6, 4), node, metric, 20)]
    result, seen = run_and_poll(
        crossings,
        nodes=5,
        seed=seed,
        duration=30,
        gossip={"strategy": ["tree", "scuttlebutt"][seed % 2]},
        network={"latency": 0.05, "loss": random.choice(["0%", "20%"])},
        faults=[cut(1, random.randint(2, 4), 4), cut(1, 3, 7)],
    )
    check_alarms(result, seen, share)


def test_alarm_that_ends_during_a_short_partition_is_late_in_every_view():
    crossings = [(1.5, 0, "memory", 95), (2, 0, "memory", 20)]
    result, seen = run_and_poll(crossings, nodes=2, duration=8, faults=[cut(1, 1, 1.4)])
    assert seen[0] == [] and result.alarm_seconds["max"] < WITHIN
    assert result.truth["alarms"]["in_time"] == result.alarm_seconds["in_time"] == 0.5
    assert _alarm_curve(result._rows, has_truth=True)[1][-1] == 0.5


def test_nodes_that_missed_an_alarm_still_count_in_later_intervals():
    alarms, key = OvertakenAlarms(), AlarmKey(0, 2, 0)
    alarms.add(key, np.array([0.0, 0.1]), unseen=1, needed=3, spare=1)
    assert math.isnan(alarms.seconds[key])
    alarms.add(key, np.array([1.0, 1.1, 1.2]), unseen=0, needed=1, spare=1)
    assert alarms.seconds[key] == 1.2


class Beacon(sim.Protocol):
    has_replica = False

    def begin(self, peers):
        self.send(peers[0], 0, size=72)


OUTAGE = {"kind": "crash", "at": 10, "nodes": "all", "back_after": 40}


@pytest.mark.parametrize(
    "fault", [OUTAGE, {"kind": "churn", "steady": False, "at": 5, "lifetime": 10, "down": 10}]
)
def test_busiest_node_of_equal_nodes_has_their_rate(fault):
    result = run(nodes=4, duration=60, gossip={"strategy": Beacon, "period": 0.1}, faults=[fault])
    assert result.busiest_node_bytes_per_second == pytest.approx(1000, rel=0.03)


def test_busiest_node_counts_its_own_uptime():
    result = run(nodes=4, duration=60, measure={"after": 20, "every": 1}, faults=[OUTAGE])
    query = (
        "SELECT max(bytes_sent) - min(bytes_sent) FROM node_timeline WHERE t >= 20 GROUP BY name"
    )
    [most] = max(result.db.execute(query))
    assert result.busiest_node_bytes_per_second == pytest.approx(most / 10)


@pytest.mark.parametrize("at", [1, 15, 60])
def test_early_fault_keeps_the_warmup_but_is_never_part_of_it(at):
    spike = {
        "kind": "spike",
        "exact": False,
        "at": at,
        "lasts": 2,
        "nodes": 1,
        "metric": "cpu",
        "value": 98,
    }
    slow = {"gossip": {"period": 10}, "network": {"latency": 0.2}}
    result = run(nodes=6, duration=90, defaults="agent", faults=[spike], **slow)
    if at == 1:
        assert result.start_up is None
    else:
        assert result.convergence_seconds <= result.start_up["seconds"] < at


def run_with_budget(duration, **settings):
    data = {"budget": "30 MB/month", "nodes": "node3"}
    return run(
        nodes=4, duration=duration, defaults="agent", data=data, measure={"every": 10}, **settings
    )


@pytest.mark.parametrize("faults", [[], [{"kind": "join", "at": 200, "nodes": "node3"}]])
def test_budget_share_is_that_of_the_steady_rate(faults):
    result = run_with_budget(1200, faults=faults)
    [(size, datagrams)] = result.db.execute(
        "SELECT max(bytes_sent + bytes_received) - min(bytes_sent + bytes_received),"
        " max(datagrams_sent) - min(datagrams_sent) FROM node_sample JOIN node USING (node)"
        " WHERE name = 'node3' AND t >= 400"
    )
    monthly = (size + 2 * 14 * datagrams) / 800 * 31 * 86_400  # a leaf gets as many as it sends
    assert result.budget_used["max"] == pytest.approx(100 * monthly / 30e6, rel=0.07)
    assert result.budget_basis["start_bytes"] > 1000
    assert not list_warnings(result._rows.run)


def test_short_run_cannot_predict_a_month():
    [warning] = list_warnings(run_with_budget(60)._rows.run)
    assert warning.startswith("The run is too short to predict a month's data; add at least")


@pytest.mark.parametrize(
    ("faults", "suspicion", "nodes", "outages"),
    [
        ([cut("node1", 5, 20)], 3, 1, 1),
        ([cut("node1", 5, 20)], 30, 0, 0),
        ([cut("node[12]", 5, 20), cut("node1", 35, 20)], 3, 2, 3),
        ([cut("node[012]", 5, 20)], 3, 6, 6),
        # A node that was cut off waits one timeout longer for its peers afterwards.
        ([cut(f"node{i}", 5 + 14 * i, 18) for i in range(5)], 3, 5, 5),
        ([cut("node1", 5, 20), {"kind": "crash", "at": 6, "nodes": "node1"}], 3, 0, 0),
    ],
)
def test_cut_off_deaths_are_those_that_the_majority_declares(faults, suspicion, nodes, outages):
    detection = {"suspicion": suspicion}
    result = run(nodes=6, duration=85, defaults="agent", detection=detection, faults=faults)
    assert result.detection["cut_off_deaths"] == {"nodes": nodes, "outages": outages}
    assert ("cut-off deaths", nodes) in result.db.execute("SELECT measure, value FROM headlines")


def test_verdicts_count_once_per_death_and_never_from_a_former_minority():
    tracker = DetectionTracker(range(5), range(5), 10 * SECOND)
    tracker.on_partition(1, frozenset([0]), frozenset([1, 2, 3, 4]), SECOND)
    tracker.on_declared_dead(5 * SECOND, 1, 0)
    tracker.on_heal(1, 50 * SECOND)
    for at, observer, subject in [(51, 0, 1), (51, 2, 0), (70, 1, 4), (71, 2, 4), (72, 1, 4)]:
        tracker.on_declared_dead(at * SECOND, observer, subject)
    assert (tracker.called_dead.cut_off, tracker.called_dead.total) == ({0: 1}, {0: 1, 4: 2})
