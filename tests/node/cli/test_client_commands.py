"""The verbs that ask an agent, against a real server; and what they say when nobody, or somebody
else, answers.
"""

from __future__ import annotations

import asyncio
import json
import re
import socket
import subprocess
import sys
import threading
from collections.abc import Callable, Iterator, Sequence
from contextlib import contextmanager
from pathlib import Path
from random import Random
from typing import Any, cast

import pytest
from click.testing import CliRunner, Result
from starlette.requests import Request
from starlette.responses import JSONResponse, Response
from starlette.routing import Route

from priomon_core import __version__
from priomon_core.cluster.members import Member
from priomon_core.config import SECOND, DetectionSettings, GossipSettings
from priomon_core.detection import FailureDetection
from priomon_core.explain import format_explanation
from priomon_core.identity import Address, Identity
from priomon_core.metrics import ABSENT
from priomon_core.repair import Scuttlebutt
from priomon_node.cli import main as group
from priomon_node.cli.common import complete_machine_name
from priomon_node.cli.up import local_greeting
from priomon_node.client import NODE_DEFAULTS
from priomon_node.machines import build_overview
from priomon_node.network.keys import Key, write_key
from priomon_node.network.tokens import Permission, Tokens, derive_token
from priomon_node.settings.agent import AgentSettings
from priomon_node.web.api import Api, create_app
from priomon_node.web.server import Certificate, serve
from priomon_node.web.streams import EventSource, Subscription
from tests.node.conftest import fake_program
from tests.support.certificates import Authority
from tests.until import PATIENCE

New = Callable[..., Any]


def run(*arguments: str, given: str | None = None) -> Result:
    return CliRunner(env={"PRIOMON_URL": None, "PRIOMON_HTTP_TOKEN_FILE": None}).invoke(
        group, arguments, given
    )


class BriefEvents(EventSource):
    """Tells every listener of two events and closes."""

    def subscribe(self, ended: asyncio.Event | None = None) -> Subscription:
        subscription = super().subscribe(ended)
        self.publish("node joined", name="a")
        self.publish("node suspected", name="a")
        asyncio.get_running_loop().call_later(0.01, self.close)
        return subscription


class Service:
    """An agent's interface in a thread; `left` tells whether it was asked to leave."""

    def __init__(
        self,
        agent: Any,
        token: str | None,
        certificate: Certificate | None = None,
        channels: Sequence[str] = (),
    ) -> None:
        self.left = threading.Event()
        self.url = ""
        self._bound = threading.Event()
        self._agent = agent
        self._token = token
        self._certificate = certificate
        self._channels = channels
        self._thread = threading.Thread(target=lambda: asyncio.run(self._serve()))

    async def _serve(self) -> None:
        self._stop, self._loop = asyncio.Event(), asyncio.get_running_loop()
        tokens = Tokens()
        if self._token is not None:
            tokens.permissions, tokens.trusts_localhost = {self._token: Permission.COMMAND}, False
        await serve(
            create_app(
                fake_program(self._agent, *self._channels), tokens, BriefEvents(), self.left.set
            ),
            "127.0.0.1",
            0,
            self._stop,
            self._tell,
            self._certificate,
        )

    def _tell(self, address: Address) -> None:
        self.url = f"{'https' if self._certificate else 'http'}://{address.host}:{address.port}"
        self._bound.set()

    @contextmanager
    def running(self) -> Iterator[Service]:
        self._thread.start()
        assert self._bound.wait(PATIENCE)
        try:
            yield self
        finally:
            self._loop.call_soon_threadsafe(self._stop.set)
            self._thread.join(PATIENCE)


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


def test_nodes_as_a_table_and_as_json(service: Service) -> None:
    shown = run("nodes", "--url", service.url).stdout
    assert shown.splitlines() == [
        "Both machines are fine",
        "",
        "   name   state  cpu   memory  network  storage  age    address",
        "   a/b c  -      50 %  -       20 kB/s  -        2.0 s  10.0.0.9:7946",
        "*  me     -      -     -       -        -        -      10.0.0.1:7946",
    ]
    told = json.loads(run("nodes", "--url", service.url, "--json").stdout)
    assert [node["name"] for node in told["nodes"]] == ["a/b c", "me"]
    assert run("members", "--url", service.url).stdout == shown
    # As it was when it had this name.
    (other, own) = json.loads(run("members", "--url", service.url, "--json").stdout)
    assert (other["name"], other["generation"], other["version"], own["self"]) == (
        "a/b c",
        2,
        3,
        True,
    )


