"""The base class that connects a feature to the life cycle of an agent."""

from __future__ import annotations

from collections.abc import Callable, Mapping, Sequence
from typing import Generic, TypeVar

from priomon_node.runtime.supervisor import TaskFunction
from priomon_node.settings.reloading import ReloadStep
from priomon_node.state.directory import SavedFile

ProgramT = TypeVar("ProgramT")
Tasks = Mapping[str, TaskFunction]
PeriodicChecks = Mapping[str, Callable[[], object]]


class Wiring(Generic[ProgramT]):
    """Creates the components of a feature, and tells the agent how to run them.

    A feature's routes reach its components through `Program.find_wiring`. A component that later
    features use is an attribute of `program`. `ProgramT` is `Program`, or a subclass that declares
    the types of such attributes.
    """

    def __init__(self, program: ProgramT) -> None:
        self.program = program

    async def start(self) -> None:
        """Create and restore the components. The agent exists, but does not gossip yet."""

    def background_tasks(self) -> Tasks:
        """Return the long-running tasks. Their names appear in the log and in /metrics."""
        return {}

    def periodic_checks(self) -> PeriodicChecks:
        """Return the functions that are called once a second, named like tasks."""
        return {}

    def saved_files(self) -> Sequence[SavedFile]:
        """Return the files that are kept in the state directory."""
        return ()

    def reload_steps(self) -> Sequence[ReloadStep]:
        """Return the steps that apply changed settings without a restart."""
        return ()

    async def finish(self) -> None:
        """Complete the work that needs the cluster, which the agent is about to leave."""

    async def close(self) -> None:
        """Write whatever is not among the saved files. The tasks have stopped."""
