"""Tests for local checks, from their settings to the reason that users see."""

import asyncio
import json
import logging
import os
import signal
import subprocess
import sys
import time
from unittest.mock import AsyncMock

import pytest

from priomon_node.cli.local_checks import check_findings, describe_check
from priomon_node.measure import checks
from priomon_node.measure.checks import CHECK_INTERVAL_SECONDS, LocalCheckRunner
from priomon_node.measure.custom import MetricSource
from priomon_node.probes import ping
from priomon_node.probes.prober import Prober
from priomon_node.probes.result import Cause, Certificate, ProbeError, ProbeResult
from priomon_node.settings.metrics import READERS, read_metrics
from priomon_node.settings.values import RawValue, SettingsError
from tests.support.agent_process import UNCOMMON, Running
from tests.support.agent_server import run
from tests.support.sites import closed_port, hosts, serve, write_certificate  # noqa: F401
from tests.support.waiting import WAIT_SECONDS, until

# ruff: noqa: F811


def to_raw(value):
    if isinstance(value, dict):
        return RawValue({key: to_raw(item) for key, item in value.items()}, "agent.yaml")
    if isinstance(value, list):
        return RawValue([to_raw(item) for item in value], "agent.yaml")
    return RawValue(str(value), "agent.yaml")


def define(**keys):
    return read_metrics(to_raw({"app": {"timeout": 60} | keys}))[-1]


def run_check(line, **keys):
    check = LocalCheckRunner(define(check=line, **keys))
    asyncio.run(check.read())
    return check


@pytest.fixture
def messages(caplog, monkeypatch):
    # An agent that ran in this process has a log of its own.
    monkeypatch.setattr(logging.getLogger("priomon_node"), "propagate", True)
    caplog.set_level(logging.INFO, "priomon_node")
    return lambda: caplog.messages


@pytest.mark.parametrize("line", ["a | b", "a || b", "a && b", "a 'it''s' |\nb", r'a "\"" | b'])
def test_command_with_an_unquoted_shell_operator_runs_in_a_shell(line):
    assert define(check=line).target == ("/bin/sh", "-c", line)


@pytest.mark.parametrize(
    ("line", "arguments"),
    [
        ("grep a|b", ("grep", "a|b")),
        ("grep '|'", ("grep", "|")),
        ('grep "a | b"', ("grep", "a | b")),
        (r"grep \|", ("grep", "|")),
        ("curl http://a.test/?b&&c", ("curl", "http://a.test/?b&&c")),
        ("find -exec a ;", ("find", "-exec", "a", ";")),
        (["echo", "|"], ("echo", "|")),
    ],
)
def test_command_without_shell_operators_runs_without_a_shell(line, arguments):
    assert define(check=line).target == arguments


@pytest.mark.parametrize(
    ("keys", "problem"),
    [
        ({"check": "true", "verify_tls": "false"}, "verify_tls: can be used only with a URL"),
        ({"check": "db:5432", "contains": "a"}, "contains: can be used only with a URL"),
        ({"check": "db:99999"}, "expected a port from 1 to 65535"),
        ({"check": "http://a.test", "status": "2xx"}, "expected status codes"),
        ({"check": "a | 'b"}, "cannot be split"),
        (
            {"http": "http://a.test", "field": "a", "unit": "a", "bound": 1, "contains": "a"},
            "only with check",
        ),
    ],
)
def test_invalid_check_is_rejected(keys, problem):
    with pytest.raises(SettingsError, match=problem):
        define(**keys)


@pytest.mark.parametrize(
    ("line", "failure"),
    [
        ("true", ""),
        ("false", "false exited with code 1"),
        ("echo running | grep -q running", ""),
        ("echo stopped | grep -q running", "the command exited with code 1"),
        ("head -c 300000 /dev/zero", ""),
        ("sh -c 'head -c 300000 /dev/zero >&2'", ""),
        ("sh -c 'kill -9 $$'", "the command was killed by signal 9"),
        ("PASSWORD=secret psql", "the command cannot be started: No such file or directory"),
        (
            "nas.test",
            "nas.test cannot be started: No such file or directory "
            "(if it is a host, write ping:nas.test or nas.test:PORT)",
        ),
    ],
)
def test_exit_code_determines_whether_a_command_check_passes(line, failure):
    assert run_check(line).failure == failure


def test_child_process_that_outlives_the_command_does_not_fail_the_check(tmp_path):
    check = run_check(f"sh -c 'sleep 100 & echo $! > {tmp_path}/child'")
    os.kill(int((tmp_path / "child").read_text()), signal.SIGKILL)
    assert check.failure == ""


