"""Tests for `Sampler`."""

from __future__ import annotations

import asyncio
import math
from collections.abc import Mapping
from dataclasses import replace
from functools import partial
from types import SimpleNamespace
from typing import Any

import pytest

from priomon_core.config import SECOND
from priomon_core.metrics import BUILT_IN, GPU, LOAD, STORAGE, Metric
from priomon_node.measure import SLOW_INTERVAL_NS, Value, samples
from priomon_node.measure.samples import Sampler
from priomon_node.settings.agent import AgentSettings
from priomon_node.settings.metrics import CustomMetric
from tests.support.fake_sysfs import WriteFiles

DISK = replace(STORAGE, name="storage_srv_data")
QUEUE = Metric("queue", "jobs", 1.0)
USUAL: Mapping[str, Value] = {
    "cpu": 1.0,
    "memory": 2.0,
    "network": 3.0,
    "storage": 80.0,
    "storage_srv_data": 80.0,
    "load": 1.5,
}


class Machine:
    """A fake machine with the readings in `said`. `read_at` records when slow collectors ran."""

    def __init__(self) -> None:
        self.said = dict(USUAL)
        self.limited = False, False
        self.read_at: list[int] = []
        self.storage = SimpleNamespace(expect=lambda names: None, broken={})

    def read(self, now: int, wanted: object, quick: bool | None = None) -> None:
        self.read_at += [] if quick else [now]

    def scan(self) -> list[Any]:
        return []

    @property
    def readings(self) -> dict[str, Value]:
        return self.said


class Scenario:
    """Takes samples of the given metrics, and records the log."""

    def __init__(
        self, monkeypatch: pytest.MonkeyPatch, *metrics: Any, disable: tuple[str, ...] = ()
    ) -> None:
        self.machine, self.logged = Machine(), list[tuple[str, ...]]()
        monkeypatch.setattr(samples, "this_machine", lambda *_: self.machine)
        log: Any = SimpleNamespace(info=self.note, warning=self.note)
        self.samples = Sampler(AgentSettings(metrics=(*BUILT_IN, *metrics), disable=disable), log)
        self.now = 0

    def note(self, kind: str, **fields: str) -> None:
        self.logged.append((kind, *fields.values()))

    async def take(self) -> list[float]:
        self.now += SECOND
        found = self.samples(self.now)
        await asyncio.gather(*(each.task for each in self.samples._readers.values() if each.task))
        return found


def test_detected_metric_is_sampled_and_logged_when_it_vanishes(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    story = Scenario(monkeypatch, DISK, LOAD)

    async def scenario() -> None:
        assert await story.take() == [1, 2, 3, 80, 80, 1.5]
        del story.machine.said["load"]
        found = await story.take()
        assert math.isnan(found[-1]) and found[:-1] == [1, 2, 3, 80, 80]
        await story.take()

    asyncio.run(scenario())
    assert story.logged == [("metric vanished", "load", "its device is gone or suspended")]


def test_slow_collectors_are_read_at_their_own_interval(monkeypatch: pytest.MonkeyPatch) -> None:
    story = Scenario(monkeypatch)

    async def scenario() -> None:
        for _ in range(25):
            await story.take()

    asyncio.run(scenario())
    assert story.machine.read_at[1:] == [
        SECOND,
        SECOND + SLOW_INTERVAL_NS,
        SECOND + 2 * SLOW_INTERVAL_NS,
    ]


def test_failure_and_recovery_are_logged(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    story = Scenario(monkeypatch, DISK, LOAD, disable=("cpu",))

    async def scenario() -> None:
        closed = "Input/output error"
        story.machine.said |= {
            "cpu": "broken",
            "load": "the kernel is odd",
            "memory": "the kernel is odd",
            "/srv/x": closed,
        }
        found = await story.take()
        assert math.isnan(found[0])
        assert found[1:] == [math.inf, 3, 80, 80, math.inf]
        assert [*story.samples.warnings()] == [
            "This agent cannot measure memory and load: the kernel is odd.",
            "This agent cannot measure /srv/x: Input/output error.",
        ]
        assert story.samples.missing == {
            "load": "the kernel is odd",
            "memory": "the kernel is odd",
            "/srv/x": closed,
        }
        await story.take()
        story.machine.said |= USUAL
        await story.take()

    asyncio.run(scenario())
    kinds = sorted((kind, what) for kind, what, *_ in story.logged)
    assert kinds == [
        *(("cannot be measured", name) for name in ("/srv/x", "load", "memory")),
        *(("measured again", name) for name in ("load", "memory")),
    ]


@pytest.mark.parametrize(
    ("answer", "why"),
    [("-3", "declare it with `signed: true`"), ("1e300", "too large for its bound")],
)
def test_out_of_range_value_affects_only_its_metric(
    monkeypatch: pytest.MonkeyPatch, answer: str, why: str
) -> None:
    story = Scenario(
        monkeypatch, CustomMetric(QUEUE, "command", ("/bin/echo", answer), timeout=60), LOAD
    )

    async def scenario() -> None:
        await story.take()  # begins to ask
        found = await story.take()
        assert found[4:] == [math.inf, 1.5]
        assert why in story.samples.missing["queue"]

    asyncio.run(scenario())


def test_device_added_after_the_start_is_measured(
    monkeypatch: pytest.MonkeyPatch, machine: WriteFiles
) -> None:
    place = machine({"proc/meminfo": "MemTotal: 9 kB"})
    samples.this_machine.cache_clear()
    monkeypatch.setattr(samples, "Machine", partial(samples.Machine, root=place))
    taken = Sampler(AgentSettings(), SimpleNamespace())  # type: ignore[arg-type]
    assert asyncio.run(taken.rescan()) is None
    machine({"sys/class/drm/card0/device/gpu_busy_percent": 7})
    grown = asyncio.run(taken.rescan())
    assert grown is not None and GPU in grown.declared
    taken.configure(grown)
    assert asyncio.run(taken.rescan()) is None
    samples.this_machine.cache_clear()
