"""Probes store the state of the driver at the right times."""

from __future__ import annotations

from collections.abc import Callable, Iterator
from dataclasses import dataclass
from typing import Any

import numpy as np
import pytest

import priomon_sim as sim
from priomon_results.store import Store
from priomon_sim.runner.building.replicas import ReplicaSimulation, build_replicas, build_simulation
from priomon_sim.runner.observers.basic import OnProbe
from priomon_sim.runner.probing import replicas as probes
from priomon_sim.runner.simulate import LEVELS, into, simulate
from priomon_sim.scenario.document import Scenario

MakeScenario = Callable[..., Scenario]


@dataclass
class ProbedRun:
    """A finished run: its stored tables, its summary, and the driver's counters at each probe."""

    simulation: ReplicaSimulation
    summary: dict[str, Any]
    rows: Callable[[str], Any]
    probes: list[dict[str, Any]]


@pytest.fixture
def run_with(
    scenario: MakeScenario,
    tmp_path_factory: pytest.TempPathFactory,
    monkeypatch: pytest.MonkeyPatch,
) -> Iterator[Callable[..., ProbedRun]]:
    """Return a function that runs the small scenario with some settings overridden."""
    simulations: list[ReplicaSimulation] = []

    def built(*arguments: Any) -> ReplicaSimulation:
        simulations.append(build_replicas(*arguments))
        return simulations[-1]

    monkeypatch.setattr(LEVELS["replica"], "build", built)
    with Store(tmp_path_factory.mktemp("store") / "watched.db") as store:

        def run(*settings: str) -> ProbedRun:
            probes: list[dict[str, Any]] = []

            def progress(now: int) -> None:
                driver = simulations[-1].driver
                probes.append(
                    {
                        "t": now / 1e9,
                        "bytes_sent": list(driver.traffic.bytes_sent),
                        "bytes_received": list(driver.traffic.bytes_received),
                        "messages": driver.traffic.messages_sent,
                        "known": np.count_nonzero(driver.versions, axis=1).tolist(),
                        "published": sum(driver.publications.newest),
                        "pairs": np.count_nonzero(driver.versions)
                        - np.count_nonzero(driver.versions.diagonal()),
                    }
                )

            number, summary = simulate(scenario(*settings), into(store), [OnProbe(progress)])
            return ProbedRun(
                simulations[-1], summary, lambda table: store.rows(number, table), probes
            )

        yield run


def test_probe_rows_match_the_counters_of_the_driver(run_with: Callable[..., ProbedRun]) -> None:
    run = run_with("measure.every=500 ms")
    sample, nodes = run.rows("sample"), run.rows("node_sample")
    assert (
        sample["t"].tolist()
        == [probe["t"] for probe in run.probes]
        == [step / 2 for step in range(1, 13)]
    )
    assert sample["bytes_sent"].tolist() == [sum(probe["bytes_sent"]) for probe in run.probes]
    assert sample["messages_sent"].tolist() == [probe["messages"] for probe in run.probes]
    assert sample["published"].tolist() == [probe["published"] for probe in run.probes]
    assert (sample["live"] == 8).all()
    assert sample["coverage"].tolist() == pytest.approx(
        [probe["pairs"] / 56 for probe in run.probes]
    )
    for column in ("bytes_sent", "bytes_received", "known"):
        assert nodes[column].tolist() == [value for probe in run.probes for value in probe[column]]


def test_filtered_and_published_add_up_to_all_samples(run_with: Callable[..., ProbedRun]) -> None:
    run = run_with()
    counts = run.rows("metric_count")
    assert counts["node"].tolist() == [node for node in range(8) for _ in range(4)]
    assert (
        counts["published"] + counts["filtered"] == np.repeat(run.simulation.driver.samples, 4)
    ).all()
    last = run.rows("metric_sample")["t"] == 6
    assert run.rows("metric_sample")["published"][last].sum() == counts["published"].sum()
    for name in ("cpu", "storage"):
        assert run.summary["published"][name] == counts["published"][counts["metric"] == name].sum()


