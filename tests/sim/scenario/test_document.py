"""Tests of loading, validating, dumping and hashing scenarios."""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from copy import deepcopy
from pathlib import Path
from typing import Any

import pytest
import yaml
from hypothesis import HealthCheck, given, settings
from hypothesis import strategies as st

from priomon_core.config import NO_LIMIT, SECOND, GossipSettings
from priomon_core.metrics import BUILT_IN, Metric, Priority
from priomon_sim.scenario.document import Scenario, load, schema
from priomon_sim.scenario.errors import ScenarioError
from priomon_sim.scenario.network import Bursts, Constant, Lognormal
from priomon_sim.scenario.topology import Complete
from priomon_sim.scenario.workload import Synthetic, Trace

MILLISECOND = SECOND // 1000
SHIPPED = Path(__file__).parents[3] / "scenarios"
MINIMAL = "nodes: 50\nduration: 20 s\nworkload: {kind: synthetic}\n"


def scenario(folder: Path, text: str, overrides: Sequence[tuple[str, str]] = ()) -> Scenario:
    path = folder / "it.yaml"
    path.write_text(text)
    return load(path, overrides)


def problems_of(folder: Path, text: str, overrides: Sequence[tuple[str, str]] = ()) -> list[str]:
    """Return the lines of the error message for an invalid scenario, without the folder."""
    with pytest.raises(ScenarioError) as error:
        scenario(folder, text, overrides)
    return [str(problem).replace(f"{folder}/", "") for problem in error.value.problems]


def test_minimal_scenario_has_the_documented_defaults(tmp_path: Path) -> None:
    loaded = scenario(tmp_path, MINIMAL)
    assert (
        loaded.name,
        loaded.seed,
        loaded.nodes,
        loaded.duration,
        loaded.filter,
        loaded.start,
    ) == (
        "it",
        1,
        50,
        20 * SECOND,
        "weighted",
        "cold",
    )
    assert [each.bound for each in loaded.enabled_metrics()] == [each.bound for each in BUILT_IN]
    assert loaded.gossip.settings() == GossipSettings()
    assert loaded.gossip.strategy == "tree"
    assert isinstance(loaded.topology, Complete)
    assert isinstance(loaded.network.latency, Constant)
    assert loaded.network.latency.value == MILLISECOND
    assert loaded.dump()["network"]["loss"] == {"kind": "bernoulli", "share": "0 %"}
    assert (
        loaded.network.bandwidth,
        loaded.network.queue,
        loaded.network.reorder,
        loaded.network.links,
    ) == (
        None,
        256_000,
        None,
        (),
    )
    assert isinstance(loaded.workload, Synthetic)
    assert list(loaded.workload.metrics) == [metric.name for metric in BUILT_IN]
    assert loaded.sample_every is None
    assert (loaded.measure.every, loaded.measure.spread_every, loaded.measure.spread_origins) == (
        900 * MILLISECOND,
        100 * MILLISECOND,
        32,
    )


def test_default_name_is_a_safe_folder_name(tmp_path: Path) -> None:
    for file, name in (
        (".my run (2).yaml", "my-run-2-"),
        ("東京.yaml", "東京"),
        ("Zürich.yaml", "Zürich"),
    ):
        path = tmp_path / file
        path.write_text(MINIMAL)
        assert load(path).name == name


def test_metric_settings_merge_with_the_built_in_ones(tmp_path: Path) -> None:
    text = """
filter: schedule
metrics:
  gpu: {unit: "%", bound: 4, priority: critical, silence: 5 s, alarm: 90, filter: none}
  cpu: {bound: 7}
  storage: {enabled: false}
"""
    loaded = scenario(
        tmp_path, MINIMAL.replace("synthetic", "synthetic, gpu: {model: constant, value: 3}") + text
    )
    cpu, memory, network, gpu = loaded.enabled_metrics()
    assert cpu == Metric("cpu", "%", 7.0, Priority.HIGH, filter="schedule")
    assert memory.filter == network.filter == "schedule"
    assert (network.scale, network.floor) == ("log", 10_000.0)
    assert gpu == Metric("gpu", "%", 4.0, Priority.CRITICAL, silence=5.0, alarm=90.0, filter="none")


