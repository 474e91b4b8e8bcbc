"""Tests sweeps, overrides and goals over groups, as people type them."""

import json

import pytest

import priomon_sim as sim
from priomon_core.errors import SettingError
from priomon_results.store import Store
from priomon_results.sweep.table import read_table
from priomon_sim.experiments.baselines import check_baseline
from priomon_sim.scenario.document import load
from priomon_sim.scenario.errors import ScenarioError
from priomon_sim.scenario.groups import NodeGroup
from priomon_sim.scenario.units import BUDGET, RATE
from priomon_sim.sweeps.plan import load_plan
from priomon_sim.tune.search import load_problem

SHOPS = {"count": 2, "data": "2 GB/month"}
FLEET = {"duration": 10, "groups": {"office": {"count": 2}, "shops": SHOPS}}


@pytest.fixture
def file(tmp_path):
    (tmp_path / "fleet.yaml").write_text(json.dumps(FLEET))
    return tmp_path / "fleet.yaml"


def plan_sweep(file, **sweep):
    return load_plan(file, [("sweep", json.dumps(sweep))])


@pytest.mark.parametrize(
    ("path", "values", "count"),
    [
        ("groups.shops.metrics.cpu.priority", ["critical", "low"], 1),
        ("groups.shops.data", ["none", "1 GB/month"], 1),
        ("groups.shops", [{"count": 3}, {"count": 3, "metrics": {"cpu": "low"}}], 1),
        ("groups", [{"shops": {"count": 3, "data": each}} for each in ("none", "1 GB/month")], 1),
        ("groups.shops.count", [2, 3], 2),
        ("groups.shops", [SHOPS, SHOPS | {"loss": "1%"}], 2),
    ],
)
def test_points_share_a_baseline_unless_their_machines_differ(file, path, values, count):
    plan = plan_sweep(file, grid={path: values}, baseline={"gossip.strategy": "tree"})
    scenarios = {point.number: plan.base.variant(point.values, 1) for point in plan.points}
    assert len(scenarios) == 2 + count
    for point in plan.points[:2]:
        baseline = scenarios[point.baseline]
        check_baseline(scenarios[point.number], baseline)
        assert (baseline.groups["shops"].data, baseline.groups["shops"].metrics) == (2 * 10**9, {})


def test_each_fault_seed_has_its_own_baseline(file):
    file.write_text(json.dumps(FLEET | {"faults": [{"kind": "crash", "at": 5, "nodes": 1}]}))
    plan = plan_sweep(file, grid={"fault_seed": [3, 4]}, baseline={"gossip.strategy": "tree"})
    seeds = {point.number: plan.base.variant(point.values, 1).fault_seed for point in plan.points}
    assert [seeds[point.baseline] for point in plan.points[:2]] == [3, 4]


def test_baseline_needs_the_same_lines(file):
    with pytest.raises(SettingError, match="groups differs"):
        check_baseline(sim.load(file), sim.load(file, groups={"shops": {"loss": "1%"}}))


ADDITIONS = {
    "--set": lambda file, name: load(file, [(f"groups.{name}.count", "3")]),
    "--set of a mapping": lambda file, name: load(file, [(f"groups.{name}", "{count: 3}")]),
    "grid": lambda file, name: plan_sweep(file, grid={f"groups.{name}.count": [1, 2]}),
    "list": lambda file, name: plan_sweep(file, list=[{f"groups.{name}": {"count": 1}}]),
    "Python": lambda file, name: sim.load(file, groups={name: {"count": 3}}),
    "Python on a scenario": lambda file, name: sim.load(
        sim.load(**FLEET), groups={name: {"count": 3}}
    ),
}


@pytest.mark.parametrize("way", ADDITIONS)
def test_added_group_is_refused_only_if_its_name_is_close_to_another(file, way):
    with pytest.raises(ScenarioError, match="no group 'shop'; did you mean 'shops'") as raised:
        ADDITIONS[way](file, "shop")
    assert len(raised.value.problems) == 1
    ADDITIONS[way](file, "shops")
    ADDITIONS[way](file, "lab")


def test_similar_groups_may_be_written_together_or_replace_others(file):
    assert len(sim.load(duration=1, groups={"shop": SHOPS, "shops": SHOPS}).groups) == 2
    assert load(file, [("groups", "{}"), ("groups", "{shop: {count: 3}}")]).nodes == 3


def test_tune_refuses_an_ambiguous_goal(file):
    overrides = [("groups.critical.count", "1"), ("metrics.cpu", "critical")]
    with pytest.raises(SettingError, match="give the group another name"):
        load_problem(file, overrides, ["critical_reaction_time <= 1 s"], "bytes", [], 1)


