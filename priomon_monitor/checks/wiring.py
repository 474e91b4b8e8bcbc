"""Runs the shared checks in an agent."""

from __future__ import annotations

from typing import TYPE_CHECKING

from priomon_monitor.alerts.evaluation.evaluator import AlertEvaluator
from priomon_monitor.checks.instruments import local_check_instrument
from priomon_monitor.checks.recording import CheckRecorder
from priomon_monitor.checks.service import CheckService
from priomon_monitor.checks.uptime_backfill import UptimeBackfill
from priomon_monitor.checks.uptime_file import UPTIME_FILE
from priomon_node.probes.guard import NetworkPolicy
from priomon_node.run import Program
from priomon_node.settings.agent import AgentSettings
from priomon_node.settings.reloading import ReloadStep

if TYPE_CHECKING:
    from priomon_monitor.history.service import History


async def start_checks(
    program: Program, evaluator: AlertEvaluator, history: History | None
) -> CheckService:
    """Probe the targets, alert on the verdicts, and record the uptime."""
    agent, lifecycle = program.agent, program.lifecycle
    policy = NetworkPolicy(program.settings.check_networks)
    checks = CheckService(agent, evaluator, program.data_keys.keyring, policy)
    checks.uptime.restore(await program.state.read(UPTIME_FILE))
    recorder = CheckRecorder(
        agent, checks.rows, program.majority.is_seen, checks.uptime, history, checks.pop_slowest
    )
    backfill = UptimeBackfill(agent, checks.uptime, program.peer_client, program.log)
    program.shared_state.encrypted.append(checks.catalog.entries)
    evaluator.muting.instruments.append(
        local_check_instrument(agent, lambda: program.samples.checks)
    )
    evaluator.problem_sources.append(checks.uptime.warnings)

    def apply_networks(settings: AgentSettings) -> None:
        checks.set_policy(NetworkPolicy(settings.check_networks))

    lifecycle.tasks |= {"probes": checks.scheduler.run, "gaps in the uptime": backfill.run}
    lifecycle.periodic_checks |= {"shared checks": checks.poll, "uptime": recorder.poll}
    lifecycle.saved_files.append(checks.uptime.saved_file)
    lifecycle.reload_steps.append(ReloadStep(apply_networks, ("check_networks",)))
    return checks
