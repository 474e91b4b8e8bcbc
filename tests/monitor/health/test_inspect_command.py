"""The `inspect` subcommand, on a fake machine."""

import json

import pytest
from click.testing import CliRunner

from priomon_monitor.health.commands.inspect import default_state_file
from priomon_node.cli import main
from tests.support.fake_host import FakeHost

pytestmark = pytest.mark.linux

MDSTAT = "md0 : active raid1 sda[0]\n  64 blocks [2/1] [U_]\n"


@pytest.fixture
def host(tmp_path, monkeypatch):
    host = FakeHost(tmp_path)
    monkeypatch.setattr("priomon_monitor.health.commands.inspect.Host", lambda *_, **__: host)
    return host


def run(host, *options, state_file="state/readings.json"):
    arguments = ["inspect", "--state-file", str(host.root / state_file), *options]
    result = CliRunner().invoke(main, arguments, color=True)
    assert result.exit_code == 0, result.output
    return result


def write_btrfs(host, errors=0, label="data"):
    host.write("sys/fs/btrfs/1111/label", label)
    host.write("sys/fs/btrfs/1111/devinfo/1/missing", "0")
    host.write("sys/fs/btrfs/1111/devinfo/1/error_stats", f"read_errs {errors}")


def test_json_has_kind_name_state_and_reason(host):
    host.write("proc/mdstat", MDSTAT)
    reason = "md0 is degraded: 1 of 2 disks."
    item = {"kind": "md", "name": "md0", "state": "warning", "reason": reason}
    assert json.loads(run(host, "--json").stdout) == {"items": [item]}


def test_healthy_items_are_counted_but_not_listed_by_default(host):
    host.write("proc/mdstat", MDSTAT)
    write_btrfs(host)
    problem, summary = run(host).stdout.splitlines()
    assert problem.endswith("md0 is degraded: 1 of 2 disks.")
    assert summary == "OK: 1 btrfs file system."
    assert "data has 1 device and no errors." in run(host, "--all").stdout


def test_inspect_reports_nothing_found_and_writes_no_state_file_on_an_empty_machine(host):
    assert run(host).stdout.startswith("Found no containers")
    assert json.loads(run(host, "--json").stdout) == {"items": []}
    assert not (host.root / "state").exists()


def test_control_characters_in_names_do_not_reach_the_terminal(host):
    write_btrfs(host, label="a\x1b[2J\nb\u202ec")
    assert "a?[2J?b?c has" in run(host, "--all").stdout
    assert run(host, "--json").stdout.strip().isprintable()


def test_counters_are_kept_between_runs(host):
    write_btrfs(host, errors=1)
    assert "new device errors" not in run(host).stdout
    write_btrfs(host, errors=2)
    assert "new device errors" in run(host).stdout


@pytest.mark.parametrize("content", ["not JSON", "[]", '{"version": 99}'])
def test_unusable_state_file_is_reported_and_left_unchanged(host, content):
    write_btrfs(host)
    host.write("other", content)
    assert "Warning: " in run(host, state_file="other").output
    assert (host.root / "other").read_text() == content


def test_root_keeps_its_state_outside_the_directory_of_the_agent(monkeypatch):
    monkeypatch.setattr("os.geteuid", lambda: 0)
    monkeypatch.delenv("STATE_DIRECTORY", raising=False)
    assert str(default_state_file()) == "/var/lib/priomon-inspect/readings.json"
