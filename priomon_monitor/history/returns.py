"""Closes the gaps of machines that were unreachable, by asking each of them when it returns.

A machine records itself whether or not its peers can hear it, so it is the one source that never
has the same gap. Every peer asks it for its own blocks, which are a few hundred bytes each, and the
peers take turns. Agents with a data budget neither send nor receive these requests.

A machine that keeps no history, or has lost it, closes its gap with nothing. One that restarts
before it is declared dead has no gap, so its values last up to 30 s beyond its crash.
"""

from __future__ import annotations

import asyncio
from math import inf
from random import choice
from typing import NamedTuple

from priomon_core.cluster.conflicts import NAMESAKE_TIMEOUT_NS
from priomon_core.cluster.live_nodes import rank_of
from priomon_core.config import SECOND
from priomon_core.state.identity import Identity
from priomon_monitor.history.fetcher import MAX_BACKFILL_SECONDS, Fetcher, NoHistoryError
from priomon_monitor.history.gaps import Gap, GapState
from priomon_monitor.history.joint_start import JointStart
from priomon_monitor.history.service import History
from priomon_node.agent import Agent
from priomon_node.client.peers import PeerClient
from priomon_node.network.firewalls import is_blocked
from priomon_node.network.peers import live_peers
from priomon_node.runtime.concurrency import sleep_until_tick
from priomon_node.runtime.logs import Log

POLL_SECONDS = 5.0
DISCOVERY_NS = 15 * SECOND  # after a start, a member that is still unknown is unreachable
# In this time, a clone is recognized as one, and a restarted machine fills its own history.
SETTLE_NS = NAMESAKE_TIMEOUT_NS
TURN_NS = SECOND // 10  # between the peers that ask one machine
RETRY_SECONDS = (15, 60, 600, 3600)  # after failed attempts; the last delay repeats
# A gap may be dated this much too late.
DETECTION_SECONDS, DETECTION_ROUNDS = 60, 10


class _Attempt(NamedTuple):
    due: int  # ns
    peer_key: int
    failures: int = 0


class Returns:
    """The background task that ends and closes the gaps in `history.gaps`."""

    def __init__(self, agent: Agent, history: History, client: PeerClient, log: Log) -> None:
        self._agent = agent
        self._history = history
        self._gaps = history.gaps
        self._client = client
        self._log = log
        self._fetcher = Fetcher(history, client, log)
        self._joint_start = JointStart(agent, history, client, self._fetcher, log)
        self._attempts: dict[str, _Attempt] = {}  # by machine

    async def run(self) -> None:
        """Fetch the gaps of the machines that return, until cancelled."""
        agent = self._agent
        has_discovered = False
        while True:
            await sleep_until_tick(POLL_SECONDS)
            if not has_discovered and agent.now_ns() - agent.started_ns >= DISCOVERY_NS:
                has_discovered = True
                self._open_gaps_of_absent_members()
            while self._gaps.by_node and (due := self._find_due()):
                for gap in await self._joint_start.take(list(due)):
                    del due[gap]
                if not due:
                    break
                # When many machines return at once, their peers do not all start with the same one.
                await self._ask(*choice(list(due.items())))

    def _open_gaps_of_absent_members(self) -> None:
        registry = self._agent.registry
        for name, member in registry.members.items():
            if not registry.is_present(name):
                since = self._history.started_at()
                self._gaps.add(Gap(name, since, is_shown=not member.away, is_from_start=True))

    def _find_due(self) -> dict[Gap, Identity]:
        """End the gaps of the machines that have returned, and return those to fetch now."""
        agent, registry, now = self._agent, self._agent.registry, self._agent.now_ns()
        self._drop_obsolete_gaps()
        live = {peer.name: peer for peer in live_peers(agent)}
        first_due = now + SETTLE_NS + rank_of(agent.node) * TURN_NS
        attempts, self._attempts = self._attempts, {}
        due = {}
        for name, gaps in self._gaps.by_node.items():
            if (peer := live.get(registry.find_original(name))) is None:
                if obstacle := self._find_obstacle(agent.replica.latest.current(name)):
                    self._gaps.obstacles[name] = GapState.UNAVAILABLE, obstacle
                continue
            if gaps[-1].until == inf:
                self._end_gap(name, peer)
                attempts.pop(name, None)
            attempt = attempts.get(name)
            if attempt is None or attempt.peer_key != peer.key:  # a restart may be an upgrade
                attempt = _Attempt(first_due, peer.key)
            self._attempts[name] = attempt
            if self._attempts[name].due <= now:
                due[gaps[-1]] = peer
        return due

    def _drop_obsolete_gaps(self) -> None:
        registry, oldest = self._agent.registry, self._history.now() - MAX_BACKFILL_SECONDS
        own_name = self._agent.identity.name
        is_early = self._agent.now_ns() - self._agent.started_ns < DISCOVERY_NS
        for gap in list(self._gaps):
            name = registry.find_original(gap.node)
            is_member = name in registry.members or gap.node in registry.members
            if gap.until < oldest or name == own_name or not (is_member or is_early):
                self._gaps.close(gap)

    def _end_gap(self, name: str, peer: Identity) -> None:
        now = self._history.now()
        # A generation is the start time in Unix ms.
        has_run_unseen = peer.generation / 1000 < now - DETECTION_SECONDS
        self._gaps.end(name, now, is_shown=has_run_unseen)
        self._history.resume(peer)

    def _find_obstacle(self, peer: Identity | None) -> str:
        """Return why a machine is never asked for its gaps, or "" if no reason is known."""
        if self._agent.identity.budget or (peer and peer.budget):
            return "a data budget rules out fetching it"
        return self._client.find_obstacle(peer) if peer else ""

    async def _ask(self, gap: Gap, peer: Identity) -> None:
        """Fetch one gap from its machine, or note why that is not possible."""
        agent, url = self._agent, self._client.url_of(peer)
        if (obstacle := self._find_obstacle(peer)) or url is None:
            self._postpone(gap, GapState.UNAVAILABLE, obstacle)
        else:
            since = gap.since - DETECTION_SECONDS - DETECTION_ROUNDS * agent.period / SECOND
            # After a crash, the backfill starts at the newest block, so save the older ones first.
            await asyncio.shield(self._history.write())
            try:
                await self._fetcher.fetch(
                    peer.name, url, since, gap.until + SETTLE_NS / SECOND, gap.node
                )
            except NoHistoryError:
                self._gaps.close(gap)
            except Exception as error:  # a bad response from a peer must never stop this task
                self._log.info("no history from peer", peer=url, reason=str(error))
                if is_blocked(agent, peer.address):
                    self._postpone(gap, GapState.UNAVAILABLE, "a firewall hides the machine")
                else:
                    self._postpone(gap, GapState.FAILED, f"the machine has not sent it ({error})")
            else:
                self._gaps.close(gap)

    def _postpone(self, gap: Gap, state: GapState, reason: str) -> None:
        self._gaps.obstacles[gap.node] = state, reason
        _, peer_key, failures = self._attempts[gap.node]
        delay = RETRY_SECONDS[min(failures, len(RETRY_SECONDS) - 1)] * SECOND
        self._attempts[gap.node] = _Attempt(self._agent.now_ns() + delay, peer_key, failures + 1)
