"""Each limit of a scenario accepts its last valid value, and refuses the next one by name."""

import pytest

import priomon_sim as sim
from priomon import PriomonError
from priomon_sim.runner.building.replicas import plan_cluster
from priomon_sim.scenario.errors import ScenarioError

WALK = "workload={{kind: synthetic, cpu: {{model: ornstein-uhlenbeck, deviation: 1, {}}}}}"


@pytest.mark.parametrize(
    ("setting", "valid", "invalid", "name"),
    [
        ("nodes={}", 2, 1, "nodes"),
        ("gossip.fanout={}", 1, 0, "fanout"),
        ("gossip.fanout={}", 7, 8, "fanout"),
        ("gossip.datagram_limit={} B", 65_507, 65_508, "datagram_limit"),
        ("duration={} ms", 1000, 999, "duration"),
        ("measure.after={} ms", 5999, 6000, "after"),
        ("network.loss={}%", 0, -1, "loss"),
        ("network.loss={}%", 100, 101, "loss"),
        ("network.latency={{kind: uniform, low: 5 ms, high: {} ms}}", 5, 4, "high"),
        ("topology={{kind: random-regular, degree: {}}}", 7, 8, "degree"),
        ("topology={{kind: barabasi-albert, attach: {}}}", 7, 8, "attach"),
        ("faults=[{{kind: skew, at: 1 s, nodes: all, rate: {}}}]", 0.51, 0.5, "rate"),
        ("faults=[{{kind: skew, at: 1 s, nodes: all, rate: {}}}]", 1.99, 2, "rate"),
        ("seed={}", 0, -1, "seed"),
        ("seed={}", 2**63 - 1, 2**63, "seed"),
        ("gossip.burst={}", 1, 0, "burst"),
        ("gossip.burst={}", 10**6, 10**6 + 1, "burst"),
        ("detection={{detector: swim, retransmissions: {}}}", 10**9, 10**9 + 1, "retransmissions"),
        ("gossip={{strategy: rumor, flushes: {}}}", 1000, 1001, "flushes"),
        ("sample_every={} h", 24, 25, "sample_every"),
        ("gossip.period={} ns", 6, 5, "never finish"),
        ("network.loss={{kind: bursts, lasts: 1 us, apart: {} us}}", 9, 8, "at least 10 us"),
        ("workload.cpu={{model: constant, value: {}}}", 1e100, 1e101, "value"),
        ("measure.spread_origins={}", 1, 0, "spread_origins"),
        ("metrics.cpu.bound={}", 0.001, 0, "bound"),
        ("metrics.network.floor={}", 0.001, 0, "floor"),
        ("queries={{rate: {}}}", 0.001, 0, "rate"),
        ("queries={{rate: {}}}", 100_000, 100_001, "rate"),
        ("network.latency={{kind: lognormal, median: 1 ms, sigma: {}}}", 0.01, 0, "sigma"),
        ("network.latency={{kind: lognormal, median: 1 ms, sigma: {}}}", 2, 2.01, "sigma"),
        ("topology={{kind: watts-strogatz, degree: {}}}", 2, 0, "degree"),
        ("topology={{kind: barabasi-albert, attach: {}}}", 1, 0, "attach"),
        ("topology={{kind: grid, rows: {}}}", 1, 0, "rows"),
        ("topology={{kind: grid, columns: {}}}", 1, 0, "columns"),
        ("topology={{kind: sites, remote: [{{nodes: {}}}]}}", 1, 0, "nodes"),
        ("sweep={{grid: {{nodes: [2]}}, seeds: {}}}", 1, 0, "seeds"),
        ("sweep={{grid: {{nodes: [2]}}, seeds: {}}}", 10_000, 10_001, "seeds"),
        ("sweep={{grid: {{nodes: {{from: 2, to: 4, points: {}}}}}}}", 2, 1, "points"),
        (WALK, "low: 20, mean: 20", "low: 20, mean: 19.9", "mean"),
        (WALK, "high: 60, mean: 60", "high: 60, mean: 60.1", "mean"),
        (WALK, "low: 49.9, high: 50, mean: 50", "low: 50, high: 50, mean: 50", "high"),
        (WALK, "mean: 5, low: 0", "mean: 5, low: -0.1", "signed"),
    ],
)
def test_limit_is_exact(scenario, setting, valid, invalid, name):
    scenario(setting.format(valid))
    with pytest.raises(ScenarioError, match=name):
        scenario(setting.format(invalid))


@pytest.mark.parametrize(
    "settings",
    [
        {"gossip": {"burst": 10**6, "settling": 10**9, "repair": 10**9, "degree": 10**9}},
        {"gossip": {"strategy": "rumor", "hot": 10**9, "datagram_limit": "none", "burst": 10**6}},
        {"detection": dict.fromkeys(["indirect_probes", "retransmissions", "suspicion"], 10**9)},
        {"detection": {"suspicion": 10**9, "longest_suspicion": 10**9}, "gossip": {"period": 12}},
        {"faults": [{"kind": "spike", "at": 2, "nodes": 1, "metric": "network", "value": 1e100}]},
        {"faults": [{"kind": "churn", "at": 2, "per_minute": 1e-9}], "queries": {"rate": 1e-9}},
        {"network": {"loss": {"kind": "gilbert-elliott", "to_bad": 1e-300, "to_good": 0.5}}},
        {"network": {"loss": {"kind": "gilbert-elliott", "to_bad": 0.5, "to_good": 1e-300}}},
    ],
)
def test_run_at_the_limits_ends_with_a_summary(settings):
    crash = {"kind": "crash", "at": 3, "nodes": 1}
    assert repr(sim.run(**{"nodes": 4, "duration": 60, "faults": [crash]} | settings, quiet=True))


def test_recorded_percentage_is_refused_only_if_it_is_far_above_100(scenario, tmp_path):
    def plan(memory):
        rows = [f"{t},50,{memory},50,50" for t in range(10)]
        (tmp_path / "it.csv").write_text("\n".join(["time,cpu,memory,network,storage", *rows]))
        return plan_cluster(scenario("workload={kind: trace, path: it.csv}"))

    plan(200)
    with pytest.raises(PriomonError, match="memory is far above 100%"):
        plan(201)


OFF = "{enabled: false}"


@pytest.mark.parametrize(
    ("settings", "message"),
    [
        (["data=1 GB/month", "gossip.strategy=rumor"], "a data budget needs gossip.strategy: tree"),
        (["data={budget: 1 GB/month, nodes: rome}", "gossip.strategy=tree"], "nodes: .*rome"),
        (["network.loss={kind: bursts, apart: 9 s, lasts: 1 s, of: [rome]}"], "loss.of: .*rome"),
        ([f"metrics={{cpu: {OFF}, memory: {OFF}, network: {OFF}, storage: {OFF}}}"], "found 0 en"),
        (["nodes=70000", "gossip.strategy=nowhere:Protocol"], "nowhere"),
    ],
)
def test_settings_that_conflict_are_refused_by_name(scenario, settings, message):
    with pytest.raises(ScenarioError, match=message):
        scenario(*settings)
