"""Fills gaps in the history from a peer: the time before this agent started, while it was cut off,
and while its clock was wrong.

    GET /v1/history?tier=exact&before=UNIX

returns the blocks of all nodes in the newest span that begins before a time. The agent requests one
span after another, back to the start of the gap. Agents with a data budget neither ask nor are
asked. A gap stays open, also across restarts, until a peer has answered.

Peers learn each other's addresses by gossip, so a request carries a short-lived ticket and never a
token. Release 0.1.0 does not accept tickets. If only such peers can have the missing history, the
gap stays open until one of them has been upgraded.
"""

from __future__ import annotations

import asyncio
from functools import partial
from random import sample

from priomon_core.identity import Identity
from priomon_node.agent import Agent
from priomon_node.concurrency import Worker, sleep_until_tick
from priomon_node.history.blocks import EXACT, TIERS, Span, Tier
from priomon_node.history.service import History
from priomon_node.history.transfer import decode_span
from priomon_node.logs import Log
from priomon_node.network.peers import PeerClient, live_peers

POLL_SECONDS = 5.0  # between two checks whether the agent is cut off, or a peer was upgraded
DETECTION_SECONDS = 60.0  # that an agent may have been cut off before it notices
MAX_BACKFILL_SECONDS = 30 * 86_400
REQUEST_PAUSE_SECONDS = 0.5
RETRY_SECONDS = (60.0, 600.0, 3600.0)  # after failed attempts; the last one repeats
CANDIDATES = 5  # live peers that are drawn at random; the two that have run longest are asked
RELEASES_WITHOUT_TICKETS = ("", "0.1.0")


class Backfill:
    """Asks live peers for what `history` lacks."""

    def __init__(self, agent: Agent, history: History, neighbours: PeerClient, log: Log) -> None:
        self._agent = agent
        self._history = history
        self._neighbours = neighbours
        self._log = log
        self._worker = Worker()

    async def run(self) -> None:
        """Fill the gap before the start, and then each new one."""
        history = self._history
        since = await history.newest() or history.now() - MAX_BACKFILL_SECONDS
        while True:
            await history.open_gap(since)
            times_set = history.clock_jumps
            await self._fill_open_gap()
            await history.record_outage()
            while not self._agent.is_alone and history.clock_jumps == times_set:
                await sleep_until_tick(POLL_SECONDS)
            since = history.now() - DETECTION_SECONDS
            if history.clock_jumps != times_set:
                since = await history.newest() or since

    async def _fill_open_gap(self) -> None:
        """Ask peers until the gap is filled, or until a peer has sent all that there is."""
        history, failures = self._history, 0
        while True:
            while (
                self._agent.is_alone or self._agent.identity.budget or not self._reachable_peers()
            ):
                await sleep_until_tick(POLL_SECONDS)
            upgraded = [
                peer
                for peer in self._reachable_peers()
                if peer.name in history.awaited_upgrades and _accepts_tickets(peer)
            ]
            source, is_complete = await self._ask_any(upgraded or self._reachable_peers())
            old_peers = sorted(
                peer.name for peer in self._reachable_peers() if not _accepts_tickets(peer)
            )
            if source is not None:
                could_have_more = bool(old_peers) and not upgraded and _accepts_tickets(source)
                if is_complete or not could_have_more:
                    history.close_gap()
                    return
            if not upgraded:
                history.awaited_upgrades = old_peers
            await self._wait_for_retry(
                RETRY_SECONDS[min(failures, len(RETRY_SECONDS) - 1)], has_answer=source is not None
            )
            failures += 1

    async def _wait_for_retry(self, seconds: float, has_answer: bool) -> None:
        """Wait until an awaited peer has been upgraded, or for `seconds`.

        After an answer, only an upgrade or a new gap brings news.
        """
        loop = asyncio.get_running_loop()
        deadline = loop.time() + seconds
        awaited = set(self._history.awaited_upgrades)
        already_upgraded = {
            peer.name
            for peer in live_peers(self._agent)
            if peer.name in awaited and _accepts_tickets(peer)
        }
        while has_answer or loop.time() < deadline:
            await sleep_until_tick(POLL_SECONDS)
            live = [peer for peer in live_peers(self._agent) if peer.name in awaited]
            if any(_accepts_tickets(peer) and peer.name not in already_upgraded for peer in live):
                return
            # They are gone, or this agent is cut off.
            if has_answer and not live and loop.time() >= deadline:
                return

    async def _ask_any(self, peers: list[Identity]) -> tuple[Identity | None, bool]:
        """Fetch the gap from one of `peers`.

        Return the peer that answered, and whether its history covered the whole gap.
        """
        now = self._history.now()  # a clock that was wrong may be right by now
        since = max(self._history.missing_since or 0.0, now - MAX_BACKFILL_SECONDS)
        candidates = sample(peers, min(CANDIDATES, len(peers)))
        # A peer of release 0.1.0 comes last. It still answers in a cluster without a key.
        candidates.sort(key=lambda peer: (not _accepts_tickets(peer), peer.generation))
        for peer in candidates[:2]:
            url = self._neighbours.url_of(peer)
            if url is None:
                continue
            try:
                results = [await self._fetch_tier(url, tier, since, now) for tier in TIERS[:2]]
            except Exception as error:  # whatever a peer sends, this agent goes on
                self._history.backfill_error = f"{peer.name}: {error}"
                self._log.info("no history from peer", peer=url, reason=str(error))
                continue
            self._history.backfill_error = None
            if spans := sum(count for count, _ in results):
                self._log.info("history filled", peer=url, spans=spans)
            return peer, any(is_complete for _, is_complete in results)
        return None, False

    async def _fetch_tier(
        self, url: str, tier: Tier, since: float, until: float
    ) -> tuple[int, bool]:
        """Store a peer's spans, newest first.

        Return their number, and whether they reached `since` or the size limit.
        """
        before, count = EXACT.span_start(until) + EXACT.span, 0
        while before > since:
            span = await self._worker.call(partial(self._fetch_span, url, tier, before))
            if span is None:
                return count, False
            if span.start + tier.span <= since:
                break
            has_room = await self._history.add(
                span.blocks, [event for event in span.events if since <= event.at < until]
            )
            if not has_room:
                break
            before, count = span.start, count + 1
            await asyncio.sleep(REQUEST_PAUSE_SECONDS)
        return count, True

    def _fetch_span(self, url: str, tier: Tier, before: float) -> Span | None:
        """Return the peer's newest span before a time. May block."""
        answer = self._neighbours.get(
            url, f"/v1/history?tier={tier.name}&before={before}", "blocks"
        )
        span = decode_span(answer, tier, before, self._history.now())
        if span is not None:
            skipped = (
                len(answer["blocks"]) + len(answer["events"]) - len(span.blocks) - len(span.events)
            )
            if skipped:
                self._log.warning("invalid history entries skipped", peer=url, entries=skipped)
        return span

    def _reachable_peers(self) -> list[Identity]:
        """Return the live peers that may be asked over HTTP."""
        return [
            peer
            for peer in live_peers(self._agent)
            if not peer.budget and self._neighbours.url_of(peer)
        ]


def _accepts_tickets(peer: Identity) -> bool:
    return peer.release.version not in RELEASES_WITHOUT_TICKETS