def test_machines_say_their_release_where_it_is_not_the_same(agent: Any) -> None:
    agent.add_node(Identity("old", 1, Address("10.0.0.8", 7946), "t\trole\tdb"), 3, ((0, 100),))
    with Service(agent, None).running() as service:
        lines = run("nodes", "--url", service.url).stdout.splitlines()[2:]
    said = [re.split(" {2,}", line.strip("* "))[8:] for line in lines]
    assert said == [["release", "tags"], [__version__], [__version__], ["older", "role=db"]]


def test_an_agent_of_an_older_release_may_leave_out_what_this_one_says(
    agent: Any, monkeypatch: pytest.MonkeyPatch
) -> None:
    said = [
        {name: value for name, value in node.items() if name not in NODE_DEFAULTS}
        for node in build_overview(agent, [])["nodes"]
    ]
    monkeypatch.setattr("priomon_node.machines._rows", lambda *_: said)
    with Service(agent, None).running() as service:
        assert run("nodes", "--url", service.url).exit_code == 0


@pytest.mark.parametrize("arguments", [["a/b c"], []])
def test_state_as_a_table_and_as_json(service: Service, arguments: list[str]) -> None:
    lines = run("state", *arguments, "--url", service.url).stdout.splitlines()
    assert [line.split() for line in lines] == [
        ["node", "metric", "value", "between", "age"],
        ["a/b", "c", "cpu", "50", "%", "45", "to", "55", "%", "2.0", "s"],
        ["a/b", "c", "network", "20", "kB/s", "10", "kB/s", "to", "40", "kB/s", "2.0", "s"],
    ]
    told = json.loads(run("state", *arguments, "--url", f"{service.url}/", "--json").stdout)
    assert told[0]["metrics"]["cpu"]["high"] == 55


def test_a_metric_that_is_not_measured_says_for_how_long(agent: Any) -> None:
    agent.replica.publish(((0, ABSENT + 60),), 0)
    with Service(agent, None).running() as service:
        (_, line) = run("state", "me", "--url", service.url).stdout.splitlines()
    assert line.split() == ["me", "cpu", "-", "not", "measured", "for", "62", "s", "2.0", "s"]


def test_nodes_and_why_tell_of_a_dead_machine(agent: Any) -> None:
    gossip, detection = GossipSettings(), DetectionSettings()
    agent.detection = FailureDetection(
        agent.replica,
        Scuttlebutt(agent.replica, gossip),
        agent.replica,
        gossip,
        detection,
        Random(1),
    )
    (key,) = (
        identity.key for identity in agent.replica.latest.identities() if identity.name == "a/b c"
    )
    agent.detection.condemn(key, SECOND, "it was seen to burn")
    with Service(agent, None).running() as service:
        assert run("nodes", "--url", service.url).stdout.splitlines()[:2] == [
            "1 of 2 machines is fine",
            "  a/b c is down. Last load: cpu 50 %.",
        ]
        lines = run("why", "a/b c", "--url", service.url).stdout.splitlines()
        assert lines[:2] == [
            "a/b c has been down for 1.0 s",
            "protocol: dead, it was seen to burn, generation 2, incarnation 0, forgotten in 24 h",
        ]
        reasons = json.loads(run("why", "a/b c", "--url", service.url, "--json").stdout)
        assert lines == format_explanation(reasons)
        agent.refused.add(str(agent.replica.latest.current("a/b c").address))
        assert run("why", "a/b c", "--url", service.url).stdout.startswith(
            "a/b c answers, but PrioMon has not run there for 1.0 s\n"
        )


@pytest.mark.parametrize(
    ("verb", "missing"),
    [
        ("nodes", "/v1/overview"),
        ("show", "'metrics'"),
        ("status", "'unready'"),
        ("why", "'told'"),
        ("doctor", "/v1/overview"),
    ],
)
def test_an_agent_of_another_release_is_no_riddle(
    monkeypatch: pytest.MonkeyPatch, still_agent: New, verb: str, missing: str
) -> None:
    """The agent answers as one that lacks what the verb needs."""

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

    for name in ("nodes", "why", "status"):
        monkeypatch.setattr(Api, name, answer)

    class Elsewhere(Route):
        def __init__(self, path: str, *more: Any, **named: Any) -> None:
            super().__init__(path.replace("overview", "elsewhere"), *more, **named)

    monkeypatch.setattr("priomon_node.web.api.Route", Elsewhere)
    with Service(still_agent(), None).running() as older:
        result = run(verb, *(["a"] if verb == "why" else []), "--url", older.url)
    assert result.exit_code == 1
    assert (
        f"that agent runs another release of PrioMon, which has no {missing}; "
        f"install {__version__} there too"
    ) in result.stderr


