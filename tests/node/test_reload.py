"""Reading settings again: what changes at once, what waits for a restart, and mistakes that change
nothing.
"""

from __future__ import annotations

from dataclasses import replace
from types import SimpleNamespace
from typing import Any

import pytest

from priomon_core.identity import Address
from priomon_core.metrics import Metric
from priomon_node.network.keys import KeyringError
from priomon_node.run import Program, ReloadStep
from priomon_node.settings.agent import AgentSettings
from priomon_node.settings.metrics import CustomMetric
from priomon_node.settings.values import SettingsError


class Reloading(Program):
    """A program of which only the settings count that will be `given`; `taken` is what it took
    over, and `said` what it said.
    """

    reload_steps: list[ReloadStep] = []  # noqa: RUF012

    def __init__(self) -> None:
        self.given: Any = AgentSettings(
            name="a", metrics=(CustomMetric(Metric("queue", "jobs", 1.0), "file", ("queue",)),)
        )
        self.settings = self.latest_settings = self.given
        self.taken: list[Any] = []
        self.said: list[tuple[str, dict[str, Any]]] = []
        self.log: Any = SimpleNamespace(info=self._say, warning=self._say, error=self._say)
        self.service_manager: Any = SimpleNamespace(
            tell=lambda *states: self._say(states[0].partition("=")[0])
        )
        self.reload_steps = [
            ReloadStep(lambda new: self.taken.append(new.log_level), ("log_level",)),
            ReloadStep(lambda new: self.taken.append(new.seeds), ("seeds",)),
        ]

    def _read(self) -> AgentSettings:
        if isinstance(self.given, Exception):
            raise self.given
        return self.given  # type: ignore[no-any-return]

    def _say(self, kind: str, **fields: Any) -> None:
        self.said.append((kind, fields))


@pytest.fixture
def reloading() -> Reloading:
    return Reloading()


def test_what_can_change_changes_and_the_rest_is_named(reloading: Reloading) -> None:
    seeds, queue = (
        (Address("10.0.0.1", 7946),),
        CustomMetric(Metric("queue", "jobs", 1.0), "file", ("queue",)),
    )
    reloading.given = replace(
        reloading.given, log_level="debug", seeds=seeds, period=2.0, fanout=2, metrics=(queue,)
    )
    reloading.reload()
    assert reloading.taken == ["debug", seeds]
    assert reloading.said == [
        ("RELOADING", {}),
        ("settings wait for a restart", {"names": "period, fanout"}),
        ("reloaded", {}),
        ("READY", {}),
    ]


def test_a_mistake_in_the_settings_keeps_them_and_reads_other_files_all_the_same(
    reloading: Reloading,
) -> None:
    reloading.given = replace(reloading.given, log_level="debug")
    reloading.reload()
    reloading.taken.clear()
    reloading.said.clear()
    reloading.given = SettingsError(["agent.yaml:3: period: expected 0.02 to 3600 s, found 0"])
    reloading.reload()
    assert reloading.taken == ["debug", ()]
    assert [kind for kind, _ in reloading.said] == ["RELOADING", "not reloaded", "READY"]
    assert "agent.yaml:3: period" in reloading.said[1][1]["reason"]
    assert reloading.warnings() == [
        "Settings cannot be read again: agent.yaml:3: period: expected 0.02 to 3600 s, found 0."
    ]
    reloading.given = reloading.latest_settings
    reloading.reload()
    assert reloading.warnings() == []


def test_a_step_that_fails_holds_up_no_other(reloading: Reloading) -> None:
    def fail(settings: AgentSettings) -> None:
        raise KeyringError("cluster.key:1: expected a key")

    reloading.reload_steps.insert(0, ReloadStep(fail))
    reloading.reload()
    assert reloading.taken == ["info", ()]
    assert [fields["reason"] for kind, fields in reloading.said if kind == "not reloaded"] == [
        "cluster.key:1: expected a key"
    ]
