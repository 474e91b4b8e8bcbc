"""The agent's HTTP API: responses, errors and event streams."""

from __future__ import annotations

import asyncio
import gzip
import json
import signal
import zlib
from collections.abc import Awaitable, Callable, MutableMapping
from typing import Any

import pytest

from priomon_core.cluster.members import Member
from priomon_core.config import SECOND
from priomon_core.errors import PriomonError
from priomon_core.state.identity import Address, Identity
from priomon_core.state.nat_addresses import hashed_address, nat_address
from priomon_node.cluster.diagnosis import NO_ANSWER_CAUSES
from priomon_node.cluster.views import describe_agent, describe_capacity, describe_nodes
from priomon_node.features import installed_features
from priomon_node.network.peers import live_peers
from priomon_node.network.tokens import Permission, Tokens
from priomon_node.web import access, prometheus, streams
from priomon_node.web import server as http_server
from priomon_node.web.event_source import EventSource
from priomon_node.web.server import App, serve
from tests.support.app_client import call_app
from tests.support.asgi_requests import ask, scope
from tests.support.fake_agent import MACHINE, fake_app, fake_program
from tests.support.waiting import WAIT_SECONDS

HOME = Address("10.0.0.1", 7946)
COMMAND = {"authorization": "Bearer t"}
New = Callable[..., Any]


@pytest.fixture
def agent(still_agent: New) -> Any:
    """An agent that knows one other node."""
    agent = still_agent()
    agent.add_node(Identity("a/b", 2, HOME), 3, ((0, 10),))
    agent.now = SECOND
    return agent


@pytest.fixture
def app(agent: Any) -> App:
    return fake_app(fake_program(agent))


def admin_tokens(token: str) -> Tokens:
    """Return tokens that accept only this admin token."""
    tokens = Tokens()
    tokens.permissions, tokens.are_derived = {token: Permission.COMMAND}, False
    return tokens


def as_json(found: Any) -> Any:
    return json.loads(json.dumps(found))


def test_delete_removes_only_a_machine_that_is_gone(agent: Any) -> None:
    app = fake_app(fake_program(agent), admin_tokens("t"))
    agent.registry.update(0, 1_800_000_000)
    agent.registry.members["nas"] = Member(
        "nas", 1, "10.0.0.7:7946", (), 1_700_000_000, 1_799_996_400
    )
    status, _, answer = ask(app, "/v1/nodes/a/b", "DELETE", **COMMAND)
    assert (status, "a/b is still running" in answer["error"]) == (409, True)
    status, _, answer = ask(app, f"/v1/nodes/{agent.identity.name}", "DELETE", **COMMAND)
    assert (
        status,
        "`priomon down`" in answer["error"],
        agent.identity.name in agent.registry.members,
    ) == (409, True, True)
    status, _, answer = ask(app, "/v1/nodes/nsa", "DELETE", **COMMAND)
    assert (status, "did you mean 'nas'?" in answer["error"]) == (404, True)
    assert ask(app, "/v1/nodes/nas", **COMMAND)[2]["nodes"][0]["state"] == "suspect"
    assert ask(app, "/v1/nodes/nas", "DELETE", **COMMAND)[2] == {"forgotten": "nas"}
    assert ask(app, "/v1/nodes/nas", **COMMAND)[0] == 404
    assert agent.stores.members.find("removed nas", agent.now)


def test_leave_removes_this_machine_from_the_cluster(agent: Any) -> None:
    app = fake_app(fake_program(agent), admin_tokens("t"))
    agent.registry.update(0, 1_800_000_000)
    assert ask(app, "/v1/leave", "POST", **COMMAND)[0] == 202
    assert agent.stores.members.find("removed me", agent.now) and "me" not in agent.registry.members


def test_nodes_and_status_describe_the_agent(agent: Any, app: App) -> None:
    assert ask(app, "/v1/nodes")[2] == {"nodes": as_json(describe_nodes(agent))}
    assert ask(app, "/v1/nodes/a/b")[2] == {"nodes": as_json(describe_nodes(agent, "a/b"))}
    data = {
        "spent_bytes": 3_100_000,
        "budget_bytes": 10_000_000,
        "smallest_bytes": None,
        "gateway": False,
        "saving": None,
    }
    around = {
        "machine": describe_capacity(MACHINE),
        "state_dir_trouble": None,
        "data": data,
        "paths": {},
        "http_ports": dict.fromkeys(peer.name for peer in live_peers(agent)),
        "slow_lines": [],
        "traffic_by_purpose": {},
        "failing": [],
        "warnings": [],
        "unmeasured": [],
        "checks": [],
    }
    if installed_features():
        around |= {"history": None, "channels": []}
    assert ask(app, "/v1/status")[2] == as_json(describe_agent(agent) | around)


