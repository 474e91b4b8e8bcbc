"""Closes many gaps with one transfer when machines start together, as after a power cut.

Each of them then has a gap about every other one. If all asked all, the requests would grow with
the square of their number. So only the agent that has run longest asks each machine, and the others
copy the results from it. They ask the machines themselves if it makes no progress.
"""

from __future__ import annotations

import asyncio
from collections.abc import Sequence

from priomon_core.config import SECOND
from priomon_core.state.identity import Identity
from priomon_monitor.history.fetcher import Fetcher, NoHistoryError
from priomon_monitor.history.gaps import Gap
from priomon_monitor.history.service import History
from priomon_node.agent import Agent
from priomon_node.client.peers import PeerClient
from priomon_node.network.peers import live_peers
from priomon_node.runtime.logs import Log

START_NS = 900 * SECOND  # an agent asks 500 machines in this time
MIN_RETRY_NS, MAX_RETRY_NS = 8 * SECOND, 60 * SECOND  # in between, a second for each gap
PEER_TIMEOUT_NS = 30 * SECOND  # for a peer that closes none of its gaps
MAX_DIRECT_GAPS = 2  # it takes no more requests to ask this many machines


class JointStart:
    """Copies what the longest-running peer has collected for the gaps in `history.gaps`."""

    def __init__(
        self, agent: Agent, history: History, client: PeerClient, fetcher: Fetcher, log: Log
    ) -> None:
        self._agent = agent
        self._history = history
        self._client = client
        self._fetcher = fetcher
        self._log = log
        self._retry_at = self._progress_at = 0
        self._lacking: set[Gap] = set()  # the gaps that the peer could not close last time
        self._given_up: set[Gap] = set()

    async def take(self, due: Sequence[Gap]) -> list[Gap]:
        """Try to close gaps that are due. Return those for which no machine should be asked."""
        now = self._agent.now_ns()
        is_starting = now - self._agent.started_ns < START_NS
        if not is_starting or len(self._history.gaps.by_node) <= MAX_DIRECT_GAPS:
            return []
        gaps = [gap for gap in due if gap.is_from_start and gap not in self._given_up]
        if not gaps or (found := self._find_collector()) is None:
            return []
        if now >= self._retry_at:
            peer, url = found
            try:
                await self._copy(gaps, peer, url)
                delay = max(len(self._history.gaps.by_node) * SECOND, MIN_RETRY_NS)
                self._retry_at = self._agent.now_ns() + min(delay, MAX_RETRY_NS)
            except NoHistoryError:
                self._history.peers_without_history[peer.name] = peer.key
            except Exception as error:  # a bad response from a peer must never stop this task
                self._log.info("no history from peer", peer=url, reason=str(error))
                self._given_up.update(gaps)
        return gaps

    def _find_collector(self) -> tuple[Identity, str] | None:
        """Return the peer that has run longest and its URL, unless this agent has run longer."""
        own = self._agent.identity
        for peer in sorted(live_peers(self._agent), key=_seniority):
            if own.budget or _seniority(own) < _seniority(peer):
                break
            if self._history.may_ask(peer) and (url := self._client.url_of(peer)):
                return peer, url
        return None

    async def _copy(self, gaps: Sequence[Gap], peer: Identity, url: str) -> None:
        incomplete = {gap.node for gap in await self._fetcher.fetch_gaps(url)} - {peer.name}
        lacking = {gap for gap in gaps if gap.node in incomplete}
        now = self._agent.now_ns()
        if not self._lacking or self._lacking - lacking:
            self._progress_at = now
        elif now - self._progress_at >= PEER_TIMEOUT_NS:
            self._given_up |= self._lacking
        self._lacking = lacking - self._given_up
        if ready := [gap for gap in gaps if gap not in lacking]:
            await asyncio.shield(self._history.write())  # see `Returns._ask`
            since = min(gap.since for gap in ready)
            await self._fetcher.fetch(peer.name, url, since, self._history.now())
            for gap in ready:
                self._history.gaps.close(gap)


def _seniority(identity: Identity) -> tuple[int, str]:
    return identity.generation, identity.name  # a generation is the start time
