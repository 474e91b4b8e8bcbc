"""Tests for counting traffic against the monthly data budget."""

from __future__ import annotations

import asyncio
import time
from pathlib import Path
from types import SimpleNamespace
from typing import Any, cast
from unittest.mock import Mock

import pytest

from priomon_core.budget.account import Account
from priomon_core.budget.data_budget import send_interval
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
        self.now_ns = lambda: 0
        self.replica = SimpleNamespace(
            key=1,
            gateways=frozenset(),
            roster_size=nodes,
            metered=nodes,
            versions=[],
            levels={},
            pace=None,
            values=SimpleNamespace(identity=None),
            base_pace=lambda _: send_interval(budget, nodes, nodes) if budget else 0,
        )
        account = Account(self.replica, None, SimpleNamespace(peer_of={}.get), list, 0)
        self.node = SimpleNamespace(
            account=account, replica=self.replica, stores=Mock(), detection=None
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
        "saving": "Most was used before the agent's last start.",
    }
    second.now = JUNE + 30 * DAY + 1
    second.agent.interface_bytes += 7
    second.spending.update()
    assert second.spending.spent_bytes == 0
    second.agent.interface_bytes += 5
    assert second.spending.spent_bytes == 5


def test_clock_going_back_neither_resets_data_usage_nor_starts_saving(tmp_path: Path) -> None:
    Scenario(tmp_path, JUNE).live(10 * DAY, 3 * MB)
    booted = Scenario(tmp_path, DAY).live()
    assert (booted.spending.spent_bytes, booted.spending.saving) == (3 * MB, None)
    assert Scenario(tmp_path, DAY).live(60, MB).spending.saving


def test_boot_in_1970_late_in_the_month_starts_no_saving(tmp_path: Path) -> None:
    assert not Scenario(tmp_path, JUNE).live(28 * DAY, 8 * MB).spending.saving
    assert not Scenario(tmp_path, DAY).live().spending.saving


@pytest.mark.parametrize("restarts", [False, True])
def test_bytes_from_before_the_budget_was_set_are_no_debt(tmp_path: Path, restarts: bool) -> None:
    scenario = Scenario(tmp_path, JUNE, budget=0).live(DAY, 30 * MB)
    if restarts:
        scenario = Scenario(tmp_path, JUNE + DAY).live()
    scenario.spending.set_budget(10 * MB)
    scenario.spending.update()
    assert (scenario.spending.spent_bytes, scenario.spending.saving) == (0, None)
    scenario.agent.interface_bytes += 170_000
    scenario.spending.update()
    assert scenario.spending.saving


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
    assert (scenario.spending.spent_bytes, scenario.spending.saving) == (
        3 * MB + 1000 * len(wrong),
        None,
    )
    scenario.now = JUNE + 31 * DAY
    scenario.spending.update()
    assert scenario.spending.spent_bytes == 0


@pytest.mark.parametrize("ahead", [20, 40, 200])
def test_first_start_with_a_fast_clock_does_not_save(tmp_path: Path, ahead: int) -> None:
    Scenario(tmp_path, JUNE + ahead * DAY).live(60, 1000)
    scenario = Scenario(tmp_path, JUNE).live(10 * DAY, 3 * MB)
    assert scenario.spending.saving is None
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
    ("days", "spent", "level"),
    [(0, 0.15, 0), (0, 0.17, 1), (10, 3.38, 0), (10, 3.46, 2), (10, 3.6, 7), (29.99, 9.99, 7)],
)
def test_agent_saves_once_half_of_the_reserve_is_gone(
    tmp_path: Path, days: float, spent: float, level: int
) -> None:
    scenario = Scenario(tmp_path, JUNE).live(days * DAY, round(spent * MB))
    assert scenario.agent.node.account.level == level
    restarted = Scenario(tmp_path, JUNE + days * DAY).live()
    assert restarted.agent.node.account.level == level
    assert bool(restarted.spending.saving) == bool(level)


def test_saving_ends_when_the_reserve_recovers_or_the_budget_is_removed(tmp_path: Path) -> None:
    scenario = Scenario(tmp_path, JUNE).live(0, 170_000)
    for hours, saves in ((3, True), (8, False)):
        scenario.now = JUNE + hours * 3600
        scenario.spending.update()
        assert bool(scenario.spending.saving) == saves
    scenario.agent.interface_bytes += MB
    scenario.spending.update()
    assert len(scenario.reported) == 2
    scenario.spending.set_budget(0)
    scenario.spending.update()
    assert (scenario.spending.saving, scenario.agent.node.account.level) == (None, 0)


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


def test_gateway_is_reported_only_once_it_overspends(tmp_path: Path) -> None:
    scenario = Scenario(tmp_path, JUNE, budget=500 * MB)
    scenario.agent.replica.gateways = {1}
    assert scenario.live().spending.status()["gateway"] and not scenario.reported
    scenario.agent.interface_bytes += 10 * MB
    scenario.spending.update()
    assert [each["reason"] for each in scenario.reported] == [
        "The largest part went to relaying. It is the only path between some machines."
    ]


def test_agent_without_a_budget_never_saves(tmp_path: Path) -> None:
    scenario = Scenario(tmp_path, JUNE, budget=0).live(DAY, 500 * MB)
    assert scenario.spending.status() == {
        "spent_bytes": 500 * MB,
        "budget_bytes": None,
        "smallest_bytes": None,
        "gateway": False,
        "saving": None,
    }
    assert scenario.spending.saving is None