@pytest.mark.parametrize(
    ("asked", "found"), [("server", ["server"]), ("east-1", ["east-1", "server"])]
)
def test_service_discovery_omits_machines_behind_other_routers(
    agent: Any, monkeypatch: pytest.MonkeyPatch, asked: str, found: list[str]
) -> None:
    """Two offices may have the same private addresses."""
    behind = {"east-1": "203.0.113.7", "server": None, "west-1": "203.0.113.8"}
    node = {"address": "192.168.1.1:7946", "state": "alive", "tags": {}}
    nodes = [
        node | {"name": name, "behind": router, "self": name == asked}
        for name, router in behind.items()
    ]
    monkeypatch.setattr("priomon_node.cluster.machines.list_machines", lambda _: nodes)
    monkeypatch.setattr(prometheus.nodes, "describe_machine", lambda _agent, node, _now: node)
    assert [
        each["labels"]["instance"] for each in prometheus.discovery_targets(agent, 9100)
    ] == found


def test_service_discovery_lists_live_nodes(agent: Any) -> None:
    agent.add_node(Identity("six", 2, Address("fd00::6", 7946)), 3, ((0, 10),))
    agent.add_node(
        Identity("nas", 2, nat_address("10.0.0.9", Address("10.0.0.9", 1))), 3, ((0, 1),)
    )
    agent.add_node(Identity("unknown", 2, hashed_address("unknown", 1)), 3, ((0, 10),))
    program = fake_program(agent)
    program.http = Address("0.0.0.0", 7950)
    app = fake_app(program)
    found = {each["labels"]["instance"]: each["targets"] for each in ask(app, "/v1/http_sd")[2]}
    assert found.pop("nas") == ["10.0.0.9:7950"]  # behind its own firewall
    assert found == {"a/b": ["10.0.0.1:7950"], "me": ["10.0.0.1:7950"], "six": ["[fd00::6]:7950"]}
    assert [
        each["targets"][0].rpartition(":")[2] for each in prometheus.discovery_targets(agent, 9100)
    ] == ["9100"] * 4


def test_metrics_endpoint_serves_prometheus_format(app: App) -> None:
    status, headers, page = ask(app, "/metrics")
    assert (status, headers["content-type"]) == (200, "text/plain; version=0.0.4; charset=utf-8")
    assert 'priomon_node_cpu_ratio{node="a/b"} 0.05\n' in page
    assert "priomon_agent_dropped_event_readers_total 0\n" in page
    assert "process_open_fds " in page
    assert "priomon_machine_memory_used_bytes 3\n" in page
    assert (
        "priomon_agent_data_spent_bytes 3100000\n" in page
        and "priomon_agent_data_budget_bytes 10000000\n" in page
    )


def test_health_and_readiness_need_no_token(agent: Any) -> None:
    left: list[bool] = []
    app = fake_app(
        fake_program(agent),
        admin_tokens("s3cret"),
        leave=lambda: left.append(True),
    )
    assert ask(app, "/healthz")[::2] == (200, {"healthy": True})
    agent.now = 61 * SECOND
    assert ask(app, "/healthz")[::2] == (
        503,
        {"healthy": False, "error": "unhealthy: no gossip round for 61 s, with a period of 1 s"},
    )
    assert ask(app, "/readyz")[::2] == (
        503,
        {"ready": False, "error": "not ready: no local sample yet"},
    )
    agent.replica.publish(((0, 1),), 0)
    assert ask(app, "/readyz", host="10.0.0.1")[::2] == (
        200,
        {"ready": True, "problems": [f"nobody answers: {NO_ANSWER_CAUSES}"]},
    )
    assert ask(app, "/v1/leave", "POST")[0] == 401
    assert not left
    assert ask(app, "/v1/leave", "POST", authorization="Bearer s3cret")[::2] == (
        202,
        {"leaving": True},
    )
    assert left == [True]
    assert ask(app, "/readyz")[::2] == (503, {"ready": False, "error": "not ready: it is leaving"})


@pytest.mark.parametrize(
    "path", ["/v1/nodes", "/v1/nodes/me", "/v1/status", "/v1/events", "/metrics", "/x"]
)
def test_other_endpoints_need_a_token(agent: Any, path: str) -> None:
    app = fake_app(fake_program(agent), admin_tokens("s3cret"))
    status, headers, body = ask(app, path)
    assert (status, headers["www-authenticate"]) == (401, "Bearer")
    assert body == {"error": "a valid token is required: send it as `Authorization: Bearer TOKEN`"}


