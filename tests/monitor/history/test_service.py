"""Tests an agent's history: queries, the timeline, and recovery from disk failures."""

from __future__ import annotations

import asyncio
import resource
import shutil
import threading
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from dataclasses import replace
from pathlib import Path
from types import SimpleNamespace
from typing import Any
from unittest.mock import patch

import pytest

from priomon_core.cluster.renames import Rename, record_rename
from priomon_core.config import SECOND
from priomon_core.metrics import BUILT_IN
from priomon_core.state.identity import Address, Identity
from priomon_monitor.checks.recording import METRICS as CHECK_METRICS
from priomon_monitor.checks.recording import CheckRecorder
from priomon_monitor.checks.uptime import UptimeLog
from priomon_monitor.checks.views import check_view
from priomon_monitor.history.archive import Archive, RepairedError
from priomon_monitor.history.blocks import (
    EXACT,
    TICKS_PER_SECOND,
    Block,
    HistoryEvent,
    TrackWriter,
    encode_metrics,
    read_segments,
)
from priomon_monitor.history.service import DISK_TIMEOUT_SECONDS, History
from priomon_monitor.history.timeline import (
    MAX_TEXT_LENGTH,
    build_timeline,
    remove_duplicates,
    subject_key,
)
from priomon_node.state.last_run import LastRun, LastRunFile
from tests.support.app_client import get
from tests.support.fake_agent import fake_app, fake_program

START = 300 * 5_000_000
OTHER = Identity("b", 1, Address("10.0.0.2", 7946))