def test_distributions_count_every_pair_of_nodes_at_every_measurement(
    run_with: Callable[..., ProbedRun],
) -> None:
    run = run_with("start=known")
    rows = run.rows("distribution")
    lag = rows["measure"] == "lag"
    assert rows["count"][lag].sum() == 6_000_000 * 8 * 7  # in every microsecond
    for measure in ("error", "error_in_bounds"):
        for metric in ("cpu", "memory", "network", "storage"):
            assert (
                rows["count"][(rows["measure"] == measure) & (rows["metric"] == metric)].sum()
                == 6 * 8 * 7
            )


def test_stored_propagation_times_match_polling_every_millisecond(
    run_with: Callable[..., ProbedRun],
) -> None:
    """The run has one probe per second, yet its times must be exact to the millisecond."""
    run = run_with(
        "network.latency={kind: uniform, low: 10 ms, high: 90 ms}",
        "gossip.strategy=scuttlebutt",
        "filter=none",
    )
    replayed = build_simulation(run.simulation.scenario).driver
    reached, lags, converged = np.full((8, 99), np.nan), [], None
    for now in range(0, 6_000_000_000, 1_000_000):
        replayed.clock.run_to(now)
        held = np.sort(replayed.versions, axis=0)[0]  # the version that all nodes have, by origin
        for origin in range(8):
            new = reached[origin, : held[origin] + 1]
            new[np.isnan(new)] = now / 1e9
        if converged is None and held.all():
            converged = now
        observers, origins = np.nonzero(replayed.versions < replayed.publications.newest)
        lags += [0.0] * (8 * 7 - len(observers))
        lags += (
            (now - replayed.publications.times[origins, replayed.versions[observers, origins] + 1])
            / 1e9
        ).tolist()
    assert converged is not None
    assert run.summary["convergence_seconds"] == pytest.approx(converged / 1e9, abs=0.002)
    spread = run.rows("update_spread")
    true = reached[spread["origin"], spread["version"]] - spread["published_t"]
    assert np.count_nonzero(~np.isnan(true)) > 30
    assert spread["t100"] == pytest.approx(true, abs=0.002, nan_ok=True)
    for name, share in (("p50", 0.5), ("p99", 0.99), ("max", 1)):
        assert run.summary["lag_seconds"][name] == pytest.approx(np.quantile(lags, share), rel=0.03)
    assert run.rows("node")["reached_t"].tolist() == pytest.approx(
        [
            0 if origin == 0 else float(first)
            for origin, first in enumerate(first_contacts(run.simulation.scenario))
        ],
        abs=0.002,
    )


def first_contacts(scenario: Scenario) -> list[float]:
    """Return the seconds from node 0's first publication until each node has it."""
    driver = build_simulation(scenario).driver
    found = [np.nan] * 8
    for now in range(0, 6_000_000_000, 1_000_000):
        driver.clock.run_to(now)
        for node in range(8):
            if np.isnan(found[node]) and driver.versions[node, 0]:
                found[node] = (now - driver.publications.times[0, 1]) / 1e9
    return found


def test_measures_are_null_when_nothing_is_delivered(run_with: Callable[..., ProbedRun]) -> None:
    summary = run_with("network.loss=100%").summary
    assert summary["convergence_seconds"] is summary["convergence_rounds"] is None
    assert summary["coverage_final"] == 0
    assert summary["age_seconds"] == {"p50": None, "p99": None}
    assert summary["dissemination_seconds"] == {"t50": None, "t99": None, "t100": None}
    assert summary["redundancy"] == 0


