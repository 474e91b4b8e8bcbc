"""The brief log format, which prints each fact once as a short sentence."""

from __future__ import annotations

import io
import logging
import re
from collections.abc import Iterator

import pytest

from priomon_node.runtime.logs import Log


@pytest.fixture
def log() -> Iterator[tuple[Log, io.StringIO]]:
    """Return a log and its stream. Without an event loop, lines appear only when flushed."""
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


def test_simultaneous_events_are_grouped_into_one_line(log: tuple[Log, io.StringIO]) -> None:
    logger, stream = log
    for name in ("a", "b", "c", "d", "e"):
        logger.report("node joined", name=name)
    logger.info("members changed", known=6)
    assert lines(stream) == ["a, b, c and 2 more are up"]
    for name in ("a", "b"):
        logger.report("node died", name=name, rule="suspicion timed out")
        logger.report("alert fires", name=name, rule="down", text="is down")
    assert lines(stream) == ["a and b are down"]
    logger.report("alert is over", name="a", rule="down", text="is down")
    logger.report("node restarted", name="a")
    assert lines(stream) == ["a is up"]
    for name in ("a", "b"):
        logger.report(
            "alert fires",
            name=name,
            rule="down",
            reason="agent_dead",
            text=f"{name} answers, but PrioMon does not run there.",
        )
    assert lines(stream) == ["a and b answer, but PrioMon does not run there"]


def test_cut_off_agent_does_not_report_others_as_down(log: tuple[Log, io.StringIO]) -> None:
    logger, stream = log
    logger.report("node joined", name="a")
    logger.report("node died", name="a", rule="suspicion timed out")
    logger.report("nobody answers", peer="10.0.0.1:7946", likely="a firewall")
    logger.report("alert fires", name="me", rule="cut-off", text="me is cut off.")
    logger.report("problem is over", problem="nobody answers")
    logger.report("alert is over", name="me", rule="cut-off", text="me is cut off.")
    assert lines(stream) == ["a is up", "me is cut off.", "me is connected again"]


def test_brief_log_shows_network_and_disk_problems(log: tuple[Log, io.StringIO]) -> None:
    logger, stream = log
    logger.report("nobody answers", peer="10.0.0.1:7946", likely="a firewall\x1b[2J")
    logger.warning("state directory fails", folder="/x", reason="No space left on device")
    assert lines(stream) == [
        "nobody answers: 10.0.0.1:7946, a firewall?[2J",
        "state directory fails: /x, No space left on device",
    ]
