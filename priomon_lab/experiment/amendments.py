"""Defines the changes that an orchestrator can make to an assignment during its run."""

from dataclasses import dataclass

from priomon_sim.faults.actions import Action, TimedAction


@dataclass(frozen=True, slots=True)
class NewActions:
    """Replaces the actions on the same node or change of links, from the time `since` (ns) on."""

    since: int
    actions: tuple[TimedAction, ...]

    def merge_into(self, planned: tuple[TimedAction, ...]) -> tuple[TimedAction, ...]:
        """Return the `planned` actions with this change, in time order."""
        changed = {_subject(each) for _, each in self.actions}
        kept = [
            (at, each) for at, each in planned if at < self.since or _subject(each) not in changed
        ]
        added = [(at, each) for at, each in self.actions if at >= self.since]
        return tuple(sorted(kept + added, key=lambda timed: timed[0]))


def _subject(action: Action) -> tuple[int | None, int | None]:
    return getattr(action, "node", None), getattr(action, "change", None)


@dataclass(frozen=True, slots=True)
class NewSpike:
    """Gives the metric with this index a fixed value from now on, for `count` samples."""

    metric: int
    value: float
    count: int


Amendment = NewActions | NewSpike