def test_leave_is_rejected_without_an_admin_token(agent: Any) -> None:
    left: list[bool] = []
    app = fake_app(fake_program(agent), Tokens(), leave=lambda: left.append(True))
    assert ask(app, "/v1/leave", "POST", origin="http://evil.example")[0] == 403
    assert ask(app, "/v1/nodes", host="evil.example")[0] == 403
    assert ask(app, "/v1/leave", "POST")[0] == 403
    assert ask(app, "/v1/leave")[::2] == (405, {"error": "GET /v1/leave: use POST"})
    assert not left


@pytest.mark.parametrize(
    ("path", "error"),
    [
        ("/v1/nodes/a-b", "unknown node 'a-b'; did you mean 'a/b'?"),
        ("/v1/nodes/xyz", "unknown node 'xyz'; `priomon nodes` lists all"),
        (
            "/v1/node",
            ("not found: /v1/node; available: /healthz, /readyz, /v1/nodes, /v1/nodes/{name}, "),
        ),
        ("/v1/status/", "not found: /v1/status/; available: "),
    ],
)
def test_unknown_node_or_path_gives_404_with_a_hint(app: App, path: str, error: str) -> None:
    status, _, body = ask(app, path)
    assert status == 404
    assert body["error"].startswith(error)


def test_unexpected_exception_gives_500_and_is_reraised(agent: Any) -> None:
    app = fake_app(fake_program(agent))
    answers: list[Any] = []

    async def send(message: MutableMapping[str, Any]) -> None:
        answers.append(message)

    async def receive() -> MutableMapping[str, Any]:
        return {"type": "http.request", "body": b"", "more_body": False}

    del agent.counters
    with pytest.raises(AttributeError):  # for the server's log
        asyncio.run(app(scope("/v1/status", "GET", {"host": "localhost"}), receive, send))
    assert answers[0]["status"] == 500
    assert json.loads(answers[1]["body"]) == {
        "error": "internal error (AttributeError); see the log"
    }


Reader, Writer = asyncio.StreamReader, asyncio.StreamWriter


def with_server(
    app: App, scenario: Callable[[Address, asyncio.Event, asyncio.Future[None]], Awaitable[None]]
) -> None:
    """Serve `app` on a free port while `scenario(address, stop, serving)` runs."""

    async def run() -> None:
        stop = asyncio.Event()
        place: asyncio.Future[Address] = asyncio.get_running_loop().create_future()
        async with asyncio.timeout(WAIT_SECONDS):
            serving = asyncio.ensure_future(serve(app, "127.0.0.1", 0, stop, place.set_result))
            await scenario(await place, stop, serving)
            stop.set()
            await serving

    asyncio.run(run())


async def request(address: Address, path: str) -> tuple[Reader, Writer]:
    reader, writer = await asyncio.open_connection(*address)
    writer.write(f"GET {path} HTTP/1.1\r\nHost: localhost\r\n\r\n".encode())
    return reader, writer


def test_event_stream_ends_when_the_server_stops(agent: Any) -> None:
    events = EventSource()

    async def scenario(
        address: Address, stop: asyncio.Event, serving: asyncio.Future[None]
    ) -> None:
        reader, writer = await request(address, "/v1/events")
        head = await reader.readuntil(b"\r\n\r\n")
        assert b"200 OK" in head and b"content-type: text/event-stream" in head
        await reader.readuntil(b": connected\n\n")
        events.publish("joined", node="a")
        assert (await reader.readuntil(b"}\n\n")).endswith(
            b'id: 1\nevent: joined\ndata: {"node": "a"}\n\n'
        )
        stop.set()
        await serving
        assert (await reader.read()).endswith(b"0\r\n\r\n")  # the final chunk
        writer.close()

    with_server(fake_app(fake_program(agent), Tokens(), events), scenario)


