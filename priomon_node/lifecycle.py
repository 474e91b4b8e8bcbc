"""Collects the work that features add to the life cycle of an agent."""

from __future__ import annotations

from collections.abc import Callable
from dataclasses import dataclass, field

from priomon_node.runtime.supervisor import TaskFunction
from priomon_node.settings.reloading import ReloadStep
from priomon_node.state.directory import SavedFile


@dataclass
class Lifecycle:
    """The work that a `Program` does for its features. Each adds its own when it starts."""

    tasks: dict[str, TaskFunction] = field(default_factory=dict)
    """Long-running tasks. Their names appear in the log and in /metrics."""
    periodic_checks: dict[str, Callable[[], object]] = field(default_factory=dict)
    """Functions that are called once a second, named like tasks."""
    saved_files: list[SavedFile] = field(default_factory=list)
    """Files that are kept in the state directory."""
    reload_steps: list[ReloadStep] = field(default_factory=list)
    """Steps that apply changed settings without a restart."""
    before_leaving: list[TaskFunction] = field(default_factory=list)
    """Work that needs the cluster, which the agent is about to leave."""
    on_close: list[TaskFunction] = field(default_factory=list)
    """Work that writes whatever is not among the saved files, after the tasks have stopped."""
