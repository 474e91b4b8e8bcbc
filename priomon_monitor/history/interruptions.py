"""Notices that this agent has missed updates of a machine which it never declared dead.

After a short partition, this agent or that machine refutes an accusation. That alone proves
nothing, because a machine that was cut off accuses all others. Nor does a late update, which every
repair of the tree causes. A gap needs both at about the same time. Over a metered line, an update
is late only after several send intervals. Times are in ns.
"""

from __future__ import annotations

from collections.abc import Callable
from typing import NamedTuple

from priomon_core.config import NEVER
from priomon_core.state.identity import Identity
from priomon_node.agent import Agent

LATE_PERIODS = 3  # a shorter interruption gets no node suspected


class _Stream(NamedTuple):
    """The latest update of a machine, and the latest interruption of its updates."""

    key: int
    version: int
    sampled_at: int
    interrupted_at: int
    resumed_at: int = -NEVER


class Interruptions:
    """Calls `open_gap` with a machine's name and the time since which its values are missing."""

    def __init__(self, agent: Agent, open_gap: Callable[[str, int], None]) -> None:
        self._agent = agent
        self._open_gap = open_gap
        self._streams: dict[str, _Stream] = {}  # by machine
        self._refuted_at: dict[str, int] = {}

    def note_update(self, identity: Identity, version: int, sampled_at: int) -> None:
        """Note that a machine's update has arrived."""
        agent, name = self._agent, identity.name
        last = self._streams.get(name)
        if last is None or last.key != identity.key:
            silent_since = sampled_at if last is None else last.sampled_at
            self._streams[name] = _Stream(identity.key, version, sampled_at, silent_since)
            return
        # Each metered line on the way can hold an update back for a send interval.
        pace = agent.replica.pace(identity.key) + agent.replica.pace(agent.identity.key)
        now, late = agent.now_ns(), LATE_PERIODS * (agent.period + pace)
        # One round carries only the last of its samples.
        round_length = agent.period + LATE_PERIODS * pace
        has_skipped = version - last.version > max(round_length // agent.sample_every, 1)
        if now - (last.sampled_at if has_skipped else sampled_at) > late:
            self._streams[name] = _Stream(last.key, version, sampled_at, last.sampled_at, now)
            self._check(name)
        else:
            self._streams[name] = last._replace(version=version, sampled_at=sampled_at)

    def note_refutation(self, name: str) -> None:
        """Note that a machine, possibly this one, has refuted an accusation."""
        self._refuted_at[name] = self._agent.now_ns()
        is_own = name == self._agent.identity.name
        for each in self._streams if is_own else self._streams.keys() & {name}:
            self._check(each)

    def find_end_of_previous_run(self, identity: Identity) -> int:
        """Return the time of the last update from before a machine's restart as `identity`."""
        if (stream := self._streams.get(identity.name)) is None:
            return self._agent.now_ns()
        return stream.interrupted_at if stream.key == identity.key else stream.sampled_at

    def forget(self, name: str) -> None:
        """Forget a machine that has died or left, and so has a gap anyway."""
        self._streams.pop(name, None)
        self._refuted_at.pop(name, None)

    def _check(self, name: str) -> None:
        stream = self._streams[name]
        latest = stream.resumed_at + LATE_PERIODS * self._agent.period
        for accused in (name, self._agent.identity.name):
            if stream.interrupted_at < self._refuted_at.get(accused, NEVER) <= latest:
                self._open_gap(name, stream.interrupted_at)