def test_shorthands_equal_their_long_forms(tmp_path: Path) -> None:
    short = scenario(tmp_path, MINIMAL + "network: {latency: 30 ms, loss: 20%}\n")
    long = scenario(
        tmp_path,
        MINIMAL
        + (
            "network: {latency: {kind: constant, value: 0.03}, loss: {kind: bernoulli, share: "
            "0.2}}\n"
        ),
    )
    assert short == long


def test_quoted_numbers_and_any_letter_case_are_accepted(tmp_path: Path) -> None:
    canonical = """
gossip: {strategy: tree, fanout: 2, sealed: true}
network: {latency: 2.5 ms, loss: {kind: bernoulli, share: 5%}}
faults: [{kind: crash, at: 1 s, nodes: 7}]
queries: none
"""
    sloppy = """
gossip: {strategy: Tree, fanout: '2', sealed: 'True'}
network: {latency: '2,5 MS', loss: {kind: Bernoulli, share: '5%'}}
faults: [{kind: CRASH, at: 1 S, nodes: '7'}]
queries: None
"""
    assert scenario(tmp_path, MINIMAL + canonical) == scenario(
        tmp_path, MINIMAL.replace("50", "'50'") + sloppy
    )


def test_keys_with_an_x_prefix_can_hold_shared_yaml_anchors(tmp_path: Path) -> None:
    loaded = scenario(
        tmp_path,
        "x-usual: &usual {loss: 5%}\n" + MINIMAL + "network: {<<: *usual, latency: 2 ms}\n",
    )
    assert loaded == scenario(tmp_path, MINIMAL + "network: {loss: 5%, latency: 2 ms}\n")


def test_link_overrides_inherit_omitted_settings_from_the_network(tmp_path: Path) -> None:
    network = """
network:
  latency: {kind: lognormal, median: 20 ms, sigma: 0.5}
  bandwidth: 1 Mbit/s
  links:
    - {from: node1, to: "*", loss: {kind: bursts, lasts: 1 s, apart: 20 s}, queue: 8 kB}
    - {from: "*", to: node1, bandwidth: none, latency: 1 ms}
"""
    outgoing, incoming = scenario(tmp_path, MINIMAL + network).network.links
    assert (outgoing.source, outgoing.target, outgoing.bandwidth, outgoing.queue) == (
        "node1",
        "*",
        125_000.0,
        8_000,
    )
    assert isinstance(outgoing.latency, Lognormal)
    assert isinstance(outgoing.loss, Bursts)
    assert (outgoing.loss.usual, outgoing.loss.heavy, outgoing.loss.lasts, outgoing.loss.apart) == (
        0.0,
        1.0,
        10**9,
        20 * 10**9,
    )
    assert incoming.bandwidth is None
    assert isinstance(incoming.latency, Constant)


def test_workload_is_optional(tmp_path: Path) -> None:
    loaded = scenario(tmp_path, "nodes: 50\nduration: 20 s\n")
    assert loaded.workload is None
    assert loaded.dump()["workload"] == "none"
    assert loaded == scenario(tmp_path, MINIMAL, [("workload", "none")])


def test_datagram_limit_can_be_disabled(tmp_path: Path) -> None:
    unlimited = scenario(tmp_path, MINIMAL, [("gossip.datagram_limit", "none")])
    assert unlimited.gossip.datagram_limit is None
    assert unlimited.gossip.settings().datagram_limit == NO_LIMIT


