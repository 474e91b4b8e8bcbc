"""Tests the `agent` command's option checks."""

import pytest
from click.testing import CliRunner

from priomon_lab.cli.main import main

TOKEN = ["--http-command-token-file", "http.token"]


@pytest.mark.parametrize(
    ("arguments", "message"),
    [
        ([], "set --http-command-token-file"),
        ([*TOKEN, "--http", "off"], "the orchestrator needs HTTP"),
        (
            [*TOKEN, "--http-tls-certificate", "c.pem", "--http-tls-key", "k.pem"],
            "derives its certificate from the token",
        ),
        ([*TOKEN, "--period", "0"], "expected 0.02 to 3600 s"),
    ],
)
def test_agent_rejects_settings_that_an_orchestrator_cannot_use(
    arguments: list[str], message: str
) -> None:
    result = CliRunner().invoke(main, ["agent", "--name", "a", *arguments])
    assert (result.exit_code, message in result.stderr) == (2, True)
