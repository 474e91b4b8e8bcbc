"""Reloading settings: live changes, changes that need a restart, and errors."""

from __future__ import annotations

from dataclasses import replace
from types import SimpleNamespace
from typing import Any

import pytest

from priomon_core.metrics import Metric
from priomon_core.state.identity import Address
from priomon_node.network.keys import KeyringError
from priomon_node.settings.agent import AgentSettings
from priomon_node.settings.metrics import CustomMetric
from priomon_node.settings.reloading import Reloader, ReloadStep
from priomon_node.settings.values import SettingsError


class Reloading:
    """Reloads `next_settings`, and records what was `applied` and `logged`."""

    def __init__(self) -> None:
        self.next_settings: Any = AgentSettings(
            name="a", metrics=(CustomMetric(Metric("queue", "jobs", 1.0), "file", ("queue",)),)
        )
        self.applied: list[Any] = []
        self.logged: list[tuple[str, dict[str, Any]]] = []
        log: Any = SimpleNamespace(info=self._record, warning=self._record, error=self._record)
        self.reloader = Reloader(
            self.next_settings,
            self._read_settings,
            log,
            lambda *states: self._record(states[0].partition("=")[0]),
        )
        self.reload_steps = [
            ReloadStep(lambda new: self.applied.append(new.log_level), ("log_level",)),
            ReloadStep(lambda new: self.applied.append(new.seeds), ("seeds",)),
        ]

    def reload(self) -> None:
        self.reloader.reload(self.reload_steps)

    def _read_settings(self) -> AgentSettings:
        if isinstance(self.next_settings, Exception):
            raise self.next_settings
        return self.next_settings  # type: ignore[no-any-return]

    def _record(self, kind: str, **fields: Any) -> None:
        self.logged.append((kind, fields))


@pytest.fixture
def reloading() -> Reloading:
    return Reloading()


def test_reload_applies_reloadable_settings_and_lists_those_that_need_a_restart(
    reloading: Reloading,
) -> None:
    seeds, queue = (
        (Address("10.0.0.1", 7946),),
        CustomMetric(Metric("queue", "jobs", 1.0), "file", ("queue",)),
    )
    reloading.next_settings = replace(
        reloading.next_settings,
        log_level="debug",
        seeds=seeds,
        period=2.0,
        fanout=2,
        metrics=(queue,),
    )
    reloading.reload()
    assert reloading.applied == ["debug", seeds]
    assert reloading.logged == [
        ("RELOADING", {}),
        ("settings wait for a restart", {"names": "period, fanout"}),
        ("reloaded", {}),
        ("READY", {}),
    ]


def test_invalid_settings_are_ignored_but_other_files_are_reloaded(
    reloading: Reloading,
) -> None:
    reloading.next_settings = replace(reloading.next_settings, log_level="debug")
    reloading.reload()
    reloading.applied.clear()
    reloading.logged.clear()
    reloading.next_settings = SettingsError(
        ["agent.yaml:3: period: expected 0.02 to 3600 s, found 0"]
    )
    reloading.reload()
    assert reloading.applied == ["debug", ()]
    assert [kind for kind, _ in reloading.logged] == ["RELOADING", "not reloaded", "READY"]
    assert "agent.yaml:3: period" in reloading.logged[1][1]["reason"]
    assert reloading.reloader.describe_problems() == [
        "The settings cannot be reloaded: agent.yaml:3: period: expected 0.02 to 3600 s, found 0."
    ]
    reloading.next_settings = reloading.reloader.latest
    reloading.reload()
    assert reloading.reloader.describe_problems() == []


def test_failing_reload_step_does_not_block_the_other_steps(reloading: Reloading) -> None:
    def fail(settings: AgentSettings) -> None:
        raise KeyringError("cluster.key:1: expected a key")

    reloading.reload_steps.insert(0, ReloadStep(fail))
    reloading.reload()
    assert reloading.applied == ["info", ()]
    assert [fields["reason"] for kind, fields in reloading.logged if kind == "not reloaded"] == [
        "cluster.key:1: expected a key"
    ]