def test_trace_columns_are_detected_automatically_or_mapped_explicitly(tmp_path: Path) -> None:
    (tmp_path / "t.csv").write_text("time_s,cpu\n0,1\n")
    text = "nodes: 5\nduration: 9 s\nworkload: {kind: trace, path: t.csv, every: 5 s}\n"
    loaded = scenario(tmp_path, text)
    assert isinstance(loaded.workload, Trace)
    assert loaded.workload.columns is None  # detected by name
    assert loaded.locate(loaded.workload.path) == tmp_path / "t.csv"
    assert loaded.workload.every == 5 * SECOND

    columns = "{node: host, cpu: c, memory: [m, swap], network: {columns: [rx, tx], scale: 1e-3}}"
    mapped = scenario(
        tmp_path, text, [("workload.columns", columns), ("metrics.storage.enabled", "false")]
    ).workload
    assert isinstance(mapped, Trace)
    assert mapped.columns is not None
    assert (mapped.columns.node, mapped.columns.time) == ("host", "time_s")
    assert mapped.columns.metrics["memory"].columns == ("m", "swap")
    assert (mapped.columns.metrics["network"].columns, mapped.columns.metrics["network"].scale) == (
        ("rx", "tx"),
        0.001,
    )


def test_all_mistakes_are_reported_at_once_with_locations(tmp_path: Path) -> None:
    text = """\
nodes: 1
sede: 3
topology: {kind: random-regular, degree: 16, hop_latency: 3 ms}
gossip:
  fanuot: 3
  period: 10 sek
network:
  latency: {kind: unifrm, low: 3 s}
  loss: 120%
  bandwidth: 10
  links:
    - {from: a, to: "*", loss: 3, qeue: 2}
    - {from: 3}
    - {from: a, to: b, latency: {kind: uniform, low: 3 s, high: 2 s}}
metrics: {storage: off, gpu: {unit: "%"}, cpu: {enabled: no, bound: .inf}}
workload:
  kind: synthetic
  memory: {model: constant, valeu: 3}
  network: {value: 3}
measure: {spread_origins: 2.5, every: }
start: {warm: 1}
"""
    assert problems_of(tmp_path, text) == [
        "it.yaml:1:1: duration: missing; expected the virtual time to simulate",
        "it.yaml:1:8: nodes: found 1, expected at least 2",
        "it.yaml:2:1: sede: unknown key 'sede'; did you mean 'seed'?",
        (
            "it.yaml:3:59: topology.hop_latency: only applies with role: underlay; "
            "for an overlay, set network.latency"
        ),
        "it.yaml:5:3: gossip.fanuot: unknown key 'fanuot'; did you mean 'fanout'?",
        "it.yaml:6:11: gossip.period: found 10 sek, expected a duration in s, ms, us, ns, min or h",
        "it.yaml:8:19: network.latency.kind: unknown kind 'unifrm'; did you mean 'uniform'?",
        "it.yaml:9:9: network.loss: found 120%, expected a percentage from 0% to 100%",
        (
            "it.yaml:10:14: network.bandwidth: found 10, expected a rate in Mbit/s, kbit/s, "
            "Gbit/s, bit/s, MB/s, kB/s, GB/s or B/s"
        ),
        "it.yaml:12:32: network.links[0].loss: found 3, expected a percentage from 0% to 100%",
        "it.yaml:12:35: network.links[0].qeue: unknown key 'qeue'; did you mean 'queue'?",
        (
            "it.yaml:13:7: network.links[1].to: missing; expected the name of the receiving node, "
            "or * for any"
        ),
        "it.yaml:13:14: network.links[1].from: found 3, expected text",
        ("it.yaml:14:65: network.links[2].latency.high: found 2 s, expected at least 3 s (low)"),
        "it.yaml:15:20: metrics.storage.priority: found 'off', "
        "expected 'critical', 'high', 'medium' or 'low'",
        "it.yaml:15:30: metrics.gpu.bound: missing; expected the largest acceptable error",
        "it.yaml:15:58: metrics.cpu.enabled: found 'no', expected true or false",
        "it.yaml:15:69: metrics.cpu.bound: found inf, expected a finite number",
        "it.yaml:18:11: workload.memory.value: missing; expected the value",
        "it.yaml:18:29: workload.memory.valeu: unknown key 'valeu'; did you mean 'value'?",
        (
            "it.yaml:19:12: workload.network.model: missing; expected bursts, constant, diurnal, "
            "ornstein-uhlenbeck or random-walk"
        ),
        "it.yaml:20:27: measure.spread_origins: found 2.5, expected a whole number",
        "it.yaml:20:38: measure.every: found nothing, expected a duration such as 20 s",
        "it.yaml:21:8: start: found a mapping, expected 'cold', 'seed' or 'known'",
    ]


