"""The monitor's part of the HTTP API."""

from __future__ import annotations

import asyncio
import json
from typing import Any

import pytest

from priomon_core.state.identity import Address, Identity
from priomon_monitor.alerts.silences import Silence, start_silence
from priomon_node.network.tokens import Permission, Tokens
from priomon_node.web import streams
from tests.node.web.test_api import HOME, admin_tokens, request, with_server
from tests.node.web.test_api import agent as agent
from tests.node.web.test_api import app as app
from tests.support.app_client import call_app
from tests.support.asgi_requests import ask
from tests.support.fake_agent import fake_app, fake_program


def test_silences_endpoint_filters_by_node_and_reports_whether_the_client_may_edit(
    agent: Any,
) -> None:
    start_silence(agent.node, Silence("a/*", 3600, "upgrade"), agent.now_ns())
    start_silence(agent.node, Silence("db-*", 60, ""), agent.now_ns())
    tokens = Tokens()
    tokens.permissions, tokens.are_derived = (
        {"reader": Permission.READ, "commander": Permission.COMMAND},
        False,
    )
    app = fake_app(fake_program(agent), tokens)
    for token, may_change in (("reader", False), ("commander", True)):
        _, _, found = ask(app, "/v1/silences?node=a%2Fb", authorization=f"Bearer {token}")
        assert found == {
            "maintenance": [],
            "silences": [
                {"nodes": "a/*", "seconds": 3600, "reason": "upgrade", "subject": "", "rule": ""}
            ],
            "may_change": may_change,
        }
    assert len(ask(app, "/v1/silences", authorization="Bearer reader")[2]["silences"]) == 2


def test_live_stream_sends_overview_then_changes(
    agent: Any, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(streams, "UPDATE_INTERVAL_SECONDS", 0.001)
    program = fake_program(agent)

    async def scenario(
        address: Address, stop: asyncio.Event, serving: asyncio.Future[None]
    ) -> None:
        reader, writer = await request(address, "/v1/live")

        async def update() -> Any:
            return json.loads(
                (await reader.readuntil(b"}\n\n")).partition(b"event: news\ndata: ")[2]
            )

        whole = await update()
        assert whole.keys() > {"headline", "metrics", "nodes", "notices", "cost", "ticket"}
        assert whole["is_catching_up"]  # the agent has just started
        assert [node["name"] for node in whole["nodes"]] == ["a/b", "me"]
        assert (await update())["nodes"] == []
        agent.add_node(Identity("a/b", 2, HOME), 4, ((0, 20),))
        while not (changed := (await update())["nodes"]):
            pass
        assert [(node["name"], node["values"][0][0]) for node in changed] == [("a/b", 10.0)]
        program.stop.set()
        assert (await reader.read()).endswith(b"0\r\n\r\n")  # the final chunk
        writer.close()

    with_server(fake_app(program), scenario)


@pytest.mark.parametrize("path", ["/v1/invitations", "/v1/silences"])
def test_malformed_body_gives_400(agent: Any, path: str) -> None:
    app = fake_app(fake_program(agent), admin_tokens("token"))
    for body in [
        "[" * 1000,
        "{",
        "[]",
        '{"seconds": 9, "uses": 1e999}',
        '{"seconds": NaN, "nodes": "*"}',
        "\x00\xff",
        "9" * 1000,
    ]:
        status, _, response = ask(app, path, "POST", body, authorization="Bearer token")
        assert (status, "expected" in response["error"]) == (400, True)


def test_overview_shows_the_machines_if_listing_the_checks_fails(agent: Any) -> None:
    program, failed_parts = fake_program(agent), []
    program.monitor.checks.row_sources.append(lambda: 1 / 0)
    program.supervisor.record_failure = lambda part, error: failed_parts.append(part)
    app = fake_app(program)
    status, overview = asyncio.run(call_app(app, "GET", "/v1/overview"))
    assert (status, len(overview["nodes"]), overview["checks"]) == (200, 2, [])
    assert failed_parts == ["list of checks"]