def test_spread_origins_setting_limits_the_number_of_tracked_origins(
    run_with: Callable[..., ProbedRun],
) -> None:
    run = run_with("measure.spread_origins=3")
    spread = run.rows("update_spread")
    assert set(spread["origin"].tolist()) == {0, 4, 7}
    assert len(spread["origin"]) == sum(
        run.simulation.driver.publications.newest[origin] for origin in (0, 4, 7)
    )
    reached = spread["t100"][~np.isnan(spread["t100"])]
    assert len(reached) > 0
    assert (spread["t50"][~np.isnan(spread["t100"])] <= reached).all()


def test_nodes_and_edges_are_stored(run_with: Callable[..., ProbedRun]) -> None:
    run = run_with("topology={kind: ring}", "duration=12 s", "network.latency=400 ms")
    node, edge = run.rows("node"), run.rows("edge")
    assert len(edge["a"]) == 8
    assert (edge["a"] < edge["b"]).all()
    assert node["name"].tolist() == [f"node{number}" for number in range(8)]
    assert node["reached_t"][0] == 0  # the first origin
    assert np.nanmax(node["reached_t"]) > 1


def test_rates_are_per_node_and_second(run_with: Callable[..., ProbedRun]) -> None:
    run = run_with()
    driver, summary = run.simulation.driver, run.summary
    assert summary["bytes_per_node_per_second"] == pytest.approx(
        sum(driver.traffic.bytes_sent) / 8 / 6
    )
    assert summary["messages_per_node_per_second"] == pytest.approx(
        driver.traffic.messages_sent / 8 / 6
    )
    assert summary["redundancy"] == pytest.approx(
        driver.updates_delivered() / (7 * sum(driver.publications.newest))
    )
    assert summary["events"] == driver.clock.events > 0


def test_run_interrupted_before_its_first_probe_has_a_summary(scenario: MakeScenario) -> None:
    writer: Any = None  # nothing is written before the first probe
    simulation = build_simulation(scenario())
    summary = probes.summarise_run(simulation, probes.ReplicaProber(simulation, writer).observer)
    assert summary["virtual_seconds"] == 0
    assert summary["bytes_per_node_per_second"] is None
    assert summary["redundancy"] is None
    assert summary["lag_seconds"] == {"p50": None, "p99": None, "max": None}


FAULTY = ("duration=60 s", "start=known", "detection.detector=swim")


def test_faults_and_their_detection_are_stored(
    run_with: Callable[..., ProbedRun],
) -> None:
    crash = "{kind: crash, at: 5 s, nodes: node3, back_after: 40 s}"
    leave = "{kind: leave, at: 20 s, nodes: node5}"
    run = run_with(*FAULTY, f"faults=[{crash}, {leave}]")
    names = run.rows("node")["name"].tolist()
    crash, leave = names.index("node3"), names.index("node5")
    fault = run.rows("fault")
    assert [fault[column].tolist() for column in ("t", "kind", "who")] == [
        [5.0, 20.0],
        ["crash", "leave"],
        ["node3", "node5"],
    ]
    assert (fault["until"][0], np.isnan(fault["until"][1])) == (45.0, True)
    detection = run.rows("detection")
    assert detection["node"].tolist() == [crash, leave]
    assert detection["audience"].tolist() == [7, 6]
    assert detection["missed"].tolist() == [0, 0]
    assert run.summary["faults"] == 2
    assert (
        run.summary["detection"]["seconds"]["t100"]["max"]
        == detection["t100"][0]
        >= detection["t50"][0]
        > detection["first"][0]
    )
    live = dict(
        zip(run.rows("sample")["t"].tolist(), run.rows("sample")["live"].tolist(), strict=True)
    )
    assert (live[4], live[7], live[30], live[50]) == (8, 7, 6, 7)
    alive_counts = run.rows("belief")
    assert (alive_counts["low"][29], alive_counts["high"][29]) == (6, 6)


