"""Tests the lab's command group."""

from click.testing import CliRunner

from priomon_lab.cli.main import main


def test_every_command_has_an_example_in_its_help() -> None:
    for command in main.commands:
        assert (
            f"python -m priomon_lab {command} "
            in CliRunner().invoke(main, [command, "--help"]).stdout
        )
