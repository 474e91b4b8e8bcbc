"""The help and the start-up imports of the command line, with the monitor."""

import re
import subprocess
import sys
from pathlib import Path

import click
from click.testing import CliRunner

from priomon.command import main as priomon
from priomon_node.cli import DEFAULT_COMMAND


def test_agent_without_a_key_does_not_import_cryptography() -> None:
    program = """if True:
        import sys
        from tests.support.programs import Cluster
        with Cluster(has_key=False) as cluster:
            cluster.start("n0")
            cluster["n0"].expect("POST", "/v1/alerts/rules", {"rule": "memory_full", "above": 90})
            cluster.wait(300)
        print(*sys.modules)"""
    loaded = subprocess.run(
        [sys.executable, "-c", program],
        capture_output=True,
        text=True,
        check=True,
        cwd=Path(__file__).parents[3],
    )
    assert "cryptography" not in loaded.stdout.split()


def test_help_describes_what_operators_use_and_lists_the_rest_by_name():
    help_text = CliRunner().invoke(priomon, ["--help"], terminal_width=100).stdout
    common, _, more = help_text.partition("Set up a cluster:\n")[2].partition("More commands:\n")
    described = re.findall(r"^  (\w+)  +[A-Z]", common, re.MULTILINE)
    assert {"up", "check", "heartbeat", "alerts"} <= set(described[:7])
    assert set(priomon.commands) - set(described) - set(more.replace(",", "").split()) == {"leave"}


def test_top_shows_all_machines():
    assert DEFAULT_COMMAND.name == "top"


def command_groups(path, command):
    """Yield the arguments that lead to each command group, including nested ones."""
    if isinstance(command, click.Group):
        yield path
        for name, subcommand in command.commands.items():
            yield from command_groups([*path, name], subcommand)


def test_no_summary_in_any_help_is_cut_off():
    paths = [*command_groups([], priomon)]
    assert {(), ("alerts",), ("sim",), ("lab",)} <= set(map(tuple, paths))
    truncated = []
    for path in paths:
        result = CliRunner().invoke(priomon, [*path, "--help"], terminal_width=78)
        assert result.exit_code == 0
        for line in result.stdout.splitlines():
            if line.endswith("...") and not line.endswith("]..."):  # "[ARGS]..." is the usage
                truncated.append((path, line))
    assert truncated == []
