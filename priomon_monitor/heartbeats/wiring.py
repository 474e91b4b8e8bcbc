"""Runs the heartbeats in an agent."""

from __future__ import annotations

from collections.abc import Sequence

from priomon_monitor.checks.wiring import WithChecks
from priomon_monitor.heartbeats.alerts import HeartbeatAlerts
from priomon_monitor.heartbeats.definitions import KIND
from priomon_monitor.heartbeats.output import OUTPUT_FILE
from priomon_monitor.heartbeats.output_exchange import OutputExchange
from priomon_monitor.heartbeats.service import HeartbeatService
from priomon_node.state.directory import SavedFile
from priomon_node.wiring import PeriodicChecks, Wiring


class WithHeartbeats(WithChecks):
    """An agent that accepts the pings of jobs."""

    heartbeats: HeartbeatService
    job_output: OutputExchange


class HeartbeatsWiring(Wiring[WithHeartbeats]):
    """Alerts on jobs that fail or are late, and lists them among the checks."""

    async def start(self) -> None:
        program = self.program
        agent, alerts = program.agent, program.alerts
        service = HeartbeatService(agent, program.data_keys.keyring, alerts.freshness)
        service.outputs.restore(await program.state.read(OUTPUT_FILE))
        program.heartbeats = service
        program.job_output = OutputExchange(
            service, agent, lambda: program.keyring, program.peer_client
        )
        program.checks.row_sources.append(service.rows)
        program.shared_state.encrypted.append(service.entries)

        source = HeartbeatAlerts(service, agent.node.stores.replicator.catch_up)
        alerts.add_source(source)
        alerts.dependencies.sources.append(source.dependencies)
        alerts.dependencies.exists[KIND] = service.is_stored
        alerts.dependencies.find_hosts = source.find_hosts

    def periodic_checks(self) -> PeriodicChecks:
        program = self.program
        return {"heartbeats": program.heartbeats.poll, "job output": program.job_output.poll}

    def saved_files(self) -> Sequence[SavedFile]:
        return [self.program.heartbeats.outputs.saved_file]
