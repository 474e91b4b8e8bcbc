"""Tests the lab's command group."""

import pytest
from click.testing import CliRunner

from priomon_lab.cli.main import main


def test_every_command_has_an_example_in_its_help() -> None:
    for command in main.commands:
        assert (
            f"python -m priomon_lab {command} "
            in CliRunner().invoke(main, [command, "--help"]).stdout
        )


@pytest.mark.linux
def test_commands_raise_the_soft_limit_of_open_files():
    resource = pytest.importorskip("resource")
    usual = resource.getrlimit(resource.RLIMIT_NOFILE)
    resource.setrlimit(resource.RLIMIT_NOFILE, (usual[1] - 1, usual[1]))
    try:
        CliRunner().invoke(main, ["cluster", "--help"])
        assert resource.getrlimit(resource.RLIMIT_NOFILE) == (usual[1], usual[1])
    finally:
        resource.setrlimit(resource.RLIMIT_NOFILE, usual)
