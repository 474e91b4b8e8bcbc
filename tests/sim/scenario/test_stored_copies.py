"""Stored scenarios keep their meaning. tests/released/test_copies.py runs those of releases."""

import json
import sqlite3
from contextlib import closing

import pytest
import yaml

import priomon_sim as sim
from priomon_results.comparison.changes import find_changes
from priomon_results.store import Store
from priomon_results.stored_settings import convert_as_written, convert_spelled_out
from priomon_sim.experiments.outputs import write_settings
from priomon_sim.scenario.errors import ScenarioError
from priomon_sim.sweeps.inputs import save_inputs
from priomon_sim.sweeps.plan import load_plan

SPIKE = {"kind": "spike", "at": 1, "nodes": 1, "metric": "cpu", "value": 99}
SMALL = {"nodes": 4, "duration": 3}


def as_earlier_release(value):
    """Return dumped settings without the keys that 0.13.0 left out."""
    omitted = {"defaults": "simulator", "stored_format": 3, "average": False, "exact": False}
    omitted |= {"lasting_error": "none", "every": "sample", "alarm_every": "auto"}
    if isinstance(value, list):
        return [*map(as_earlier_release, value)]
    if isinstance(value, dict):
        kept = (key for key in value if (key, value[key]) not in omitted.items())
        return {key: as_earlier_release(value[key]) for key in kept}
    return value


def store_earlier_sweep(folder, settings):
    """Return a sweep's copy, beside a database with the schema of 0.13.0."""
    sim.sweep(**SMALL, name="it", grid={"nodes": [2]}, seeds=1, folder=folder, quiet=True)
    with closing(sqlite3.connect(folder / "it-sweep.db")) as database, database:
        database.execute("UPDATE sweep SET parameters = json_set(parameters, '$.stored_format', 1)")
    (copy := folder / "it-sweep.yaml").write_text(json.dumps({"name": "it"} | SMALL | settings))
    return copy


def test_earlier_copy_of_a_run_keeps_its_settings_wherever_it_lies(tmp_path):
    former = sim.load(**SMALL, defaults="simulator", faults=[SPIKE | {"exact": False}])
    (file := tmp_path / "moved.yaml").write_text(json.dumps(as_earlier_release(former.dump())))
    assert sim.load(file).dump() == former.dump() | {"stored_format": 1}


def test_earlier_run_had_no_checks_beside_sample_every_and_did_not_seed_the_users_code():
    settings = {"sample_every": "1 s", "gossip": {"strategy": "mine:Gossip"}}
    convert_spelled_out(settings)
    assert (settings["alarm_every"], settings["shared_state"]) == ("none", True)


@pytest.mark.parametrize(
    ("settings", "shares", "expected"),
    [
        ({"nodes": 20}, ["25%"] * 3, ["25%", "4", "3"]),
        ({"groups": {"a": {"count": 8}}}, ["50% of a"] * 2, ["50% of a", "2 of a"]),
        ({"nodes": 20, "sweep": {"grid": {"nodes": [8]}}}, ["50%"] * 2, ["50%", "25.0000%"]),
    ],
)
def test_earlier_shares_of_joins_referred_to_the_remaining_nodes(settings, shares, expected):
    faults = [{"kind": "join", "nodes": share} for share in shares]
    convert_as_written(settings | {"faults": faults})
    assert [fault["nodes"] for fault in faults] == expected


def test_earlier_named_columns_had_no_detected_unit_or_machines():
    workload = {"kind": "trace", "columns": {"time": "t", "cpu": "load"}}
    convert_as_written({"workload": workload})
    assert workload["columns"]["cpu"] == {"columns": "load", "scale": 1}
    assert (workload["columns"]["node"], workload["whole_file"]) == ("none", False)


def test_earlier_copy_of_a_sweep_keeps_its_defaults_and_its_rounded_ranges(tmp_path):
    grid = {"metrics.cpu.bound": {"from": 1, "to": 3, "points": 9}, "gossip.hot": [3]}
    latin = {"points": 2, "over": {"metrics.memory.bound": {"from": 1, "to": 9}}}
    copy = store_earlier_sweep(
        tmp_path, {"faults": [SPIKE], "sweep": {"grid": grid, "latin": latin}}
    )
    plan = load_plan(copy)
    assert (plan.scenario.defaults, plan.scenario.faults[0].exact) == ("simulator", False)
    assert len(plan.points) == 3 * 2
    assert {type(value) for point in plan.points for value in point.values.values()} == {int}


def test_users_file_beside_a_current_database_is_no_earlier_copy(tmp_path):
    sim.sweep(**SMALL, name="it", grid={"nodes": [2]}, seeds=1, folder=tmp_path, quiet=True)
    (file := tmp_path / "it-sweep.yaml").write_text(json.dumps({"name": "it"} | SMALL))
    assert sim.load(file).defaults == "agent"