@pytest.mark.parametrize(
    ("group", "goal"),
    [("alarm", "alarm_accuracy >= 90%"), ("critical", "critical_reaction_time <= 1 s")],
)
def test_goal_that_a_group_takes_over_is_refused(file, group, goal):
    metrics = {"cpu": {"priority": "critical", "alarm": 90}}
    file.write_text(
        json.dumps(
            {"duration": 10, "groups": {group: SHOPS}, "metrics": metrics, "defaults": "agent"}
        )
    )
    with pytest.raises(SettingError, match=f"can mean '{group}: "):
        plan_sweep(file, grid={"gossip.period": [1]}, goal=goal)
    plan_sweep(file, grid={"gossip.period": [1]}, goal=f"{group}_traffic <= 1 kB/s")


def test_range_of_budgets(file):
    axis = {"from": "100 MB/month", "to": "10GB/mo", "points": 3, "scale": "log"}
    plan = plan_sweep(file, grid={"groups.shops.data": axis})
    budgets = [plan.base.variant(each.values, 1).groups["shops"].data for each in plan.points]
    assert budgets == [10**8, 10**9, 10**10]
    assert plan.units() == {"groups.shops.data": ""}  # stored as text, as in a list
    plan = plan_sweep(file, grid={"groups.shops.data": axis | {"to": "2 GB/month"}})
    assert plan.points[1].values == {"groups.shops.data": "447.2 MB/month"}


def test_spellings_that_can_mean_only_one_unit(file):
    for text in ("10 Mbps", "10mbps", "10000 Kbps", "0,01 Gbps", "10 MBit/s", "1e7 bps"):
        assert RATE.parse(text) == 1_250_000
    for text in ("2GB/mo", "2 GB/Month", "2 gb/mo", "2 GB / month", "2000 MB per month"):
        assert BUDGET.parse(text) == 2 * 10**9
    for quantity, text in ((RATE, "10 Mb/s"), (RATE, "10 MBPS"), (BUDGET, "2 Gbit/mo")):
        with pytest.raises(SettingError):
            quantity.parse(text)
    both = {"description": ["1 Mbps", "2 Mbps"], "groups.shops.bandwidth": ["1 Mbps", "2 Mbps"]}
    assert plan_sweep(file, zip=both).units() == {
        "description": "",
        "groups.shops.bandwidth": "B/s",
    }


def test_empty_group_has_a_dash_in_a_sweep(file, tmp_path):
    sim.sweep(file, grid={"groups.shops.count": [0, 2]}, seeds=1, folder=tmp_path, quiet=True)
    with Store(tmp_path / "fleet-sweep.db", readonly=True) as store:
        empty, full = read_table(store).points()
    assert {str(empty[name]) for name in ("shops: traffic", "shops cpu: accuracy")} == {"-"}
    assert str(full["shops storage: reaction time p50"]) == "no changes"


@pytest.mark.parametrize(
    ("name", "group", "line"),
    [
        ("web", {"count": 3, "latency": "fast"}, "web: {count: 3, latency: 80 ms}"),
        ("web", 3, "web: {count: 3}"),
        ("Web-EU", {"count": 3}, "web_eu: {count: 3}"),
        ("all", {"count": 3}, "group_all: {count: 3}"),
        ("web", {"count": 3, "reaches": 5}, "web: {count: 3, reaches: web}"),
        *(
            ("web", {"count": 3, key: [[]]}, f"web: {{count: 3, {key}: ")
            for key in NodeGroup.model_fields
            if key != "count"
        ),
    ],
)
def test_example_in_an_error_has_the_users_group_and_works(file, name, group, line):
    file.write_text(json.dumps({"duration": 10, "groups": {name: group}}))
    with pytest.raises(ScenarioError) as caught:
        load(file)
    example = caught.value.problems[0].example
    assert example.startswith(f"groups: {{{line}")
    file.write_text(f"duration: 10\n{example}")
    load(file)


def test_example_for_an_override_keeps_the_rest_of_the_group(file):
    with pytest.raises(ScenarioError, match=r"try  --set 'groups.shops.latency=80 ms'$"):
        load(file, [("groups.shops.latency", "fast")])
    with pytest.raises(ScenarioError, match=r"grid: \{groups.shops.latency: \[80 ms\]\}\}$"):
        plan_sweep(file, grid={"groups.shops.latency": ["fast"]})


@pytest.mark.parametrize("link", [{}, {"frm": "office"}])
def test_example_for_a_link_has_the_users_groups(file, link):
    file.write_text(json.dumps(FLEET | {"network": {"links": [link]}}))
    with pytest.raises(ScenarioError) as caught:
        load(file)
    assert all("{from: office, to: shops," in each.example for each in caught.value.problems)
