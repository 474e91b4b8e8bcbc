"""The periods of other machines' histories that this agent has missed. Times are Unix seconds.

A gap belongs to one machine. It opens when the machine becomes unreachable, ends when the machine
returns, and is closed when the machine has sent its own record of that time (see returns.py).
"""

from __future__ import annotations

from collections.abc import Iterable, Iterator
from contextlib import suppress
from enum import StrEnum
from math import inf, isfinite
from typing import Any, NamedTuple

from priomon_core.shared.status import DECODE_ERRORS
from priomon_node.runtime.types import Json

MAX_GAPS_PER_MACHINE = 8  # beyond this, the oldest ones are joined


class Gap(NamedTuple):
    """A period without values. `until` is infinite while the machine is unreachable.

    A gap is fetched even if probably nothing is missing, as after a clean restart. It is then not
    `is_shown` to users. A gap `is_from_start` if it was taken over from a peer, or precedes this
    agent's first news of the machine; see joint_start.py.
    """

    node: str
    since: float
    until: float = inf
    is_shown: bool = True
    is_from_start: bool = False


class GapState(StrEnum):
    """The reason why a gap is not closed yet. The values appear in the API."""

    UNREACHABLE = "unreachable"
    FETCHING = "fetching"
    FAILED = "failed"  # the agent tries again
    UNAVAILABLE = "unavailable"  # the settings or the network allow no request


class Gaps:
    """The gaps of all machines."""

    def __init__(self) -> None:
        self.by_node: dict[str, list[Gap]] = {}
        """Each machine's gaps, the oldest first. They do not overlap."""
        self.obstacles: dict[str, tuple[GapState, str]] = {}
        """Why the gaps of a machine could not be fetched, or cannot be once it returns."""

    def __iter__(self) -> Iterator[Gap]:
        for gaps in self.by_node.values():
            yield from gaps

    def add(self, gap: Gap) -> None:
        """Add a gap, and join it with those that it overlaps."""
        joined: list[Gap] = []
        for each in sorted([*self.by_node.get(gap.node, ()), gap]):
            if joined and each.since <= joined[-1].until:
                joined[-1] = _join(joined[-1], each)
            else:
                joined.append(each)
        if len(joined) > MAX_GAPS_PER_MACHINE:
            joined[:2] = [_join(*joined[:2])]
        self.by_node[gap.node] = joined

    def end(self, node: str, until: float, is_shown: bool) -> None:
        """End the gap of a machine that has returned. `is_shown` says that it ran unseen."""
        gaps = self.by_node[node]
        gaps[-1] = gaps[-1]._replace(until=until, is_shown=gaps[-1].is_shown or is_shown)
        self.obstacles.pop(node, None)

    def close(self, gap: Gap) -> None:
        """Remove a gap, unless it has grown meanwhile."""
        if remaining := [each for each in self.by_node.get(gap.node, ()) if each != gap]:
            self.by_node[gap.node] = remaining
        else:
            self.by_node.pop(gap.node, None)
            self.obstacles.pop(gap.node, None)

    def describe(self, since: float = 0, until: float = inf, node: str | None = None) -> list[Json]:
        """Return the gaps that users see in a period, for all machines or one.

        Each is {node, since_unix_seconds, until_unix_seconds, state, reason}.
        """
        return [
            self._describe(gap)
            for gap in sorted(self if node is None else self.by_node.get(node, ()))
            if gap.is_shown and gap.since < until and gap.until > since
        ]

    def _describe(self, gap: Gap) -> Json:
        if self.by_node[gap.node][-1].until == inf:
            state, reason = GapState.UNREACHABLE, "it will be fetched when the machine returns"
            obstacle = self.obstacles.get(gap.node)
            if obstacle is not None and obstacle[0] is GapState.UNAVAILABLE:
                reason = obstacle[1]
        else:
            fetching = GapState.FETCHING, "it is being fetched from the machine"
            state, reason = self.obstacles.get(gap.node, fetching)
        return {
            "node": gap.node,
            "since_unix_seconds": gap.since,
            "until_unix_seconds": None if gap.until == inf else gap.until,
            "state": state.value,
            "reason": reason,
        }


def _join(first: Gap, second: Gap) -> Gap:
    until = max(first.until, second.until)
    is_from_start = first.is_from_start and second.is_from_start
    return Gap(first.node, first.since, until, first.is_shown or second.is_shown, is_from_start)


def encode_gaps(gaps: Iterable[Gap]) -> list[list[Any]]:
    """Return gaps as JSON rows, for the state file and for peers."""
    return [
        [node, since, None if until == inf else until, is_shown]
        for node, since, until, is_shown, _ in gaps
    ]


def decode_gaps(rows: Any) -> Iterator[Gap]:
    """Yield the gaps in the result of `encode_gaps`, and skip invalid rows."""
    for row in rows if isinstance(rows, list | tuple) else ():
        with suppress(*DECODE_ERRORS):
            node, since, until, is_shown, *_ = row
            gap = Gap(node, float(since), inf if until is None else float(until), bool(is_shown))
            if isinstance(node, str) and isfinite(gap.since) and 0 <= gap.since <= gap.until:
                yield gap
