"""Checks the results by group against slow recounts, over random fleets."""

import copy
from random import Random

import pytest

from tests.support import bare
from tests.support.group_recount import PRIORITIES, Recount, random_fleet
from tests.support.reference import Reference, watch_with

GROUPS = ("office", "shops", "cloud")
pytestmark = pytest.mark.parametrize(
    "seed",
    [
        pytest.param(seed, marks=pytest.mark.verify if seed else pytest.mark.essential)
        for seed in range(4)
    ],
)


def test_every_cell_of_the_table_equals_a_recount(seed):
    settings = random_fleet(seed)
    recount = Recount(settings)
    run = bare.run(**settings, processes=recount.processes, quiet=True)
    rows = {row["group_name"]: row for row in run.db["node_groups"].rows}
    for group in GROUPS:
        del rows[group]["reaction_seconds"], rows[group]["accuracy_percent"]  # see the next test
        assert rows[group] == pytest.approx({"run": 1} | recount.row(group))
        metrics = run.node_groups[group]["truth"]["metrics"].values()
        counts = [[each["samples"] - each["skipped"], each["skipped"]] for each in metrics]
        assert counts == recount.samples(group)
    assert (rows["spare"]["nodes"], rows["spare"]["monthly_bytes"]) == (0, None)


@pytest.mark.verify
def test_values_of_each_group_and_their_weighted_total_agree_with_random_looks(seed):
    settings = random_fleet(seed)
    scenario = bare.load(**settings)
    tracked, members = {*scenario.create_fleet().choose_origins(5)}, scenario.group_members()
    references = {group: Reference(tracked & {*members[group]}) for group in GROUPS}
    run = bare.run(**settings, processes=[*map(watch_with, references.values())], quiet=True)
    rows = {row["group_name"]: row for row in run.db["node_groups"].rows}
    within = total = 0
    for group, reference in references.items():
        verdicts = reference.verdicts["cpu"] + reference.verdicts["memory"]
        accuracy = 100 * verdicts["within"] / verdicts.total()
        assert rows[group]["accuracy_percent"] == pytest.approx(accuracy, abs=0.3)
        if median := rows[group]["reaction_seconds"]:
            assert reference.share_known(("cpu", "memory"), median / 1.02 - 0.02) < 0.52
            assert reference.share_known(("cpu", "memory"), median + 0.02) > 0.48
        found = run.node_groups[group]["truth"]["metrics"]["cpu"]
        assert found["priority"] == settings["groups"][group]["metrics"]["cpu"]["priority"]
        for verdict, share in (found["beyond_bound"] | {"within": found["accuracy"]}).items():
            assert share == pytest.approx(reference.share("cpu", verdict), abs=0.003)
        # The reference cannot see the order of two events between the same looks.
        assert found["changes"] == pytest.approx(reference.changes["cpu"], abs=1)
        assert found["missed"] == pytest.approx(reference.missed["cpu"], abs=1)
        if median := found["reaction_seconds"]["p50"]:
            assert reference.share_known("cpu", median / 1.02 - 0.02) < 0.52
            assert reference.share_known("cpu", median + 0.02) > 0.48
        weight = len(members[group]) / len(reference.origins)
        within += weight * reference.verdicts["cpu"]["within"]
        total += weight * reference.verdicts["cpu"].total()
    assert run.truth["metrics"]["cpu"]["accuracy"] == pytest.approx(within / total, abs=0.002)


def test_same_override_in_every_group_equals_the_setting_of_the_scenario(seed):
    random = Random(seed)
    override = {"priority": PRIORITIES[seed % 4], "silence": random.choice([4, "priority"])}
    by_group = random_fleet(seed) | {"defaults": random.choice(["agent", "simulator"])}
    by_group["metrics"]["cpu"] = {"priority": PRIORITIES[(seed + 1) % 4], "silence": 2}
    shared = copy.deepcopy(by_group)
    shared["metrics"]["cpu"] = override
    for name, group in by_group["groups"].items():
        group["metrics"] = {"cpu": override}
        del shared["groups"][name]["metrics"]
    first, second = (bare.run(**settings, quiet=True) for settings in (by_group, shared))
    assert {**first.summary, "wall_seconds": 0} == {**second.summary, "wall_seconds": 0}
    for table in ("distribution", "true_error", "headlines"):
        assert [*first.db[table].rows] == [*second.db[table].rows]
