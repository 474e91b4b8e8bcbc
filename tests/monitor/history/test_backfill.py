"""Tests how an agent validates history from a peer and uses it to fill gaps."""

from __future__ import annotations

import asyncio
import json
from collections.abc import Callable
from contextlib import suppress
from pathlib import Path
from types import SimpleNamespace
from typing import Any
from unittest.mock import patch

import pytest

from priomon_core.config import SECOND
from priomon_core.metrics import BUILT_IN
from priomon_core.state.identity import Address, Identity
from priomon_monitor.history import backfill, fetcher
from priomon_monitor.history.backfill import Backfill
from priomon_monitor.history.blocks import (
    EXACT,
    Block,
    HistoryEvent,
    Span,
    TrackError,
    TrackWriter,
    encode_metrics,
)
from priomon_monitor.history.service import History
from priomon_monitor.history.timeline import CHECK
from priomon_monitor.history.transfer import decode_span, encode_span
from priomon_node.client import http_client
from priomon_node.client.peers import PeerClient
from priomon_node.network.tokens import Tokens
from priomon_node.runtime.concurrency import Worker
from tests.support.app_client import AppClient
from tests.support.fake_agent import fake_program
from tests.support.programs.edges import submit_inline
from tests.support.waiting import WAIT_SECONDS

NOW = 300 * 5_000_000 + 10
PEER = Identity("peer", 1, Address("10.0.0.2", 7946))


def block(start: int, level: int, node: str = "b") -> Block:
    """Return a block in which CPU usage is constant."""
    track = TrackWriter(len(BUILT_IN))
    track.put(0, 0, level)
    return Block(EXACT, start, node, encode_metrics(BUILT_IN), bytes(track.data))


def response(**changed: Any) -> Any:
    start = EXACT.span_start(NOW) - 300
    span = Span(
        start,
        [block(start, 10), block(start, 20, "c")],
        [HistoryEvent(start + 7.5, "c", "died", "died: no answer")],
    )
    return json.loads(json.dumps(encode_span(span, NOW))) | changed


def test_history_span_round_trips_through_encoding() -> None:
    span = decode_span(response(), EXACT, NOW, NOW)
    assert span is not None
    assert encode_span(span, NOW) == encode_span(decode_span(response(), EXACT, NOW, NOW), NOW) | {
        "events": span.events
    }
    assert [(each.node, each.start) for each in span.blocks] == [
        ("b", span.start),
        ("c", span.start),
    ]
    assert decode_span(encode_span(None, NOW), EXACT, NOW, NOW) is None


@pytest.mark.parametrize(
    "wrong",
    [
        {"unix_seconds": NOW + 31},
        {"unix_seconds": float("nan")},
        {"start": 300.0},
        {"start": NOW},
        {"start": NOW - 10 + 300},
    ],
)
def test_backfill_response_with_a_wrong_clock_or_start_time_is_rejected(wrong: Any) -> None:
    with pytest.raises(TrackError):
        decode_span(response(**wrong), EXACT, NOW, NOW)


@pytest.mark.parametrize(
    ("part", "row"),
    [
        ("blocks", ["b", 1, ""]),
        ("blocks", ["", 0, ""]),
        ("blocks", ["b", 0, "////"]),
        ("events", [NOW, "b", "died", ""]),
        ("events", [NOW - 300, "b", "died", ["x"]]),
    ],
)
def test_invalid_entry_is_skipped_and_the_rest_is_used(part: str, row: Any) -> None:
    assert decode_span(
        response(**{part: [row, *response()[part]]}), EXACT, NOW, NOW
    ) == decode_span(response(), EXACT, NOW, NOW)


@pytest.mark.parametrize(("stored", "sent"), [("x" * 204, "x" * 199 + "…"), ("\x1b[2J", " [2J")])
def test_long_or_unprintable_event_text_is_sanitized_by_sender_and_receiver(
    stored: str, sent: str
) -> None:
    received = decode_span(response(events=[[NOW - 300, "b", "alert", stored]]), EXACT, NOW, NOW)
    assert received is not None
    assert [event.text for event in received.events] == [sent]
    assert (
        encode_span(Span(0, [], [HistoryEvent(1.0, "b", "alert", stored)]), NOW)["events"][0].text
        == sent
    )


ODD_VALUES: Any = [
    *(None, True, 1, -1, 1 << 2000, 1.5, float("inf"), "", "x"),
    *([], {}, {"x": 1}, [[]], [[1, 2, 3]], [["b", 0, None]], [["b"] * 4]),
]


