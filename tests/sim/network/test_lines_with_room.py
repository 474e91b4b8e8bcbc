"""Limited lines that have room do about as well as unlimited ones, and slow ones no worse."""

import math
from pathlib import Path
from statistics import fmean

import pytest

import priomon_sim as sim
from priomon_core.config import SECOND
from priomon_results.stats.quantiles import median
from priomon_sim.runner.building.replicas import build_simulation

pytestmark = pytest.mark.verify

DEMO = Path(__file__).parents[3] / "scenarios" / "loss20-calm.yaml"


def run_demo(nodes, network, seeds):
    """Return the mean delivery rate and traffic after the first 30 s, and all false deaths."""
    settings = {"nodes": nodes, "network": network, "measure": {"after": "30 s"}, "quiet": True}
    summaries = [sim.run(DEMO, seed=seed, **settings).summary for seed in range(1, seeds + 1)]
    return (
        fmean(summary["delivery"]["rate"] for summary in summaries),
        fmean(summary["bytes_per_node_per_second"] for summary in summaries),
        sum(summary["detection"]["accused"]["death"] for summary in summaries),
    )


@pytest.mark.parametrize(
    ("nodes", "line", "loss", "seeds"),
    [(60, "64 kbit/s", "0%", 2), (60, "64 kbit/s", "20%", 4), (100, "128 kbit/s", "20%", 3)],
)
def test_lines_with_room_recover_from_a_cold_start(nodes, line, loss, seeds):
    free_rate, free_size, free_deaths = run_demo(nodes, {"loss": loss}, seeds)
    rate, size, deaths = run_demo(nodes, {"loss": loss, "bandwidth": line}, seeds)
    print(f"{rate:.1%} against {free_rate:.1%}, with {size / free_size:.2f} times the traffic")
    assert rate >= free_rate - 0.03
    assert size <= 2.2 * free_size
    assert deaths <= free_deaths


def measure_hubs(line, seed):
    """Return the bytes that two hubs send to 40 shops in the seventh minute."""
    groups = {
        "hub": {"count": 2, **line},
        "shop": {"count": 40, "latency": "20 ms", "loss": "1%", "reaches": "hub"},
    }
    scenario = sim.load(groups=groups, defaults="agent", start="seed", duration=420, seed=seed)
    driver = build_simulation(scenario).driver
    hubs = [i for i, name in enumerate(driver.generations.names) if name.startswith("hub")]
    sent = []
    for second in (360, 420):
        driver.clock.run_to(second * SECOND)
        sent.append(sum(driver.traffic.bytes_sent[hub] for hub in hubs))
    return sent[1] - sent[0]


@pytest.mark.parametrize("seed", [1, 2])
def test_traffic_of_hubs_returns_to_normal_on_uplinks_of_twice_their_need(seed):
    limited = measure_hubs({"upload": "128 kbit/s", "bandwidth": "4 Mbit/s"}, seed)
    ratio = limited / measure_hubs({}, 1)
    print(f"{ratio:.2f} times the traffic")
    assert 0.7 <= ratio <= 1.4


def test_critical_updates_stay_quick_on_lines_that_are_too_slow():
    times, seeds_with_deaths = [], 0
    for seed in range(4711, 4723):
        run = sim.run(
            nodes=60,
            duration="240 s",
            seed=seed,
            start="known",
            detection={"detector": "swim"},
            measure={"after": "120 s"},
            network={
                "latency": "150 ms",
                "bandwidth": "9.6 kbit/s",
                "queue": "32 kB",
                "loss": "5%",
            },
            metrics={"memory": {"bound": 1, "priority": "critical"}},
            workload={"kind": "synthetic", "memory": {"model": "random-walk", "deviation": 0.15}},
            quiet=True,
        )
        times.append(run.dissemination_seconds_by_class["critical"]["t99"] or math.inf)
        seeds_with_deaths += run.summary["detection"]["accused"]["death"] > 0
    assert median(times) <= 11.2
    assert seeds_with_deaths <= 2


@pytest.mark.parametrize("seed", [6, 7])
def test_links_of_a_busy_line_do_not_starve_each_other(seed):
    run = sim.run(
        nodes=100,
        duration="180 s",
        seed=seed,
        start="known",
        defaults="simulator",
        gossip={"sealed": True},
        detection={"detector": "swim"},
        measure={"after": "60 s"},
        network={"latency": "20 ms", "bandwidth": "32 kbit/s", "queue": "4 kB"},
        metrics={
            "cpu": {"enabled": False},
            "network": {"enabled": False},
            "memory": {"bound": 1, "priority": "critical"},
            "storage": {"bound": 1, "priority": "low"},
        },
        workload={
            "kind": "synthetic",
            "memory": {"model": "random-walk", "deviation": 0.2},
            "storage": {"model": "random-walk", "deviation": 1},
        },
        quiet=True,
    )
    assert run.dissemination_seconds_by_class["critical"]["t99"] <= 2