def test_new_stream_replaces_the_oldest_at_the_limit(
    agent: Any, monkeypatch: pytest.MonkeyPatch
) -> None:
    """Streams do not count towards the limit on requests, either."""
    monkeypatch.setattr(http_server, "MAX_CONNECTIONS", 16)
    monkeypatch.setattr(access, "MAX_CONCURRENT_REQUESTS", 4)

    async def scenario(
        address: Address, stop: asyncio.Event, serving: asyncio.Future[None]
    ) -> None:
        clients = []
        for _ in range(10):
            clients.append(await request(address, "/v1/events"))
            await clients[-1][0].readuntil(b": connected\n\n")
        for reader, _ in clients[:2]:
            await reader.readuntil(b"0\r\n\r\n")  # the final chunk
        clients.append(await request(address, "/v1/nodes"))
        assert b"200 OK" in await clients[-1][0].readline()
        events.publish("joined", node="a")
        for reader, _ in clients[2:10]:
            await reader.readuntil(b"event: joined")
        for _, writer in clients:
            writer.close()

    events = EventSource()
    with_server(fake_app(fake_program(agent), Tokens(), events), scenario)


def test_stream_ends_before_its_ticket_expires(virtual_loop: Any) -> None:
    sent: list[Any] = []

    async def send(message: MutableMapping[str, Any]) -> None:
        sent.append(message)

    stream = streams.Stream(streams.live_updates(lambda turn: (turn + 1, {})), asyncio.Event())
    visit = {"type": "http", "headers": [], "max_stream_seconds": 3.5}
    virtual_loop.run_until_complete(stream(visit, lambda: asyncio.Future(), send))
    assert [message.get("more_body", False) for message in sent] == [
        False,
        True,
        True,
        True,
        True,
        False,
    ]


def test_compressed_stream_flushes_each_event() -> None:
    ended, sent = asyncio.Event(), list[Any]()

    async def send(message: MutableMapping[str, Any]) -> None:
        sent.append(message)
        if len(sent) == 2:
            ended.set()

    async def receive() -> MutableMapping[str, Any]:
        await asyncio.Event().wait()
        return {}

    stream = streams.Stream(
        streams.live_updates(lambda turn: (turn + 1, {"nodes": ["a"] * 1000})), ended
    )
    asyncio.run(
        stream({"type": "http", "headers": [(b"accept-encoding", b"gzip, br")]}, receive, send)
    )
    assert (b"content-encoding", b"gzip") in sent[0]["headers"]
    first, last = (message["body"] for message in sent[1:])
    update = zlib.decompressobj(31).decompress(first)
    assert update.startswith(b"event: news\ndata: {") and update.endswith(b"}\n\n")
    assert len(first) < len(update) / 10
    assert gzip.decompress(first + last) == update


def test_disconnected_client_is_unsubscribed(agent: Any) -> None:
    class ObservedSource(EventSource):
        def __init__(self) -> None:
            super().__init__()
            self.gone = asyncio.Event()

        def unsubscribe(self, subscription: Any) -> None:
            super().unsubscribe(subscription)
            self.gone.set()

    events = ObservedSource()

    async def scenario(
        address: Address, stop: asyncio.Event, serving: asyncio.Future[None]
    ) -> None:
        reader, writer = await request(address, "/v1/events")
        await reader.readuntil(b": connected\n\n")
        writer.close()
        await events.gone.wait()
        events.publish("joined")
        assert events.counters() == {"events_waiting": 0, "event_readers_dropped": 0}

    with_server(fake_app(fake_program(agent), Tokens(), events), scenario)


