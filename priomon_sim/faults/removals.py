"""Tells a simulated or real node of an experiment which other nodes were removed."""

from collections.abc import Container

from priomon_core.failure.liveness import Membership
from priomon_core.state.messages import State


class RemovedGuests(Container[int]):
    """The keys of the `guests` that a node knows to have left. See `Membership.removed`.

    The guests are the nodes that will leave with `removed: true`. An agent knows them by their tag.
    """

    def __init__(self, guests: Container[int], membership: Membership) -> None:
        self._guests = guests
        self._membership = membership

    def __contains__(self, key: object) -> bool:
        if not isinstance(key, int) or key not in self._guests:
            return False
        return self._membership.state(key) == State.LEFT
