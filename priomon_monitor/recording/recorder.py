"""Records an agent's samples before they are filtered, its traffic and its round trips."""

from __future__ import annotations

import asyncio
import math
from array import array
from collections.abc import Sequence
from dataclasses import fields, replace

from priomon_core.config import SECOND, DetectionSettings, GossipSettings
from priomon_core.metrics import Metric, Priority
from priomon_core.state.messages import Message
from priomon_monitor.recording.requests import RecordingRequest
from priomon_monitor.recording.result import Recording
from priomon_monitor.recording.traffic import TrafficCounter
from priomon_node.agent import Agent, Tracer
from priomon_node.network.peers import live_peers
from priomon_node.network.round_trips import RoundTrips
from priomon_node.runtime.types import Json
from priomon_node.settings.agent import AgentSettings

MAX_VALUES = 100_000  # 800 kB, or an hour of 26 metrics at one sample per second


class Recorder(Tracer):
    """A recording that starts at once, and stops after the requested time."""

    def __init__(self, agent: Agent, settings: AgentSettings, request: RecordingRequest) -> None:
        self._agent = agent
        self._settings = settings
        self._is_sealed = bool(agent.key_usage)
        self._due_at = agent.now_ns() + round(request.seconds * SECOND)
        self._stopped_at: int | None = None
        self._shortened_because = ""
        self._round_trips = RoundTrips(
            agent,
            lambda: {
                peer.name: peer.address for peer in live_peers(agent) if request.includes(peer.name)
            },
        )
        self._start_afresh(agent.now_ns())
        self._timer = asyncio.get_running_loop().call_later(request.seconds, self.stop)
        agent.tracers += (self,)

    def _start_afresh(self, now: int) -> None:
        self._started_at = now
        self._metrics = self._agent.metrics
        self._values = array("d")  # the rows of `Recording.samples`, one after the other
        self._traffic = TrafficCounter(self._agent.node.stores, self._is_sealed)

    def stop(self) -> None:
        """Stop recording, and keep the result."""
        if self._stopped_at is None:
            self._stopped_at = self._agent.now_ns()
            self._timer.cancel()
            self._round_trips.stop()
            self._agent.tracers = tuple(each for each in self._agent.tracers if each is not self)

    def on_sample(self, values: Sequence[float], now: int) -> None:
        if self._agent.metrics != self._metrics:
            # The traffic must belong to one set of metrics, so keep only the longer part.
            self._shortened_because = "its metrics changed"
            if now - self._started_at > self._due_at - now:
                self.stop()
                return
            self._start_afresh(now)
        self._values.extend((round((now - self._started_at) / SECOND, 3), *values))
        if len(self._values) >= MAX_VALUES:
            self._shortened_because = f"it reached the limit of {MAX_VALUES:,} values"
            self.stop()

    def on_send(self, message: Message, size: int) -> None:
        purpose = self._agent.ledger.classify(message, self._agent.replica.values)
        self._traffic.add(message, purpose, size)

    def on_path_response(self, response: bytes) -> None:
        self._round_trips.receive(response)

    def read(self) -> Recording:
        """Return what has been recorded so far."""
        end = self._agent.now_ns() if self._stopped_at is None else self._stopped_at
        cells = [value if math.isfinite(value) else None for value in self._values]
        width = 1 + len(self._metrics)
        return Recording(
            seconds=(end - self._started_at) / SECOND,
            shortened_because=self._shortened_because,
            sample_every_ns=self._agent.sample_every,
            alarm_every_ns=self._agent.alarm_every,
            gossip=_find_changed(self._settings.gossip),
            detection=_find_changed(self._settings.detection),
            is_sealed=self._is_sealed,
            metrics=[self._with_actual_filter(metric) for metric in self._metrics],
            samples=[cells[start : start + width] for start in range(0, len(cells), width)],
            paths=self._round_trips.read(),
            gossip_bytes=self._traffic.gossip_bytes,
            other_bytes=self._traffic.other_bytes,
        )

    def _with_actual_filter(self, metric: Metric) -> Metric:
        """Account for the alert rules, which keep the agent from delaying what they watch."""
        lowered = replace(metric, priority=Priority.LOW)  # as the user or `tune` may do
        if metric.filter == "weighted" and not self._agent.may_delay(lowered):
            return replace(metric, filter="bounded")
        return metric


def _find_changed(settings: GossipSettings | DetectionSettings) -> Json:
    return {
        field.name: value
        for field in fields(settings)
        if (value := getattr(settings, field.name)) != field.default
    }
