"""An error in a scenario ends with a line that works."""

import json
import re

import pytest
import yaml

from priomon_core.errors import PriomonError
from priomon_sim.runner.building.replicas import build_simulation
from priomon_sim.scenario.document import load
from priomon_sim.scenario.errors import ScenarioError
from priomon_sim.scenario.examples import LINES, walk_paths
from priomon_sim.sweeps.plan import load_plan


@pytest.fixture(scope="module")
def read(tmp_path_factory):
    """Return a function that loads a small scenario or sweep with one more line."""
    file = tmp_path_factory.mktemp("repairs") / "guess.yaml"
    file.with_name("recording.csv").write_text("time_s,cpu\n0,1\n1,2\n")
    file.with_name("latencies.csv").write_text(",europe\neurope,5\n")

    def read(line, *overrides):
        data = {"duration": "60 s"} | yaml.safe_load(line)
        if "groups" not in data:  # their counts give the number
            data.setdefault("nodes", 16)
        file.write_text(json.dumps(data))
        return (load_plan if "grid" in data.get("sweep", ()) else load)(file, overrides)

    return read


@pytest.mark.parametrize("line", LINES)
def test_example_is_valid(read, line):
    assert read(line)


@pytest.mark.parametrize(
    ("guess", "line"),
    [
        ("failures: [{kind: crash, at: 5, nodes: 2}]", "faults: [{kind: crash, at: 5, nodes: 2}]"),
        ("suspicion: 2", "detection: {suspicion: 2}"),
        ("failures: [{type: leave}]", "faults: [{at: 10 s, kind: leave, nodes: 1}]"),
        (
            "faults: [{kind: pause, at: 5, nodes: 2, for: 3}]",
            "faults: [{kind: pause, at: 5, nodes: 2, lasts: 3}]",
        ),
        (
            "network: {jitter: 7 ms}",
            "network: {latency: {kind: normal, mean: 50 ms, deviation: 7 ms}}",
        ),
        ("network: {latency_ms: 70}", "network: {latency: 70 ms}"),
        ("network: {loss: 20}", "network: {loss: 20%}"),
        ("network.loss: 20%", "network: {loss: 20%}"),
        ("packet_loss: 20%", "network: {loss: 20%}"),
        ("network: {packetLoss: 3%}", "network: {loss: 3%}"),
        ("network: {bandwidth: 64 kbit}", "network: {bandwidth: 64 kbit/s}"),
        ("simulation: {seed: 7}", "seed: 7"),
        ("gossip: {seed: 7}", "seed: 7"),
        ("filter: false", "filter: none"),
        ("seeds: [1, 2, 3]", "sweep: {seeds: 3}"),
        ("matrix: {nodes: [4, 8]}", "sweep: {grid: {nodes: [4, 8]}}"),
        (
            "faults: [{kind: leave, at: 5, nodes: [1, 2]}]",
            "faults: [{kind: leave, at: 5, nodes: [node1, node2]}]",
        ),
        ("topology: full", "topology: {kind: complete}"),
        ("protocol: push", "gossip: {strategy: tree}"),
        ("metrics: {cpu: {bound: 7%}}", "metrics: {cpu: {bound: 7}}"),
        ("detection: phi", "detection: {detector: phi}"),
        ("topology: watts_strogatz", "topology: {kind: watts-strogatz, degree: 4, rewire: 10%}"),
        ("metrics: {disk: {priority: high}}", "metrics: {storage: {priority: high}}"),
        ("metrics: [{name: cpu, bound: 3}]", "metrics: {cpu: {bound: 3}}"),
        ("faults: {kind: leave, at: 5, nodes: 2}", "faults: [{kind: leave, at: 5, nodes: 2}]"),
        ("detection: {threshold: 9}", "detection: {detector: phi, phi_threshold: 9}"),
        ("gossip: {flushs: 3}", "gossip: {strategy: rumor, flushes: 3}"),
        ("gossip: {degre: 4}", "gossip: {degree: 4}"),
        ("faults: [{kind: leave, at: 5, node: 0}]", "faults: [{kind: leave, at: 5, nodes: node0}]"),
        ("workload: idle", "workload: {kind: synthetic, cpu: {model: constant, value: 10}}"),
        ("gossip: {fanout: [1, 4]}", "sweep: {grid: {gossip.fanout: [1, 4]}}"),
        ("gossip: {fanout: [few, many]}", "gossip: {fanout: 2}"),
        ("sweep: {fanout: [1, 4]}", "sweep: {grid: {gossip.fanout: [1, 4]}}"),
        ("sweep: {gossip.fanout: [1, 4]}", "sweep: {grid: {gossip.fanout: [1, 4]}}"),
        ("sweep: {grid: {fanout: [4]}}", "sweep: {grid: {gossip.fanout: [4]}}"),
    ],
)
def test_error_ends_with_what_the_user_meant(read, guess, line):
    with pytest.raises(ScenarioError) as caught:
        read(guess)
    assert str(caught.value).splitlines()[-1] == f"    try  {line}"
    read(line)