def test_stalled_client_is_dropped(agent: Any, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(streams, "SHUTDOWN_GRACE_SECONDS", 0.001)
    events = EventSource(limit=3)
    app = fake_app(fake_program(agent), Tokens(), events)

    async def run() -> None:
        stalled = asyncio.Event()

        async def send(message: MutableMapping[str, Any]) -> None:
            if message["type"] == "http.response.body":
                stalled.set()
                await asyncio.Event().wait()

        async def receive() -> MutableMapping[str, Any]:
            await asyncio.Event().wait()
            return {"type": "http.disconnect"}

        streaming = asyncio.ensure_future(
            app(scope("/v1/events", "GET", {"host": "localhost"}), receive, send)
        )
        async with asyncio.timeout(WAIT_SECONDS):
            await stalled.wait()
            for _ in range(4):
                events.publish("tick")
            await streaming

    asyncio.run(run())
    assert events.counters() == {"events_waiting": 0, "event_readers_dropped": 1}


def test_stream_ends_if_a_burst_of_events_overflows_its_queue(virtual_loop: Any) -> None:
    events, sent = EventSource(limit=3), list[Any]()

    async def send(message: MutableMapping[str, Any]) -> None:
        sent.append(message)

    async def scenario() -> bool:
        stream = streams.event_stream(events)
        streaming = asyncio.ensure_future(stream({"headers": []}, asyncio.Future, send))
        await asyncio.sleep(1)
        for _ in range(4):
            events.publish("tick")
        await asyncio.sleep(1)
        return streaming.done()

    assert virtual_loop.run_until_complete(scenario())
    assert not sent[-1].get("more_body")


def test_idle_stream_sends_heartbeats(agent: Any, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(streams, "KEEPALIVE_SECONDS", 0.001)

    async def scenario(
        address: Address, stop: asyncio.Event, serving: asyncio.Future[None]
    ) -> None:
        reader, writer = await request(address, "/v1/events")
        await reader.readuntil(b": alive\n\n")
        await reader.readuntil(b": alive\n\n")
        writer.close()

    with_server(fake_app(fake_program(agent)), scenario)


def test_server_installs_no_signal_handlers(app: App) -> None:
    before = {number: signal.getsignal(number) for number in (signal.SIGTERM, signal.SIGINT)}

    async def scenario(
        address: Address, stop: asyncio.Event, serving: asyncio.Future[None]
    ) -> None:
        reader, writer = await request(address, "/healthz")
        assert b"200 OK" in await reader.readuntil(b"\r\n\r\n")
        assert signal.getsignal(signal.SIGTERM) == before[signal.SIGTERM]
        writer.close()

    with_server(app, scenario)


def test_port_in_use_is_reported(app: App) -> None:
    async def scenario(
        address: Address, stop: asyncio.Event, serving: asyncio.Future[None]
    ) -> None:
        with pytest.raises(
            PriomonError,
            match=(
                f"cannot serve HTTP at 127.0.0.1:{address.port}: "
                ".*in use.*another address with --http"
            ),
        ):
            await serve(app, *address, asyncio.Event())

    with_server(app, scenario)


def test_unavailable_address_is_reported(app: App) -> None:
    with pytest.raises(PriomonError, match=r"cannot serve HTTP at 203.0.113.7:1: "):
        asyncio.run(serve(app, "203.0.113.7", 1, asyncio.Event()))


def test_metrics_endpoint_yields_to_the_event_loop_between_metric_families(app):
    bodies = []

    async def send(message):
        bodies.append(message.get("body", b""))

    async def count_iterations():
        request_scope = scope("/metrics", "GET", {"host": "localhost"})
        scraping = asyncio.ensure_future(app(request_scope, asyncio.Future, send))
        iterations = 0
        while not scraping.done():
            await asyncio.sleep(0)
            iterations += 1
        return iterations

    iterations = asyncio.run(count_iterations())
    assert iterations >= b"".join(bodies).count(b"# HELP") > 20


@pytest.mark.parametrize("path", ["/v1/nodes", "/metrics"])
def test_large_response_is_sent_in_parts(still_agent: New, monkeypatch, path) -> None:
    monkeypatch.setattr("priomon_node.web.machines.NODES_PER_BATCH", 2)
    monkeypatch.setattr("priomon_node.web.prometheus.text_format.SERIES_PER_CHUNK", 2)
    monkeypatch.setattr("priomon_node.web.chunked.BUFFER_BYTES", 500)
    agent = still_agent()
    for number in range(6):
        agent.add_node(Identity(f"n{number}", 1, Address("10.0.0.9", number + 1)), 1, ((0, 1),))
    app = fake_app(fake_program(agent))
    sent = []

    async def send(message):
        sent.append(message)

    asyncio.run(app(scope(path, "GET", {"host": "localhost"}), asyncio.Future, send))
    start, *parts = sent
    assert b"content-length" not in dict(start["headers"])
    assert [part.get("more_body", False) for part in parts[-3:]] == [True, True, False]
    text = b"".join(part["body"] for part in parts).decode()
    if path == "/metrics":
        assert text.count("priomon_node_info{") == 7
    else:
        assert json.loads(text) == {"nodes": as_json(describe_nodes(agent))}


def test_long_list_of_nodes_lets_other_tasks_run(still_agent: New, monkeypatch) -> None:
    monkeypatch.setattr("priomon_node.web.machines.NODES_PER_BATCH", 2)
    agent = still_agent()
    for number in range(6):
        agent.add_node(Identity(f"n{number}", 1, Address("10.0.0.9", number + 1)), 1, ((0, 1),))
    app = fake_app(fake_program(agent))

    async def count_turns() -> tuple[int, Any]:
        request = asyncio.ensure_future(call_app(app, "GET", "/v1/nodes"))
        turns = 0
        while not request.done():
            turns += 1
            await asyncio.sleep(0)
        return turns, request.result()

    turns, (status, body) = asyncio.run(count_turns())
    assert (status, body) == (200, {"nodes": describe_nodes(agent)})
    assert turns > 4
