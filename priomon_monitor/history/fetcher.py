"""Fetches a period of history from one peer, and stores it.

    GET /v1/history?tier=exact&before=UNIX

returns the blocks and events of the newest span that starts before a time. The agent requests one
span after another, back to the start of the period. Two parameters are optional:

    node=NAME               leave out the blocks and events of other machines
    incidents_before=UNIX   add the incidents that ended shortly before this time

Peers learn each other's addresses by gossip, so a request carries a short-lived ticket and never a
token.
"""

from __future__ import annotations

import asyncio
from dataclasses import dataclass, field
from functools import partial
from http import HTTPStatus
from urllib.parse import urlencode

from priomon_core.errors import PriomonError
from priomon_monitor.history.blocks import EXACT, TIERS, Span, Tier
from priomon_monitor.history.gaps import Gap, decode_gaps
from priomon_monitor.history.service import History
from priomon_monitor.history.timeline import find_missing
from priomon_monitor.history.transfer import decode_earlier_incidents, decode_span, select_node
from priomon_node.client.peers import PeerClient
from priomon_node.runtime.concurrency import Worker
from priomon_node.runtime.logs import Log
from priomon_node.runtime.types import Json

MAX_BACKFILL_SECONDS = 30 * 86_400
REQUEST_PAUSE_SECONDS = 0.5


class NoHistoryError(PriomonError):
    """The peer keeps no history."""


@dataclass
class Fetched:
    """The outcome of fetching a period."""

    spans: int = 0
    gaps: list[Gap] = field(default_factory=list)  # in the peer's own history


class Fetcher:
    """Copies the history of peers into `history`, one request at a time."""

    def __init__(self, history: History, client: PeerClient, log: Log) -> None:
        self._history = history
        self._client = client
        self._log = log
        self._worker = Worker()

    async def fetch(
        self, peer: str, url: str, since: float, until: float, node: str | None = None
    ) -> Fetched:
        """Fetch a period (Unix seconds) from `peer`, newest span first. Any exception is a failure.

        The peer's values only fill holes. With `node`, the peer is that machine, and only its
        record of itself is fetched, which replaces this agent's.
        """
        since = max(since, self._history.now() - MAX_BACKFILL_SECONDS)
        fetched = Fetched()
        for tier in TIERS[:2]:
            await self._fetch_tier(peer, url, tier, since, until, node, fetched)
        if fetched.spans:
            self._log.info("history filled", peer=url, spans=fetched.spans)
        return fetched

    async def fetch_gaps(self, url: str) -> list[Gap]:
        """Return the gaps in a peer's history. Any exception is a failure."""
        path = f"/v1/history?incidents_before=1&tier={EXACT.name}&before=1"  # nothing is that old
        response, _ = await self._worker.call(partial(self._request_span, url, path, EXACT, 1))
        return list(decode_gaps(response["gaps"]))

    async def _fetch_tier(
        self,
        peer: str,
        url: str,
        tier: Tier,
        since: float,
        until: float,
        node: str | None,
        fetched: Fetched,
    ) -> None:
        history = self._history
        before = first = EXACT.span_start(until) + EXACT.span
        while before > since:
            is_first = tier is EXACT and before == first
            options = {"node": node, "incidents_before": since if is_first else None}
            query = {name: value for name, value in options.items() if value is not None}
            path = f"/v1/history?{urlencode(query | {'tier': tier.name, 'before': before})}"
            response, span = await self._worker.call(
                partial(self._request_span, url, path, tier, before)
            )
            if response.get("source", peer) != peer:
                raise PriomonError(f"the agent at {url} belongs to a machine other than {peer}")
            if is_first:
                fetched.gaps = list(decode_gaps(response.get("gaps")))
                await history.add([], decode_earlier_incidents(response, since))
            if span is None or span.start + tier.span <= since:
                break
            if node is not None:
                span = select_node(span, node)
            own = await history.span(tier, span.start + 1, node)
            missing = find_missing(span.events, own.events if own else ())
            # All agents make the same row of an incident, so its time does not matter.
            events = [each for each in missing if not each.node or since <= each.at < until]
            events = await history.screen(events, since)
            has_room = await history.add(span.blocks, events, replace=node is not None)
            if has_room is None:
                raise OSError(f"the history cannot be written: {history.problem}")
            if not has_room:
                break
            before = span.start
            fetched.spans += 1
            await asyncio.sleep(REQUEST_PAUSE_SECONDS)

    def _request_span(
        self, url: str, path: str, tier: Tier, before: float
    ) -> tuple[Json, Span | None]:
        """Return a peer's response, and the span in it. This call blocks."""
        from priomon_node.client.http_client import ClientError  # a lone agent never needs it

        try:
            response = self._client.get(url, path, "blocks")
        except ClientError as error:
            if error.status == HTTPStatus.CONFLICT:
                raise NoHistoryError from None
            raise
        span = decode_span(response, tier, before, self._history.now())
        if span is not None:
            received = sum(len(response.get(key, ())) for key in ("blocks", "events", "incidents"))
            if skipped := received - len(span.blocks) - len(span.events):
                self._log.warning("invalid history entries skipped", peer=url, entries=skipped)
        return response, span
