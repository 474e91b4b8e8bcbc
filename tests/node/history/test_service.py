"""The history of an agent: its answers, and that a disk which fails costs nothing but history."""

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

import pytest

from priomon_core.config import SECOND
from priomon_core.identity import Address, Identity
from priomon_core.metrics import BUILT_IN
from priomon_node.history.archive import Archive, RepairedError
from priomon_node.history.blocks import (
    EXACT,
    TICKS_PER_SECOND,
    Block,
    HistoryEvent,
    TrackWriter,
    encode_metrics,
    read_segments,
)
from priomon_node.history.service import DISK_TIMEOUT_SECONDS, History
from priomon_node.history.timeline import MAX_TEXT_LENGTH, build_timeline, remove_duplicates
from priomon_node.network.tokens import Tokens
from priomon_node.web.api import create_app
from priomon_node.web.streams import EventSource
from tests.support.app_client import get

START = 300 * 5_000_000
OTHER = Identity("b", 1, Address("10.0.0.2", 7946))


class Story:
    """An agent that knows `b`, and its history; `log` has the messages."""

    def __init__(self, new: Callable[..., Any], folder: Path) -> None:
        self.agent = new()
        self._new = new
        self.folder = folder
        self.wrong = 0  # seconds by which the clock is behind
        self.log: list[tuple[str, Any]] = []
        self.begin()

    def begin(self) -> None:
        """Start another agent, which knows nothing yet, at the present time."""
        before, self.agent = self.agent, self._new()
        self.agent.now = before.now

        def say(kind: str, **fields: Any) -> None:
            self.log.append((kind, fields.get("reason")))

        log: Any = SimpleNamespace(info=say, warning=say, listeners=[])
        self.history = History(
            self.folder, 10, log, lambda: (START - self.wrong) * SECOND + self.agent.now
        )
        self.history.start(self.agent)
        (self.report,) = log.listeners

    def hear(self, level: int) -> None:
        self.agent.hear(OTHER, self.agent.now // SECOND + 1, ((0, level),))

    def wait(self, seconds: int) -> None:
        self.agent.now += seconds * SECOND

    def close(self) -> None:
        asyncio.run(self.history.close())

    def cpu(self, since: int, until: int, points: int) -> list[float | None]:
        answer = asyncio.run(self.history.query_node("b", START + since, START + until, points))
        found: list[float | None] = answer["metrics"]["cpu"]["mean"]
        return found


@pytest.fixture
def story(still_agent: Callable[..., Any], tmp_path: Path) -> Story:
    return Story(still_agent, tmp_path / "state")


@contextmanager
def full_disk() -> Iterator[None]:
    """No file can grow."""
    before = resource.getrlimit(resource.RLIMIT_FSIZE)
    resource.setrlimit(resource.RLIMIT_FSIZE, (0, before[1]))
    try:
        yield
    finally:
        resource.setrlimit(resource.RLIMIT_FSIZE, before)


def test_values_of_memory_and_disk_and_of_former_starts(story: Story) -> None:
    story.hear(100)
    story.wait(150)
    story.close()
    story.begin()
    story.wait(75)
    story.hear(20)
    assert story.cpu(0, 300, 4) == [50, 50, None, 10]
    series = asyncio.run(story.history.series("b", "cpu", START + 30, START + 300))
    assert series == [(START + 30, 50), (START + 225, 10)]


def test_a_peer_gets_what_is_not_on_disk_yet(story: Story) -> None:
    story.hear(100)
    story.wait(50)
    story.close()
    story.begin()
    story.wait(50)
    story.hear(20)
    story.wait(100)
    span = asyncio.run(story.history.span(EXACT, START + 300))
    assert span is not None
    known = [
        stretch
        for block in span.blocks
        if block.node == "b"
        for stretch in read_segments(block)["cpu"]
    ]
    assert [(begin - START, end - START, mean) for begin, end, _, mean, _ in known] == [
        (0, 50, 50),
        (100, 200, 10),
    ]
    assert asyncio.run(story.history.span(EXACT, START)) is None
    assert story.cpu(0, 300, 3) == [50, 10, 10]  # it goes on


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
def test_only_a_machine_that_started_later_has_come(
    story: Story, offline: int, at_start: int, at_meeting: int, up: list[str]
) -> None:
    """The clock is behind by some seconds `at_start` and `at_meeting`, which is after some seconds
    `offline`.
    """
    story.wrong = at_start
    story.begin()
    story.agent.identity = replace(story.agent.identity, generation=(START - at_start) * 1000)
    story.wait(offline)
    story.wrong = at_meeting
    for name, started in (("older", START - 3600), ("younger", START + 2)):
        story.agent.hear(replace(OTHER, name=name, generation=started * 1000), 1, ())
        story.report("node joined", name=name)
    assert [
        name
        for event in asyncio.run(story.history.events(0, 2 * START))["events"]
        for name in event["nodes"]
    ] == up


def test_what_happened_to_a_node(story: Story) -> None:
    story.report("node joined", name="b")  # it was there before
    story.wait(100)
    story.hear(100)
    story.report("node suspected", name="b", accuser="me", rule="no answer")
    story.report("node died", name="b", rule="no answer")
    story.report("alert fires", name="b", rule="down", text="b is down", summary="only a part")
    story.wait(20)
    story.report("node refuted", name="b", was_dead=True, incarnation=2)
    story.report("alert is over", name="b", rule="down", text="b is down")
    story.report("alert is over", name="b", rule="disk_full", text="the disk of b is full")
    story.close()
    answer = asyncio.run(story.history.query_node("b", START, START + 200, 2))
    assert answer["events"] == [
        {"unix_seconds": START + 100, "kind": "died", "text": "b is down"},
        {"unix_seconds": START + 120, "kind": "alert", "text": "over: the disk of b is full"},
        {"unix_seconds": START + 120, "kind": "returned", "text": "is up"},
    ]
    assert answer["metrics"]["cpu"]["mean"] == [None, None]  # it died at once
    own_events = asyncio.run(story.history.query_node("me", START, START + 200, 2))["events"]
    assert [event["kind"] for event in own_events] == ["started", "left"]


@pytest.mark.parametrize(
    ("told", "text"),
    [
        ("b uses 96 % of its disk.", "uses 96 % of its disk."),
        ("over: b uses 96 % of its disk.", "over: uses 96 % of its disk."),
        ("cpu of b is 99 %. Its limit is 90 %.", "cpu is 99 %. Its limit is 90 %."),
        ("blog fails, as b finds.", "blog fails."),
    ],
)
def test_what_happened_goes_on_after_the_name_of_the_machine(told: str, text: str) -> None:
    (event,) = build_timeline([HistoryEvent(START, "b", "alert", told)])
    assert (event["nodes"], event["text"]) == (["b"], text)


def timeline(*steps: tuple[int, str, str]) -> list[tuple[list[str], str]]:
    entries = build_timeline(HistoryEvent(START + at, node, kind, kind) for at, node, kind in steps)
    return [(entry["nodes"], entry["text"]) for entry in entries]


def test_rolling_restart_is_one_entry() -> None:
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


def test_long_absence_is_not_a_restart_and_keeps_its_order() -> None:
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
    story: Story,
    monkeypatch: pytest.MonkeyPatch,
    peer_started: int,
    peer_values_until: int | None,
    expected: Any,
) -> None:
    monkeypatch.setattr(
        "priomon_node.history.service.live_peers",
        lambda _: [replace(OTHER, generation=(START + peer_started) * 1000)],
    )
    story.wait(120)
    asyncio.run(story.history.write())
    story.history._archive.close()  # the power fails
    story.wait(50)
    story.begin()
    story.agent.started_ns = story.agent.now
    track = TrackWriter(len(BUILT_IN))
    if peer_values_until is not None:
        track.put(0, 0, 10)
        track.end(peer_values_until * TICKS_PER_SECOND)

    async def fill_gap() -> Any:
        await story.history.open_gap(START)
        blocks = [Block(EXACT, START, "b", encode_metrics(BUILT_IN), bytes(track.data))]
        await story.history.add(blocks, [HistoryEvent(START + 175, "b", "started", "is up")])
        await story.history.record_outage()
        return await story.history.events(START + 1, START + 300)

    assert [
        (entry["nodes"], entry["text"]) for entry in asyncio.run(fill_gap())["events"]
    ] == expected