@pytest.mark.parametrize(
    ("guess", "hidden"),
    [
        ("protocol: flooding", "gossip.strategy: expected scuttlebutt, rumor, tree"),
        ("gossip: {anti_entropy: 10 s}", "repair: .* a whole number of gossip periods"),
        ("failures: [{type: leave, time: soon}]", r"faults\[0\].at: found 'soon'"),
        ("topology: {kind: watts_strogatz, k: 4}", "topology.k: unknown key"),
        ("metrics: [{name: fan, bound: 1}]", "metrics.fan.unit: missing"),
        ("sweep: {grid: {gossip.fanout: [1, 0]}, workers: 2}", "gossip.fanout: found 0"),
        ("{sede: 1, sweep: {grid: {gossip.fanout: [1, 0]}}}", "gossip.fanout: found 0"),
        ("sweep: {grid: {nodes.count: [4], gossip.fanout: [0]}}", "gossip.fanout: found 0"),
    ],
)
def test_one_mistake_does_not_hide_another(read, guess, hidden):
    with pytest.raises(ScenarioError, match=hidden):
        read(guess)


@pytest.mark.parametrize("workload", ["none", "synthetic"])
@pytest.mark.parametrize("metric", ["low", "{unit: rpm, bound: 50}"])
def test_custom_metric_can_be_simulated_after_one_error(read, metric, workload):
    guess = f"metrics: {{fan: {metric}}}\nworkload: {workload}\n"
    with pytest.raises(PriomonError) as caught:
        build_simulation(read(guess))
    lines = re.findall("try  (.*)", str(caught.value))
    assert build_simulation(read(guess + "\n".join(lines))).plan.metrics[-1].name == "fan"


def test_keys_are_not_checked_against_an_unrelated_kind(read):
    with pytest.raises(ScenarioError) as caught:
        read("faults: [{at: 5, kind: meteor, size: 3}]")
    assert [problem.path for problem in caught.value.problems] == ["faults[0].kind"]


def test_path_can_be_written_as_messages_show_it(read):
    fault = "faults: [{at: 5, kind: crash, nodes: 1}]\n"
    assert read(fault, ("faults[0].nodes", "3")).faults[0].nodes == "3"
    plan = read(fault + "sweep: {grid: {'faults[0].nodes': [2, 4]}}")
    assert [each.faults[0].nodes for each in plan.sample_variants()] == ["2", "4"]


def test_mistake_in_an_option_ends_with_an_option(read):
    with pytest.raises(ScenarioError, match=r"try  --set 'gossip\.period=2 s'$"):
        read("seed: 1", ("period", "2 s"))


NAMED_BY_USERS = {("groups",), ("plots",), ("network", "regions", "nodes")}
KEYS = [
    pytest.param(line, path, id=f"{number}-{path[-1]}")
    for number, line in enumerate(LINES)
    for path in walk_paths(yaml.safe_load(line))
    if isinstance(path[-1], str) and path[:-1] not in NAMED_BY_USERS
]


@pytest.mark.parametrize(("line", "path"), KEYS)
def test_line_works_after_any_typo_in_a_key(read, line, path):
    section = guess = yaml.safe_load(line)
    *parents, key = path
    for step in parents:
        section = section[step]
    section[key + key[-1]] = section.pop(key)
    with pytest.raises(ScenarioError) as caught:
        read(json.dumps(guess))
    for problem in caught.value.problems:
        assert read(problem.example) if problem.example else f"mean {key!r}?" in problem.message


def test_bare_word_stands_for_a_section_whose_other_keys_can_still_be_set(read):
    short = "{topology: ring, workload: synthetic, metrics: {cpu: critical}}"
    full = "topology: {kind: ring}\nworkload: {kind: synthetic}\n"
    full += "metrics: {cpu: {priority: critical}}"
    assert read(short) == read(full)
    cpu = read(short, ("metrics.cpu.bound", "2")).metrics["cpu"]
    assert (cpu.priority, cpu.bound) == ("critical", 2)


def test_suggested_key_is_in_the_same_item_of_a_list(read):
    crash = "{kind: crash, at: 5, nodes: 1}"
    with pytest.raises(ScenarioError) as caught:
        read(f"faults: [{crash}, {{kind: partition, at: 2, nodes: 2, duration: 3 s}}]")
    [problem] = caught.value.problems
    assert problem.path == "faults[1].duration"
    assert problem.message.endswith("did you mean 'lasts'?")
    assert "lasts: 3 s" in problem.example and read(problem.example)
