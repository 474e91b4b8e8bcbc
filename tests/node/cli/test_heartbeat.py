"""Tests `priomon heartbeat run`, and how `add` finds the time zone."""

import os
import signal
import socket
import subprocess
import sys

import pytest

from priomon_node.cli import heartbeat, heartbeat_run
from priomon_node.client import Client, UnreachableError
from tests.support.agent_process import IN_TERMINAL
from tests.support.agent_server import run
from tests.support.waiting import WAIT_SECONDS

TOKEN = "0123abcd"


@pytest.fixture
def pings(monkeypatch):
    """Record the URLs that are pinged. The agent at http://dead does not answer."""
    sent = []

    def request(client, method, path, field, document=None, timeout=None):
        if client.url == "http://dead":
            raise UnreachableError(f"no answer for {path}")
        sent.append(client.url + path + (f" {document['event']}" if document else ""))

    monkeypatch.setattr(Client, "request", request)
    monkeypatch.setattr(heartbeat_run, "END_RETRY_SECONDS", (0.0,))
    return sent


@pytest.mark.parametrize(
    ("command", "code"),
    [
        (["true"], 0),
        (["sh", "-c", "exit 3"], 3),
        (["sh", "-c", "kill -9 $$"], 137),
        (["no-such-program"], 127),
        (["/"], 126),
    ],
)
def test_exit_code_is_reported_and_passed_on(pings, command, code):
    result = run("heartbeat", "run", "job", "--url", "http://a", "--", *command)
    assert result.exit_code == code
    assert pings == [f"http://a/v1/heartbeats/job/ping {event}" for event in ("start", code)]


@pytest.mark.parametrize(
    "before_command",
    [
        ["job", "--url", "http://a", "--"],
        ["job", "--url", "http://a"],
        ["--url=http://a", "job"],
        ["--url", "http://a", "--"],  # the shell has dropped an unset $PING_URL
    ],
)
def test_job_gets_all_of_its_arguments(pings, capfd, before_command):
    arguments = ["-h", "--url", "x", "--", "y"]
    run("heartbeat", "run", *before_command, "printf", "%s\n", *arguments)
    assert capfd.readouterr().out.split() == arguments


def test_script_without_a_shebang_line_runs_as_it_does_in_a_shell(pings, tmp_path, monkeypatch):
    script = tmp_path / "backup-script"
    script.write_text('exit "$1"\n')
    script.chmod(0o755)
    monkeypatch.setenv("PATH", str(tmp_path))
    assert run("heartbeat", "run", "job", "--", script.name, "5").exit_code == 5


def test_token_is_not_sent_to_a_fallback_that_is_not_a_url(pings):
    url = f"http://dead/ping/{TOKEN}"
    result = run("heartbeat", "run", url, "--fallback", "nas:7947", "--", "true")
    assert pings == []
    assert "--fallback nas:7947: expected" in result.stderr


@pytest.mark.parametrize("fallback", ["http://b", f"http://b/ping/{TOKEN}"])
def test_ping_url_is_tried_on_the_fallback_agent(pings, fallback):
    url = f"http://dead/ping/{TOKEN}"
    result = run("heartbeat", "run", url, "--fallback", fallback, "--", "true")
    assert pings == [f"http://b/ping/{TOKEN}/start", f"http://b/ping/{TOKEN}/0"]
    assert result.output == ""


@pytest.mark.parametrize(
    "arguments",
    [
        ["job", "--url", "http://dead"],
        ["job", "--url", "nonsense"],
        ["job", "--url", "http://with space"],
        ["job", "--url", "http://a", "--key-file", "/no/such/file"],
        [f"http://dead/ping/{TOKEN}"],
        [f"http://a:port/ping/{TOKEN}"],
        [f"a/ping/{TOKEN}"],
    ],
)
def test_job_runs_even_if_nothing_can_be_reported(pings, arguments):
    result = run("heartbeat", "run", *arguments, "--", "sh", "-c", "exit 5")
    assert result.exit_code == 5
    assert "no agent confirmed" in result.stderr
    assert TOKEN not in result.output


@pytest.mark.parametrize("option", ["--token-file", "--key-file", "--ca-file"])
def test_job_runs_if_the_user_may_not_read_a_file(pings, monkeypatch, tmp_path, option):
    monkeypatch.setattr(os, "access", lambda *_, **__: False)  # root could read any real file
    result = run("heartbeat", "run", "job", option, str(tmp_path), "--", "sh", "-c", "exit 5")
    assert result.exit_code == 5


def test_job_runs_with_an_invalid_agent_address_in_the_environment(pings, monkeypatch):
    monkeypatch.setenv("PRIOMON_HTTP", "a:b:c:")
    assert run("heartbeat", "run", "job", "--", "sh", "-c", "exit 5").exit_code == 5


@pytest.mark.verify
@pytest.mark.parametrize("name", ["TERM", "INT"])
def test_signal_reaches_a_job_that_has_no_terminal(name):
    script = (
        "import signal; signal.signal(signal.SIGINT, signal.SIG_DFL);"  # pytest may ignore it
        "from priomon_node.cli import heartbeat_run as m; m.END_RETRY_SECONDS = (); m.run()"
    )
    job = f"trap 'exit 7' {name}; echo ready; while :; do sleep 0.1; done"
    with socket.socket() as closed_port:
        closed_port.bind(("127.0.0.1", 0))
        url = f"http://127.0.0.1:{closed_port.getsockname()[1]}/ping/{TOKEN}"
        command = [sys.executable, "-c", script, url, "--", "sh", "-c", job]
        with subprocess.Popen(command, stdout=subprocess.PIPE, start_new_session=True) as process:
            try:
                assert process.stdout.readline() == b"ready\n"
                process.send_signal(signal.Signals[f"SIG{name}"])
                assert process.wait(WAIT_SECONDS) == 7
            except BaseException:
                os.killpg(process.pid, signal.SIGKILL)
                raise


@pytest.mark.verify
def test_terminal_is_recognized_so_that_the_job_gets_ctrl_c_only_once():
    script = "from priomon_node.cli import heartbeat_run as m; assert m._is_in_foreground()"
    controller, terminal = os.openpty()
    try:
        command = [sys.executable, "-c", IN_TERMINAL, "-c", script]
        subprocess.run(command, stdin=terminal, check=True, timeout=WAIT_SECONDS)
    finally:
        os.close(controller)
        os.close(terminal)


@pytest.mark.parametrize("value", ["Asia/Tokyo", ":Asia/Tokyo", ":/usr/share/zoneinfo/Asia/Tokyo"])
def test_time_zone_is_taken_from_the_environment(monkeypatch, value):
    monkeypatch.setenv("TZ", value)
    monkeypatch.setattr("tzlocal.unix._cache_tz_name", None)
    assert heartbeat._local_timezone() == "Asia/Tokyo"
