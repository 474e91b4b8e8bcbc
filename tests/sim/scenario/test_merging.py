"""Settings combine by one rule, wherever they are given."""

import json

import pytest
import yaml

import priomon_sim as sim
from priomon_results.settings import flatten_settings, read_setting
from priomon_sim.scenario.document import load
from priomon_sim.scenario.errors import ScenarioError
from priomon_sim.scenario.examples import LINES
from priomon_sim.scenario.merging import merge
from priomon_sim.scenario.yaml_source import to_path
from priomon_sim.sweeps.inputs import save_inputs
from priomon_sim.sweeps.plan import load_plan, make_plan

CYCLON = "priomon_sim.protocols:Cyclon"
UNIFORM = {"kind": "uniform", "low": "1 ms", "high": "9 ms"}
WALK = {"model": "random-walk", "deviation": 2}
CONSTANT = {"model": "constant", "value": 3}
REGULAR = {"kind": "random-regular", "degree": 4}


@pytest.fixture
def write(tmp_path):
    def write(name="s.yaml", **settings):
        given = {"name": "s", "nodes": 8, "duration": 60} | settings
        (tmp_path / name).write_text(yaml.safe_dump(given, sort_keys=False))
        return tmp_path / name

    return write


def list_points(plan):
    return [plan.base.variant(point.values, 1) for point in plan.points]


@pytest.mark.parametrize(
    ("key", "earlier", "later", "expected"),
    [
        ("network", {"latency": "2 s"}, {"loss": "5%"}, {"latency": "2 s", "loss": "5%"}),
        ("network", {"latency": "2 s"}, {}, {"latency": "2 s"}),
        (
            "network",
            {"latency": UNIFORM},
            {"latency": {"kind": "Uniform", "high": "5 ms"}},
            {"latency": UNIFORM | {"high": "5 ms"}},
        ),
        ("network", {"latency": UNIFORM}, {"latency": "3 ms"}, {"latency": "3 ms"}),
        ("topology", REGULAR, {"kind": "ring"}, "ring"),
        ("topology", REGULAR, "random-regular", REGULAR),
        (
            "workload",
            {"kind": "synthetic", "cpu": WALK, "memory": WALK},
            {"cpu": CONSTANT},
            {"kind": "synthetic", "cpu": CONSTANT, "memory": WALK},
        ),
        (
            "metrics",
            {"cpu": {"bound": 2}},
            {"cpu": "low"},
            {"cpu": {"bound": 2, "priority": "low"}},
        ),
        (
            "gossip",
            {"strategy": CYCLON, "parameters": {"view_size": 7}, "period": "2 s"},
            {"strategy": "tree"},
            {"period": "2 s"},
        ),
        ("faults", [{"kind": "crash", "at": 9, "nodes": 1}], [], []),
    ],
)
def test_set_a_sweep_its_copy_and_python_agree(write, tmp_path, key, earlier, later, expected):
    wanted = load(write("expected.yaml", **{key: expected})).dump()
    path = write(**{key: earlier}, sweep={"grid": {key: [later]}})
    assert load(path, [(key, json.dumps(later))]).dump() == wanted
    assert sim.load(path, **{key: later}).dump() == wanted
    assert [each.dump() for each in list_points(load_plan(path))] == [wanted]
    save_inputs(load_plan(path), tmp_path)
    assert [each.dump() for each in list_points(load_plan(tmp_path / "s-sweep.yaml"))] == [wanted]


def test_empty_mapping_removes_what_the_user_has_added(write):
    path = write(plots={"a": {"y": "accuracy"}}, sweep={"grid": {"nodes": [2]}})
    scenario = load(path, [("plots", "{}"), ("sweep.grid", "{}")])
    assert (scenario.plots, scenario.sweep.grid) == ({}, {})


@pytest.mark.parametrize("name", ["kind", "model"])
def test_parameter_with_the_name_of_a_tag_keeps_its_siblings(name):
    earlier, later = ({"parameters": each} for each in ({name: "a", "size": 7}, {name: "b"}))
    assert merge(earlier, later) == {"parameters": {name: "b", "size": 7}}


def test_errors_point_to_where_each_key_was_given(write):
    with pytest.raises(ScenarioError) as error:
        load(write(network={"latency": "x", "loss": "1%"}), [("network", "{loss: y}")])
    lines = {each.path.split(".")[1]: each.line for each in error.value.problems}
    assert lines == {"latency": 5, "loss": 0}


