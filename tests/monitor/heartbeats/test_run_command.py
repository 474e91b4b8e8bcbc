"""Tests `priomon heartbeat run`, and what `add` prints and finds out."""

import os
import re
import shlex
import signal
import socket
import subprocess
import sys
from urllib.parse import parse_qs

import pytest

from priomon_monitor.heartbeats.commands import instructions as heartbeat_setup
from priomon_monitor.heartbeats.commands import run as heartbeat_run
from priomon_monitor.schedules.cron import split_crontab_line
from priomon_node.cli import common
from priomon_node.client.http_client import Client, UnreachableError
from tests.support.agent_process import IN_TERMINAL
from tests.support.agent_server import run
from tests.support.waiting import WAIT_SECONDS, until

TOKEN = "0123abcd"


class SentPings(list):
    def __init__(self):
        self.queries, self.outputs = [], []


@pytest.fixture
def pings(monkeypatch):
    """Record the URLs that are pinged. The agent at http://dead does not answer."""
    sent = SentPings()
    monkeypatch.setattr(heartbeat_run, "local_agent_url", lambda _: "http://dead")

    def request(client, method, path, field, document=None, timeout=None):
        if client.url == "http://dead":
            raise UnreachableError(f"no answer for {path}")
        path, _, query = path.partition("?")
        is_by_name = isinstance(document, dict)
        sent.append(client.url + path + (f" {document['event']}" if is_by_name else ""))
        sent.queries.append(parse_qs(query))
        sent.outputs.append(document["output"].encode() if is_by_name else document)
        return {"ok": True}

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
        ["--capture-output", "job"],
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


def test_local_agent_is_tried_if_the_agent_in_the_url_is_dead(pings, monkeypatch):
    monkeypatch.setattr(heartbeat_run, "local_agent_url", lambda _: "http://local")
    run("heartbeat", "run", f"http://dead/ping/{TOKEN}", "--", "true")
    assert pings == [f"http://local/ping/{TOKEN}/start", f"http://local/ping/{TOKEN}/0"]


def test_end_goes_first_to_the_connected_agent_that_accepted_the_start():
    tried = []

    def send(url, ping, timeout):
        tried.append(url)
        if url == "dead":
            raise UnreachableError("no answer")
        return {"ok": True, "is_cut_off": url == "cut off"}

    reporter = heartbeat_run.Reporter(send, ["dead", "cut off", "alive", "spare"])
    reporter.report(heartbeat_run.Ping("start", "id"), 1)
    reporter.report_end(heartbeat_run.Ping("0", "id"))
    assert tried == ["dead", "cut off", "alive", "alive"]


def test_each_run_has_its_own_id(pings):
    for _ in range(2):
        run("heartbeat", "run", "job", "--url", "http://a", "--", "true")
    first, first_end, second, second_end = (query["rid"] for query in pings.queries)
    assert first == first_end != second == second_end


@pytest.mark.parametrize("name", ["job", f"http://a/ping/{TOKEN}"])
@pytest.mark.parametrize(
    ("options", "code", "is_sent"),
    [(["--capture-output"], 3, True), (["--capture-output"], 0, False), ([], 3, False)],
)
def test_output_is_passed_on_and_reported_only_on_request_and_failure(
    pings, capfd, name, options, code, is_sent
):
    job = f"seq 5000 >&2; exit {code}"
    run("heartbeat", "run", name, "--url", "http://a", *options, "--", "sh", "-c", job)
    printed = capfd.readouterr()
    assert (printed.out, printed.err.split()) == ("", [str(n) for n in range(1, 5001)])
    assert pings.outputs == [b"", printed.err[-4096:].encode() if is_sent else b""]


def printed_commands(folder, monkeypatch, program):
    """Install `program` outside cron's PATH, and return the commands that `add` prints."""
    script = folder / "50% odd" / "priomon"
    script.parent.mkdir()
    script.write_text(program)
    script.chmod(0o755)
    monkeypatch.setattr(sys, "argv", [str(script)])
    path = f"/ping/{TOKEN}"
    lines = heartbeat_setup.describe_setup(f"http://a{path}", path, ["http://b"], "@daily", None)
    return [line.strip() for line in lines if "COMMAND" in line]