def test_events_older_than_a_minute_survive_a_crash(story: Story) -> None:
    story.report("node left", name="b")
    story.wait(60)
    asyncio.run(story.history.write())
    story.history._archive.close()
    story.begin()
    assert [
        event["kind"]
        for event in asyncio.run(story.history.query_node("b", START, START + 60, 1))["events"]
    ] == ["left"]


def test_open_gap_survives_a_restart(story: Story) -> None:
    asyncio.run(story.history.open_gap(START - 5000))
    story.close()
    story.begin()
    asyncio.run(story.history.open_gap(START))
    assert story.history.missing_since == START - 5000


def test_alerts_that_fire_together_are_all_stored_by_their_shortened_summaries(
    story: Story,
) -> None:
    for summary in ("/a is full", "/b is full", "x\n" * 200):
        story.report("alert fires", name="b", rule="disk_full", text="any wording", summary=summary)
    story.close()
    texts = [
        event["text"]
        for event in asyncio.run(story.history.query_node("b", START, START + 10, 1))["events"]
    ]
    assert texts == ["/a is full", "/b is full", ("x " * 200)[: MAX_TEXT_LENGTH - 1] + "…"]


def test_events_and_blocks_that_arrive_during_a_write_are_saved_by_the_next(
    story: Story, monkeypatch: pytest.MonkeyPatch
) -> None:
    writing, disk_continues, save = threading.Event(), threading.Event(), Archive.save

    def slow_save(*arguments: Any) -> None:
        writing.set()
        disk_continues.wait()
        save(*arguments)

    async def report_during_write() -> None:
        write = asyncio.ensure_future(story.history.write())
        await asyncio.to_thread(writing.wait)
        story.report("alert fires", name="b", rule="disk_full", text="during the write")
        story.hear(20)
        story.wait(300)
        story.hear(20)  # finishes another block
        disk_continues.set()
        await write

    monkeypatch.setattr(Archive, "save", slow_save)
    story.hear(100)
    story.wait(300)
    asyncio.run(report_during_write())
    story.close()
    story.begin()
    assert [
        event["text"]
        for event in asyncio.run(story.history.query_node("b", START, START + 600, 1))["events"]
    ] == ["during the write"]
    assert story.cpu(0, 600, 2) == [50, 10]


