"""The log for people at a terminal: short lines about machines, each fact once."""

from __future__ import annotations

import io
import logging
import re
from collections.abc import Iterator

import pytest

from priomon_node.logs import Log


@pytest.fixture
def log() -> Iterator[tuple[Log, io.StringIO]]:
    """A log whose lines wait until it is flushed, because no event loop runs."""
    root = logging.getLogger()
    handlers, level = root.handlers[:], root.level
    stream = io.StringIO()
    yield Log("brief", "info", stream), stream
    root.handlers, root.level = handlers, level


def lines(stream: io.StringIO) -> list[str]:
    for handler in logging.getLogger().handlers:
        handler.flush()
    found = re.findall(r"^  \d\d:\d\d  ● (.*)$", stream.getvalue(), re.MULTILINE)
    stream.seek(0)
    stream.truncate()
    return found


def test_machines_come_and_go_together(log: tuple[Log, io.StringIO]) -> None:
    told, stream = log
    for name in ("a", "b", "c", "d", "e"):
        told.report("node joined", name=name)
    told.info("members changed", known=6)
    assert lines(stream) == ["a, b, c and 2 more are up"]
    for name in ("a", "b"):
        told.report("node died", name=name, rule="suspicion timed out")
        told.report("alert fires", name=name, rule="down", text="is down")
    assert lines(stream) == ["a and b are down"]
    told.report("alert is over", name="a", rule="down", text="is down")
    told.report("node restarted", name="a")
    assert lines(stream) == ["a is up"]
    for name in ("a", "b"):
        told.report(
            "alert fires",
            name=name,
            rule="down",
            reason="agent_dead",
            text=f"{name} answers, but PrioMon does not run there.",
        )
    assert lines(stream) == ["a and b answer, but PrioMon does not run there"]


def test_an_agent_that_is_cut_off_does_not_accuse_others(log: tuple[Log, io.StringIO]) -> None:
    told, stream = log
    told.report("node joined", name="a")
    told.report("node died", name="a", rule="suspicion timed out")
    told.report("nobody answers", peer="10.0.0.1:7946", likely="a firewall")
    told.report("alert fires", name="me", rule="cut-off", text="me is cut off.")
    told.report("problem is over", problem="nobody answers")
    told.report("alert is over", name="me", rule="cut-off", text="me is cut off.")
    assert lines(stream) == ["a is up", "me is cut off.", "me is connected again"]


def test_what_keeps_a_newcomer_out_is_told(log: tuple[Log, io.StringIO]) -> None:
    told, stream = log
    told.report("nobody answers", peer="10.0.0.1:7946", likely="a firewall\x1b[2J")
    told.warning("state directory fails", folder="/x", reason="No space left on device")
    assert lines(stream) == [
        "nobody answers: 10.0.0.1:7946, a firewall?[2J",
        "state directory fails: /x, No space left on device",
    ]
