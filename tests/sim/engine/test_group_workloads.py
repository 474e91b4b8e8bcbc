"""Tests which recorded machines a group replays, and that each group has its own speed."""

from random import Random

import numpy as np
import pytest

import priomon_sim as sim
from priomon_core.config import SECOND
from priomon_sim.runner.building.replicas import plan_cluster
from tests.support import bare

ONLY_CPU_AND_MEMORY = {"network": {"enabled": False}, "storage": {"enabled": False}}


@pytest.fixture
def replay(tmp_path):
    """Return a function that plans groups on a trace whose CPU is the machine and memory the time.

    It returns the machine and the first row's time of each member, and the notes.
    """

    def replay(machines, counts, is_own=False, **options):
        lines = ["host,time,cpu_percent,memory"]
        for number, name in enumerate(machines):
            lines += [f"{name},{t},{number},{t}" for t in range(number, 40)]
        (tmp_path / "hosts.csv").write_text("\n".join(lines))
        workload = {"workload": {"kind": "trace", "path": tmp_path / "hosts.csv", **options}}
        groups = {name: {"count": n, **(workload if is_own else {})} for name, n in counts.items()}
        settings = {} if is_own else workload
        plan = plan_cluster(
            bare.load(duration=8, groups=groups, metrics=ONLY_CPU_AND_MEMORY, **settings)
        )
        rows = sorted(zip(plan.names, plan.series, strict=True))
        replayed = {name: machines[int(values[0, 0])] for name, values in rows}
        assert plan.workload_summary["replayed_machines"] == replayed
        return replayed, [values[0, 1] for _, values in rows], " ".join(plan.notes)

    return replay


@pytest.mark.parametrize(
    ("machines", "counts", "expected"),
    [
        ("db-01 db-02 web-01 web-02", {"web": 3, "db": 2}, "db-01 db-02 web-01 web-02 web-01"),
        ("db-2 db-1 web-1", {"web": 1, "db": 2}, "db-2 db-1 web-1"),  # db-1 keeps its own
        ("x cache10 CACHE9", {"cache": 2}, "CACHE9 cache10"),
        ("x web-eu-7.example db_1:9100", {"db": 1, "web_eu": 1}, "db_1:9100 web-eu-7.example"),
        ("db1 db2 x", {"db": 1, "office": 2}, "db1 x x"),
        ("db1 x y", {"db": 0, "office": 2}, "x y"),
        ("db1 db2", {"db": 1, "office": 2}, "db1 db2 db1"),  # there are no others
        ("db12 db1-5", {"db1": 1, "db": 1}, "db12 db1-5"),
        ("dbx1 db webs-1", {"web": 1, "db": 2}, "db webs-1 dbx1"),  # in the file's order
    ],
)
def test_group_takes_the_machines_that_have_its_name_and_a_number(
    replay, machines, counts, expected
):
    replayed, _, _ = replay(machines.split(), counts)
    assert [*replayed.values()] == expected.split()


@pytest.mark.parametrize("is_own", [False, True])
def test_groups_keep_one_clock_in_any_order_of_the_file(replay, is_own):
    for seed in range(4):
        machines = Random(seed).sample(["db-01", "db-02", "web-01", "mail"], 4)
        replayed, times, notes = replay(machines, {"web": 1, "office": 1, "db": 2}, is_own)
        assert [*replayed.values()] == ["db-01", "db-02", "mail", "web-01"]
        assert times == [3] * 4
        assert "web takes web-01 by name; db takes db-01 and db-02 by name" in notes


def test_note_names_the_machines_that_are_left_out_and_repeats_differ(replay):
    _, times, notes = replay(["db1", "x"], {"db": 3})
    assert "no node replays x" in notes and len({*times}) == 3


def test_note_omits_a_groups_machine_that_only_another_group_replays(replay):
    replayed, _, notes = replay(["db1", "db2"], {"db": 1, "office": 1})
    assert replayed["office-0"] == "db2" and "db takes db1 by name" in notes


def test_random_window_ignores_names(replay):
    replayed, _, notes = replay(["db1", "x", "y"], {"db": 3}, random_window=True)
    assert {*replayed.values()} == {"db1", "x", "y"} and "by name" not in notes


def plan_speeds(**speeds):
    groups = {
        name: {"count": 3, "workload": {"kind": "synthetic", "every": every}}
        for name, every in speeds.items()
    }
    spikes = [
        {
            "kind": "spike",
            "at": 5,
            "lasts": 2,
            "nodes": name,
            "metric": "cpu",
            "value": 99,
            "exact": True,
        }
        for name in speeds
    ]
    return plan_cluster(sim.load(duration=40, defaults="agent", groups=groups, faults=spikes))


def test_group_has_the_same_values_and_samples_beside_groups_with_other_speeds():
    def read(plan, member):
        workload, node = plan.create_workload(), plan.names.index(member)
        samples = [workload.sample(node, second * SECOND) for second in range(40)]
        calm = workload.calm_until(node, 0, 101, 0)
        return [*workload.steps(node, 0, 40 * SECOND), samples, calm]

    speeds = {"fast": "100 ms", "odd": "1500 ms", "slow": "15 s"}
    together = plan_speeds(**speeds)
    for name, every in speeds.items():
        alone = plan_speeds(**{name: every})
        for member in (f"{name}-0", f"{name}-2"):
            assert all(map(np.array_equal, read(together, member), read(alone, member)))


def test_one_group_replays_an_export_at_its_own_speed(tmp_path):
    rows = [f"{t},20,{95 if t >= 30 else 40}" for t in range(0, 90, 15)]
    (tmp_path / "db.csv").write_text("\n".join(["time,cpu,memory", *rows]))
    db = {"count": 1, "workload": {"kind": "trace", "path": tmp_path / "db.csv"}}
    metrics = ONLY_CPU_AND_MEMORY | {"memory": {"alarm": 90}}
    groups = {"office": {"count": 2}, "db": db}
    run = sim.run(defaults="agent", duration=35, groups=groups, metrics=metrics, quiet=True)
    [(at,)] = run.db.execute("SELECT t FROM alarm JOIN node USING (run, node) WHERE name = 'db-0'")
    assert 15 <= at <= 30
