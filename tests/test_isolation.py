"""Agents that tests start do not inspect the containers, units and disks of the test machine."""

import os

import pytest

from priomon_node.settings.agent import load
from tests.support import agent_process
from tests.support.inspected_agent import start_inspecting_agent
from tests.support.waiting import until


def test_health_collectors_are_disabled_by_default():
    for environment in (os.environ, agent_process.UNCOMMON):
        settings, _ = load({"name": "a", "bind": "127.0.0.1:0"}, environment)
        assert settings.disable_health == ("all",)


@pytest.mark.verify
def test_inspecting_agent_ignores_an_inherited_docker_host(tmp_path, monkeypatch):
    monkeypatch.setitem(agent_process.UNCOMMON, "DOCKER_HOST", f"unix://{tmp_path}/outside.sock")
    agent = start_inspecting_agent(tmp_path / "root", "nas", is_quick=True)
    try:
        health = until(lambda: agent.nodes()["nas"]["health"])
    finally:
        agent.end()
    assert health["items"] == []  # an agent that tried the socket would list it as unreadable