def test_printed_crontab_line_works_with_the_path_of_cron(tmp_path, monkeypatch):
    line, _ = printed_commands(tmp_path, monkeypatch, '#!/bin/sh\necho "$@"')
    command = re.split(r"(?<!\\)%", line.removeprefix("@daily"))[0].replace("\\%", "%")
    output = subprocess.check_output(["/bin/sh", "-c", command], env={"PATH": "/usr/bin:/bin"})
    expected = (
        f"heartbeat run http://a/ping/{TOKEN} --fallback http://b -- bash -o pipefail -c COMMAND\n"
    )
    assert output.decode() == expected


@pytest.mark.parametrize(
    ("job", "code", "output"),
    [
        ("true && false", 1, ""),
        ("false | cat", 1, ""),
        ("cd / && X=1 echo 'two  words' 5\\% $PWD", 0, "two  words 5% /\n"),
        ("cat%input", 0, "input"),
    ],
)
def test_printed_line_covers_the_whole_job_of_a_crontab_line(job, code, output):
    cron, command = split_crontab_line(f"0 2 * * *\t{job}")
    line = heartbeat_setup.describe_setup("http://a/ping/x", "/ping/x", [], cron, None, command)[1]
    script, *given = re.split(r"(?<!\\)%", line.partition(" -- ")[2])
    arguments = shlex.split(script.replace("\\%", "%"))  # all that `heartbeat run` would get
    result = subprocess.run(
        arguments, input="".join(given), capture_output=True, text=True, check=False
    )
    assert (result.returncode, result.stdout) == (code, output)


@pytest.mark.parametrize(("job", "code"), [("true", "0"), ("(exit 3)", "3"), ("false | cat", "1")])
def test_printed_curl_line_sends_the_exit_code_to_a_second_agent(tmp_path, monkeypatch, job, code):
    _, line = printed_commands(tmp_path, monkeypatch, "")
    script = 'curl() { echo "$@"; return 7; }; ' + line.replace("COMMAND", job)
    result = subprocess.run(["/bin/sh", "-c", script], capture_output=True, text=True, check=False)
    assert re.findall(r"http://(\w+)/ping/\w+/(\d+)", result.stdout) == [("a", code), ("b", code)]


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
        "from priomon_monitor.heartbeats.commands import run as m;"
        "m.END_RETRY_SECONDS = (); m.run()"
    )
    job = f"trap 'exit 7' {name}; echo ready; while :; do sleep 0.1; done"
    with socket.socket() as closed_port:
        closed_port.bind(("127.0.0.1", 0))
        agent = f"http://127.0.0.1:{closed_port.getsockname()[1]}"
        url = f"{agent}/ping/{TOKEN}"
        command = [sys.executable, "-c", script, url, "--url", agent, "--", "sh", "-c", job]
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
    script = (
        "from priomon_monitor.heartbeats.commands import run as m; assert m._is_in_foreground()"
    )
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
    assert common.local_timezone() == "Asia/Tokyo"


@pytest.mark.parametrize("stream", ["stdout", "stderr"])
def test_command_ends_with_its_job_and_a_child_of_the_job_can_still_write(tmp_path, stream):
    script = (
        "from priomon_monitor.heartbeats.commands import output_capture, run; "
        "output_capture.DRAIN_SECONDS = 0; run.Reporter.report = lambda *_: None; run.run()"
    )
    redirection = ">&2" if stream == "stderr" else ""
    job = f"exec 3<&0 {redirection}; (read _ <&3; echo late) & seq 20000; exit 3"
    command = [sys.executable, "-c", script, "job", "--capture-output", "sh", "-c", job]
    log = tmp_path / "log"
    with (
        log.open("w") as file,
        subprocess.Popen(command, stdin=subprocess.PIPE, **{stream: file}) as process,
    ):
        try:
            assert process.wait(WAIT_SECONDS) == 3
            assert log.read_text().split() == [str(n) for n in range(1, 20001)]
        finally:
            process.stdin.close()  # the child goes on
    until(lambda: log.read_text().endswith("20000\nlate\n"))