def test_slow_command_fails():
    assert run_check("sleep 100", timeout=0.05).failure == "sleep did not finish within 0.05 s"


def test_error_output_is_shown_locally_but_not_published(messages):
    check = run_check("sh -c 'echo is inactive >&2; exit 3'")
    assert check.failure == "the command exited with code 3"
    assert describe_check(check.describe()) == f"fails: {check.failure}: is inactive"
    assert messages() == [f"check app fails: {check.failure}: is inactive"]


def test_check_runs_once_per_interval_and_logs_changes(serve, messages):
    statuses = [500, 500, 502, 200]
    site = serve(lambda request: request.reply(statuses.pop(0)))
    check = LocalCheckRunner(define(check=site.url))

    async def scenario():
        loop = asyncio.get_running_loop()
        values = []
        for step in range(8):
            loop.time = lambda step=step: step * CHECK_INTERVAL_SECONDS / 2
            values.append(await check.read())
        return values

    assert asyncio.run(scenario()) == [1, 1, 1, 1, 1, 1, 0, 0]
    assert messages() == [
        f"check app fails: {site.address} answered HTTP 500 Internal Server Error",
        f"check app fails: {site.address} answered HTTP 502 Bad Gateway",
        "check app succeeds again",
    ]


def test_first_runs_are_staggered(monkeypatch):
    delays = []

    async def record(seconds):
        delays.append(seconds)

    monkeypatch.setattr(asyncio, "sleep", record)
    check = MetricSource(define(check="true"), position=4)
    assert [asyncio.run(check.read()) for _ in range(2)] == [0, 0]
    assert delays == [2.0]


def test_host_and_port_check_passes_only_if_the_port_accepts_connections(serve, closed_port):
    assert describe_check(run_check(serve().address).describe()).startswith("passes in ")
    assert run_check(f"127.0.0.1:{closed_port}").result.cause == Cause.REFUSED


def test_ping_that_is_not_permitted_is_not_a_failure(monkeypatch):
    def refuse(_):
        raise ProbeError(Cause.UNAVAILABLE, ping.NOT_PERMITTED)

    monkeypatch.setattr(ping, "_open_socket", refuse)
    check = LocalCheckRunner(define(check="127.0.0.1"))
    assert asyncio.run(check.read()) == ping.NOT_PERMITTED
    assert (check.failure, check.describe()["state"]) == ("", "unknown")


def test_redirect_to_another_host_is_logged(serve, hosts, messages):
    hosts["status.test"] = ["127.0.0.1"]
    location = f"http://status.test:{serve().server_port}/"
    site = serve(lambda request: request.reply(302, Location=location))
    assert run_check(site.url).failure == ""
    assert "after a redirect to status.test" in messages()[0]
    assert run_check(site.url, follow_redirects="false").result.cause == Cause.REDIRECT
    assert run_check(site.url, status=[200], contains="Basket").result.cause == Cause.CONTENT


def test_doctor_warns_of_a_certificate_that_expires_soon(serve, tmp_path):
    write_certificate(tmp_path / "nas.pem", days_left=5)
    check = run_check(serve(certificate=tmp_path / "nas.pem").url, verify_tls="false")
    ((is_fine, text, _),) = check_findings({"checks": [check.describe()]})
    assert is_fine is None
    assert text.startswith("The certificate of 127.0.0.1 expires in ")


def test_http_metric_logs_in_and_accepts_a_self_signed_certificate(serve, tmp_path):
    def respond(request):
        request.reply(200 if request.headers["Authorization"] else 401, b'{"jobs": 7}')

    write_certificate(tmp_path / "nas.pem")
    url = f"https://me:secret@{serve(respond, tmp_path / 'nas.pem').address}/"
    definition = define(http=url, field="jobs", unit="jobs", bound=1, verify_tls="false")
    assert asyncio.run(MetricSource(definition).read()) == 7


@pytest.mark.parametrize(
    ("results", "rate"),
    [("+-+-+-++++", 0.3), ("+-+-++++++", 0), ("+----+---+", 0), ("-+-+-++++++", 0)],
)
def test_only_intermittent_failures_are_published_as_a_rate(monkeypatch, results, rate):
    check = LocalCheckRunner(define(check="https://blog.test/"))
    probes = [ProbeResult(None if result == "+" else Cause.STATUS) for result in results]
    monkeypatch.setattr(Prober, "probe", AsyncMock(side_effect=probes))
    monkeypatch.setattr(checks, "CHECK_INTERVAL_SECONDS", 0)
    for _ in results:
        asyncio.run(check.read())
    assert check.summary.failure_rate == rate