@pytest.mark.parametrize(
    ("changes", "problem"),
    [
        ("nodes: 0", "1:8: nodes: found 0, expected at least 2"),
        ("nodes: 70000", "1:8: nodes: found 70000, expected at most 65536"),
        ("nodes: true", "1:8: nodes: found true, expected a whole number"),
        ("seed: -1", "4:7: seed: found -1, expected at least 0"),
        (
            "name: ../up",
            (
                "4:7: name: found '../up', expected letters, digits, '.', '_' or '-', "
                "starting with a letter or digit"
            ),
        ),
        ("duration: 0 s", "2:11: duration: found 0 s, expected a duration from 1 ns to 87600 h"),
        (
            "duration: 999 ms",
            "2:11: duration: found 999 ms, expected at least 1 s (gossip.period)",
        ),
        (
            "measure: {every: 1 min}",
            "2:11: duration: found 20 s, expected at least 60 s (measure.every)",
        ),
        (
            "gossip: {fanout: 50}",
            (
                "4:18: gossip.fanout: found 50, expected at most 49, "
                "the maximum number of neighbours"
            ),
        ),
        (
            "gossip: {sealed: true, datagram_limit: 280 B}",
            (
                "datagram_limit: expected at least 256 B, found 247 after subtracting 33 B for "
                "encryption"
            ),
        ),
        (
            "gossip: {datagram_limit: 100 B}",
            "4:26: gossip.datagram_limit: datagram_limit: expected at least 256 B, found 67 after",
        ),
        (
            "gossip: {datagram_limit: 64 KiB}",
            (
                "4:26: gossip.datagram_limit: found 64 KiB, expected at most 65507 B (the UDP "
                "maximum), or `none` for no limit"
            ),
        ),
        (
            "gossip: {datagram_limit: }",
            "4:25: gossip.datagram_limit: found nothing, expected a value or the word none",
        ),
        ("gossip: [1]", "4:9: gossip: found a list, expected a mapping (key: value)"),
        (
            "topology: {degree: 3}",
            "4:11: topology.kind: missing; expected barabasi-albert, complete, ",
        ),
        (
            "topology: {kind: random-regular, degree: 50}",
            "degree: found 50, expected less than the number of nodes (50)",
        ),
        (
            "topology: {kind: complete, degree: 3}",
            "4:28: topology.degree: unknown key 'degree'; expected allow_disconnected, ",
        ),
        (
            "topology: {kind: watts-strogatz, degree: 3}",
            "degree: found 3, expected an even number, because half of the neighbours",
        ),
        (
            "topology: {kind: watts-strogatz, degree: 50}",
            "degree: found 50, expected less than the number of nodes (50)",
        ),
        (
            "topology: {kind: barabasi-albert, attach: 50}",
            "attach: found 50, expected less than the number of nodes (50)",
        ),
        (
            "topology: {kind: grid, rows: 5, columns: 9}",
            "rows: found 5 rows and 9 columns; their product must be the number",
        ),
        (
            "topology: {kind: grid, columns: 7}",
            "columns: found 7, expected a divisor of the number of nodes (50)",
        ),
        (
            "topology: {kind: file, path: no.graphml}",
            "path: found 'no.graphml', expected a file; there is none at",
        ),
        (
            "loss: 5%",
            ("4:1: loss: unknown key 'loss'; did you mean 'network.loss'?"),
        ),
        (
            "network: {links: [{from: node51, to: '*'}]}",
            "4:26: network.links[0].from: no node is called 'node51'; did you mean 'node",
        ),
        (
            "network: {queue: 8 kB}",
            "4:18: network.queue: a queue has no effect without a bandwidth",
        ),
        (
            "network: {links: [{from: a, to: b, queue: 8 kB}]}",
            "network.links[0].queue: a queue has no effect without a bandwidth",
        ),
        (
            "network: {loss: {kind: bursts, lasts: 0 s, apart: 1 s}}",
            "loss.lasts: found 0 s, expected a duration from 1 ns",
        ),
        (
            "network: {loss: {kind: gilbert-elliott, to_bad: 1%, to_good: 0%}}",
            "loss.to_good: found '0%', expected more than 0",
        ),
        (
            "metrics: {heat: {unit: K, bound: 1}}",
            "workload.heat: found no model for the metric 'heat'; add one here, or ",
        ),
        (
            "metrics: {cpu: {scale: log, bound: 0.5}}",
            "metrics.cpu: metric 'cpu': on a log scale the bound is a factor above 1",
        ),
        (
            "metrics: {kind: {unit: K, bound: 1}}",
            "metrics.kind: 'kind' is reserved by the workload",
        ),
        (
            "workload: {kind: synthetic, cpuu: {model: constant, value: 1}}",
            "unknown metric 'cpuu'; did you mean 'cpu'?",
        ),
        (
            "workload: {kind: synthetic, cpu: {model: constant, value: -1}}",
            "found values down to -1; to allow negative values, set ",
        ),
        (
            "workload: {kind: synthetic, cpu: {model: random-walk, deviation: 1, low: 120}}",
            "found 100, expected more than 120 (low)",
        ),
        (
            "workload: {kind: synthetic, cpu: {model: bursts, base: 5, peak: 2}}",
            "found 2, expected at least 5 (base)",
        ),
        (
            "workload: {kind: trace, path: no.csv}",
            "3:31: workload.path: found 'no.csv', expected a file; there is none at",
        ),
        (
            "workload: {kind: trace, path: t.csv, columns: {cpu: 3}}",
            "3:53: workload.columns.cpu: found 3, expected a list",
        ),
    ],
)
def test_each_mistake_is_reported_with_its_location(
    tmp_path: Path, changes: str, problem: str
) -> None:
    (tmp_path / "t.csv").write_text("time_s,c\n0,1\n")
    lines = MINIMAL.splitlines()
    key = changes.partition(":")[0]
    changed = [changes if line.startswith(f"{key}:") else line for line in lines]
    if changed == lines:
        changed.append(changes)
    problems = problems_of(tmp_path, "\n".join(changed))
    assert any(problem in found for found in problems), problems
    assert all(found.startswith("it.yaml:") for found in problems)


