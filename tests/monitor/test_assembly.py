"""A real agent with a choice of features."""

import asyncio
from unittest.mock import AsyncMock

import pytest

from priomon_monitor.assembly import Monitor
from priomon_monitor.configuration.section import list_sections
from tests.node.test_run_in_process import Inside
from tests.support.app_client import call_app

PATHS = {"nodes", "happened", "alerts", "overview", "checks", "heartbeats", "accepted"}
ALERTING = {"nodes", "alerts", "overview"}


def examine(agent, look):
    """Start an agent, await `look(program)`, and stop the agent."""

    async def scenario():
        await agent.until_said("started")
        await look(agent.program)
        agent.program.stop.set()

    agent.run(scenario)


@pytest.mark.parametrize(
    ("features", "served"),
    [
        ([], {"nodes"}),
        (["history"], {"nodes", "happened"}),
        (["alerts", "health"], {*ALERTING, "accepted"}),
        (["alerts", "checks"], {*ALERTING, "checks"}),
        (["alerts", "heartbeats", "renaming"], ALERTING),  # the last two need checks
        (None, PATHS),
    ],
)
def test_agent_serves_the_chosen_features(monkeypatch, tmp_path, features, served):
    async def look(program):
        app = program.create_app()
        answers = {path: await call_app(app, "GET", f"/v1/{path}", parse=bytes) for path in PATHS}
        assert {path for path, (status, _) in answers.items() if status == 200} == served
        assert program.supervisor.status() == []

    examine(Inside(monkeypatch, features=features, state_dir=tmp_path), look)


def test_unknown_feature_is_refused():
    with pytest.raises(ValueError, match=r"found \['alert'\]"):
        asyncio.run(Monitor(program=None).start(["alert"]))


def test_agent_has_the_sections_that_the_command_line_knows(monkeypatch):
    async def look(program):
        sections = program.monitor.configuration.plan().sections.values()
        assert [type(section) for section in sections] == list_sections()

    examine(Inside(monkeypatch), look)


@pytest.mark.parametrize("phase", ["before_leaving", "on_close"])
def test_failure_during_shutdown_does_not_affect_other_features(monkeypatch, phase):
    agent, other = Inside(monkeypatch), AsyncMock()

    async def add_work(program):
        getattr(program.lifecycle, phase).extend([AsyncMock(side_effect=KeyError), other])

    examine(agent, add_work)
    other.assert_awaited_once()
    assert dict(agent.said)["a part of this agent failed"]["reason"] == "KeyError"
    assert agent.said[-1][0] == "stopped"
