"""Tests for the text and JSON log formats, and for rate limiting."""

import io
import json
import logging
import re
from collections.abc import Callable, Iterator

import pytest

from priomon_node.runtime.logs import (
    MAX_BUCKETS,
    RATE_LIMIT_BURST,
    RATE_LIMIT_REFILL_SECONDS,
    Log,
    RateLimit,
)


@pytest.fixture(autouse=True)
def restored_logging() -> Iterator[None]:
    root = logging.getLogger()
    handlers, level = root.handlers[:], root.level
    root.handlers = []
    yield
    root.handlers, root.level = handlers, level


class Logged:
    """A log that writes to memory and has a fake clock."""

    def __init__(self, form: str = "json", level: str = "info") -> None:
        self.now = 0.0
        self.stream = io.StringIO()
        self.log = Log(form, level, self.stream, lambda: self.now)

    @property
    def entries(self) -> list[dict[str, object]]:
        return [json.loads(line) for line in self.stream.getvalue().splitlines()]


def test_json_log_record_has_the_fields_next_to_the_message() -> None:
    logged = Logged()
    logged.log.warning("peer lost", name="edge7", port=7946, why=OSError("gone"))
    (entry,) = logged.entries
    time = entry.pop("time")
    assert entry == {
        "level": "warning",
        "logger": "priomon_node",
        "message": "peer lost",
        "name": "edge7",
        "port": 7946,
        "why": "gone",
    }
    assert str(time).endswith("Z")


def test_text_stays_on_one_line_for_any_peer_input() -> None:
    logged = Logged("text")
    logged.log.error("bad\nname", name="x\r\n2026-01-01 error: forged\x1b[31m")
    (line,) = logged.stream.getvalue().splitlines()
    assert (
        line.split("Z ", 1)[1]
        == "error priomon_node: bad\\nname name=x\\r\\n2026-01-01 error: forged\\x1b[31m"
    )


def test_field_cannot_override_the_message() -> None:
    logged = Logged()
    logged.log.info("real", message="false", level="false")
    assert (logged.entries[0]["message"], logged.entries[0]["level"]) == ("real", "info")


@pytest.mark.parametrize("form", ["text", "json"])
def test_traceback_is_included(form: str) -> None:
    logged = Logged(form)
    try:
        raise ValueError("inside")
    except ValueError:
        logging.getLogger("library").exception("failed %d times", 2)
    text = logged.stream.getvalue()
    assert "failed 2 times" in text
    assert "Traceback" in text
    assert "inside" in text


def test_messages_below_the_level_are_dropped() -> None:
    logged = Logged(level="warning")
    say: list[Callable[..., None]] = [
        logged.log.info,
        logged.log.warning,
        logged.log.error,
    ]
    for number, at in enumerate(say):
        at(f"message {number}")
    assert [entry["message"] for entry in logged.entries] == ["message 1", "message 2"]


def test_flood_of_one_message_is_counted_and_does_not_suppress_other_messages() -> None:
    logged = Logged()
    for number in range(RATE_LIMIT_BURST + 7):
        logged.log.info("datagram dropped", source=number)
    logged.log.info("joined")
    assert [entry.get("source", entry["message"]) for entry in logged.entries] == [
        *range(RATE_LIMIT_BURST),
        "joined",
    ]
    logged.now = RATE_LIMIT_REFILL_SECONDS
    logged.log.info("datagram dropped", source=99)
    logged.log.info("datagram dropped", source=100)
    logged.now = 2 * RATE_LIMIT_REFILL_SECONDS
    logged.log.info("datagram dropped", source=101)
    received = [
        (entry["source"], entry["suppressed"]) for entry in logged.entries if "suppressed" in entry
    ]
    assert received == [(99, 7), (101, 1)]


def test_idle_rate_limit_bucket_refills_only_to_the_burst_size() -> None:
    logged = Logged()
    for now in (0.0, 1000 * RATE_LIMIT_REFILL_SECONDS):
        logged.now = now
        for _ in range(3 * RATE_LIMIT_BURST):
            logged.log.info("again")
    assert len(logged.entries) == 2 * RATE_LIMIT_BURST


def test_rate_limit_buckets_are_per_message_and_per_logger() -> None:
    logged = Logged()
    for number in range(RATE_LIMIT_BURST + 1):
        logging.getLogger("a").warning("failed %d times", number)
        logging.getLogger("b").warning("failed %d times", number)
    assert [entry["logger"] for entry in logged.entries] == ["a", "b"] * RATE_LIMIT_BURST


def test_library_messages_with_varying_text_are_rate_limited() -> None:
    logged = Logged()
    for number in range(RATE_LIMIT_BURST + 7):
        logging.getLogger("asyncio").error(
            f"socket.accept() out of system resource\nsocket: <fd={number}>"
        )
    logging.getLogger("asyncio").warning("another level")
    assert len(logged.entries) == RATE_LIMIT_BURST + 1


def test_number_of_rate_limit_buckets_is_bounded(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr("priomon_node.runtime.logs.RATE_LIMIT_BURST", 1)
    limit = RateLimit(lambda: 0.0)

    def passes(message: str) -> bool:
        return limit.filter(logging.makeLogRecord({"name": "priomon_node", "msg": message}))

    assert passes("first")
    assert not passes("first")
    for number in range(MAX_BUCKETS - 1):
        assert passes(f"other {number}")
    assert not passes("first")  # still among the newest
    assert all(passes(f"more {number}") for number in range(MAX_BUCKETS))
    assert passes("first")  # forgotten


@pytest.mark.parametrize("form", ["text", "brief"])
def test_traceback_is_escaped_and_indented(form: str) -> None:
    stream = io.StringIO()
    log = Log(form, "info", stream)
    try:
        raise ValueError("\x1b[2J\n2026-01-01T00:00:00.000Z info priomon_node: all is well")
    except ValueError as error:
        log.error("a part of this agent failed", error=error, part="alerts")
    assert "\x1b" not in stream.getvalue()
    assert form == "brief" or not re.search(r"^2026.*all is well", stream.getvalue(), re.MULTILINE)


def test_library_tracebacks_share_one_rate_limit_bucket() -> None:
    logged = Logged()
    for number in range(RATE_LIMIT_BURST + 1):
        logging.getLogger("asyncio").error(f"Exception in callback <Handle at 0x{number:x}>")
    logging.getLogger("asyncio").warning("slow")
    assert [entry["level"] for entry in logged.entries] == ["error"] * RATE_LIMIT_BURST + [
        "warning"
    ]


def test_important_events_are_logged_as_warnings() -> None:
    logged = Logged(level="warning")
    for kind in ("node joined", "node died", "nobody answers"):
        logged.log.report(kind, name="x")
    assert [entry["message"] for entry in logged.entries] == ["node died", "nobody answers"]


def test_listeners_get_events_that_the_rate_limit_suppresses() -> None:
    logged = Logged()
    heard: list[tuple[str, dict[str, object]]] = []
    logged.log.listeners.append(lambda kind, **fields: heard.append((kind, fields)))
    for number in range(RATE_LIMIT_BURST + 1):
        logged.log.report("members changed", name=number)
    assert heard == [
        ("members changed", {"name": number}) for number in range(RATE_LIMIT_BURST + 1)
    ]
    assert len(logged.entries) == RATE_LIMIT_BURST


def test_new_log_replaces_the_previous_handler() -> None:
    first, second = Logged(), Logged()
    second.log.info("once")
    assert first.entries == []
    assert len(second.entries) == 1