@pytest.mark.parametrize(
    "sweep",
    [
        {"grid": {"filter": ["weighted", "none"]}},
        {"grid": {"gossip.period": [1, 2]}, "baseline": {"filter": "none"}},
        {"list": [{"metrics.memory.filter": "none"}, {"topology.kind": "ring"}]},
        {"grid": {"network.loss": [0, {"kind": "bursts", "lasts": 1, "apart": 2}]}},
    ],
)
def test_copy_of_a_sweep_has_the_same_points_with_other_defaults(tmp_path, sweep):
    def list_settings(plan):
        return [
            plan.base.variant(point.values, 1).dump() | {"defaults": ""} for point in plan.points
        ]

    settings = SMALL | {"workload": "synthetic", "faults": [SPIKE], "sweep": sweep}
    (file := tmp_path / "it.yaml").write_text(json.dumps(settings))
    save_inputs(plan := load_plan(file), tmp_path)
    copy = tmp_path / "it-sweep.yaml"
    assert list_settings(load_plan(copy)) == list_settings(plan)
    spelled = yaml.safe_load(copy.read_text())
    assert spelled["gossip"]["sealed"] and "exact" in spelled["faults"][0]
    assert (spelled["workload"]["every"], spelled["stored_format"]) == ("1 s", 3)


def test_compare_names_the_changed_defaults_of_an_earlier_run(tmp_path):
    for defaults in ("simulator", "agent"):
        sim.run(**SMALL, defaults=defaults, name="it", folder=tmp_path, quiet=True)
    with Store(tmp_path / "it.db", readonly=True) as store:
        before, after = store.runs()
    settings = as_earlier_release(dict(before.parameters))
    convert_spelled_out(settings)
    assert settings == dict(before.parameters) | {"stored_format": 1}
    changes = [*map(str, find_changes(before, after).settings)]
    assert {"workload.every from sample to 1 s", "detection.detector from none to swim"} < {
        *changes
    }


def test_copy_of_a_later_release_is_refused():
    with pytest.raises(ScenarioError, match=r"stored_format: found 4, .* update PrioMon"):
        sim.load(**SMALL, stored_format=4)


@pytest.mark.parametrize(
    ("comment", "defaults"),
    [("", "agent"), ("# python -m priomon_sim check seed-3.yaml\n", "simulator")],
)
def test_name_alone_does_not_make_a_file_one_of_the_fuzzer(tmp_path, comment, defaults):
    (file := tmp_path / "it.yaml").write_text(
        comment + yaml.dump(SMALL | {"name": "seed-3", "seed": 3})
    )
    assert sim.load(file).defaults == defaults


def test_earlier_copy_opens_without_its_control_characters(tmp_path):
    settings = sim.load(**SMALL, defaults="simulator", plots={"p": {"y": "accuracy"}}).dump()
    settings["description"] = settings["plots"]["p"]["title"] = "a\fb"
    (file := tmp_path / "it.yaml").write_text(json.dumps(as_earlier_release(settings)))
    scenario = sim.load(file)
    assert scenario.description == scenario.plots["p"].title == "a b"


@pytest.mark.parametrize(
    ("comment", "defaults", "note"),
    [("", "simulator", "the defaults of that time"), ("# mine\n", "agent", "today's defaults")],
)
def test_earlier_copy_of_a_sweep_is_known_by_its_layout_without_its_database(
    tmp_path, capsys, comment, defaults, note
):
    settings = SMALL | {"sweep": {"grid": {"nodes": [2]}, "seeds": 1}, "name": "it"}
    write_settings(settings, copy := tmp_path / "it-sweep.yaml")
    copy.write_text(comment + copy.read_text(), newline="\r\n")
    assert sim.load(copy).defaults == defaults
    sim.sweep(copy, folder=tmp_path / "again", jobs=1)
    assert note in " ".join(capsys.readouterr().err.split())


@pytest.mark.parametrize(
    ("settings", "is_plain"),
    [
        ({}, False),
        ({"metrics": {"cpu": {"alarm": 0}}}, True),
        ({"metrics": {"cpu": {"jump": 30}}}, True),
        ({"groups": {"db": {"count": 4, "metrics": {"cpu": "critical"}}}}, True),
    ],
)
def test_scuttlebutt_that_was_stored_without_rumours_runs_without_them(settings, is_plain):
    settings = SMALL | settings | {"gossip": {"strategy": "scuttlebutt"}}
    stored = [sim.load(**settings, stored_format=each).gossip.strategy for each in (1, 2, 3)]
    former = "priomon.plugins:Scuttlebutt" if is_plain else "scuttlebutt"
    assert stored == [former, former, "scuttlebutt"]
