"""A network that can carry the updates must not make the protocol collapse."""

import json
import math
from pkgutil import resolve_name

import pytest
from click.testing import CliRunner

import priomon_sim as sim
from benchmarks import networks
from priomon_core.config import SECOND
from priomon_sim.cli.fuzz import fuzz
from priomon_sim.invariants import bandwidth
from priomon_sim.invariants.bandwidth import (
    Comparison,
    Outcome,
    find_collapse,
    random_network,
    without_limits,
)
from priomon_sim.runner.building.replicas import build_simulation


@pytest.mark.parametrize(
    ("limited", "unlimited", "holds"),
    [
        ((7, 1), (1, 1), True),
        ((7.1, 0), (1, 0), False),
        ((0, 2), (1, 1), False),
        ((math.inf, 0), (math.inf, 0), False),
    ],
)
def test_limits_may_add_some_lag_but_no_false_death(limited, unlimited, holds):
    assert Comparison(1, Outcome(*limited), Outcome(*unlimited)).holds is holds


def test_second_run_has_the_same_faults_and_no_limit():
    for scenario in map(random_network, range(20)):
        unlimited = without_limits(scenario)
        assert "bit/s" in str(scenario) and "bit/s" not in str(unlimited)
        assert len(sim.load(**unlimited).faults) == len(scenario["faults"])


@pytest.mark.verify
@pytest.mark.parametrize(("has_sites", "kilobits"), [(False, 8), (True, 32)])
def test_updates_of_the_largest_cluster_need_under_a_tenth_of_the_slowest_line(has_sites, kilobits):
    scenarios = map(random_network, range(500))
    nodes = max(each["nodes"] for each in scenarios if ("topology" in each) is has_sites)
    run = sim.run(
        nodes=nodes, duration="60 s", start="known", measure={"after": "30 s"}, quiet=True
    )
    assert 8 * run.every_update_once_bytes_per_node_per_second < 100 * kilobits


@pytest.mark.verify
def test_command_reports_and_saves_a_network_that_is_too_slow(monkeypatch, tmp_path):
    monkeypatch.setattr(bandwidth, "NODE_KILOBITS", (0.5,))
    monkeypatch.setattr(
        "priomon_sim.cli.options.compute_all", lambda job, seeds, _: map(job, seeds)
    )
    result = CliRunner().invoke(fuzz, ["--bandwidth", "--seeds", "7..7", "--json", "-o", tmp_path])
    (failure,) = json.loads(result.output)["failures"]
    assert (result.exit_code, failure["seed"]) == (1, 7)
    assert sim.load(failure["scenario"]).network.bandwidth == 500 / 8


@pytest.mark.verify
@pytest.mark.parametrize("seed", [177, 1005, 2277, 4129, 5017, 7015, 7030, *range(8001, 8005)])
def test_random_network_does_not_collapse(seed):
    assert find_collapse(seed) is None


@pytest.mark.verify
def test_cold_start_links_two_sites_only_a_few_times_across_their_slow_line():
    def count_link_ends(seed):
        """The sites have 20 and 29 nodes, and a line of 32 kbit/s."""
        scenario = sim.load(**bandwidth.random_network(4129) | {"seed": seed})
        driver = build_simulation(scenario).driver
        driver.clock.run_to(6 * SECOND)
        links = [node.strategy.links for node in driver.nodes]
        return sum((i < 20) != (peer < 20) for i, peers in enumerate(links) for peer in peers)

    assert sum(map(count_link_ends, range(6))) / 6 < 42


@pytest.mark.verify
def test_search_for_firewalls_does_not_fill_slow_lines():
    rows = [networks.measure(networks.scenario_of("crash-8k", seed)) for seed in (301, 303, 304)]
    assert networks.summarize(rows).critical < 15


@pytest.mark.verify
def test_large_sites_on_a_slow_line_usually_recover_from_an_outage_in_time():
    """Some runs take longer; see docs/reference/failure-modes.md."""
    outcomes = [bandwidth.measure(networks.scenario_of("61", seed)) for seed in range(6)]
    assert sum(outcome.lag > bandwidth.LAG_MARGIN_SECONDS for outcome in outcomes) <= 2, outcomes


@pytest.mark.verify
def test_critical_updates_rarely_queue_on_shaped_lines():
    scenarios = [networks.scenario_of("token-buckets", seed) for seed in range(9401, 9405)]
    rows = list(map(networks.measure, scenarios))
    assert sum(row.critical > 3 or row.false_deaths > 0 for row in rows) <= 1, rows


@pytest.mark.verify
def test_overloaded_line_between_two_sites_usually_keeps_them_seconds_apart():
    """A false death is rare here, but possible; see the limits in docs/design/congestion.md."""
    scenarios = [networks.scenario_of("overloaded", seed) for seed in range(9201, 9225)]
    rows = list(map(networks.measure, scenarios))
    assert networks.summarize(rows).lag <= 3
    assert sum(row.false_deaths > 0 for row in rows) <= len(rows) // 12


@pytest.mark.parametrize(
    ("change", "bad"),
    [({"lag": 5}, 0), ({"lag": 5.1}, 1), ({"critical": math.inf}, 1), ({"false_deaths": 2}, 1)],
)
def test_seed_is_bad_with_a_false_death_or_a_time_far_above_the_best(change, bad):
    good = networks.Row(2, 1, math.nan, math.nan, 1, 0, 100)
    assert networks.count_bad_seeds([good, good._replace(**change), good]) == bad


@pytest.mark.verify
def test_cluster_stays_current_when_the_node_with_the_smallest_key_restarts_on_a_slow_line():
    rows = [networks.measure(networks.scenario_of("new-root", seed)) for seed in (201, 202, 203)]
    row = networks.summarize(rows)
    assert row.lag <= 1.5
    assert row.false_deaths == 0


@pytest.mark.verify
def test_twelve_branches_on_slow_lines_stay_current():
    row = networks.measure(networks.scenario_of("branches", 2))
    assert row.on_time >= 0.95
    assert row.false_deaths == 0


@pytest.mark.verify
@pytest.mark.parametrize("network", ["outage", "late-outage"])
def test_two_sites_catch_up_soon_after_an_outage(network):
    assert 0 < networks.measure(networks.scenario_of(network, 2)).recovery <= 20


@pytest.mark.verify
def test_node_whose_resends_fill_its_deep_queue_notices_that():
    assert find_collapse(146027) is None


@pytest.mark.verify
def test_jitter_is_not_taken_for_a_queue():
    assert networks.measure(networks.scenario_of("jitter", 2)).lag <= 4.5


@pytest.mark.parametrize("heuristic", networks.HEURISTICS)
def test_each_switch_of_the_benchmark_changes_something_that_exists(heuristic):
    name, replacement = networks.HEURISTICS[heuristic]
    assert resolve_name(f"priomon_core.{name}") != replacement


@pytest.mark.verify
def test_repeated_bursts_of_loss_on_all_links_rarely_cause_a_false_death():
    rows = [networks.measure(networks.scenario_of("bursts-all", seed)) for seed in range(202, 208)]
    assert networks.summarize(rows).false_deaths <= 1
