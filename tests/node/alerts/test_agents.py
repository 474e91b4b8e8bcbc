"""Three real agents, one of which is killed: people hear of it once, and once that it is back."""

from __future__ import annotations

from typing import Any

import pytest

from tests.node import test_run
from tests.until import until

start = test_run.start  # a fixture


@pytest.mark.verify  # an alert counts as over after a minute
def test_a_killed_agent_costs_one_message_and_its_return_another(start: test_run.Start, hook: str, heard: list[Any]) -> None:
    usual = ("--period", "0.5", "--notify", f"http://{hook}/")
    first = start("first", *usual)
    seeds = ("--seeds", first.address)
    others = [start(name, *usual, *seeds) for name in ("second", "third")]
    first.complete("first", "second", "third")
    until(lambda: first.get("/v1/status")["uptime_seconds"] > 12)  # until then it does not know what people were told
    others[1].process.kill()
    until(lambda: heard)
    start("third", *usual, *seeds)
    until(lambda: len(heard) > 1)
    titles = [message["title"] for _, _, message in heard]
    assert titles[0] == "third answers, but PrioMon does not run there"
    assert titles[1].startswith("Resolved: third is back after")
    assert len(titles) == 2
