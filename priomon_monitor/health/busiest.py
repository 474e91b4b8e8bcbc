"""Finds the processes, containers and services that use the most CPU time and memory.

The lists change all the time, so they are not gossiped. They are measured on request, and fetched
from other machines over HTTP. Only during a CPU or memory alert does a machine publish its top
three, so that they reach the notification even through NAT.

The notification may lack them if the rule's `for` is below 15 s, or if the machine does not have
the rule because it is in another machine's settings file.
"""

from __future__ import annotations

import asyncio
from collections.abc import Collection, Mapping
from contextlib import suppress
from dataclasses import dataclass, field
from functools import partial

from priomon_core.config import SECOND
from priomon_core.shared.busiest import (
    FIELD_BY_METRIC,
    Consumer,
    publish_busiest,
    rank_consumers,
    read_busiest,
)
from priomon_core.shared.status import decode_text
from priomon_monitor.alerts.evaluation.evaluator import AlertEvaluator
from priomon_monitor.alerts.wording import RESOURCE_BY_METRIC
from priomon_monitor.health.inspection import containers
from priomon_monitor.health.inspection.host import Host
from priomon_monitor.health.inspection.usage import PROCESS, Usage, UsageMeter
from priomon_monitor.health.publisher import HealthPublisher
from priomon_monitor.machine_queries import MachineQueries, Query
from priomon_node.agent import Agent
from priomon_node.cluster.machine_status import ALERT_NOTE, describe_busiest
from priomon_node.runtime.concurrency import Worker, sleep_until_tick
from priomon_node.runtime.types import Json

MAX_LISTED = 10
SAMPLE_SECONDS = 1.0  # between the two readings from which CPU usage is computed

ALERT_POLL_SECONDS = 5.0
REFRESH_PENDING_NS = 60 * SECOND  # so that the notification has recent values
REFRESH_FIRING_NS = 600 * SECOND

DISABLED_NOTE = "This machine does not share its processes; see the setting disable_health."
NO_PROCESSES_NOTE = (
    "To see processes too, run `sudo priomon up --service --inspect` on this machine."
)


@dataclass(eq=False)
class BusiestProcesses:
    """Finds the processes that use the most CPU and memory, on this machine or on a peer."""

    agent: Agent
    host: Host
    health: HealthPublisher
    evaluator: AlertEvaluator
    queries: MachineQueries
    is_enabled: bool = True
    _worker: Worker = field(default_factory=Worker)
    _measuring: asyncio.Lock = field(default_factory=asyncio.Lock)

    # Measuring

    async def _measure(self) -> list[Consumer]:
        """Return this machine's busiest processes, containers and services.

        Use the root service's results if they are fresh. Otherwise measure with the agent's own
        permissions.
        """
        snapshot = self.health.snapshot
        usages: list[Usage]
        if snapshot and snapshot.from_service and snapshot.is_fresh(self.host.monotonic_time()):
            usages = snapshot.busiest
        else:
            readings = self.health.inspector.readings.get(containers.KIND, {})
            running = containers.running_containers(readings)
            measure = partial(UsageMeter(self.host).measure, running)
            async with self._measuring:
                await self._worker.call(measure)
                await asyncio.sleep(SAMPLE_SECONDS)
                usages = await self._worker.call(measure)
        return [Consumer(*usage) for usage in usages]

    # Publishing during an alert

    async def run(self) -> None:
        """Publish the three busiest processes while this machine has a CPU or memory alert."""
        shared: Mapping[str, str] | None = None
        refresh_at = 0
        while True:
            await sleep_until_tick(ALERT_POLL_SECONDS)
            states = self._alert_states() if self.is_enabled else {}
            if states == shared and (not states or self.agent.now_ns() < refresh_at):
                continue
            with suppress(OSError):  # no thread can be started, perhaps for lack of memory
                await self._publish(states.keys())
            shared = states
            interval = REFRESH_PENDING_NS if "pending" in states.values() else REFRESH_FIRING_NS
            refresh_at = self.agent.now_ns() + interval

    def _alert_states(self) -> dict[str, str]:
        """Return "pending" or "firing" for each resource about which this machine has an alert."""
        states: dict[str, str] = {}
        own_name = self.agent.identity.name
        for alert in self.evaluator.alerts.values():
            resource = RESOURCE_BY_METRIC.get(alert.rule.metric)
            is_active = alert.node == own_name and alert.state != "resolved"
            if resource and is_active and states.get(resource) != "pending":
                states[resource] = alert.state
        return states

    async def _publish(self, resources: Collection[str]) -> None:
        ranked = rank_consumers(await self._measure(), MAX_LISTED) if resources else {}
        busiest = {resource: ranked[resource] for resource in resources}
        publish_busiest(self.agent.node.stores.status, busiest, self.agent.now_ns())

    # Answering requests

    async def describe(self, machine: str) -> Json:
        """Return a machine's busiest processes as {cpu, memory, note}.

        `note` says why the two lists are empty or outdated, if they are.
        """
        explain = partial(self._explain, machine)
        query = Query("/v1/busiest", "busiest", self._describe_own, _decode_answer, explain)
        return await self.queries.ask(machine, query)

    def _explain(self, machine: str, cause: str) -> Json:
        note = f"The current processes of {machine} are not available: {cause}."
        if recorded := read_busiest(self.agent.node.stores.status, machine):
            return describe_busiest(recorded, f"{ALERT_NOTE} {note}")
        return describe_busiest({}, note)

    async def _describe_own(self) -> Json:
        if not self.is_enabled:
            return describe_busiest({}, DISABLED_NOTE)
        consumers = await self._measure()
        sees_processes = any(consumer.kind == PROCESS for consumer in consumers)
        note = "" if sees_processes else NO_PROCESSES_NOTE
        return describe_busiest(rank_consumers(consumers, MAX_LISTED), note)


def _decode_answer(answer: Json) -> Json:
    """Parse the lists of the busiest processes that a peer sent. Raises one of `DECODE_ERRORS`."""
    lists = {
        metric: [
            Consumer.decode([entry[field] for field in Consumer._fields])
            for entry in answer[metric][:MAX_LISTED]
        ]
        for metric in FIELD_BY_METRIC
    }
    return describe_busiest(lists, decode_text(answer["note"]))
