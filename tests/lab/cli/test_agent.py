"""The verb `agent`: it starts only where an orchestrator can command it."""

import pytest
from click.testing import CliRunner

from priomon_lab.cli.main import main

TOKEN = ["--http-command-token-file", "http.token"]


@pytest.mark.parametrize(
    ("arguments", "words"),
    [
        ([], "set --http-command-token-file"),
        ([*TOKEN, "--http", "off"], "the orchestrator needs HTTP"),
        (
            [*TOKEN, "--http-tls-certificate", "c.pem", "--http-tls-key", "k.pem"],
            "the orchestrator only supports plain HTTP",
        ),
        ([*TOKEN, "--period", "0"], "expected 0.02 to 3600 s"),
    ],
)
def test_an_agent_that_cannot_be_commanded_is_refused(arguments: list[str], words: str) -> None:
    done = CliRunner().invoke(main, ["agent", "--name", "a", *arguments])
    assert (done.exit_code, words in done.stderr) == (2, True)
