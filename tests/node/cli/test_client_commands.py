"""The subcommands that connect to an agent, and their errors."""

from __future__ import annotations

import json
import re
import socket
import subprocess
import sys
import threading
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from pathlib import Path
from typing import Any, cast

import pytest
from starlette.requests import Request
from starlette.responses import JSONResponse, Response
from starlette.routing import Route

from priomon_core import __version__
from priomon_core.cluster.members import Member
from priomon_core.config import SECOND
from priomon_core.metrics import ABSENT
from priomon_core.state.identity import Address, Identity
from priomon_node.cli.common import complete_machine_name
from priomon_node.cli.greeting import local_greeting
from priomon_node.network.keys import Key, write_key
from priomon_node.settings.agent import AgentSettings
from priomon_node.web.agent_status import StatusApi
from priomon_node.web.machines import MachinesApi
from priomon_node.web.tls import Certificate
from tests.support.agent_server import Service, run
from tests.support.certificates import Authority
from tests.support.ports import free_port
from tests.support.waiting import WAIT_SECONDS

New = Callable[..., Any]


@pytest.fixture
def agent(still_agent: New) -> Any:
    """An agent that knows one other node, whose name needs quoting in a URL."""
    agent = still_agent()
    agent.add_node(Identity("a/b c", 2, Address("10.0.0.9", 7946)), 3, ((0, 100), (2, 10)))
    agent.now = 2 * SECOND
    return agent


@pytest.fixture
def service(agent: Any) -> Iterator[Service]:
    with Service(agent, None).running() as service:
        yield service


def test_nodes_command_shows_release_versions_if_they_differ(agent: Any) -> None:
    agent.add_node(
        Identity("old", 1, Address("10.0.0.8", 7946), "v\t0.13.0\t4\nt\trole\tdb"), 3, ((0, 100),)
    )
    with Service(agent, None).running() as service:
        lines = run("nodes", "--url", service.url).stdout.splitlines()[2:]
    rows = [re.split(" {2,}", line.strip("* "))[8:] for line in lines]
    assert rows == [["release", "tags"], [__version__], [__version__], ["0.13.0", "role=db"]]


@pytest.mark.parametrize("arguments", [["a/b c"], []])
def test_show_command_prints_table_and_json(agent: Any, arguments: list[str]) -> None:
    with Service(agent, None, parts={"monitor": None}).running() as service:
        lines = run("show", *arguments, "--url", service.url).stdout.splitlines()
        output = json.loads(run("show", *arguments, "--url", f"{service.url}/", "--json").stdout)
    assert [line.split() for line in lines] == [
        ["node", "metric", "value", "between", "age"],
        ["a/b", "c", "cpu", "50%", "45%", "to", "55%", "2.0", "s"],
        ["a/b", "c", "network", "20", "kB/s", "10", "kB/s", "to", "40", "kB/s", "2.0", "s"],
    ]
    assert output[0]["metrics"]["cpu"]["high"] == 55


def test_show_command_reports_how_long_a_metric_has_been_missing(agent: Any) -> None:
    agent.replica.publish(((0, ABSENT + 60),), 0)
    with Service(agent, None, parts={"monitor": None}).running() as service:
        (_, line) = run("show", "me", "--url", service.url).stdout.splitlines()
    assert line.split() == ["me", "cpu", "-", "not", "measured", "for", "62", "s", "2.0", "s"]


@pytest.mark.parametrize(
    ("subcommand", "missing"),
    [
        ("nodes", "/v1/overview"),
        ("show", "'metrics'"),
        ("status", "'unready'"),
        ("why", "'told'"),
        ("doctor", "/v1/overview"),
    ],
)
def test_missing_field_or_route_is_reported_as_release_mismatch(
    monkeypatch: pytest.MonkeyPatch, still_agent: New, subcommand: str, missing: str
) -> None:
    """The fake agent's responses lack the fields that the subcommand needs."""

    async def answer(self: object, request: Request) -> Response:
        return JSONResponse(
            {
                "nodes": [{"name": "a"}],
                "why": {},
                "uptime_seconds": 1,
                "name": "a",
                "version": "0.1.0",
                "counters": {},
            }
        )

    monkeypatch.setattr(MachinesApi, "list_nodes", answer)
    monkeypatch.setattr(MachinesApi, "explain_node", answer)
    monkeypatch.setattr(StatusApi, "get_status", answer)

    class Elsewhere(Route):
        def __init__(self, path: str, *more: Any, **named: Any) -> None:
            super().__init__(path.replace("overview", "elsewhere"), *more, **named)

    monkeypatch.setattr("priomon_node.web.api.Route", Elsewhere)
    with Service(still_agent(), None).running() as older:
        result = run(subcommand, *(["a"] if subcommand == "why" else []), "--url", older.url)
    assert result.exit_code == 1
    assert (
        f"that agent has no {missing}, so it runs another release or lacks the monitor; "
        f"install {__version__} there too"
    ) in result.stderr