def test_an_unknown_node_is_told(service: Service) -> None:
    result = run("state", "a/b", "--url", service.url)
    assert (result.exit_code, result.stdout) == (1, "")
    assert result.stderr == "Error: no node 'a/b' is known here; did you mean 'a/b c'?\n"


def test_watch_prints_events_as_up_does_and_why_it_ended(service: Service) -> None:
    result = run("watch", "--url", service.url)
    assert re.fullmatch(r"  \d\d:\d\d  ● a is up\n", result.stdout)
    assert result.exit_code == 1
    assert f"the agent at {service.url} ended the stream" in result.stderr
    lines = run("watch", "--url", service.url, "--json").stdout.splitlines()
    assert [json.loads(line) for line in lines] == [
        {"event": "node joined", "name": "a"},
        {"event": "node suspected", "name": "a"},
    ]


def test_status(service: Service) -> None:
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
    told = json.loads(run("status", "--url", service.url, "--json").stdout)
    assert told["counters"]["datagrams_sent"] == 3


def test_leave(agent: Any, tmp_path: Path) -> None:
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


def test_an_agent_without_a_command_token_says_how_it_leaves(service: Service) -> None:
    result = run("leave", "--url", service.url)
    assert result.exit_code == 1
    assert (
        "this agent takes no commands over HTTP, because it has no command token" in result.stderr
    )
    assert not service.left.is_set()


def test_the_cluster_s_key_commands_too(agent: Any, tmp_path: Path) -> None:
    key, other = Key.generate(), Key.generate()
    write_key(tmp_path / "key", key)
    write_key(tmp_path / "other", other)
    with Service(agent, derive_token(key, Permission.COMMAND)).running() as service:
        refused = run("leave", "--url", service.url, "--key-file", str(tmp_path / "other"))
        assert "a valid token is needed" in refused.stderr
        assert not service.left.is_set()
        assert (
            run("leave", "--url", service.url, "--key-file", str(tmp_path / "key")).exit_code == 0
        )
        assert service.left.is_set()
    assert "cannot read the key file" in run("leave", "--key-file", str(tmp_path / "none")).stderr


def test_healthcheck(service: Service) -> None:
    assert run("healthcheck", "--url", service.url).stdout == "healthy\n"
    assert json.loads(run("healthcheck", "--url", service.url, "--json").stdout) == {
        "healthy": True
    }


def test_a_token_is_sent(agent: Any, tmp_path: Path) -> None:
    path = tmp_path / "token"
    path.write_text("s3cret\n")
    path.chmod(0o600)
    with Service(agent, "s3cret").running() as service:
        assert run("members", "--url", service.url, "--token-file", str(path)).exit_code == 0
        assert run("healthcheck", "--url", service.url).exit_code == 0
        refused = run("members", "--url", service.url)
        assert refused.exit_code == 1
        assert "a valid token is needed" in refused.stderr and "--token-file" in refused.stderr
        path.write_text("other")
        assert (
            "a valid token is needed"
            in run("members", "--url", service.url, "--token-file", str(path)).stderr
        )
    assert (
        "cannot read the token file"
        in run("members", "--token-file", str(tmp_path / "none")).stderr
    )


def test_the_agents_certificate_is_verified(agent: Any, tmp_path: Path) -> None:
    authority = Authority(tmp_path)
    with Service(
        agent, None, Certificate(authority.certificate, authority.key)
    ).running() as service:
        assert (
            run("healthcheck", "--url", service.url, "--ca-file", str(authority.certificate)).stdout
            == "healthy\n"
        )
        told = run("healthcheck", "--url", service.url).stderr
        assert (
            f"the certificate of {service.url} cannot be trusted (self-signed certificate)" in told
            and "--ca-file" in told
        )
        assert (
            "cannot be trusted"
            in run("healthcheck", "--url", service.url.replace("127.0.0.1", "localhost")).stderr
        )
        assert (
            "expected a file of certificates in PEM"
            in run("members", "--url", service.url, "--ca-file", str(authority.key)).stderr
        )


