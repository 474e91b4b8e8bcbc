"""This machine, measured by this process: what `priomon` shows where no agent runs.

It uses no network and writes no files.
"""

from __future__ import annotations

import socket
import time
from collections import deque
from collections.abc import Sequence

from priomon_core.config import SECOND
from priomon_core.metrics import BUILT_IN, Metric
from priomon_node.client import Json
from priomon_node.concurrency import now_ns
from priomon_node.machines import describe_capacity
from priomon_node.measure import SLOW_INTERVAL_NS
from priomon_node.measure.samples import detect_metrics, this_machine
from priomon_node.settings.rules import BUILT_IN_RULES as RULES
from priomon_node.top.sources import Details, RecentHistory

ADVICE = "No agent runs here. `priomon up` starts one, `priomon join` joins a cluster."
MAX_SAMPLES = 600  # samples
FIRST_SAMPLE_SECONDS = 0.1  # seconds that the first sample takes
MIN_SAMPLE_INTERVAL_NS = SECOND // 2  # between later ones: rates over less say little


class ThisMachine:
    """A cluster of one without an agent."""

    def __init__(self) -> None:
        self._name = socket.gethostname()
        self._machine = this_machine()
        # And when (ns).
        self._samples: deque[tuple[int, dict[str, float | None]]] = deque(maxlen=MAX_SAMPLES)
        self._metrics: Sequence[Metric] = BUILT_IN
        self._due = 0
        self._machine.read(now_ns(), self._names)
        time.sleep(FIRST_SAMPLE_SECONDS)

    @property
    def _names(self) -> set[str]:
        return {metric.name for metric in self._metrics}

    def overview(self) -> Json:
        """This machine alone, as in `priomon_node.machines.build_overview`, with the `advice` what
        to do next.
        """
        now = now_ns()
        if not self._samples or now - self._samples[-1][0] >= MIN_SAMPLE_INTERVAL_NS:
            if self._samples and now >= self._due:  # the first one is awaited
                if not self._due:
                    self._metrics = (
                        *BUILT_IN,
                        *(
                            metric
                            for metric, off in detect_metrics(machine=self._machine)
                            if not off
                        ),
                    )
                self._machine.read(now, self._names, quick=False)
                self._due = now + SLOW_INTERVAL_NS
            self._machine.read(now, self._names, quick=True)
            sample = self._machine.values
            self._samples.append(
                (now, {metric.name: sample.get(metric.name) for metric in self._metrics})
            )
        values = self._samples[-1][1]
        notices = [
            {
                "node": self._name,
                "severity": "bad",
                "text": f"{metric} is at {value:.0f} %",
                "since_seconds": 0.0,
                "metric": metric,
            }
            for metric, value in values.items()
            if value is not None
            and any(rule.metric == metric and rule.above and value >= rule.above for rule in RULES)
        ]
        node: Json = {
            "name": self._name,
            "address": "",
            "tags": {},
            "state": None,
            "state_seconds": None,
            "age_seconds": None,
            "self": True,
            "severity": "bad" if notices else "fine",
            "values": [
                value if value is None else [value, value, value] for value in values.values()
            ],
        }
        return {
            "self": self._name,
            "unix_seconds": time.time(),
            "headline": "This machine needs you" if notices else "This machine is fine",
            "advice": ADVICE,
            "notices": notices,
            "metrics": [
                {"name": metric.name, "unit": metric.unit, "listed": metric in BUILT_IN}
                for metric in self._metrics
            ],
            "nodes": [node],
        }

    def details(self, name: str, points: int) -> Details:
        """Its last samples and its file systems."""
        samples = [*self._samples][-points:]
        past = {
            metric.name: [values.get(metric.name) for _, values in samples]
            for metric in self._metrics
        }
        return Details(
            name,
            history=RecentHistory((now_ns() - samples[0][0]) / SECOND, past),
            disks=describe_capacity(self._machine)["storage"],
        )