@pytest.mark.parametrize("part", [*response()])
def test_malformed_response_raises_only_track_error(part: str) -> None:
    for odd in ODD_VALUES:
        with suppress(TrackError):
            decode_span(response(**{part: odd}), EXACT, NOW, NOW)


@pytest.mark.parametrize("behind", [0, 50_000])
def test_backfill_fills_the_gap_from_a_peer_after_retries(
    still_agent: Callable[..., Any], tmp_path: Path, monkeypatch: pytest.MonkeyPatch, behind: int
) -> None:
    """The agent's clock is `behind` at first, as on a machine without a hardware clock."""

    def history(name: str, behind: Callable[[], int] = lambda: 0) -> tuple[Any, History]:
        agent: Any = still_agent()
        agent.is_alone = False
        agent.add_node(PEER, 1, ((0, 100),))
        quiet_log: Any = SimpleNamespace(
            **dict.fromkeys(("info", "debug", "warning"), lambda *_, **__: None), listeners=[]
        )
        node_history = History(tmp_path / name, 10, quiet_log, lambda: (NOW - behind()) * SECOND)
        node_history.start(agent)
        program = fake_program(agent)
        program.monitor.history = node_history
        return program, node_history

    (program, ours), (theirs, their_history) = history("ours", lambda: behind), history("theirs")
    theirs.agent.identity = PEER
    peer_client = PeerClient(program.agent, Tokens(), lambda: Address("10.0.0.1", 7947), False)
    urls: list[str] = []

    def peer(url: str, token: str | None, **_: Any) -> AppClient:
        nonlocal behind
        urls.append(url)
        if len(urls) < 3:
            raise http_client.UnreachableError("the peer is restarting too")
        behind = 0  # the clock is corrected while the first successful request is under way
        return AppClient(theirs, url)

    monkeypatch.setattr(http_client, "Client", peer)
    monkeypatch.setattr(fetcher, "REQUEST_PAUSE_SECONDS", 0)
    monkeypatch.setattr(backfill, "POLL_SECONDS", 0.01)
    monkeypatch.setattr(backfill, "RETRY_SECONDS", (0, 0, 0))
    begun = EXACT.span_start(NOW)

    async def scenario() -> None:
        await ours.add([block(begun - 3600, 10)], [])
        await their_history.add(
            [block(begun - i * 300, 20) for i in range(1, 20)],
            [HistoryEvent(begun - 1000, "b", "died", "died")],
        )
        filling = asyncio.ensure_future(
            Backfill(program.agent, ours, peer_client, program.log).run()
        )
        async with asyncio.timeout(WAIT_SECONDS):
            while behind:
                await asyncio.sleep(0)
            while True:
                await ours.write()
                found = await ours.query_node("b", begun - 4200, begun, 14)
                if found["metrics"]["cpu"]["mean"] == [None, None, 5, *[10] * 11]:
                    break
        filling.cancel()
        assert [event["kind"] for event in found["events"]] == ["died"]

    asyncio.run(scenario())
    assert {*urls} == {"http://10.0.0.2:7947"}


def test_events_from_just_after_a_start_are_fetched_later_and_not_doubled(
    still_agent, virtual_loop, tmp_path
):
    def now():
        return NOW + virtual_loop.time() - began

    def ask(url, path, field):
        start = EXACT.span_start(NOW)
        span = Span(start, [block(start, 10)], [each for each in theirs if each.at < now()])
        return encode_span(span if path.endswith(f"exact&before={start + 300}") else None, now())

    async def scenario():
        history = History(tmp_path, 10, log, lambda: round(now() * SECOND))
        history.start(agent)
        await history.add([], [each._replace(at=each.at + 3) for each in theirs[1:]])
        client = SimpleNamespace(url_of=lambda peer: peer.name, get=ask)
        with suppress(TimeoutError):
            await asyncio.wait_for(Backfill(agent, history, client, log).run(), 200)
        found = await history.events(NOW + 1, NOW + 100)
        await history.close()
        return [event["text"] for event in found["events"]]

    began, agent = virtual_loop.time(), still_agent()
    agent.is_alone = False
    agent.add_node(PEER, 1, ((0, 100),))
    log = SimpleNamespace(info=lambda *_, **__: None, listeners=[])
    texts = {8: "shop is up again", 40: "shop is slow", 41: "shop is flaky"}
    theirs = [HistoryEvent(NOW + at, "check:shop", CHECK, text) for at, text in texts.items()]
    with patch.object(Worker, "submit", submit_inline):
        assert virtual_loop.run_until_complete(scenario()) == list(texts.values())
