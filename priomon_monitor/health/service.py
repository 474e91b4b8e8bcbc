"""Wires the parts of this package to an agent."""

from __future__ import annotations

from collections.abc import Callable
from contextlib import suppress
from functools import partial

from priomon_core.alerting.incidents import Incident, Subject
from priomon_core.shared.facts import publish_facts
from priomon_core.shared.health import read_new_items
from priomon_monitor.alerts.evaluation.evaluator import AlertEvaluator
from priomon_monitor.alerts.evaluation.muting import Instrument
from priomon_monitor.alerts.evaluation.sources import Holds
from priomon_monitor.health.alert_source import HealthAlerts
from priomon_monitor.health.busiest import BusiestProcesses
from priomon_monitor.health.container_history import FOLDER_NAME, ContainerHistory
from priomon_monitor.health.containers import ContainerList
from priomon_monitor.health.facts import find_container, read_system_facts
from priomon_monitor.health.inspection.host import Host
from priomon_monitor.health.inspection.runner import KINDS, SERVICE_KINDS
from priomon_monitor.health.publisher import HealthPublisher, SavedHealth
from priomon_monitor.machine_queries import MachineQueries
from priomon_node.agent import Agent
from priomon_node.client.peers import PeerClient
from priomon_node.measure.samples import Machine
from priomon_node.runtime.concurrency import Worker, sleep_until_tick
from priomon_node.settings.agent import AgentSettings

FACTS_INTERVAL_SECONDS = 120.0


class Inventory:
    """Shares the facts, health and busiest processes of `host`, and alerts on all machines' health.

    `machine` has the measurements of the same host. `saved` is the content of the state file.
    """

    def __init__(
        self,
        agent: Agent,
        settings: AgentSettings,
        host: Host,
        machine: Machine,
        evaluator: AlertEvaluator,
        client: PeerClient,
        saved: SavedHealth | None,
    ) -> None:
        self._agent = agent
        self._machine = machine
        self._read_facts = partial(read_system_facts, host.root, host.environment, settings.scope)
        self._is_container = bool(find_container(host.root, host.environment, settings.scope))
        self._worker = Worker()
        queries = MachineQueries(agent, evaluator, client)
        history = None
        if settings.state_dir is not None and settings.history is not None:
            history = ContainerHistory(settings.state_dir / FOLDER_NAME)
        self.containers = ContainerList(host, queries, history, agent.unix_time)
        self.health = HealthPublisher(agent, host, saved, self.containers.update)
        self.busiest = BusiestProcesses(agent, host, self.health, evaluator, queries)
        self.configure(settings)
        evaluator.add_source(HealthAlerts(agent.node.stores))
        evaluator.muting.instruments.append(
            Instrument(
                lambda incident, _: incident.subject.kind in KINDS,
                self._measured_at,
                self._measure_again,
            )
        )
        evaluator.problem_sources.append(self.health.warnings)
        evaluator.problem_sources.append(self.containers.warnings)

    def _measured_at(self, incident: Incident, _: Holds) -> int | None:
        is_own = incident.subject.node == self._agent.identity.name
        return self.health.measured_at if is_own else None

    def _measure_again(self, is_needed: Callable[[Incident], bool]) -> None:
        name = self._agent.identity.name
        items = read_new_items(self._agent.node.stores.status, name)
        # The root service may have found a problem that this agent has not read yet.
        subjects = [Subject(name), *(Subject(name, *key) for key in items)]
        if any(is_needed(Incident(rule, each)) for each in subjects for rule in HealthAlerts.rules):
            self.health.inspect_again()

    def configure(self, settings: AgentSettings) -> None:
        """Apply the setting `disable_health`."""
        # A container sees the arrays and disks of its host, and every guest would alert on them.
        kinds = SERVICE_KINDS if self._is_container else KINDS

        def is_enabled(name: str) -> bool:
            return {name, "all"}.isdisjoint(settings.disable_health)

        self.health.kinds = [kind for kind in kinds if is_enabled(kind)]
        self.busiest.is_enabled = is_enabled("process")

    async def run_facts(self) -> None:
        """Keep the published facts up to date."""
        while True:
            with suppress(OSError):  # no thread can be started now; the last facts stay
                await self._publish_facts()
            await sleep_until_tick(FACTS_INTERVAL_SECONDS)

    async def _publish_facts(self) -> None:
        facts = await self._worker.call(self._read_facts)
        memory = self._machine.memory
        facts = facts._replace(
            cores=self._machine.cores, memory_bytes=None if memory is None else memory.size
        )
        if (booted := facts.boot_unix_seconds) is not None:
            facts = facts._replace(boot_unix_seconds=booted + self._agent.clock_correction_seconds)
        publish_facts(self._agent.node.stores.status, facts, self._agent.now_ns())