def test_traffic_and_samples_of_stopped_generations_stay_counted(
    run_with: Callable[..., ProbedRun],
) -> None:
    churn = "[{kind: churn, steady: false, at: 1 s, lasts: 50 s, per_minute: 30, down: 3 s}]"
    run = run_with(*FAULTY, f"faults={churn}")
    assert len(run.simulation.driver.generations.origins) > 20
    sample = run.rows("sample")
    for column in ("bytes_sent", "published", "delivered"):
        assert (np.diff(sample[column]) >= 0).all()
    assert sample["published"][-1] == sum(run.simulation.driver.publications.newest)
    counts, last = run.rows("metric_count"), run.rows("metric_sample")
    assert counts["published"].sum() == last["published"][last["t"] == 60].sum()
    uptime = 8 * 60 - run.simulation.dispatcher.verdicts.downtime(60 * 10**9) / 1e9
    assert uptime < 8 * 60 - 30
    assert run.summary["bytes_per_node_per_second"] == pytest.approx(
        sum(run.simulation.driver.traffic.bytes_sent) / uptime
    )
    assert (counts["published"] + counts["filtered"]).sum() / 4 == pytest.approx(uptime, abs=30)
    assert run.rows("node_sample")["known"].max() <= 8
    assert (sample["coverage"] <= 1).all()


def test_update_tracking_goes_on_when_the_origin_restarts(
    run_with: Callable[..., ProbedRun],
) -> None:
    restart = "[{kind: crash, at: 10 s, nodes: node3, back_after: 1 s}]"
    run = run_with(*FAULTY, f"faults={restart}", "filter=none")
    spread = run.rows("update_spread")
    node = run.rows("node")["name"].tolist().index("node3")
    of_node = spread["origin"] == node
    assert spread["published_t"][of_node].max() > 50
    assert np.isfinite(spread["t100"][of_node]).mean() > 0.9


def test_paused_node_is_not_counted_as_live(run_with: Callable[..., ProbedRun]) -> None:
    run = run_with(
        *FAULTY, "measure.after=0 s", "faults=[{kind: pause, at: 5500 ms, lasts: 3 s, nodes: 2}]"
    )
    assert run.rows("sample")["live"][4:10].tolist() == [8, 6, 6, 6, 8, 8]
    assert run.summary["bytes_per_node_per_second"] == pytest.approx(
        sum(run.simulation.driver.traffic.bytes_sent) / 8 / 60
    )
    assert not len(run.rows("detection")["t"])


def test_faults_are_stored_without_a_detector(
    run_with: Callable[..., ProbedRun],
) -> None:
    run = run_with("duration=30 s", "faults=[{kind: crash, at: 5 s, nodes: 2}]")
    assert run.summary["detection"] is None
    assert len(run.rows("fault")["t"]) == run.summary["faults"] == 2
    assert not len(run.rows("belief")["t"])


def test_lags_before_and_after_a_restart_have_equal_weight(
    run_with: Callable[..., ProbedRun],
) -> None:
    """Lag is measured continuously until a restart, and only at probes after it."""
    cut = "{kind: partition, at: 20 s, nodes: 50%}"  # the time to heal would differ between runs
    restart = "{kind: crash, at: 10 s, nodes: 1, back_after: 1 s}"
    settings = ("duration=40 s", "start=known", "filter=none", "measure.after=0s")
    alone, after = (
        run_with(*settings, f"faults=[{faults}]").summary["lag_seconds"]["p99"]
        for faults in (cut, f"{restart}, {cut}")
    )
    assert alone > 10
    assert after == pytest.approx(alone, rel=0.1)


def test_summary_does_not_depend_on_how_probes_and_rounds_line_up():
    def accuracy(every):
        summary = sim.run(
            nodes=6,
            duration="60 s",
            together=True,
            gossip={"period": "900 ms"},
            network={"latency": "20 ms"},
            measure={"after": "9 s", "every": every},
        ).summary
        return summary["within_bound"]["by_metric"]["cpu"]

    assert accuracy("900 ms") == pytest.approx(accuracy("130 ms"), abs=0.03)