def test_unknown_node_error_suggests_a_similar_name(service: Service) -> None:
    result = run("show", "a/b", "--url", service.url)
    assert (result.exit_code, result.stdout) == (1, "")
    assert result.stderr == "Error: unknown node 'a/b'; did you mean 'a/b c'?\n"


def test_watch_command_prints_events_and_reports_end_of_stream(service: Service) -> None:
    result = run("watch", "--url", service.url)
    assert re.fullmatch(r"  \d\d:\d\d  ● a is up\n", result.stdout)
    assert result.exit_code == 1
    assert f"the agent at {service.url} ended the stream" in result.stderr
    lines = run("watch", "--url", service.url, "--json").stdout.splitlines()
    assert [json.loads(line) for line in lines] == [
        {"event": "node joined", "name": "a"},
        {"event": "node suspected", "name": "a"},
    ]


def test_status_prints_table_and_json(service: Service) -> None:
    lines = dict(
        line.split("  ", 1) for line in run("status", "--url", service.url).stdout.splitlines()
    )
    shown = {name: content.strip() for name, content in lines.items()}
    assert (shown["name"], shown["cluster"], shown["uptime seconds"], shown["dropped forged"]) == (
        "me",
        "test",
        "2",
        "1",
    )
    assert "namesake" not in shown
    assert shown["ready"] == "no: no local sample yet"
    assert re.fullmatch(r"\d+\.\d of \d+\.\d GB", shown["memory"])
    output = json.loads(run("status", "--url", service.url, "--json").stdout)
    assert output["counters"]["datagrams_sent"] == 3


def test_leave_command_asks_the_agent_to_leave_the_cluster(agent: Any, tmp_path: Path) -> None:
    path = tmp_path / "token"
    path.touch(0o600)
    path.write_text("s3cret\n")
    with Service(agent, "s3cret").running() as service:
        result = run("leave", "--url", service.url, "--token-file", str(path))
        assert (result.exit_code, result.stdout) == (0, f"the agent at {service.url} is leaving\n")
        assert service.left.is_set()
        assert json.loads(
            run("leave", "--url", service.url, "--token-file", str(path), "--json").stdout
        ) == {"leaving": True}


def test_leave_fails_if_agent_has_no_admin_token(service: Service) -> None:
    result = run("leave", "--url", service.url)
    assert result.exit_code == 1
    assert "this agent accepts no changes over HTTP, because it has no admin token" in result.stderr
    assert not service.left.is_set()


def test_key_file_grants_admin_access(agent: Any, tmp_path: Path) -> None:
    key, other = Key.generate(), Key.generate()
    write_key(tmp_path / "key", key)
    write_key(tmp_path / "other", other)
    with Service(agent, None, key=key).running() as service:
        refused = run("leave", "--url", service.url, "--key-file", str(tmp_path / "other"))
        assert "has not proved that it is an agent of this cluster" in refused.stderr
        assert not service.left.is_set()
        assert (
            run("leave", "--url", service.url, "--key-file", str(tmp_path / "key")).exit_code == 0
        )
        assert service.left.is_set()
    assert "cannot read the key file" in run("leave", "--key-file", str(tmp_path / "none")).stderr


def test_healthcheck_prints_healthy(service: Service, monkeypatch, tmp_path) -> None:
    monkeypatch.setenv("PRIOMON_KEY_FILE", str(tmp_path))  # it needs no readable key
    assert run("healthcheck", "--url", service.url).stdout == "healthy\n"
    assert json.loads(run("healthcheck", "--url", service.url, "--json").stdout) == {
        "healthy": True
    }


