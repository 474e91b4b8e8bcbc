"""Tests the `orchestrate` command: startup errors, authentication and shutdown."""

from __future__ import annotations

import json
import signal
import socket
from collections.abc import Callable
from contextlib import AbstractContextManager, closing
from http.client import HTTPConnection
from pathlib import Path
from typing import Any

import pytest
from click.testing import CliRunner

from priomon_lab.cli.main import main
from priomon_results.store import Store
from tests.support.waiting import WAIT_SECONDS

pytestmark = pytest.mark.verify

Orchestrating = Callable[..., AbstractContextManager[Any]]

ROOT = Path(__file__).parents[3]
TRACE = ROOT / "scenarios/traces/workstation.csv.gz"
SCENARIO = f"""
nodes: 2
duration: 100 s
gossip: {{period: 100 ms}}
workload: {{kind: trace, path: {TRACE}}}
measure: {{every: 200 ms, spread_every: 50 ms}}
"""


@pytest.fixture
def folder(tmp_path: Path) -> Path:
    (tmp_path / "scenarios").mkdir()
    (tmp_path / "scenarios" / "two.yaml").write_text(SCENARIO)
    return tmp_path


@pytest.mark.parametrize("signal_number", [signal.SIGTERM, signal.SIGINT])
def test_signal_stops_the_server_and_stores_the_run_as_interrupted(
    orchestrating: Orchestrating, folder: Path, signal_number: signal.Signals
) -> None:
    with (
        orchestrating(folder, "scenarios/two.yaml") as process,
        closing(HTTPConnection("127.0.0.1", process.port)) as listener,
    ):
        listener.request("GET", "/api/events", headers=process.headers)
        assert listener.getresponse().status == 200  # an open stream must not delay shutdown
        process.until("all nodes know each other")
        assert process.token in process.stderr.readline()  # the link is the last line
        process.send_signal(signal_number)
        assert process.wait(WAIT_SECONDS) == 0
    with Store(folder / "results/two/two.db", readonly=True) as store:
        assert [(run.mode, run.status) for run in store.runs()] == [("live", "interrupted")]


def test_server_starts_with_an_empty_scenarios_folder(orchestrating, tmp_path):
    (tmp_path / "scenarios").mkdir()
    with (
        orchestrating(tmp_path) as process,
        closing(HTTPConnection("127.0.0.1", process.port)) as client,
    ):
        client.request("GET", "/start", headers=process.headers | {"Accept": "text/html"})
        assert b"There is no scenario in <code>scenarios</code>" in client.getresponse().read()
        client.request("GET", "/start")
        assert client.getresponse().status == 401  # also without a token file
        process.send_signal(signal.SIGTERM)
        assert process.wait(WAIT_SECONDS) == 0


def test_token_file_protects_the_api(orchestrating: Orchestrating, folder: Path) -> None:
    (folder / "token").write_text("s3cret")
    (folder / "token").chmod(0o600)
    with (
        orchestrating(folder, "--token-file", "token") as process,
        closing(HTTPConnection("127.0.0.1", process.port)) as client,
    ):
        client.request("GET", "/api/state")
        response = client.getresponse()
        # The token is required on loopback too, because a proxy may be in front.
        assert (response.status, b"phase" in response.read()) == (401, False)
        client.request("GET", "/api/state", headers={"Authorization": "Bearer s3cret"})
        assert json.loads(client.getresponse().read())["phase"] == "idle"
        process.send_signal(signal.SIGTERM)
        assert process.wait(WAIT_SECONDS) == 0


@pytest.mark.parametrize(
    ("arguments", "code", "message"),
    [
        (["--agents", "node"], 2, "set --token-file"),
        (["--scenarios", "nowhere"], 2, "'nowhere' does not exist"),
        (["--http", "localhost:http"], 2, "expected host:port"),
        (["--agents", "a:b:c", "--token-file", "x"], 2, "expected host:port"),
        (["--token-file", "nowhere"], 1, "cannot read the token file nowhere"),
        (
            ["--results", "scenarios/two.yaml"],
            1,
            "scenarios/two.yaml: cannot write results",
        ),
        (["nowhere.yaml"], 2, "'nowhere.yaml' does not exist"),
        (["broken.yaml"], 1, "broken.yaml:1:1: nods: unknown key"),
    ],
)
def test_startup_errors_are_reported(
    folder: Path, monkeypatch: pytest.MonkeyPatch, arguments: list[str], code: int, message: str
) -> None:
    monkeypatch.chdir(folder)
    Path("broken.yaml").write_text("nods: 3\nduration: 1 s\n")
    result = CliRunner().invoke(main, ["orchestrate", *arguments])
    assert (result.exit_code, message in result.output) == (code, True), result.output


def test_port_in_use_is_reported_before_anything_is_stored(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    with socket.create_server(("127.0.0.1", 0)) as taken:
        address = f"127.0.0.1:{taken.getsockname()[1]}"
        result = CliRunner().invoke(
            main, ["orchestrate", "scenarios/live10.yaml", "--http", address]
        )
    assert result.exit_code == 1
    assert "cannot serve HTTP at 127.0.0.1" in result.output and "off" not in result.output
    assert not [*tmp_path.iterdir()]