@pytest.mark.parametrize(
    ("topology", "limit"),
    [
        ("{kind: ring}", 2),
        ("{kind: grid}", 4),
        ("{kind: random-regular, degree: 5}", 5),
        ("{kind: star}", 49),
    ],
)
def test_fanout_is_limited_by_the_overlay_degree(tmp_path: Path, topology: str, limit: int) -> None:
    fits = [("topology", topology), ("gossip.fanout", str(limit))]
    assert scenario(tmp_path, MINIMAL, fits).gossip.fanout == limit
    (problem,) = problems_of(
        tmp_path, MINIMAL, [("topology", topology), ("gossip.fanout", str(limit + 1))]
    )
    assert problem == (
        f"--set gossip.fanout: found {limit + 1}, expected at most {limit}, "
        "the maximum number of neighbours"
    )
    if limit < 49:
        underlay = [
            ("topology", topology.replace("}", ", role: underlay}")),
            ("gossip.fanout", str(limit + 1)),
        ]
        assert scenario(tmp_path, MINIMAL, underlay).gossip.fanout == limit + 1


def test_duration_can_equal_one_period(tmp_path: Path) -> None:
    assert scenario(tmp_path, MINIMAL, [("duration", "1 s")]).duration == SECOND


def test_regular_graph_needs_an_even_degree_sum(tmp_path: Path) -> None:
    regular = [("topology", "{kind: random-regular, degree: 3}")]
    assert scenario(tmp_path, MINIMAL, regular).nodes == 50
    (problem,) = problems_of(tmp_path, MINIMAL, [*regular, ("nodes", "51")])
    assert problem == (
        "--set topology: topology.degree: found 3 for 51 nodes; degree times nodes must be even"
    )