def test_token_file_is_sent_as_credential(agent: Any, tmp_path: Path) -> None:
    path = tmp_path / "token"
    path.write_text("s3cret\n")
    path.chmod(0o600)
    with Service(agent, "s3cret").running() as service:
        assert run("nodes", "--url", service.url, "--token-file", str(path)).exit_code == 0
        assert run("healthcheck", "--url", service.url).exit_code == 0
        refused = run("nodes", "--url", service.url)
        assert refused.exit_code == 1
        assert "a valid token is required" in refused.stderr and "--token-file" in refused.stderr
        path.write_text("other")
        assert (
            "a valid token is required"
            in run("nodes", "--url", service.url, "--token-file", str(path)).stderr
        )
    assert (
        "cannot read the token file" in run("nodes", "--token-file", str(tmp_path / "none")).stderr
    )


def test_client_verifies_the_agents_certificate(agent: Any, tmp_path: Path) -> None:
    authority = Authority(tmp_path)
    with Service(
        agent, None, Certificate(authority.certificate, authority.key)
    ).running() as service:
        assert (
            run("healthcheck", "--url", service.url, "--ca-file", str(authority.certificate)).stdout
            == "healthy\n"
        )
        output = run("healthcheck", "--url", service.url).stderr
        assert (
            f"the certificate of {service.url} is not trusted (self-signed certificate)" in output
            and "--ca-file" in output
        )
        assert (
            "is not trusted"
            in run("healthcheck", "--url", service.url.replace("127.0.0.1", "localhost")).stderr
        )
        assert (
            "expected a file of certificates in PEM"
            in run("nodes", "--url", service.url, "--ca-file", str(authority.key)).stderr
        )


def test_startup_banner_trusts_the_agents_own_certificate_regardless_of_host_name(
    agent: Any, tmp_path: Path
) -> None:
    (tmp_path / "other").mkdir()
    own, other = Authority(tmp_path), Authority(tmp_path / "other")
    with Service(agent, None, Certificate(own.certificate, own.key)).running() as service:
        # The certificate is for 127.0.0.1.
        http = Address("localhost", int(service.url.rpartition(":")[2]))
        shown = local_greeting(
            AgentSettings(http=http, http_tls_certificate=own.certificate), "is up already", []
        )
        assert shown is not None and f"https://localhost:{http.port}" in shown
        assert (
            local_greeting(
                AgentSettings(http=http, http_tls_certificate=other.certificate),
                "is up already",
                [],
            )
            is None
        )


