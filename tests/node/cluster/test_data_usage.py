"""Tests for counting traffic against the monthly data budget."""

from __future__ import annotations

import asyncio
import time
from pathlib import Path
from types import SimpleNamespace
from typing import Any, cast

import pytest

from priomon_core.data_budget import send_interval
from priomon_node.cluster.data_usage import FILE, DataUsage
from priomon_node.network.udp import size_on_wire
from priomon_node.runtime.logs import Log
from priomon_node.settings.values import format_megabytes
from priomon_node.state.directory import StateDirectory

MB, DAY = 1_000_000, 86_400
JUNE = time.mktime((2026, 6, 1, 0, 0, 0, 0, 0, -1))


class Agent:
    """A fake agent in a cluster of `nodes` machines that all have the same budget."""

    def __init__(self, budget: int, nodes: int = 20) -> None:
        self.interface_bytes = 0
        self.node = SimpleNamespace(strategy=SimpleNamespace(_core_throttle_factor=1))
        self.replica = SimpleNamespace(
            key=1,
            gateways=frozenset(),
            roster_size=nodes,
            metered=nodes,
            pace=lambda _: send_interval(budget, nodes, nodes) if budget else 0,
        )


class Scenario:
    """Runs of an agent that share the state directory `folder`."""

    def __init__(self, folder: Path, now: float, budget: int = 10 * MB, nodes: int = 20) -> None:
        self.now, self.reported = now, list[dict[str, Any]]()
        self.agent = Agent(budget, nodes)
        self.state = StateDirectory(folder, Log("text", "error"))
        self.spending = DataUsage(
            cast(Any, self.agent),
            budget,
            lambda _, **fields: self.reported.append(fields),
            lambda: self.now,
        )

    def live(self, seconds: float = 0, spends: int = 0) -> Scenario:
        """Start the agent, use some data over some time, and stop it cleanly."""

        async def begin() -> None:
            self.spending.restore(await self.state.read(FILE))
            self.now += seconds
            self.agent.interface_bytes += spends
            self.spending.update()
            await self.state.save([self.spending.saved_file])

        asyncio.run(begin())
        return self


def test_data_usage_includes_ethernet_ip_and_udp_headers() -> None:
    assert size_on_wire(bytes(100), "10.0.0.1") == 14 + 20 + 8 + 100
    assert size_on_wire(bytes(100), "fd00::1") == 14 + 40 + 8 + 100


def test_data_usage_survives_a_restart_and_resets_each_month(tmp_path: Path) -> None:
    assert Scenario(tmp_path, JUNE + DAY).live(DAY, 3 * MB).spending.spent_bytes == 3 * MB
    second = Scenario(tmp_path, JUNE + 3 * DAY).live(DAY, MB)
    assert second.spending.status() == {
        "spent_bytes": 4 * MB,
        "budget_bytes": 10 * MB,
        "smallest_bytes": None,
        "gateway": False,
    }
    second.now = JUNE + 30 * DAY + 1
    second.agent.interface_bytes += 7
    second.spending.update()
    assert second.spending.spent_bytes == 0
    second.agent.interface_bytes += 5
    assert second.spending.spent_bytes == 5


def test_clock_going_back_does_not_reset_data_usage(tmp_path: Path) -> None:
    Scenario(tmp_path, JUNE + DAY).live(DAY, 3 * MB)
    assert Scenario(tmp_path, 0.0).live().spending.spent_bytes == 3 * MB


@pytest.mark.parametrize("restarts", [False, True])
@pytest.mark.parametrize("wrong", [[200], [30], [-200], [-20_000, -200], [200, -200]])
def test_monthly_data_usage_is_restored_after_a_wrong_clock_is_corrected(
    tmp_path: Path, wrong: list[int], restarts: bool
) -> None:
    scenario = Scenario(tmp_path, JUNE).live(10 * DAY, 3 * MB)
    for days in wrong:
        scenario = Scenario(tmp_path, JUNE + (10 + days) * DAY).live(60, 1000)
    scenario = Scenario(tmp_path, JUNE + 11 * DAY).live() if restarts else scenario
    scenario.now = JUNE + 11 * DAY
    scenario.spending.update()
    assert (scenario.spending.spent_bytes, scenario.agent.node.strategy._core_throttle_factor) == (
        3 * MB + 1000 * len(wrong),
        1,
    )
    scenario.now = JUNE + 31 * DAY
    scenario.spending.update()
    assert scenario.spending.spent_bytes == 0


@pytest.mark.parametrize("ahead", [20, 40, 200])
def test_first_start_with_a_fast_clock_does_not_throttle(tmp_path: Path, ahead: int) -> None:
    Scenario(tmp_path, JUNE + ahead * DAY).live(60, 1000)
    scenario = Scenario(tmp_path, JUNE).live(10 * DAY, 3 * MB)
    assert scenario.agent.node.strategy._core_throttle_factor == 1
    for second in (-1, 1):
        scenario.now = JUNE + 30 * DAY + second
        scenario.spending.update()
    assert scenario.spending.spent_bytes == 0


@pytest.mark.parametrize(
    "text", ['{"month": 3}', '{"month": "soon", "since": 0, "spent_bytes": 5}']
)
def test_damaged_file_only_resets_the_data_usage_counter(tmp_path: Path, text: str) -> None:
    (tmp_path / "data.json").write_text(text)
    assert Scenario(tmp_path, JUNE).live(DAY, MB).spending.spent_bytes == MB


@pytest.mark.parametrize(
    ("days", "spent", "throttle_factor"),
    [(10, 3.2, 1), (10, 3.9, 2), (10, 4.5, 12), (29.5, 9.9, 12)],
)
def test_agent_is_throttled_before_its_budget_runs_out(
    tmp_path: Path, days: float, spent: float, throttle_factor: int
) -> None:
    scenario = Scenario(tmp_path, JUNE).live(days * DAY, round(spent * MB))
    assert scenario.agent.node.strategy._core_throttle_factor == throttle_factor


def test_too_small_budget_is_reported_once_with_a_suggestion(tmp_path: Path) -> None:
    scenario = Scenario(tmp_path, JUNE, budget=MB).live(60, 100)
    scenario.spending.update()
    (reported,) = scenario.reported
    smallest = scenario.spending.status()["smallest_bytes"]
    assert (
        reported["nodes"] == 20
        and f"--data {format_megabytes(smallest)}/month" in reported["advice"]
    )
    assert Scenario(tmp_path, JUNE, budget=smallest).live().reported == []


def test_gateway_with_a_budget_is_reported_each_time_that_it_becomes_one(tmp_path: Path) -> None:
    scenario = Scenario(tmp_path, JUNE, budget=500 * MB).live()
    for gateways in ({2}, {1}, {1}, set(), {1}):
        scenario.agent.replica.gateways = gateways
        scenario.spending.update()
        assert scenario.spending.status()["gateway"] == (1 in gateways)
    assert ["only way" in each["reason"] for each in scenario.reported] == [True, True]


def test_agent_without_a_budget_is_never_throttled(tmp_path: Path) -> None:
    scenario = Scenario(tmp_path, JUNE, budget=0).live(DAY, 500 * MB)
    assert scenario.spending.status() == {
        "spent_bytes": 500 * MB,
        "budget_bytes": None,
        "smallest_bytes": None,
        "gateway": False,
    }
    assert scenario.agent.node.strategy._core_throttle_factor == 1
