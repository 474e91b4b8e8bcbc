"""Runs renaming in an agent."""

from __future__ import annotations

from priomon_monitor.checks.service import CheckService
from priomon_monitor.configuration.service import Configuration
from priomon_monitor.heartbeats.service import HeartbeatService
from priomon_monitor.renaming.machines import Renamer, announce_new_name
from priomon_node.run import Program


def start_renaming(
    program: Program,
    configuration: Configuration,
    checks: CheckService,
    heartbeats: HeartbeatService,
) -> Renamer:
    """Notice that this machine has a new name, and complete pending renames."""
    announce_new_name(program.agent, program.saved_members)
    renamer = Renamer(program.agent, configuration, checks, heartbeats, program.log)
    program.lifecycle.periodic_checks["renaming"] = renamer.poll
    return renamer