def test_problem_is_cleared_by_the_next_write_even_without_a_finished_block(story: Story) -> None:
    with full_disk():
        asyncio.run(story.history.write())
        asyncio.run(story.history.write())
        assert [*story.history.describe_problems()]
    asyncio.run(story.history.write())
    assert not [*story.history.describe_problems()]


def test_what_happened_before_the_clock_was_right_is_told_at_its_time(story: Story) -> None:
    """A machine without a clock of its own starts in the past, until it hears the time."""
    story.wrong = 50_000
    story.begin()
    story.wait(10)
    story.report("node left", name="b")
    story.hear(100)
    story.wait(10)
    story.wrong = 0
    story.wait(10)
    story.hear(200)
    assert [
        event["unix_seconds"] for event in asyncio.run(story.history.events(0, 2 * START))["events"]
    ] == [START, START + 10]
    assert story.cpu(0, 40, 4) == [None, 50, 50, 100]


def test_what_a_peer_noted_too_is_told_once(story: Story) -> None:
    story.wait(100)
    story.report("node left", name="b")
    story.wait(60)
    story.report("node restarted", name="b")
    theirs = [
        HistoryEvent(START + at, "b", kind, kind)
        for at, kind in ((101, "left"), (159, "started"), (170, "left"))
    ]
    assert asyncio.run(story.history.add([], theirs))
    story.close()
    events = asyncio.run(story.history.query_node("b", START, START + 200, 2))["events"]
    assert [(event["unix_seconds"] - START, event["kind"]) for event in events] == [
        (100, "left"),
        (159, "started"),
        (170, "left"),
    ]


def test_a_node_that_fails_again_is_told_again() -> None:
    """Only what two machines note within half a minute is the same event."""
    crashes = [HistoryEvent(START + at, "b", "died", "b is down") for at in (0, 20, 600, 620)]
    assert [event.at - START for event in remove_duplicates(crashes)] == [0, 600]


def test_a_restart_after_a_crash_is_told_once() -> None:
    told = [
        HistoryEvent(START + at, "b", kind, "is up")
        for at, kind in ((0, "restarted"), (1, "returned"), (100, "returned"))
    ]
    assert [event.at - START for event in remove_duplicates(told)] == [0, 100]


def test_who_was_cut_off_notes_that_of_itself_and_no_deaths(story: Story) -> None:
    story.hear(100)
    story.report("node died", name="b", rule="no answer")
    story.report("alert fires", name="me", rule="cut-off", text="me is cut off.")
    story.wait(20)
    story.report("node refuted", name="b", was_dead=True, incarnation=2)
    story.report("alert is over", name="me", rule="cut-off", text="me is cut off.")
    story.close()
    b, me = (
        asyncio.run(story.history.query_node(node, START, START + 200, 2))["events"]
        for node in ("b", "me")
    )
    assert b == []
    assert [event["text"] for event in me if event["kind"] == "alert"] == [
        "me is cut off.",
        "me is connected again",
    ]


