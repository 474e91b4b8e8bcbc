"""The simulator skips the ticks of calm nodes, which changes nothing but the number of events."""

from random import Random

import pytest

import priomon_sim as sim
from priomon_core.config import SECOND
from priomon_sim.runner.building.replicas import build_simulation
from tests.support import bare

# With a random latency and odd times for faults, no two events are simultaneous.
LATENCY = {"kind": "uniform", "low": "5 ms", "high": "80 ms"}
FEATURES = [
    {},
    {"topology": {"kind": "star"}},
    {"topology": {"kind": "ring"}},
    {"data": {"budget": "20 MB/month", "nodes": 2}},
    {"network": {"latency": LATENCY, "routers": ["node5", "node6"]}},
    {"detection": {"detector": "none"}},
    {"detection": {"detector": "swim", "suspicion_unit": "3 s"}},
    {"queries": {"rate": 0.02}},
    {"sample_every": "3.1 s"},
]


def draw_scenario(seed):
    random = Random(seed)
    period = random.choice([5, 20, 60])
    faults = []
    for node in random.sample(range(8), 3):
        lasts = random.choice([0.2, 2, 9]) * period * random.uniform(1, 1.2)
        kinds = [
            {"kind": "crash", "back_after": lasts},
            {"kind": "leave", "back_after": lasts},
            {"kind": "pause", "lasts": lasts},
            {"kind": "partition", "lasts": lasts, "direction": random.choice(["both", "in"])},
            {
                "kind": "degrade",
                "lasts": lasts,
                "conditions": {"latency": LATENCY | {"high": "2 s"}},
            },
            {"kind": "skew", "rate": 1.1},
        ]
        at = random.uniform(10, 30) * period
        faults.append({"at": at, "nodes": f"node{node}", **random.choice(kinds)})
    for _ in range(4):
        spike = {"kind": "spike", "nodes": 1, "metric": "memory", "value": 95, "lasts": period}
        faults.append(spike | {"at": random.uniform(5, 40) * period})
    settings = {
        "gossip": {"period": period},
        "detection": {"detector": "swim"},
        "network": {"latency": LATENCY, "loss": random.choice([0, 0.05, 0.2])},
        "metrics": {"memory": {"alarm": 80}},
        "alarm_every": "4.3 s",
        "workload": {"kind": "synthetic", "memory": {"model": "constant", "value": 50}},
        **random.choice(FEATURES),
        **FEATURES[seed % len(FEATURES)],
    }
    return bare.load(nodes=8, seed=seed, duration=45 * period, faults=faults, **settings)


def simulate(scenario, skips_ticks):
    driver = build_simulation(scenario).driver
    driver.skips_ticks = skips_ticks
    for node in range(scenario.nodes):  # a late start gives each node's timers their own phase
        driver.pause(node)
        driver.clock.call_at(SECOND + node * SECOND // 37, lambda _, i=node: driver.resume(i))
    driver.clock.run_to(scenario.duration)
    return driver


@pytest.mark.parametrize("seed", range(45))
def test_skipping_changes_no_message_verdict_or_stall(seed):
    skipping, ticking = (simulate(draw_scenario(seed), skips) for skips in (True, False))
    assert skipping.traffic.trace_hash() == ticking.traffic.trace_hash()
    assert skipping.take_membership_events() == ticking.take_membership_events()


@pytest.mark.essential
def test_calm_round_takes_as_many_events_at_any_long_period():
    def count_events(period):
        gossip, detection = {"period": period}, {"detector": "swim"}
        scenario = sim.load(nodes=8, duration=40 * period, gossip=gossip, detection=detection)
        return simulate(scenario, True).clock.events

    assert count_events(900) < 1.3 * count_events(60) < 25 * 8 * 40
