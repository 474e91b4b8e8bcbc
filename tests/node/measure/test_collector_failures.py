"""Tests that a failing collector gives a reason and does not affect other collectors."""

from __future__ import annotations

from collections.abc import Mapping
from pathlib import Path
from threading import Event

import pytest

from priomon_core.config import SECOND
from priomon_core.metrics import BATTERY, GPU, LOAD, TEMPERATURE
from priomon_node.measure import Collector, Value
from priomon_node.measure import samples as frame
from priomon_node.measure.samples import Machine
from priomon_node.measure.storage import Storage
from priomon_node.measure.system import Memory
from tests.support.waiting import until
from tests.support.workers import OneTimeoutWorker


class Kernel(Collector):
    """A collector that returns the readings in `said`."""

    measures = (LOAD, GPU)
    is_quick = True
    said: Mapping[str, Value] | Exception = {}  # noqa: RUF012

    def read(self, now: int) -> Mapping[str, Value]:
        if isinstance(self.said, Exception):
            raise self.said
        return self.said


class Card(Collector):
    """A collector that hangs until `repaired` is set."""

    measures = (TEMPERATURE,)
    repaired = Event()

    def read(self, now: int) -> Mapping[str, Value]:
        self.repaired.wait()
        return {"temperature": 41.0}


class Charge(Collector):
    measures = (BATTERY,)

    def read(self, now: int) -> Mapping[str, Value]:
        return {"battery": now / SECOND}


@pytest.fixture
def machine(monkeypatch: pytest.MonkeyPatch, tmp_path: Path) -> Machine:
    monkeypatch.setattr(frame, "collector_classes", lambda: [Card, Charge, Kernel, Memory, Storage])
    monkeypatch.setattr(Kernel, "said", {"load": 1.0, "gpu": 5.0})
    return Machine(root=tmp_path)


ALL = {"load", "gpu", "battery"}


@pytest.mark.parametrize(
    ("said", "missing"),
    [
        (
            FileNotFoundError(2, "Gone", "/proc/loadavg"),
            dict.fromkeys(("load", "gpu"), "/proc/loadavg: Gone"),
        ),
        (
            ValueError("x"),
            dict.fromkeys(("load", "gpu"), "its source cannot be parsed (ValueError: x)"),
        ),
        (
            {"load": -1.0, "gpu": 5.0},
            {"load": "the kernel reports -1 per core, which is impossible"},
        ),
        ({"load": 1.0, "gpu": 3e9}, {"gpu": "the kernel reports 3e+09%, which is impossible"}),
        ({"load": 1.0, "gpu": "it sleeps"}, {"gpu": "it sleeps"}),
        ({"load": float("inf"), "gpu": float("nan")}, {}),
        ({}, {}),
    ],
)
def test_collector_failure_affects_only_the_metrics_of_that_collector(
    machine: Machine, monkeypatch: pytest.MonkeyPatch, said: object, missing: dict[str, str]
) -> None:
    machine.read(SECOND, ALL)
    assert machine.values == {"battery": 1, "load": 1, "gpu": 5}
    monkeypatch.setattr(Kernel, "said", said)
    machine.read(2 * SECOND, ALL)
    assert machine.missing == missing
    assert machine.values["battery"] == 2
    assert machine.values.keys().isdisjoint(missing)


def test_only_collectors_of_wanted_metrics_are_read(machine: Machine) -> None:
    machine.read(SECOND, {"load"})
    assert machine.values == {"load": 1, "gpu": 5}
    machine.read(SECOND, ALL, quick=False)
    assert machine.values == {"load": 1, "gpu": 5, "battery": 1}


def test_hanging_collector_does_not_block_others(
    machine: Machine, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(machine, "_worker", OneTimeoutWorker("Card", 0.2))
    machine.read(SECOND, {"temperature", *ALL})
    assert machine.missing == {"temperature": "it does not answer within 0.2 s"}
    assert machine.values["battery"] == 1
    Card.repaired.set()

    def is_back() -> bool:
        machine.read(3 * SECOND, {"temperature", *ALL})
        return machine.values.get("temperature") == 41

    until(is_back)
    assert machine.missing == {}