@pytest.mark.parametrize(("hours", "kept"), [(0.5, [50]), (2, [None])])
def test_what_a_full_disk_refuses_waits_for_an_hour(
    story: Story, hours: float, kept: list[float | None]
) -> None:
    story.hear(100)
    story.wait(300)
    with full_disk():
        story.close()
        assert story.cpu(0, 300, 1) == [50]
        story.wait(round(hours * 3600))
        story.close()
    story.close()
    assert story.log == [("history fails", "disk I/O error"), ("history works again", None)]
    story.begin()
    story.hear(20)
    assert story.cpu(0, 300, 1) == kept


def test_people_are_told_at_once_that_two_agents_share_a_folder(
    story: Story, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr("priomon_node.history.archive.LOCK_TIMEOUT_SECONDS", 0.01)
    asyncio.run(story.history.write())
    other = History(story.folder, 10, story.history._log, story.history._clock)
    other.start(story.agent)
    asyncio.run(other.write())
    assert not [*story.history.describe_problems()]
    (text,) = other.describe_problems()
    assert text.startswith("The history fails: database is locked") and text.endswith(
        "Another agent uses it; give each its own --state-dir."
    )


def test_people_are_told_of_a_folder_that_was_deleted(story: Story) -> None:
    """For some minutes, though nothing is lost and the next write works."""
    story.hear(100)
    story.wait(300)
    asyncio.run(story.history.write())
    shutil.rmtree(story.folder)
    asyncio.run(story.history.write())
    (text,) = story.history.describe_problems()
    assert text.startswith(
        "The history was repaired: it was deleted or replaced while the agent used it"
    )
    assert story.history.status()["problem"] is not None
    assert len(asyncio.run(story.history.query_node("me", START, START + 1, 1))["events"]) == 1
    for minutes, told in ((5, 1), (10, 0)):
        story.wait(60 * minutes)
        story.hear(minutes)
        story.close()
        assert len([*story.history.describe_problems()]) == told
    assert [kind for kind, _ in story.log] == ["history fails", "history works again"]


def test_a_disk_that_hangs_holds_up_nothing(
    story: Story, virtual_loop: Any, monkeypatch: pytest.MonkeyPatch
) -> None:
    goes_on = threading.Event()
    monkeypatch.setattr(Archive, "read", lambda *_: goes_on.wait())
    story.hear(100)

    async def ask() -> None:
        for _ in range(2):
            answer = await story.history.query_node("b", START, START + 10, 1)
            assert answer["metrics"]["cpu"]["mean"] == [50]
        assert virtual_loop.now == DISK_TIMEOUT_SECONDS

    virtual_loop.run_until_complete(ask())
    assert story.log == [
        ("history fails", f"no answer within {DISK_TIMEOUT_SECONDS:g} s"),
        ("history fails", "[Errno 16] an earlier call still hangs"),
    ]
    goes_on.set()


def test_a_repair_that_takes_long_is_told_once_it_is_done(
    story: Story, virtual_loop: Any, monkeypatch: pytest.MonkeyPatch
) -> None:
    goes_on, repaired, looks = threading.Event(), threading.Event(), iter([True])

    def look(_: Archive) -> None:
        if next(looks, False):
            goes_on.wait()
            raise RepairedError("it was damaged", "it is history.db.damaged now")
        repaired.set()

    async def story_of_both() -> None:
        await story.history.write()
        goes_on.set()
        repaired.wait()
        await story.history.write()

    monkeypatch.setattr(Archive, "check", look)
    virtual_loop.run_until_complete(story_of_both())
    assert (story.log[0][1], story.log[-1][1]) == (
        f"no answer within {DISK_TIMEOUT_SECONDS:g} s",
        "it was damaged",
    )


def test_history_over_http(story: Story) -> None:
    def ask(query: str, name: str = "b") -> tuple[int, Any]:
        return get(
            create_app(program, Tokens(), EventSource(), lambda: None), f"/v1/history/{name}", query
        )

    program: Any = SimpleNamespace(agent=story.agent, history=story.history)
    story.hear(100)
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
    program.history = None
    assert ask("") == (
        409,
        {"error": "this agent keeps no history; set state_dir, and history to a size"},
    )
