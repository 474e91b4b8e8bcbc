"""What an agent counts of its data budget, and what follows from that."""

from __future__ import annotations

import asyncio
import time
from pathlib import Path
from types import SimpleNamespace
from typing import Any, cast

import pytest

from priomon_core.data_budget import send_interval
from priomon_node.data_usage import FILE, DataUsage
from priomon_node.logs import Log
from priomon_node.network.udp import size_on_wire
from priomon_node.settings.values import format_megabytes
from priomon_node.state import StateDirectory

MB, DAY = 1_000_000, 86_400
JUNE = time.mktime((2026, 6, 1, 0, 0, 0, 0, 0, -1))


class Agent:
    """As much of an agent as spending looks at: one in a cluster of `nodes` that all have the same
    budget.
    """

    def __init__(self, budget: int, nodes: int = 20) -> None:
        self.interface_bytes = 0
        self.node = SimpleNamespace(strategy=SimpleNamespace(thrift=1))
        self.replica = SimpleNamespace(
            key=1,
            roster_size=nodes,
            metered=nodes,
            pace=lambda _: send_interval(budget, nodes, nodes) if budget else 0,
        )


class Story:
    """An agent that starts at a time, with what earlier ones have left in `folder`."""

    def __init__(self, folder: Path, now: float, budget: int = 10 * MB, nodes: int = 20) -> None:
        self.now, self.told = now, list[dict[str, Any]]()
        self.agent = Agent(budget, nodes)
        self.state = StateDirectory(folder, Log("text", "error"))
        self.spending = DataUsage(
            cast(Any, self.agent),
            budget,
            lambda _, **fields: self.told.append(fields),
            lambda: self.now,
        )

    def live(self, seconds: float = 0, spends: int = 0) -> Story:
        """Start, spend something in some time, and end in order."""

        async def begin() -> None:
            self.spending.restore(await self.state.read(FILE))
            self.now += seconds
            self.agent.interface_bytes += spends
            self.spending.update()
            await self.state.save([self.spending.saved_file])

        asyncio.run(begin())
        return self


def test_the_count_is_that_of_the_interface() -> None:
    assert size_on_wire(bytes(100), "10.0.0.1") == 14 + 20 + 8 + 100
    assert size_on_wire(bytes(100), "fd00::1") == 14 + 40 + 8 + 100


def test_a_restart_goes_on_counting_and_a_new_month_begins_at_nothing(tmp_path: Path) -> None:
    assert Story(tmp_path, JUNE + DAY).live(DAY, 3 * MB).spending.spent_bytes == 3 * MB
    second = Story(tmp_path, JUNE + 3 * DAY).live(DAY, MB)
    assert second.spending.status() == {
        "spent_bytes": 4 * MB,
        "budget_bytes": 10 * MB,
        "smallest_bytes": None,
    }
    second.now = JUNE + 30 * DAY + 1
    second.agent.interface_bytes += 7
    second.spending.update()
    assert second.spending.spent_bytes == 0
    second.agent.interface_bytes += 5
    assert second.spending.spent_bytes == 5


def test_a_clock_that_goes_back_begins_no_month(tmp_path: Path) -> None:
    Story(tmp_path, JUNE + DAY).live(DAY, 3 * MB)
    assert Story(tmp_path, 0.0).live().spending.spent_bytes == 3 * MB


@pytest.mark.parametrize("restarts", [False, True])
@pytest.mark.parametrize("wrong", [[200], [30], [-200], [-20_000, -200], [200, -200]])
def test_the_month_goes_on_once_a_wrong_clock_is_right(
    tmp_path: Path, wrong: list[int], restarts: bool
) -> None:
    story = Story(tmp_path, JUNE).live(10 * DAY, 3 * MB)
    for days in wrong:
        story = Story(tmp_path, JUNE + (10 + days) * DAY).live(60, 1000)
    story = Story(tmp_path, JUNE + 11 * DAY).live() if restarts else story
    story.now = JUNE + 11 * DAY
    story.spending.update()
    assert (story.spending.spent_bytes, story.agent.node.strategy.throttle_factor) == (
        3 * MB + 1000 * len(wrong),
        1,
    )
    story.now = JUNE + 31 * DAY
    story.spending.update()
    assert story.spending.spent_bytes == 0


@pytest.mark.parametrize("ahead", [20, 40, 200])
def test_a_first_start_with_the_clock_ahead_slows_nothing_down(tmp_path: Path, ahead: int) -> None:
    Story(tmp_path, JUNE + ahead * DAY).live(60, 1000)
    story = Story(tmp_path, JUNE).live(10 * DAY, 3 * MB)
    assert story.agent.node.strategy.throttle_factor == 1
    for second in (-1, 1):
        story.now = JUNE + 30 * DAY + second
        story.spending.update()
    assert story.spending.spent_bytes == 0


@pytest.mark.parametrize(
    "text", ['{"month": 3}', '{"month": "soon", "since": 0, "spent_bytes": 5}']
)
def test_a_spoilt_file_costs_only_the_count(tmp_path: Path, text: str) -> None:
    (tmp_path / "data.json").write_text(text)
    assert Story(tmp_path, JUNE).live(DAY, MB).spending.spent_bytes == MB


@pytest.mark.parametrize(
    ("days", "spent", "thrift"), [(10, 3.2, 1), (10, 3.9, 2), (10, 4.5, 12), (29.5, 9.9, 12)]
)
def test_an_agent_slows_down_before_its_budget_is_spent(
    tmp_path: Path, days: float, spent: float, thrift: int
) -> None:
    story = Story(tmp_path, JUNE).live(days * DAY, round(spent * MB))
    assert story.agent.node.strategy.throttle_factor == thrift


def test_a_budget_that_is_too_small_is_named_once_with_one_that_is_not(tmp_path: Path) -> None:
    story = Story(tmp_path, JUNE, budget=MB).live(60, 100)
    story.spending.update()
    (told,) = story.told
    smallest = story.spending.status()["smallest_bytes"]
    assert told["nodes"] == 20 and f"--data {format_megabytes(smallest)}/month" in told["advice"]
    assert Story(tmp_path, JUNE, budget=smallest).live().told == []


def test_without_a_budget_it_only_counts(tmp_path: Path) -> None:
    story = Story(tmp_path, JUNE, budget=0).live(DAY, 500 * MB)
    assert story.spending.status() == {
        "spent_bytes": 500 * MB,
        "budget_bytes": None,
        "smallest_bytes": None,
    }
    assert story.agent.node.strategy.throttle_factor == 1
