"""The long-run test at the sizes that fit into `make test` and `make verify`."""

import re
import subprocess
import sys
from pathlib import Path

import pytest

pytestmark = pytest.mark.verify

ROOT = Path(__file__).parents[2]


def long_run(*options):
    """Run the long-run test in a subprocess, because it patches the clocks."""
    return subprocess.run(
        [sys.executable, "-m", "tests.longrun", *options], cwd=ROOT, capture_output=True, text=True
    )


def assert_passed(done, min_incidents):
    assert done.returncode == 0, done.stdout + done.stderr
    assert int(re.search(r"(\d+) incidents", done.stdout)[1]) >= min_incidents


def test_no_alert_is_lost_across_a_power_cut():
    assert_passed(long_run("--days", "1", "--event", "power_cut"), min_incidents=20)


def test_two_runs_of_one_seed_send_the_same_traffic():
    runs = [long_run("--days", "1", "--event", "power_cut") for _ in range(2)]
    first, second = (re.search(r"trace hash (\w+)", done.stdout)[1] for done in runs)
    assert first == second


def test_no_alert_is_lost_in_any_kind_of_event():
    assert_passed(long_run("--days", "10"), min_incidents=200)


def test_no_alert_about_a_check_is_lost():
    assert_passed(long_run("--checks", "--days", "3"), min_incidents=80)


@pytest.mark.parametrize(
    ("fault", "finding"),
    [
        ("shared_table", r"lost: down \S+: no alert"),
        ("forgotten_on_restart", r"lost: \w+_full .*: no resolution"),
        ("fullest_disk_only", r"lost: disk_full \S+ /\S*: no alert"),
    ],
)
def test_judge_finds_planted_fault(fault, finding):
    done = long_run("--days", "2", "--seed", "2", "--event", "power_cut", "--fault", fault)
    assert done.returncode == 1
    assert re.search(finding, done.stdout), done.stdout + done.stderr