def test_up_finds_a_running_agent_by_its_certificate_whatever_that_names(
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


def test_the_tab_key_trusts_the_same_certificate(
    agent: Any, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    authority, parameter = Authority(tmp_path), cast(Any, None)
    with Service(
        agent, None, Certificate(authority.certificate, authority.key)
    ).running() as service:
        monkeypatch.setenv("PRIOMON_URL", service.url)
        monkeypatch.setenv("PRIOMON_CA_FILE", str(authority.certificate))
        assert complete_machine_name(parameter, parameter, "m") == ["me"]


@pytest.mark.parametrize("command", ["members", "state", "watch", "status", "leave", "healthcheck"])
def test_nobody_answers(command: str) -> None:
    with socket.socket() as taken:
        taken.bind(("127.0.0.1", 0))  # bound and not listening, so that nobody else can be
        port = taken.getsockname()[1]
        result = run(command, "--url", f"http://127.0.0.1:{port}")
    assert (result.exit_code, result.stdout) == (1, "")
    assert result.stderr == (
        f"Error: no agent answers at http://127.0.0.1:{port} (Connection refused); "
        "start one with `priomon up`, or say where it is with --url or PRIOMON_URL\n"
    )


@contextmanager
def impostor(answer: bytes) -> Iterator[str]:
    """Something else that listens, and answers one request with `answer`, or with nothing until it
    is closed.
    """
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
        thread.join(PATIENCE)


@pytest.mark.parametrize(
    ("answer", "message"),
    [
        (b"HTTP/1.1 200 OK\r\n\r\n<html>", "is not a PrioMon agent; is --url right?"),
        (b"HTTP/1.1 200 OK\r\n\r\n[]", "is not a PrioMon agent; is --url right?"),
        (b"HTTP/1.1 404 No\r\n\r\n<html>", "answered 404, but not as a PrioMon agent does"),
        (
            b"HTTP/1.1 302 Go\r\nLocation: http://127.0.0.1:1/\r\n\r\n",
            "answered 302, but not as a PrioMon agent does",
        ),
        (b"SSH-2.0-OpenSSH_9.2\r\n", "is not a PrioMon agent; is --url right?"),
        (
            b"HTTP/1.1 200 OK\r\nContent-Length: 99\r\n\r\n{}",
            "is not a PrioMon agent; is --url right?",
        ),
    ],
)
def test_somebody_else_answers(answer: bytes, message: str) -> None:
    with impostor(answer) as url:
        result = run("status", "--url", url)
    assert result.exit_code == 1
    assert message in result.stderr


def test_an_agent_that_hangs_is_not_waited_for(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr("priomon_node.client.REQUEST_TIMEOUT_SECONDS", 0.01)
    with impostor(b"") as url:
        result = run("status", "--url", url)
    assert (result.exit_code, result.stderr) == (
        1,
        f"Error: the agent at {url} does not answer in time; is it stopped or overloaded?\n",
    )


@pytest.mark.parametrize("url", ["127.0.0.1:7947", "file:///etc/passwd", "http://", "ftp://host/"])
def test_what_is_no_url_is_a_usage_error(url: str) -> None:
    result = run("members", "--url", url)
    assert result.exit_code == 2
    assert f"--url {url}: expected something like http://127.0.0.1:7947" in result.stderr


def test_asking_loads_no_server() -> None:
    done = subprocess.run(
        [sys.executable, "-c", "import sys, priomon_node.cli.common; print(*sys.modules)"],
        capture_output=True,
        text=True,
        check=True,
    )
    assert {"starlette", "h11", "asyncio", "urllib.request", "priomon_core.replica"}.isdisjoint(
        done.stdout.split()
    )


def test_the_tab_key_completes_names(service: Service, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("PRIOMON_URL", service.url)
    parameter: Any = None
    # And not "a/b c", which a shell would misread.
    assert complete_machine_name(parameter, parameter, "") == ["me"]
    assert complete_machine_name(parameter, parameter, "m") == ["me"]
    monkeypatch.setenv("PRIOMON_URL", "http://127.0.0.1:1")
    assert complete_machine_name(parameter, parameter, "") == []


def test_down_is_content_where_no_agent_runs(
    monkeypatch: pytest.MonkeyPatch, tmp_path: Path
) -> None:
    monkeypatch.setattr("priomon_node.cli.up.UNIT_FILE", tmp_path / "priomon.service")
    monkeypatch.setenv("PRIOMON_URL", "http://127.0.0.1:1")
    result = run("down")
    assert (result.exit_code, result.stdout.partition(";")[0]) == (0, "no agent runs here")


def test_forget_ends_a_membership(agent: Any, tmp_path: Path) -> None:
    write_key(tmp_path / "key", key := Key.generate())
    agent.registry.members["nas"] = Member(
        "nas", 1, "10.0.0.7:7946", (), 1_700_000_000, 1_799_996_400
    )
    with Service(agent, derive_token(key, Permission.COMMAND)).running() as service:
        where = ("--url", service.url, "--key-file", str(tmp_path / "key"))
        shown = run("nodes", *where).stdout
        assert "nas" in shown and "release" not in shown, (
            "that nobody knows its release does not make it older"
        )
        assert run("forget", "nas", *where).stdout == "nas is no longer in the cluster\n"
        refused = run("forget", "nas", *where)
    assert refused.exit_code == 1 and "no node 'nas' is known here" in refused.stderr