def test_completion_uses_ca_file_from_environment(
    agent: Any, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr("priomon_node.cli.common.COMPLETION_TIMEOUT_SECONDS", WAIT_SECONDS)
    authority, parameter = Authority(tmp_path), cast(Any, None)
    with Service(
        agent, None, Certificate(authority.certificate, authority.key)
    ).running() as service:
        monkeypatch.setenv("PRIOMON_URL", service.url)
        monkeypatch.setenv("PRIOMON_CA_FILE", str(authority.certificate))
        assert complete_machine_name(parameter, parameter, "m") == ["me"]


@pytest.mark.parametrize("command", ["nodes", "show", "watch", "status", "leave", "healthcheck"])
def test_unreachable_agent_error_gives_advice(command: str) -> None:
    with socket.socket() as taken:
        taken.bind(("127.0.0.1", 0))  # bound but not listening, so the port refuses
        port = taken.getsockname()[1]
        result = run(command, "--url", f"http://127.0.0.1:{port}")
    assert (result.exit_code, result.stdout) == (1, "")
    assert result.stderr == (
        f"Error: no agent is responding at http://127.0.0.1:{port} (Connection refused); "
        "start one with `priomon up`, or give its address with --url or PRIOMON_URL\n"
    )


@contextmanager
def foreign_server(answer: bytes) -> Iterator[str]:
    """Run a server that responds to one request with `answer`, or hangs if that is empty."""
    with socket.create_server(("127.0.0.1", 0)) as listener:

        def answer_once() -> None:
            connection, _ = listener.accept()
            with connection:
                connection.recv(65536)
                connection.sendall(answer)
                if not answer:
                    connection.recv(1)

        thread = threading.Thread(target=answer_once)
        thread.start()
        yield f"http://127.0.0.1:{listener.getsockname()[1]}"
        thread.join(WAIT_SECONDS)


@pytest.mark.parametrize(
    ("answer", "message"),
    [
        (b"HTTP/1.1 200 OK\r\n\r\n<html>", "is not a PrioMon agent; check --url"),
        (b"HTTP/1.1 200 OK\r\n\r\n[]", "is not a PrioMon agent; check --url"),
        (
            b"HTTP/1.1 404 No\r\n\r\n<html>",
            "responded with status 404, but not like a PrioMon agent",
        ),
        (
            b"HTTP/1.1 302 Go\r\nLocation: http://127.0.0.1:1/\r\n\r\n",
            "responded with status 302, but not like a PrioMon agent",
        ),
        (b"SSH-2.0-OpenSSH_9.2\r\n", "is not a PrioMon agent; check --url"),
        (
            b"HTTP/1.1 200 OK\r\nContent-Length: 99\r\n\r\n{}",
            "is not a PrioMon agent; check --url",
        ),
    ],
)
def test_response_from_another_program_is_reported(answer: bytes, message: str) -> None:
    with foreign_server(answer) as url:
        result = run("status", "--url", url)
    assert result.exit_code == 1
    assert message in result.stderr


def test_request_to_hanging_agent_times_out(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr("priomon_node.client.http_client.REQUEST_TIMEOUT_SECONDS", 0.01)
    with foreign_server(b"") as url:
        result = run("status", "--url", url)
    assert (result.exit_code, result.stderr) == (
        1,
        f"Error: the agent at {url} did not respond in time; it may be suspended or overloaded\n",
    )


@pytest.mark.parametrize("url", ["127.0.0.1:7947", "file:///etc/passwd", "http://", "ftp://host/"])
def test_invalid_url_is_a_usage_error(url: str) -> None:
    result = run("nodes", "--url", url)
    assert result.exit_code == 2
    assert f"--url {url}: expected something like http://127.0.0.1:7947" in result.stderr


def test_client_subcommands_do_not_import_the_server() -> None:
    done = subprocess.run(
        [sys.executable, "-c", "import sys, priomon_node.cli.machines; print(*sys.modules)"],
        capture_output=True,
        text=True,
        check=True,
    )
    assert {
        "starlette",
        "h11",
        "asyncio",
        "urllib.request",
        "priomon_core.state.replica",
    }.isdisjoint(done.stdout.split())


def test_shell_completion_lists_only_shell_safe_machine_names(
    service: Service, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr("priomon_node.cli.common.COMPLETION_TIMEOUT_SECONDS", WAIT_SECONDS)
    monkeypatch.setenv("PRIOMON_URL", service.url)
    parameter: Any = None
    # "a/b c" is left out, because a shell would misread it.
    assert complete_machine_name(parameter, parameter, "") == ["me"]
    assert complete_machine_name(parameter, parameter, "m") == ["me"]
    monkeypatch.setenv("PRIOMON_URL", f"http://127.0.0.1:{free_port()}")
    assert complete_machine_name(parameter, parameter, "") == []


def test_down_command_succeeds_without_a_running_agent(
    monkeypatch: pytest.MonkeyPatch, tmp_path: Path
) -> None:
    monkeypatch.setattr("priomon_node.cli.systemd.UNIT_FILE", tmp_path / "priomon.service")
    monkeypatch.setenv("PRIOMON_URL", f"http://127.0.0.1:{free_port()}")
    result = run("down")
    assert (result.exit_code, result.stdout.partition(";")[0]) == (0, "no agent is running here")


def test_forget_command_removes_a_member(agent: Any, tmp_path: Path) -> None:
    write_key(tmp_path / "key", key := Key.generate())
    agent.registry.members["nas"] = Member(
        "nas", 1, "10.0.0.7:7946", (), 1_700_000_000, 1_799_996_400
    )
    with Service(agent, None, key=key).running() as service:
        where = ("--url", service.url, "--key-file", str(tmp_path / "key"))
        shown = run("nodes", *where).stdout
        assert "nas" in shown and "release" not in shown, (
            "an unknown release does not count as an older one"
        )
        result = run("forget", "nas", *where)
        assert result.stdout == "nas is no longer in the cluster\n"
        assert "keeps the cluster key" in result.stderr
        for name in "ab":
            agent.registry.members[name] = Member(name, 1, "10.0.0.8:7946", (), 1, 1_799_996_400)
        assert run("forget", "a", "b", *where).stdout.count("is no longer in the cluster") == 2
        refused = run("forget", "nas", *where)
    assert refused.exit_code == 1 and "unknown node 'nas'" in refused.stderr