def test_sweep_that_was_stored_earlier_keeps_its_points(write, tmp_path):
    sweep = {"grid": {"network": [{"loss": "5%"}], "filter": ["weighted"]}}
    plan = load_plan(write(stored_format=2, network={"latency": "2 s"}, sweep=sweep))
    save_inputs(plan, tmp_path)
    for [point] in map(list_points, (plan, load_plan(tmp_path / "s-sweep.yaml"))):
        assert point.network == sim.load(write(network={"loss": "5%"})).network
        assert point.metrics["storage"].filter == "weighted"


OTHER = {"gossip.fanout": [1, 2]}
LOSSES = [{"loss": "0%"}, {"loss": "9%"}]


@pytest.mark.parametrize(
    "override", [("network.loss", "5%"), ("network", "{loss: 5%}")], ids=["path", "mapping"]
)
@pytest.mark.parametrize(
    "sweep",
    [
        {"grid": {"network.loss": ["0%", "9%"]} | OTHER},
        {"grid": {"network.loss": {"from": "0%", "to": "9%", "points": 3}} | OTHER},
        {"zip": {"network.loss": ["0%", "9%"]} | OTHER},
        {"list": [{"network.loss": "9%", "gossip.fanout": 1}, {"gossip.fanout": 2}]},
        {"latin": {"points": 3, "over": {"network.loss": ["0%", "9%"]}}, "grid": OTHER},
        {"either": [{"grid": {"network.loss": ["9%"]}}, {"grid": OTHER}]},
        {"grid": {"network": LOSSES} | OTHER},
        {"zip": {"network": LOSSES} | OTHER},
        {"list": [{"network": LOSSES[0]}, {"network": LOSSES[1], "gossip.fanout": 2}]},
    ],
)
def test_set_replaces_the_axis(write, tmp_path, sweep, override):
    path = write(sweep=sweep, gossip={"fanout": 1})
    plan = load_plan(path, [override])
    save_inputs(plan, tmp_path)
    from_python = make_plan(sim.load(path, network={"loss": "5%"}).source(), tmp_path)
    for each in (plan, from_python, load_plan(tmp_path / "s-sweep.yaml")):
        points = [(point.network.loss.share, point.gossip.fanout) for point in list_points(each)]
        assert points == [(0.05, 1), (0.05, 2)]


def test_set_keeps_the_other_axes_and_those_that_are_given_later(write):
    path = write(sweep={"grid": {"network": LOSSES}})
    overrides = [("network.latency", "2 s"), ("nodes", "3"), ("sweep.grid.nodes", "[4]")]
    assert [point.values for point in load_plan(path, overrides).points] == [
        {"network": each, "nodes": 4} for each in LOSSES
    ]
    scenario = sim.load(sweep={"grid": {"nodes": [4, 5]}}, nodes=3, duration=9)
    assert len(make_plan(scenario.source(), path.parent).points) == 2


def test_set_reaches_into_values_of_another_kind(write):
    sweep = {"grid": {"topology": [REGULAR, {"kind": "watts-strogatz", "degree": 4, "rewire": 0}]}}
    plan = load_plan(write(topology=REGULAR, sweep=sweep), [("topology.degree", "2")])
    assert [point.topology.degree for point in list_points(plan)] == [2, 2]


TAGS = {"kind", "model"}
SECTIONS = [line for line in LINES if ".csv" not in line and not line.startswith("sweep")]
SECTIONS += ["defaults: simulator", "filter: bounded", "gossip: {strategy: demon}"]
SECTIONS += [f"gossip: {{strategy: '{CYCLON}'}}"]


@pytest.mark.parametrize("line", SECTIONS)
def test_writing_a_default_changes_nothing(write, line):
    """Try every setting in a few scenarios, and each section with each of its kinds."""
    given = yaml.safe_load(line)
    path = write(**given)
    if "groups" in given:
        path.write_text(path.read_text().replace("nodes: 8\n", ""))
    settings = load(path).dump()
    defaults = dict(flatten_settings(settings))
    for number, fault in enumerate(settings["faults"]):
        defaults |= flatten_settings(fault, f"faults.{number}.")
    is_general = given.keys() & {"nodes", "defaults", "filter", "gossip"}
    for name in defaults:
        steps = to_path(name)
        if is_general or steps[0] in given:
            # Write the innermost section that can stand alone: a key of a kind needs that kind.
            while not isinstance(read_setting(given, *steps[:-1]), dict) and (
                read_setting(given, *steps[:-1]) or {*read_setting(settings, *steps[:-1])} & TAGS
            ):
                steps = steps[:-1]
            override = ".".join(map(str, steps)), json.dumps(read_setting(settings, *steps))
            assert load(path, [override]).dump() == settings, name
