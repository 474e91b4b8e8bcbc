"""Runs the heartbeats in an agent."""

from __future__ import annotations

from priomon_monitor.alerts.evaluation.evaluator import AlertEvaluator
from priomon_monitor.checks.service import CheckService
from priomon_monitor.heartbeats.alerts import HeartbeatAlerts
from priomon_monitor.heartbeats.definitions import KIND
from priomon_monitor.heartbeats.output import OUTPUT_FILE
from priomon_monitor.heartbeats.output_exchange import OutputExchange
from priomon_monitor.heartbeats.service import HeartbeatService
from priomon_node.run import Program


async def start_heartbeats(
    program: Program, evaluator: AlertEvaluator, checks: CheckService
) -> tuple[HeartbeatService, OutputExchange]:
    """Alert on jobs that fail or are late, and list them among the checks."""
    agent, lifecycle = program.agent, program.lifecycle
    service = HeartbeatService(agent, program.data_keys.keyring, evaluator.freshness)
    service.outputs.restore(await program.state.read(OUTPUT_FILE))
    job_output = OutputExchange(service, agent, lambda: program.keyring, program.peer_client)
    checks.row_sources.append(service.rows)
    program.shared_state.encrypted.append(service.entries)

    source = HeartbeatAlerts(service, agent.node.stores.replicator.catch_up)
    evaluator.add_source(source)
    evaluator.dependencies.sources.append(source.dependencies)
    evaluator.dependencies.exists[KIND] = service.is_stored
    evaluator.dependencies.find_hosts = source.find_hosts

    lifecycle.periodic_checks |= {"heartbeats": service.poll, "job output": job_output.poll}
    lifecycle.saved_files.append(service.outputs.saved_file)
    return service, job_output