class Harness:
    """The history of a fake agent that knows the node b. `log` collects log messages."""

    def __init__(self, new: Callable[..., Any], folder: Path) -> None:
        self.agent = new()
        self._new = new
        self.folder = folder
        self.clock_behind = 0  # the wall clock is behind by this many seconds
        self.log: list[tuple[str, Any]] = []
        self.restart()

    def restart(self) -> None:
        """Start a new agent with the same state directory, at the current time."""
        before, self.agent = self.agent, self._new()
        self.agent.now = before.now

        def say(kind: str, **fields: Any) -> None:
            self.log.append((kind, fields.get("reason")))

        log: Any = SimpleNamespace(info=say, warning=say, listeners=[])
        self.history = History(
            self.folder, 10, log, lambda: (START - self.clock_behind) * SECOND + self.agent.now
        )
        self.history.start(self.agent)
        (self.report,) = log.listeners

    def publish(self, level: int) -> None:
        self.agent.add_node(OTHER, self.agent.now // SECOND + 1, ((0, level),))

    def wait(self, seconds: int) -> None:
        self.agent.now += seconds * SECOND

    def close(self) -> None:
        asyncio.run(self.history.close())

    def cpu(self, since: int, until: int, points: int) -> list[float | None]:
        answer = asyncio.run(self.history.query_node("b", START + since, START + until, points))
        found: list[float | None] = answer["metrics"]["cpu"]["mean"]
        return found


@pytest.fixture
def harness(still_agent: Callable[..., Any], tmp_path: Path) -> Harness:
    return Harness(still_agent, tmp_path / "state")


@contextmanager
def full_disk() -> Iterator[None]:
    """Make every write that would grow a file fail."""
    before = resource.getrlimit(resource.RLIMIT_FSIZE)
    resource.setrlimit(resource.RLIMIT_FSIZE, (0, before[1]))
    try:
        yield
    finally:
        resource.setrlimit(resource.RLIMIT_FSIZE, before)


def test_history_follows_a_renamed_machine(harness: Harness) -> None:
    harness.publish(100)
    harness.wait(100)
    expected = harness.cpu(0, 100, 2)
    config = harness.agent.node.stores.config
    record_rename(config, Rename("b", "c", START + 100), harness.agent.now)
    for _ in ("in memory", "on disk"):
        answer = asyncio.run(harness.history.query_node("c", START, START + 100, 2))
        assert answer["metrics"]["cpu"]["mean"] == expected != [None, None]
        assert asyncio.run(harness.history.series("c", "cpu", START, START + 100))
        assert not asyncio.run(harness.history.series("b", "cpu", START, START + 100))
        harness.wait(300)
        asyncio.run(harness.history.write())
    harness.close()


def test_query_combines_saved_and_unsaved_values(harness: Harness) -> None:
    harness.publish(100)
    harness.wait(150)
    harness.close()
    harness.restart()
    harness.wait(75)
    harness.publish(20)
    assert harness.cpu(0, 300, 4) == [50, 50, None, 10]
    series = asyncio.run(harness.history.series("b", "cpu", START + 30, START + 300))
    assert series == [(START + 30, 50), (START + 225, 10)]


def test_history_sent_to_a_peer_includes_unsaved_blocks(harness: Harness) -> None:
    harness.publish(100)
    harness.wait(50)
    harness.close()
    harness.restart()
    harness.wait(50)
    harness.publish(20)
    harness.wait(100)
    span = asyncio.run(harness.history.span(EXACT, START + 300))
    assert span is not None
    known = [
        segment
        for block in span.blocks
        if block.node == "b"
        for segment in read_segments(block)["cpu"]
    ]
    assert [(begin - START, end - START, mean) for begin, end, _, mean, _ in known] == [
        (0, 50, 50),
        (100, 200, 10),
    ]
    assert asyncio.run(harness.history.span(EXACT, START)) is None
    assert harness.cpu(0, 300, 3) == [50, 10, 10]  # the export did not end the open track


@pytest.mark.parametrize("offline", [5, 600])
@pytest.mark.parametrize(
    ("at_start", "at_meeting", "up"),
    [
        (0, 0, ["me", "younger"]),
        (50_000, 0, ["me", "younger"]),
        (-50_000, 0, ["me", "younger"]),
        (50_000, 50_000, ["me"]),
    ],
)
def test_join_event_is_recorded_only_for_machines_that_started_after_this_agent(
    harness: Harness, offline: int, at_start: int, at_meeting: int, up: list[str]
) -> None:
    """The agent first contacts its peers `offline` seconds after it starts.

    Its clock is `at_start` seconds slow at startup, and `at_meeting` seconds slow at first contact.
    """
    harness.clock_behind = at_start
    harness.restart()
    harness.agent.identity = replace(harness.agent.identity, generation=(START - at_start) * 1000)
    harness.wait(offline)
    harness.clock_behind = at_meeting
    for name, started in (("older", START - 3600), ("younger", START + 2)):
        harness.agent.add_node(replace(OTHER, name=name, generation=started * 1000), 1, ())
        harness.report("node joined", name=name)
    assert [
        name
        for event in asyncio.run(harness.history.events(0, 2 * START))["events"]
        for name in event["nodes"]
    ] == up


def test_node_events_are_recorded_from_the_agents_reports(harness: Harness) -> None:
    harness.report("node joined", name="b")  # b was already running, so this is not recorded
    harness.wait(100)
    harness.publish(100)
    harness.report("node suspected", name="b", accuser="me", rule="no answer")
    harness.report("node died", name="b", rule="no answer")
    harness.report("alert fires", name="b", rule="down", text="b is down", summary="only a part")
    harness.wait(20)
    harness.report("node refuted", name="b", was_dead=True, incarnation=2)
    harness.report("alert is over", name="b", rule="down", text="b is down")
    harness.report("alert is over", name="b", rule="disk_full", text="the disk of b is full")
    harness.close()
    answer = asyncio.run(harness.history.query_node("b", START, START + 200, 2))
    assert answer["events"] == [
        {"unix_seconds": START + 100, "kind": "died", "text": "b is down"},
        {"unix_seconds": START + 120, "kind": "alert", "text": "resolved: the disk of b is full"},
        {"unix_seconds": START + 120, "kind": "returned", "text": "is up"},
    ]
    assert answer["metrics"]["cpu"]["mean"] == [None, None]  # it died at once
    own_events = asyncio.run(harness.history.query_node("me", START, START + 200, 2))["events"]
    assert [event["kind"] for event in own_events] == ["started", "left"]


@pytest.mark.parametrize(
    ("stored", "text"),
    [
        ("b uses 96 % of its disk.", "uses 96 % of its disk."),
        ("over: b uses 96 % of its disk.", "over: uses 96 % of its disk."),
        ("cpu of b is 99 %. Its limit is 90 %.", "cpu is 99 %. Its limit is 90 %."),
        ("blog fails, as b finds.", "blog fails."),
    ],
)
def test_timeline_removes_the_machine_name_from_texts_of_older_releases(stored, text):
    (event,) = build_timeline([HistoryEvent(START, "b", "alert", stored)])
    assert (event["nodes"], event["text"]) == (["b"], text)


def timeline(*steps: tuple[int, str, str]) -> list[tuple[list[str], str]]:
    entries = build_timeline(HistoryEvent(START + at, node, kind, kind) for at, node, kind in steps)
    return [(entry["nodes"], entry["text"]) for entry in entries]


def test_rolling_restart_is_one_timeline_entry() -> None:
    steps = [
        (0, "a", "left"),
        (3, "a", "started"),
        (20, "b", "left"),
        (23, "b", "restarted"),
        (40, "c", "left"),
        (43, "c", "started"),
    ]
    assert timeline(*steps) == [(["a", "b", "c"], "restarted")]
    assert timeline((0, "a", "interrupted"), (50, "a", "started")) == [
        (["a"], "restarted after a crash or power cut")
    ]


def test_crash_is_dated_by_the_peers_that_saw_the_machine_die() -> None:
    steps = [(0, "a", "started"), (1, "a", "interrupted"), (28, "a", "died"), (50, "a", "started")]
    texts = [text for _, text in timeline(*steps)]
    assert texts == ["started", "died", "restarted after a crash or power cut"]
    steps = [(0, "a", "interrupted"), (9, "a", "started"), (28, "a", "died")]
    assert [text for _, text in timeline(*steps)] == texts[:0:-1]


def test_records_of_a_check_that_differ_only_in_a_figure_are_one_event() -> None:
    texts = ["it last ran 36 s ago", "it last ran 45 s ago", "no longer late"]
    events = [HistoryEvent(START + at, "heartbeat:a", "check", texts[at]) for at in range(3)]
    assert [entry["text"] for entry in build_timeline(events)] == texts[::2]


def test_timeline_lists_a_long_absence_as_separate_ordered_events_instead_of_a_restart() -> None:
    steps = [
        (0, "b", "left"),
        (990, "a", "started"),
        (1000, "b", "started"),
        (1005, "c", "died"),
        (1010, "c", "started"),
    ]
    assert timeline(*steps) == [
        (["b"], "left"),
        (["a", "b"], "are up"),
        (["c"], "died"),
        (["c"], "started"),
    ]


@pytest.mark.parametrize(
    ("peer_started", "peer_values_until", "expected"),
    [
        (175, None, [(["b", "me"], "were all off for about 50 s")]),  # a power cut
        # B kept running.
        (-1000, None, [(["me"], "restarted after a crash or power cut"), (["b"], "is up")]),
        # B restarted later.
        (175, 172, [(["me"], "restarted after a crash or power cut"), (["b"], "is up")]),
    ],
)
def test_outage_is_reported_only_if_no_machine_was_running(
    harness: Harness,
    monkeypatch: pytest.MonkeyPatch,
    peer_started: int,
    peer_values_until: int | None,
    expected: Any,
) -> None:
    monkeypatch.setattr(
        "priomon_monitor.history.service.live_peers",
        lambda _: [replace(OTHER, generation=(START + peer_started) * 1000)],
    )
    harness.wait(120)
    asyncio.run(harness.history.write())
    harness.history._archive.close()  # the power fails
    monkeypatch.setattr("priomon_monitor.history.service.read_boot_id", lambda: "the next boot")
    harness.wait(50)
    harness.restart()
    harness.agent.started_ns = harness.agent.now
    track = TrackWriter(len(BUILT_IN))
    if peer_values_until is not None:
        track.put(0, 0, 10)
        track.end(peer_values_until * TICKS_PER_SECOND)

    async def fill_gap() -> Any:
        await harness.history.open_gap(START)
        blocks = [Block(EXACT, START, "b", encode_metrics(BUILT_IN), bytes(track.data))]
        await harness.history.add(blocks, [HistoryEvent(START + 175, "b", "started", "is up")])
        await harness.history.record_outage()
        return await harness.history.events(START + 1, START + 300)

    assert [
        (entry["nodes"], entry["text"]) for entry in asyncio.run(fill_gap())["events"]
    ] == expected


def test_events_older_than_a_minute_survive_a_crash(harness: Harness) -> None:
    harness.report("node left", name="b")
    harness.wait(60)
    asyncio.run(harness.history.write())
    harness.history._archive.close()
    harness.restart()
    assert [
        event["kind"]
        for event in asyncio.run(harness.history.query_node("b", START, START + 60, 1))["events"]
    ] == ["left"]


def test_unfilled_history_gap_is_remembered_across_a_restart(harness: Harness) -> None:
    asyncio.run(harness.history.open_gap(START - 5000))
    harness.close()
    harness.restart()
    asyncio.run(harness.history.open_gap(START))
    assert harness.history.missing_since == START - 5000


def test_simultaneous_alerts_are_each_stored_with_a_truncated_summary(
    harness: Harness,
) -> None:
    for summary in ("/a is full", "/b is full", "x\n" * 200):
        harness.report(
            "alert fires", name="b", rule="disk_full", text="any wording", summary=summary
        )
    harness.close()
    texts = [
        event["text"]
        for event in asyncio.run(harness.history.query_node("b", START, START + 10, 1))["events"]
    ]
    assert texts == ["/a is full", "/b is full", ("x " * 200)[: MAX_TEXT_LENGTH - 1] + "…"]


def test_events_and_blocks_that_arrive_during_a_write_are_saved_by_the_next_write(
    harness: Harness, monkeypatch: pytest.MonkeyPatch
) -> None:
    writing, disk_continues, save = threading.Event(), threading.Event(), Archive.save

    def slow_save(*arguments: Any) -> None:
        writing.set()
        disk_continues.wait()
        save(*arguments)

    async def report_during_write() -> None:
        write = asyncio.ensure_future(harness.history.write())
        await asyncio.to_thread(writing.wait)
        harness.report("alert fires", name="b", rule="disk_full", text="during the write")
        harness.publish(20)
        harness.wait(300)
        harness.publish(20)  # finishes another block
        disk_continues.set()
        await write

    monkeypatch.setattr(Archive, "save", slow_save)
    harness.publish(100)
    harness.wait(300)
    asyncio.run(report_during_write())
    harness.close()
    harness.restart()
    assert [
        event["text"]
        for event in asyncio.run(harness.history.query_node("b", START, START + 600, 1))["events"]
    ] == ["during the write"]
    assert harness.cpu(0, 600, 2) == [50, 10]


def test_disk_error_is_cleared_by_the_next_successful_write_even_without_a_finished_block(
    harness: Harness,
) -> None:
    with full_disk():
        asyncio.run(harness.history.write())
        asyncio.run(harness.history.write())
        assert [*harness.history.describe_problems()]
    asyncio.run(harness.history.write())
    assert not [*harness.history.describe_problems()]


def test_events_before_a_clock_correction_get_the_correct_time(harness: Harness) -> None:
    harness.clock_behind = 50_000
    harness.restart()
    harness.wait(10)
    harness.report("node left", name="b")
    harness.publish(100)
    harness.wait(10)
    harness.clock_behind = 0
    harness.wait(10)
    harness.publish(200)
    assert [
        event["unix_seconds"]
        for event in asyncio.run(harness.history.events(0, 2 * START))["events"]
    ] == [START, START + 10]
    assert harness.cpu(0, 40, 4) == [None, 50, 50, 100]


def test_event_that_a_peer_also_recorded_is_listed_once(harness: Harness) -> None:
    harness.wait(100)
    harness.report("node left", name="b")
    harness.wait(60)
    harness.report("node restarted", name="b")
    theirs = [
        HistoryEvent(START + at, "b", kind, kind)
        for at, kind in ((101, "left"), (159, "started"), (170, "left"))
    ]
    assert asyncio.run(harness.history.add([], theirs))
    harness.close()
    events = asyncio.run(harness.history.query_node("b", START, START + 200, 2))["events"]
    assert [(event["unix_seconds"] - START, event["kind"]) for event in events] == [
        (100, "left"),
        (159, "started"),
        (170, "left"),
    ]


def test_repeated_crash_is_not_treated_as_a_duplicate() -> None:
    crashes = [HistoryEvent(START + at, "b", "died", "b is down") for at in (0, 20, 600, 620)]
    assert [event.at - START for event in remove_duplicates(crashes)] == [0, 600]


def test_different_start_events_for_one_restart_are_listed_once() -> None:
    events = [
        HistoryEvent(START + at, "b", kind, "is up")
        for at, kind in ((0, "restarted"), (1, "returned"), (50, "died"), (100, "returned"))
    ]
    assert [event.at - START for event in remove_duplicates(events)] == [0, 50, 100]


def test_cut_off_agent_records_its_own_alert_and_no_deaths(harness: Harness) -> None:
    harness.publish(100)
    harness.report("node died", name="b", rule="no answer")
    harness.report("alert fires", name="me", rule="cut-off", text="me is cut off.")
    harness.wait(20)
    harness.report("node refuted", name="b", was_dead=True, incarnation=2)
    harness.report("alert is over", name="me", rule="cut-off", text="me is cut off.")
    harness.close()
    b, me = (
        asyncio.run(harness.history.query_node(node, START, START + 200, 2))["events"]
        for node in ("b", "me")
    )
    assert b == []
    assert [event["text"] for event in me if event["kind"] == "alert"] == [
        "me is cut off.",
        "me is connected again",
    ]


@pytest.mark.parametrize(("hours", "kept"), [(0.5, [50]), (2, [None])])
def test_unsaved_history_is_buffered_for_up_to_an_hour_while_the_disk_is_full(
    harness: Harness, hours: float, kept: list[float | None]
) -> None:
    harness.publish(100)
    harness.wait(300)
    with full_disk():
        harness.close()
        assert harness.cpu(0, 300, 1) == [50]
        harness.wait(round(hours * 3600))
        harness.close()
    harness.close()
    assert harness.log == [("history fails", "disk I/O error"), ("history works again", None)]
    harness.restart()
    harness.publish(20)
    assert harness.cpu(0, 300, 1) == kept


def test_state_directory_in_use_by_another_agent_is_reported_immediately(
    harness: Harness, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr("priomon_monitor.history.archive.LOCK_TIMEOUT_SECONDS", 0.01)
    asyncio.run(harness.history.write())
    other = History(harness.folder, 10, harness.history._log, harness.history._clock)
    other.start(harness.agent)
    asyncio.run(other.write())
    assert not [*harness.history.describe_problems()]
    (text,) = other.describe_problems()
    assert text.startswith("The history is failing: database is locked")
    assert text.endswith("Another agent is using the file; give each agent its own --state-dir.")


def test_repair_of_a_deleted_folder_is_reported_for_ten_minutes(harness: Harness) -> None:
    harness.publish(100)
    harness.wait(300)
    asyncio.run(harness.history.write())
    shutil.rmtree(harness.folder)
    asyncio.run(harness.history.write())
    (text,) = harness.history.describe_problems()
    assert text.startswith("The history was repaired: the file was deleted or replaced")
    assert harness.history.status()["problem"] is not None
    assert len(asyncio.run(harness.history.query_node("me", START, START + 1, 1))["events"]) == 1
    for minutes, expected_count in ((5, 1), (10, 0)):
        harness.wait(60 * minutes)
        harness.publish(minutes)
        harness.close()
        assert len([*harness.history.describe_problems()]) == expected_count
    assert [kind for kind, _ in harness.log] == ["history fails", "history works again"]


def test_query_returns_unsaved_values_when_the_disk_hangs(
    harness: Harness, virtual_loop: Any, monkeypatch: pytest.MonkeyPatch
) -> None:
    disk_continues = threading.Event()
    monkeypatch.setattr(Archive, "read", lambda *_: disk_continues.wait())
    harness.publish(100)

    async def ask() -> None:
        for _ in range(2):
            answer = await harness.history.query_node("b", START, START + 10, 1)
            assert answer["metrics"]["cpu"]["mean"] == [50]
        assert virtual_loop.now == DISK_TIMEOUT_SECONDS

    virtual_loop.run_until_complete(ask())
    assert [kind for kind, _ in harness.log] == ["history fails", "history fails"]
    assert harness.log[0][1] == f"the disk did not respond within {DISK_TIMEOUT_SECONDS:g} s"
    assert "[Errno 16]" in harness.log[1][1]
    disk_continues.set()


def test_slow_repair_is_reported_when_it_finishes(
    harness: Harness, virtual_loop: Any, monkeypatch: pytest.MonkeyPatch
) -> None:
    disk_continues, repaired, first_call = threading.Event(), threading.Event(), iter([True])

    def slow_check(_: Archive) -> None:
        if next(first_call, False):
            disk_continues.wait()
            raise RepairedError("it was damaged", "it is history.db.damaged now")
        repaired.set()

    async def write_twice() -> None:
        await harness.history.write()
        disk_continues.set()
        repaired.wait()
        await harness.history.write()

    monkeypatch.setattr(Archive, "check", slow_check)
    virtual_loop.run_until_complete(write_twice())
    assert (harness.log[0][1], harness.log[-1][1]) == (
        f"the disk did not respond within {DISK_TIMEOUT_SECONDS:g} s",
        "it was damaged",
    )


def test_http_api_serves_history_and_reports_errors(harness: Harness) -> None:
    def ask(query: str, name: str = "b") -> tuple[int, Any]:
        return get(fake_app(program), f"/v1/history/{name}", query)

    program = fake_program(harness.agent)
    program.monitor.history = harness.history
    harness.publish(100)
    status, answer = ask(f"seconds=100&until={START + 100}&points=2")
    assert (status, answer["times"], answer["metrics"]["cpu"]["low"]) == (
        200,
        [START, START + 50],
        [50, 50],
    )
    assert [*ask("metric=cpu")[1]["metrics"]] == ["cpu"]
    assert ask("points=0") == (
        400,
        {"error": "points: expected more than 0 and up to 2000, found '0'"},
    )
    assert ask("", "c")[0] == 404
    program.monitor.history = None
    assert ask("") == (
        409,
        {"error": "this agent keeps no history; set `state_dir`, and set `history` to a size"},
    )


def test_history_of_a_check_spans_several_blocks_and_its_events_name_no_machine(
    harness: Harness,
) -> None:
    harness.history.record_subjects(CHECK_METRICS, {"check:shop": (100.0, 20.0)})
    harness.wait(400)
    harness.history.record_subjects(CHECK_METRICS, {"check:shop": (0.0, None)})
    fields = {"name": "", "rule": "check_down", "subject": "shop", "subject_kind": "check"}
    harness.report("alert fires", **fields, summary="shop is down")
    harness.wait(100)
    harness.history.record_subjects(CHECK_METRICS, {})  # the check was paused
    harness.wait(100)
    harness.close()
    harness.restart()

    chart = asyncio.run(harness.history.query_node("check:shop", START, START + 600, 6))
    assert chart["metrics"]["uptime"]["mean"] == [100, 100, 100, 100, 0, None]
    response_times = chart["metrics"]["response_time"]["mean"]
    assert response_times == [pytest.approx(20, rel=0.02)] * 4 + [None] * 2
    timeline = asyncio.run(harness.history.events(START, START + 600))["events"]
    [entry] = [entry for entry in timeline if entry["kind"] == "check"]
    assert (entry["nodes"], entry["text"]) == ([], "shop is down")
    assert entry["subject"] == {"kind": "check", "name": "shop"}


def test_long_names_of_checks_stay_distinct_and_fit_in_a_node_name() -> None:
    keys = {subject_key("heartbeat", "x" * 62 + end) for end in "ab"}
    assert len({Identity(key, 1, OTHER.address).name for key in keys}) == 2


def test_peer_gets_the_saved_events_of_a_period_whose_blocks_are_unsaved(harness: Harness) -> None:
    harness.publish(100)
    harness.wait(100)
    asyncio.run(harness.history.write())
    span = asyncio.run(harness.history.span(EXACT, START + 300))
    assert span is not None
    assert [event.kind for event in span.events] == ["started"]


def test_own_probes_count_towards_the_maxima_that_peers_fetch(harness: Harness) -> None:
    row: Any = check_view("shop", "http", "", "up") | {"response_seconds": 0.1}
    harness.agent.last_round = 0
    own_times = iter([{}, {"shop": 0.14}, {}, {}]).__next__
    recorder = CheckRecorder(
        harness.agent, lambda: [row], lambda: True, UptimeLog(), harness.history, own_times
    )
    harness.wait(60)
    for _ in range(4):
        recorder.poll()
        harness.wait(5)
    program = fake_program(harness.agent)
    program.monitor.history = harness.history
    app = fake_app(program)
    _, answer = get(app, "/v1/checks/shop/maxima", f"seconds=20&until={START + 80}&points=2")
    maxima = {"high": pytest.approx([140, 100], rel=0.05)}
    assert answer == {"node": harness.agent.identity.name, "maxima": maxima}


def test_last_run_of_a_later_release_is_not_misread(tmp_path: Path) -> None:
    file = tmp_path / "history.json"
    LastRunFile(tmp_path).write(LastRun(START, True, None))
    assert LastRunFile(tmp_path).read() == LastRun(START, True, None)
    file.write_text(file.read_text().replace('"version": 1', '"version": 2'))
    assert LastRunFile(tmp_path).read() is None


def test_one_slow_probe_is_the_highest_response_time_but_not_the_mean(harness: Harness) -> None:
    row: Any = check_view("shop", "http", "", "up") | {"response_seconds": 0.1}
    harness.agent.last_round = 0
    recorder = CheckRecorder(
        harness.agent, lambda: [row], lambda: True, UptimeLog(), harness.history
    )
    harness.wait(60)
    for slowest in (0.1, 4.0, 4.0, *[0.1] * 9):
        row["results"] = [{"response_seconds": seconds} for seconds in (0.1, 0.1, slowest)]
        recorder.poll()
        harness.wait(5)
    chart = asyncio.run(harness.history.query_node("check:shop", START + 60, START + 120, 1))
    times = chart["metrics"]["response_time"]
    assert times["high"] == [pytest.approx(4000, rel=0.1)]
    assert times["mean"] == [pytest.approx(100, rel=0.2)]


def test_full_history_accepts_a_gap_but_nothing_older_than_it_has(harness: Harness) -> None:
    def add(start: int) -> bool | None:
        block = Block(EXACT, start, "b", encode_metrics(BUILT_IN), b"")
        return asyncio.run(harness.history.add([block], []))

    with patch.object(Archive, "has_room", False):
        assert [add(START - ago) for ago in (3000, 600, 6000)] == [False, True, False]
