"""The results of a sweep stay in view when its scenario changes."""

import json

import pytest

import priomon_sim as sim
from tests.support.sim_cli import invoke

pytestmark = pytest.mark.usefixtures("empty_pictures")


@pytest.fixture
def file(tmp_path):
    path = tmp_path / "s.yaml"
    path.write_text("nodes: 4\nduration: 3 s\nsweep: {seeds: 2, grid: {gossip.fanout: [1, 2]}}\n")
    return path


def sweep(file, *options):
    result = invoke("sweep", file, "--on", "serial", "-o", file.parent, *options)
    assert result.exit_code == 0, result.output
    return result


@pytest.mark.parametrize("change", ["sweep.grid={gossip.fanout: [3]}", "duration=4 s"])
def test_retry_without_attempted_runs_changes_nothing(file, change):
    def read():
        files = [file.with_name(name).read_bytes() for name in ("sweep.html", "s-sweep.yaml")]
        return files, invoke("points", file.with_name("s-sweep.db")).stdout

    first, before = json.loads(sweep(file, "--json").stdout), read()
    retry = sweep(file, "--set", change, "--only-failed", "--json")
    assert "nothing to retry" in retry.stderr
    assert json.loads(retry.stdout).keys() >= first.keys()
    assert read() == before


def test_two_sweeps_in_one_database_are_compared_and_reopened(file):
    database = file.with_name("s-sweep.db")
    sweep(file)
    earlier = list(sim.reopen(database).runs["bytes per node"])
    alone = invoke("compare", database)
    assert (alone.exit_code, "only one sweep" in alone.stderr) == (2, True)
    sweep(file, "--set", "gossip.sealed=false")
    changes = json.loads(invoke("compare", database, "--json").stdout)["trade"]["settings"]
    assert changes == [{"path": "gossip.sealed", "before": True, "after": False}]
    assert list(sim.reopen(database, sweep=1).runs["bytes per node"]) == earlier
    assert list(sim.reopen(database).runs["bytes per node"]) != earlier


def test_validate_warns_of_an_invalid_point(file):
    assert invoke("validate", file).stderr == ""
    result = invoke("validate", file, "--set", "sweep.grid={topology.kind: [ring, rign]}")
    assert result.exit_code == 0
    assert "in the point gossip.fanout=1, topology.kind=rign" in result.stderr
