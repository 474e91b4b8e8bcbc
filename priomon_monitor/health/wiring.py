"""Runs the inspection of containers, services and disks in an agent."""

from __future__ import annotations

from priomon_monitor.alerts.evaluation.evaluator import AlertEvaluator
from priomon_monitor.health.inspection.host import Host
from priomon_monitor.health.publisher import HEALTH_FILE
from priomon_monitor.health.service import Inventory
from priomon_node.run import Program
from priomon_node.settings.reloading import ReloadStep


async def start_health(program: Program, evaluator: AlertEvaluator) -> Inventory:
    """Inspect this machine, and alert on the health of all machines."""
    machine, lifecycle = program.samples.machine, program.lifecycle
    inventory = Inventory(
        program.agent,
        program.settings,
        Host(program.environment, machine.root),
        machine,
        evaluator,
        program.peer_client,
        await program.state.read(HEALTH_FILE),
    )

    lifecycle.tasks |= {
        "facts": inventory.run_facts,
        "inspection": inventory.health.run,
        "busiest processes": inventory.busiest.run,
    }
    lifecycle.saved_files.append(inventory.health.state_file)
    lifecycle.reload_steps.append(ReloadStep(inventory.configure, ("disable_health",)))
    lifecycle.on_close.append(inventory.containers.close)
    return inventory
