"""Measures this machine directly, so that `priomon` can show it when no agent is running.

This module neither uses the network nor writes to disk.
"""

from __future__ import annotations

import socket
import time
from collections import deque
from collections.abc import Sequence
from typing import NamedTuple

from priomon_core.config import SECOND
from priomon_core.metrics import BUILT_IN, Metric
from priomon_monitor.clock import system_time
from priomon_monitor.top.sources import Details, RecentHistory
from priomon_node.cluster.views import describe_capacity
from priomon_node.measure import SLOW_INTERVAL_NS
from priomon_node.measure.samples import detect_metrics, this_machine
from priomon_node.runtime.concurrency import now_ns
from priomon_node.runtime.types import Json
from priomon_node.settings.rules import BUILT_IN_RULES

ADVICE = "No agent is running. Start one with `priomon up` or `priomon join`."
MAX_SAMPLES = 600
FIRST_SAMPLE_SECONDS = 0.1  # the interval over which the first rates are measured
MIN_SAMPLE_INTERVAL_NS = SECOND // 2  # rates over shorter intervals are too noisy


class _Sample(NamedTuple):
    taken_at_ns: int
    values: dict[str, float | None]


class ThisMachine:
    """A data source for `priomon top` that shows this machine as a single-node cluster."""

    def __init__(self) -> None:
        self._name = socket.gethostname()
        self._machine = this_machine()
        self._samples: deque[_Sample] = deque(maxlen=MAX_SAMPLES)
        self._metrics: Sequence[Metric] = BUILT_IN
        self._next_slow_read_ns = 0
        self._machine.read(now_ns(), self._metric_names)
        time.sleep(FIRST_SAMPLE_SECONDS)

    @property
    def _metric_names(self) -> set[str]:
        return {metric.name for metric in self._metrics}

    def overview(self) -> Json:
        """Return an overview of this machine, with `advice` on how to start an agent."""
        now = now_ns()
        if not self._samples or now - self._samples[-1].taken_at_ns >= MIN_SAMPLE_INTERVAL_NS:
            self._take_sample(now)
        values = self._samples[-1].values
        notices = [
            self._notice(metric, "bad", f"is at {value:.0f}%")
            for metric, value in values.items()
            if value is not None and _exceeds_threshold(metric, value)
        ]
        notices += [
            self._notice(metric.name, "warn", f"is not measured: {reason}")
            for metric in BUILT_IN
            if (reason := self._machine.missing.get(metric.name)) is not None
        ]
        node: Json = {
            "name": self._name,
            "address": "",
            "tags": {},
            "state": None,
            "state_seconds": None,
            "age_seconds": None,
            "self": True,
            "severity": notices[0]["severity"] if notices else "fine",
            "values": [None if value is None else [value] * 3 for value in values.values()],
        }
        return {
            "self": self._name,
            "unix_seconds": system_time(),
            "headline": "This machine needs attention" if notices else "This machine is fine",
            "advice": ADVICE,
            "notices": notices,
            "metrics": [
                {"name": metric.name, "unit": metric.unit, "listed": metric in BUILT_IN}
                for metric in self._metrics
            ],
            "nodes": [node],
        }

    def _take_sample(self, now: int) -> None:
        # The user is waiting for the first sample, so detection and slow sensors start after it.
        if self._samples and now >= self._next_slow_read_ns:
            if not self._next_slow_read_ns:
                detected = detect_metrics(machine=self._machine)
                enabled = [metric for metric, disabled_reason in detected if not disabled_reason]
                self._metrics = (*BUILT_IN, *enabled)
            self._machine.read(now, self._metric_names, quick=False)
            self._next_slow_read_ns = now + SLOW_INTERVAL_NS
        self._machine.read(now, self._metric_names, quick=True)
        measured = self._machine.values
        values = {metric.name: measured.get(metric.name) for metric in self._metrics}
        self._samples.append(_Sample(now, values))

    def _notice(self, metric: str, severity: str, predicate: str) -> Json:
        return {
            "node": self._name,
            "severity": severity,
            "text": f"{metric} {predicate}",
            "since_seconds": 0.0,
            "metric": metric,
        }

    def details(self, name: str, points: int) -> Details:
        """Return the last `points` samples and the file systems."""
        samples = [*self._samples][-points:]
        series = {
            metric.name: [sample.values.get(metric.name) for sample in samples]
            for metric in self._metrics
        }
        history = RecentHistory((now_ns() - samples[0].taken_at_ns) / SECOND, series)
        return Details(name, history=history, disks=describe_capacity(self._machine)["storage"])


def _exceeds_threshold(metric: str, value: float) -> bool:
    """Return whether a value reaches the threshold of a built-in alert rule."""
    return any(
        rule.metric == metric and rule.above and value >= rule.above for rule in BUILT_IN_RULES
    )
