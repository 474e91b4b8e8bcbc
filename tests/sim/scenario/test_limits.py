"""Each limit of a scenario accepts its last valid value, and refuses the next one by name."""

import pytest

from priomon import PriomonError
from priomon_sim.runner.build import plan_cluster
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


def test_recorded_percentage_is_refused_only_if_it_is_far_above_100(scenario, tmp_path):
    def plan(memory):
        rows = [f"{t},50,{memory},50,50" for t in range(10)]
        (tmp_path / "it.csv").write_text("\n".join(["time,cpu,memory,network,storage", *rows]))
        return plan_cluster(scenario("workload={kind: trace, path: it.csv}"))

    plan(200)
    with pytest.raises(PriomonError, match="memory is far above 100%"):
        plan(201)
