"""Measures the round trips and the packet loss between this agent and its peers.

A probe is the challenge of path validation (priomon_node/network/paths.py). It takes the same path
as gossip, agents of all releases answer it at once, and the protocol never sees it.
"""

from __future__ import annotations

import asyncio
import math
import random
from array import array
from collections.abc import Callable

from priomon_monitor.recording.result import PathProbes
from priomon_node.agent import Agent
from priomon_node.network.paths import CHALLENGE_BYTES, create_challenge
from priomon_node.network.peers import live_peers
from priomon_node.runtime.bounded_dict import BoundedDict

MEAN_INTERVAL_SECONDS = 0.5
MAX_OPEN_PROBES = 64


class RoundTrips:
    """Probes, in turn, the live peers whose names pass `is_wanted`."""

    def __init__(self, agent: Agent, is_wanted: Callable[[str], bool]) -> None:
        self._agent = agent
        self._is_wanted = is_wanted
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
        delay = MEAN_INTERVAL_SECONDS * (0.5 + random.random())
        self._timer = asyncio.get_running_loop().call_later(delay, self._probe_next)

    def _probe_next(self) -> None:
        self._schedule()
        agent = self._agent
        peers = {peer.name: peer for peer in live_peers(agent) if self._is_wanted(peer.name)}
        if not peers:
            return
        self._waiting = [name for name in self._waiting if name in peers] or list(peers)
        name = self._waiting.pop(int(random.random() * len(self._waiting)))
        challenge, now = create_challenge(), agent.now_ns()
        if agent.send(challenge, peers[name].address):
            results = self._results.setdefault(name, array("f"))
            self._open[challenge] = name, len(results), now
            results.append(math.nan)
