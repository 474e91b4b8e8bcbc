"""Measures the round trips and the packet loss between this agent and its peers.

A probe is the challenge of path validation (see paths.py). It takes the same path
as gossip, agents of all releases answer it at once, and the protocol never sees it.
"""

from __future__ import annotations

import asyncio
import math
import random
from array import array
from collections.abc import Callable, Mapping, Sequence
from typing import TYPE_CHECKING, NamedTuple

from priomon_core.state.identity import Address
from priomon_node.network.paths import CHALLENGE_BYTES, create_challenge
from priomon_node.runtime.bounded_dict import BoundedDict
from priomon_node.runtime.types import Json

if TYPE_CHECKING:
    from priomon_node.network.peers import AgentView

MEAN_INTERVAL_SECONDS = 0.5
MAX_OPEN_PROBES = 64


class PathProbes(NamedTuple):
    """The result of probing a peer: the round trips, and how many of `counted` probes were lost."""

    round_trips_ms: Sequence[float]
    counted: int
    lost: int


def decode_path(data: Json) -> PathProbes:
    """Reverse `PathProbes._asdict`."""
    round_trips = [float(each) for each in data["round_trips_ms"]]
    return PathProbes(round_trips, int(data["counted"]), int(data["lost"]))


class RoundTrips:
    """Probes in turn the peers that `list_peers` returns by name, about every `interval` (s)."""

    def __init__(
        self,
        agent: AgentView,
        list_peers: Callable[[], Mapping[str, Address]],
        interval: float = MEAN_INTERVAL_SECONDS,
    ) -> None:
        self._agent = agent
        self._list_peers = list_peers
        self._interval = interval
        self._waiting: list[str] = []  # the rest of the current turn
        self._results: dict[str, array[float]] = {}  # by peer: each probe's milliseconds, or NaN
        # By challenge: the peer, the index into its results, and the time of sending.
        self._open = BoundedDict[bytes, tuple[str, int, int]](MAX_OPEN_PROBES)
        self._schedule()

    def stop(self) -> None:
        """Send no more probes."""
        self._timer.cancel()

    def receive(self, response: bytes) -> None:
        """Time the response to a challenge, if that was a probe."""
        if probe := self._open.pop(response[:CHALLENGE_BYTES], None):
            name, index, sent_at = probe
            self._results[name][index] = (self._agent.now_ns() - sent_at) / 1e6

    def read(self) -> dict[str, PathProbes]:
        """Return the results for each peer that has answered.

        Only the probes between its first and last answer count towards the loss. Earlier ones may
        have met a closed NAT router, and later ones a stopped agent, or be still on their way.
        """
        paths = {}
        for name, results in self._results.items():
            if answered := [index for index, each in enumerate(results) if not math.isnan(each)]:
                counted = results[answered[0] + 1 : answered[-1]]
                round_trips = [round(results[index], 3) for index in answered]
                paths[name] = PathProbes(round_trips, len(counted), sum(map(math.isnan, counted)))
        return paths

    def _schedule(self) -> None:
        # At fixed intervals, the probes could always wait for the same periodic work.
        delay = self._interval * (0.5 + random.random())
        self._timer = asyncio.get_running_loop().call_later(delay, self._probe_next)

    def _probe_next(self) -> None:
        self._schedule()
        agent, peers = self._agent, self._list_peers()
        if not peers:
            return
        self._waiting = [name for name in self._waiting if name in peers] or list(peers)
        name = self._waiting.pop(int(random.random() * len(self._waiting)))
        challenge, now = create_challenge(), agent.now_ns()
        if agent.send(challenge, peers[name]):
            results = self._results.setdefault(name, array("f"))
            self._open[challenge] = name, len(results), now
            results.append(math.nan)