def test_one_mistake_does_not_cause_follow_up_errors(tmp_path: Path) -> None:
    """Settings are not checked against the placeholder of an invalid value."""
    text = MINIMAL + (
        "gossip: {fanout: 10}\ntopology: {kind: ring, degre: 3}\nmetrics: {heat: {unit: K, "
        "bond: 1}}\n"
    )
    assert problems_of(
        tmp_path, text.replace("nodes: 50", "nodes: many").replace("synthetic", "synthetik")
    ) == [
        "it.yaml:1:8: nodes: found 'many', expected a whole number",
        "it.yaml:3:18: workload.kind: unknown kind 'synthetik'; did you mean 'synthetic'?",
        (
            "it.yaml:5:24: topology.degre: unknown key 'degre'; expected allow_disconnected, "
            "hop_latency, kind or role"
        ),
        "it.yaml:6:17: metrics.heat.bound: missing; expected the largest acceptable error",
        "it.yaml:6:27: metrics.heat.bond: unknown key 'bond'; did you mean 'bound'?",
    ]


def test_metric_can_have_the_name_of_a_workload_kind(tmp_path: Path) -> None:
    """The error path must keep `synthetic` although it is also the union's tag."""
    text = (
        "nodes: 5\nduration: 9 s\nmetrics: {synthetic: {unit: x, bound: 1}}\nworkload:\n  kind: "
        "synthetic\n"
    )
    problems = problems_of(tmp_path, f"{text}  synthetic: {{model: constant, value: x}}\n")
    assert problems == ["it.yaml:6:39: workload.synthetic.value: found 'x', expected a number"]


def test_errors_in_overrides_name_the_option(tmp_path: Path) -> None:
    overrides = [
        ("gossip.fanout", "0"),
        ("network.loss", "2"),
        ("network.latency", "{kind: uniform, high: 1 s}"),
        ("noods", "3"),
    ]
    assert problems_of(tmp_path, MINIMAL, overrides) == [
        "--set gossip.fanout: found 0, expected at least 1",
        "--set network.latency: network.latency.low: missing; expected the shortest delay",
        "--set network.loss: found 2, expected a percentage from 0% to 100%",
        "--set noods: unknown key 'noods'; did you mean 'nodes'?",
    ]


def test_hash_changes_only_with_settings_that_affect_the_run(tmp_path: Path) -> None:
    original = scenario(tmp_path, MINIMAL).hash
    assert len(original) == 12
    assert int(original, 16) >= 0
    for name, text in (
        ("name", "other"),
        ("description", "words"),
        ("seed", "7"),
        ("gossip.period", "1000 ms"),
        ("defaults", "agent"),
    ):
        assert scenario(tmp_path, MINIMAL, [(name, text)]).hash == original, name
    for name, text in (
        ("nodes", "51"),
        ("network.loss", "1%"),
        ("filter", "none"),
        ("metrics.cpu.bound", "6"),
        ("start", "known"),
    ):
        assert scenario(tmp_path, MINIMAL, [(name, text)]).hash != original, name