def test_summary_has_no_secrets_and_changes_only_with_the_result(monkeypatch):
    check = LocalCheckRunner(define(check="https://me:secret@blog.test/secret"))
    soon = Certificate("blog.test", 0, time.time() + 3600)
    results = [ProbeResult(None, seconds=seconds) for seconds in (0.1, 0.11, 0.2)]
    results += [ProbeResult(None, "", 0.2, soon), ProbeResult(Cause.UNAVAILABLE, "no threads")]
    monkeypatch.setattr(Prober, "probe", AsyncMock(side_effect=results))
    monkeypatch.setattr(checks, "CHECK_INTERVAL_SECONDS", 0)
    summaries = []
    for _ in results:
        asyncio.run(check.read())
        summaries.append(check.summary)
    assert summaries[0][:2] == ("http", "https://blog.test")
    assert summaries[0] == summaries[1]
    assert [summary.response_seconds for summary in summaries[1:3]] == [0.1, 0.2]
    assert summaries[3].warning.startswith("the certificate of blog.test expires on ")
    assert summaries[4].obstacle == "no threads"
    assert LocalCheckRunner(define(check="psql --password secret")).summary[:2] == (
        "command",
        "psql",
    )


@pytest.mark.parametrize(
    "line", ["tls:mail.test:993", "dns:a.test", "dns://ns.test/a.test?type=MX"]
)
def test_check_may_probe_a_certificate_or_a_dns_name(line):
    assert define(check=line).probe_target.text == line


@pytest.mark.verify
def test_agent_without_checks_loads_no_probe_code():
    script = (
        "import sys, priomon_node.run, priomon_node.web.api; "
        "sys.exit(bool({'aiohttp', 'dns', 'priomon_node.probes.prober'} & sys.modules.keys()))"
    )
    subprocess.run([sys.executable, "-c", script], check=True, timeout=WAIT_SECONDS)


@pytest.mark.verify
def test_check_failure_reason_appears_in_status_doctor_and_the_alert_on_another_machine(
    serve, tmp_path
):
    site = serve(lambda request: request.reply(502))
    reason = f"{site.address} answered HTTP 502 Bad Gateway"
    rules = {"alerts": {"alarm": {"for": "1s"}}}
    metrics = {"metrics": {"blog": {"check": f"http://me:secret@{site.address}/secret"}}}
    (tmp_path / "a.yaml").write_text(json.dumps(rules | metrics))
    (tmp_path / "b.yaml").write_text(json.dumps(rules))
    agents = [Running(tmp_path, "a", "--config", str(tmp_path / "a.yaml"))]
    try:
        seeds = ("--seeds", agents[0].address)
        agents.append(Running(tmp_path, "b", "--config", str(tmp_path / "b.yaml"), *seeds))
        a, b = agents
        alert = f"check blog on a is failing. Reason: {reason}."
        until(lambda: alert in json.dumps(b.get("/v1/alerts")))
        until(lambda: b.get("/v1/checks/blog")["check"]["reason"] == reason)
        until(lambda: b.get("/v1/checks/blog")["check"]["target"] == site.url)
        for subcommand in ("status", "doctor"):
            command = [sys.executable, "-m", "priomon_node", subcommand]
            command += ["--url", f"http://127.0.0.1:{a.http}"]
            output = subprocess.run(
                command,
                capture_output=True,
                text=True,
                timeout=WAIT_SECONDS,
                env=UNCOMMON,
                check=False,
            ).stdout
            assert reason in output
            assert "secret" not in output
        assert "secret" not in a.log
    finally:
        for agent in agents:
            agent.end()


@pytest.mark.verify
def test_check_that_is_added_to_a_running_agent_has_a_history_at_once(serve, tmp_path):
    config = tmp_path / "a.yaml"
    config.write_text("tags: {role: web}")
    agent = Running(tmp_path, "a", "--config", str(config), "--state-dir", str(tmp_path / "state"))
    try:
        agent.complete("a")
        config.write_text(json.dumps({"metrics": {"blog": {"check": serve().url}}}))
        agent.process.send_signal(signal.SIGHUP)

        def find_row():
            url = f"http://127.0.0.1:{agent.http}"
            lines = run("history", "a", "--last", "2m", "--url", url).stdout.splitlines()
            return next((line.split() for line in lines if line.startswith("blog ")), None)

        assert until(find_row, interval=0.5)[2:5] == ["ok"] * 3
    finally:
        agent.end()


def test_url_without_a_scheme_is_not_run_unless_it_is_a_file(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    (tmp_path / "my.checks").mkdir()
    (tmp_path / "my.checks/app").touch()
    read = READERS["check"]
    assert read(RawValue("www.a.test/health", "")) == ("https://www.a.test/health",)
    assert read(RawValue("my.checks/app", "")) == ("my.checks/app",)
