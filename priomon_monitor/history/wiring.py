"""Runs the history in an agent. Its modules are imported only if the agent keeps one."""

from __future__ import annotations

from typing import TYPE_CHECKING

from priomon_node.run import Program

if TYPE_CHECKING:
    from priomon_monitor.history.service import History


def start_history(program: Program) -> History | None:
    """Record the history and fill its gaps from peers, unless the settings turn it off."""
    settings = program.settings
    if settings.state_dir is None or settings.history is None:
        return None
    from priomon_monitor.history.backfill import Backfill
    from priomon_monitor.history.returns import Returns
    from priomon_monitor.history.service import History

    history = History(settings.state_dir, settings.history, program.log)
    saved = program.saved_members
    history.start(program.agent, () if saved is None else saved.members)
    backfill = Backfill(program.agent, history, program.peer_client, program.log)
    returns = Returns(program.agent, history, program.peer_client, program.log)

    program.lifecycle.tasks |= {
        "history": history.run,
        "gaps in the history": backfill.run,
        "history of returning machines": returns.run,
    }
    program.lifecycle.periodic_checks["sleep"] = history.note_awake
    program.joining.on_leave.append(history.leave_cluster)
    program.lifecycle.on_close.append(history.close)
    return history