def test_hash_covers_the_source_of_custom_classes(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.syspath_prepend(tmp_path)
    module = tmp_path / "hashed_module.py"
    module.write_text("class Mine: ...")
    text = f"{MINIMAL}\ngossip: {{strategy: hashed_module:Mine}}\n"
    before = scenario(tmp_path, text).hash
    assert scenario(tmp_path, text).hash == before
    module.write_text("class Mine: 'another'")
    assert scenario(tmp_path, text).hash != before


def test_hash_covers_file_content_but_not_the_path(tmp_path: Path) -> None:
    def hash_with_trace(name: str, content: str) -> str:
        (tmp_path / name).write_text(content)
        return scenario(
            tmp_path, f"nodes: 5\nduration: 9 s\nworkload: {{kind: trace, path: {name}}}\n"
        ).hash

    original = hash_with_trace("one.csv", "time_s,cpu_percent\n1,50\n2,50\n")
    assert hash_with_trace("moved.csv", "time_s,cpu_percent\n1,50\n2,50\n") == original
    assert hash_with_trace("one.csv", "time_s,cpu_percent\n1,50\n2,51\n") != original


VALUES: dict[str, st.SearchStrategy[Any]] = {
    "seed": st.integers(0, 2**63 - 1),
    "filter": st.sampled_from(["none", "schedule", "bounded"]),
    "start": st.sampled_from(["cold", "known"]),
    "sample_every": st.sampled_from(["period", "2 s", 0.5]),
    "topology": st.sampled_from(
        [
            {"kind": "ring"},
            {"kind": "grid", "rows": 5},
            {"kind": "random-geometric", "role": "underlay", "hop_latency": "3 ms"},
        ]
    ),
    "network": st.fixed_dictionaries(
        {},
        optional={
            "latency": st.sampled_from(
                [
                    "5 ms",
                    {"kind": "uniform", "low": 0, "high": "1 s"},
                    {"kind": "lognormal", "median": 1, "sigma": 1},
                ]
            ),
            "loss": st.floats(0, 1) | st.just({"kind": "bursts", "lasts": "1 s", "apart": "20 s"}),
            "bandwidth": st.sampled_from(["none", "256 kbit/s", "3 B/s"]),
            "duplicate": st.floats(0, 1),
            "reorder": st.just("none")
            | st.fixed_dictionaries({"share": st.floats(0, 1), "extra": st.just("15 us")}),
            "links": st.lists(
                st.fixed_dictionaries(
                    {
                        "from": st.sampled_from(["node0", "*"]),
                        "to": st.just("*"),
                        "loss": st.floats(0, 1),
                    }
                ),
                max_size=2,
            ),
        },
    ),
    "gossip": st.fixed_dictionaries(
        {},
        optional={
            "datagram_limit": st.just("none") | st.integers(256 + 33, 65_507),
            "burst": st.integers(1, 99),
        },
    ),
    "metrics": st.fixed_dictionaries(
        {},
        optional={
            "cpu": st.just({"enabled": False}),
            "memory": st.just({"alarm": 90, "silence": "3 s"}),
        },
    ),
}


@given(chosen=st.fixed_dictionaries({}, optional=VALUES))
@settings(
    deadline=None, suppress_health_check=[HealthCheck.function_scoped_fixture], max_examples=60
)
def test_dump_loads_as_an_equal_scenario(tmp_path: Path, chosen: dict[str, Any]) -> None:
    given_text = yaml.safe_dump(
        {"nodes": 50, "duration": "20 s", "workload": {"kind": "synthetic"}, **chosen}
        | {"stored_format": 2}  # a random rule may replace an earlier one
    )
    first = scenario(tmp_path, given_text)
    again = scenario(tmp_path, yaml.safe_dump(first.dump()))
    assert again.dump() == first.dump()
    assert again == first
    assert again.hash == first.hash


FULL: dict[str, Any] = {
    "nodes": 50,
    "duration": "20 s",
    "filter": "none",
    "metrics": {"heat": {"unit": "K", "bound": 2, "alarm": "none"}, "cpu": {"enabled": False}},
    "gossip": {"period": "2 s", "fanout": 2},
    "topology": {
        "kind": "grid",
        "rows": 5,
        "columns": "auto",
        "role": "underlay",
        "hop_latency": {"kind": "constant", "value": 1},
    },
    "network": {
        "latency": {"kind": "uniform", "low": 0, "high": 1},
        "loss": {"kind": "bursts", "lasts": "1 s", "apart": "20 s"},
        "bandwidth": "1 Mbit/s",
        "reorder": {"share": 0.1, "extra": 1},
        "links": [{"from": "node0", "to": "*", "loss": 0.5}, {"from": "node1", "to": "*"}],
    },
    "workload": {
        "kind": "synthetic",
        "heat": {"model": "diurnal", "mean": 300, "amplitude": 9, "high": 400},
    },
    "measure": {"every": "1 s"},
}
JUNK: st.SearchStrategy[Any] = st.sampled_from(
    [
        None,
        True,
        -1,
        0,
        1e300,
        2.5,
        "",
        "none",
        "grid",
        "trace",
        "20%",
        "1 s",
        [],
        [1],
        {},
        {"kind": "file"},
        {"a": {}},
    ]
)


@st.composite
def corrupted(draw: st.DrawFn) -> dict[str, Any]:
    """Generate a valid scenario in which a few values are replaced, added or removed."""
    data: dict[str, Any] = deepcopy(FULL)
    for _ in range(draw(st.integers(1, 4))):
        here: Any = data
        while True:
            key = draw(
                st.sampled_from(
                    [*here, "kind", "new"] if isinstance(here, dict) else range(len(here))
                )
            )
            inner = here[key] if isinstance(here, list) else here.get(key)
            if not inner or not isinstance(inner, (dict, list)) or draw(st.integers(0, 3)) == 0:
                break
            here = inner
        if isinstance(here, dict) and draw(st.booleans()):
            here.pop(key, None)
        else:
            here[key] = deepcopy(draw(JUNK))
    return data


@pytest.mark.verify
@given(data=corrupted())
@settings(
    deadline=None, suppress_health_check=[HealthCheck.function_scoped_fixture], max_examples=100
)
def test_corrupted_scenario_either_loads_or_reports_errors_with_line_numbers(
    tmp_path: Path, data: dict[str, Any]
) -> None:
    text = yaml.safe_dump(data)
    try:
        scenario(tmp_path, text)
    except ScenarioError as error:
        lines = text.count("\n")
        assert error.problems
        assert all(
            1 <= problem.line <= lines and problem.column >= 1 and problem.message
            for problem in error.problems
        )


def keys(node: Any, path: str = "") -> Iterator[tuple[str, Any]]:
    """Yield the path and the schema of every key in a JSON Schema."""
    if isinstance(node, dict):
        for name, inner in node.get("properties", {}).items():
            yield f"{path}/{name}", inner
        for name, inner in node.items():
            yield from keys(inner, f"{path}/{name}")


def test_schema_describes_every_key() -> None:
    described = dict(keys(schema()))
    assert len(described) > 80
    assert [
        path for path, inner in described.items() if len(inner.get("description", "")) < 10
    ] == []
    undocumented = [
        path
        for path, inner in described.items()
        if "const" not in inner and "efault" not in inner["description"]
    ]
    assert undocumented == [], "every description says what the default is"


def test_descriptions_state_the_actual_defaults() -> None:
    described = dict(keys(schema()))
    assert (
        f"Default: {GossipSettings().strategy}, fan-out {GossipSettings().fanout}, "
        in described.pop("/gossip")["description"]
    )
    del described["/name"]  # derived from the file name
    for path, inner in described.items():
        default = inner.get("default")
        if isinstance(default, str | int | float) and "const" not in inner:
            stated = (
                f"{default:g}"
                if type(default) is float
                else str(default).lower()
                if type(default) is bool
                else default
            )
            assert f"Default: {stated}" in inner["description"], path


def test_impossible_faults_are_all_reported_with_locations(tmp_path: Path) -> None:
    text = """nodes: 20
duration: 60 s
faults:
  - {kind: crash, at: 10 s, nodes: nodee03}
  - {kind: pause, at: 20 s, nodes: node03}
  - kind: partition
    at: 70 s
    nodes: node01
    peers: node01
"""
    assert problems_of(tmp_path, text) == [
        "it.yaml:4:5: faults[0]: no node is called 'nodee03'; did you mean 'node03'?",
        "it.yaml:6:5: faults[2]: starts at 70 s, but the run ends at 60 s",
    ]
