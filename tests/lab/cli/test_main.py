"""The lab's command line as a whole; the verbs have tests of their own."""

from click.testing import CliRunner

from priomon_lab.cli.main import main


def test_every_verb_shows_an_example() -> None:
    for verb in main.commands:
        assert f"python -m priomon_lab {verb} " in CliRunner().invoke(main, [verb, "--help"]).stdout
