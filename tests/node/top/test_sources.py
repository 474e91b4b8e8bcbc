"""The data that `priomon top` fetches from an agent."""

from __future__ import annotations

from collections.abc import Callable
from typing import Any, cast

from priomon_node.client import Client
from priomon_node.display.table import View
from priomon_node.display.text import plain_text
from priomon_node.top.screen import render_frame
from priomon_node.top.sources import AgentSource, Snapshot


class HistoryOnlyClient:
    """A client whose agent has a history, but no other details."""

    def request(self, method: str, path: str, field: str) -> dict[str, Any]:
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
    assert "max 97%" in line
