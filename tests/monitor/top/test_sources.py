"""The data that `priomon top` fetches from an agent."""

from __future__ import annotations

from collections.abc import Callable
from dataclasses import replace
from queue import SimpleQueue
from threading import Event
from typing import Any, cast
from unittest.mock import Mock

import pytest

from priomon_monitor.overview.table import View
from priomon_monitor.top import sources
from priomon_monitor.top.screen import render_frame
from priomon_monitor.top.sources import AgentSource, Snapshot
from priomon_node.client.http_client import Client, ClientError, ReleaseError
from priomon_node.cluster.machine_status import describe_status
from priomon_node.display.text import plain_text
from tests.support.fake_agent import FakeAgent
from tests.support.sample_status import publish_status
from tests.support.waiting import WAIT_SECONDS, until


class HistoryOnlyClient:
    """A client whose agent has a history, but no other details."""

    def clone(self) -> HistoryOnlyClient:
        return self

    def close(self) -> None:
        pass

    def request(self, method: str, path: str, field: str) -> dict[str, Any]:
        if path.startswith("/v1/busiest/"):
            raise ReleaseError(path)
        if not path.startswith("/v1/history/"):
            return {"nodes": [{"metrics": {}, "self": False}]}
        return {
            "times": [0, 100, 200],
            "metrics": {
                "cpu": {"mean": [10, None, 33], "low": [0, None, 0], "high": [20, None, 97]}
            },
        }


def test_chart_caption_shows_the_peak_and_not_the_highest_mean(
    make_overview: Callable[[int], dict[str, Any]],
) -> None:
    details = AgentSource(cast(Client, HistoryOnlyClient())).details("web-1", 3)
    page = render_frame(
        Snapshot(make_overview(12), details),
        View(opened=True, selected=("web-1", "10.0.0.1:7946")),
        80,
        24,
    )
    (line,) = [line for line in map(plain_text, page.lines) if "max" in line]
    assert "max ~97%" in line


def test_screen_keeps_updating_while_the_busiest_processes_are_fetched(make_overview) -> None:
    agent = FakeAgent()
    publish_status(agent, "web-1")
    status = describe_status(agent.stores, "web-1", True, agent.now, agent.unix_time())
    responds = Event()

    class SlowClient(HistoryOnlyClient):
        def request(self, method, path, field):
            if not path.startswith("/v1/busiest/"):
                return {"nodes": [{"metrics": {}, "self": False, **status, "busiest": None}]}
            assert responds.wait(WAIT_SECONDS)
            return {"busiest": status["busiest"]}

    def render():
        snapshot = Snapshot(make_overview(12), source.details("web-1", 3))
        view = View(opened=True, selected=("web-1", "10.0.0.1:7946"))
        return "\n".join(map(plain_text, render_frame(snapshot, view, 100, 40).lines))

    source = AgentSource(cast(Client, SlowClient()))
    screen = render()
    responds.set()
    assert "cpu  1% of 4 cores" in screen
    assert "✗ failing  md0 is degraded: 1 of 2 disks." in screen
    assert "Reboot     pending" in screen
    assert "By CPU" not in screen
    until(lambda: "By CPU     jellyfin (container) 3.4%, smbd 1.9%" in render())


def test_poller_keeps_the_last_data_through_errors_and_passes_a_crash_on(monkeypatch):
    monkeypatch.setattr(sources, "POLL_SECONDS", 0)
    source = Mock()
    source.overview.side_effect = [{"n": 1}, {"n": 2}, ClientError("gone"), ValueError("bug")]
    updates, may_continue = SimpleQueue(), SimpleQueue()
    poller = sources.Poller(source, {"n": 0}, lambda: (updates.put(None), may_continue.get()))

    def next_snapshot():
        may_continue.put(None)
        updates.get()
        return poller.latest

    updates.get()
    assert poller.latest == Snapshot({"n": 1})
    poller.follow(("web", 60))
    fresh = next_snapshot()
    assert fresh == Snapshot({"n": 2}, source.details.return_value)
    source.details.assert_called_once_with("web", 60)
    stale = next_snapshot()
    assert stale == replace(fresh, problem="gone", stale_seconds=stale.stale_seconds)
    with pytest.raises(ValueError, match="bug"):
        next_snapshot()
    may_continue.put(None)
