"""Fetches the output of a run from the agent that received it.

Agents have only read access to each other, so they encrypt output with the cluster's key.
"""

from __future__ import annotations

import asyncio
from collections.abc import Callable
from contextlib import suppress
from functools import partial

from priomon_core.config import SECOND
from priomon_core.errors import PriomonError
from priomon_monitor.heartbeats.definitions import Heartbeat
from priomon_monitor.heartbeats.runs import Run
from priomon_monitor.heartbeats.service import HeartbeatService
from priomon_node.agent import Agent
from priomon_node.client.peers import PeerClient
from priomon_node.network.keys import Keyring
from priomon_node.network.peers import live_peers
from priomon_node.runtime.concurrency import Worker

ENCRYPTED_PATH = "/v1/job-output"
CLEAN_UP_INTERVAL_NS = 300 * SECOND
RETRY_SECONDS = 60.0  # after fetching output for a notification has failed


class OutputError(PriomonError):
    """The output of a run is not available. The message says why."""


class OutputExchange:
    """Serves the output that `service` has to other agents, and adds theirs to it."""

    def __init__(
        self,
        service: HeartbeatService,
        agent: Agent,
        keyring: Callable[[], Keyring | None],
        client: PeerClient,
    ) -> None:
        self._service = service
        self._store = service.outputs
        self._agent = agent
        self._keyring = keyring
        self._client = client
        self._clean_up_at = agent.now_ns() + CLEAN_UP_INTERVAL_NS
        self._prefetches: dict[str, asyncio.Task[None]] = {}  # by output ID

    def encrypt(self, output_id: str) -> str | None:
        """Return an output for another agent, or None if this agent does not have it."""
        text, keyring = self._store.get(output_id), self._keyring()
        if text is None or keyring is None:
            return None
        return keyring.encrypt(text, _purpose(output_id))

    async def read(self, heartbeat: Heartbeat, run: Run) -> str:
        """Return the output of a run that has some. Raises `OutputError`."""
        text = self._store.get(run.output_id)
        if text is None:
            text = await self._fetch(run)
            self._store.add(heartbeat.id, run.output_id, text)
        return text

    def poll(self) -> None:
        """Fetch the output that notifications need, and drop that of forgotten runs.

        Call this about once a second. Any agent may be the one that sends a notification.
        """
        for heartbeat in self._service.heartbeats.values():
            run = self._service.find_missing_output(heartbeat)
            if run is not None and run.output_id not in self._prefetches:
                self._prefetches[run.output_id] = asyncio.create_task(
                    self._prefetch(heartbeat, run)
                )
        if self._agent.now_ns() >= self._clean_up_at:
            self._clean_up_at = self._agent.now_ns() + CLEAN_UP_INTERVAL_NS
            self._clean_up()

    def _clean_up(self) -> None:
        service = self._service
        heartbeats = service.heartbeats.values() if self._store else ()
        self._store.retain(
            {run.output_id: each.id for each in heartbeats for run in service.runs(each)}
        )

    async def _prefetch(self, heartbeat: Heartbeat, run: Run) -> None:
        try:
            with suppress(OutputError):  # the notification says where the output is instead
                await self.read(heartbeat, run)
                return
            await asyncio.sleep(RETRY_SECONDS)
        finally:
            del self._prefetches[run.output_id]

    async def _fetch(self, run: Run) -> str:
        name, keyring = run.receiver, self._keyring()
        if name == self._agent.identity.name or keyring is None:
            raise OutputError(f"{name} no longer has the output")
        peer = next((peer for peer in live_peers(self._agent) if peer.name == name), None)
        if peer is None:
            raise OutputError(f"the output is on {name}, which is stopped or cannot be reached")
        problem = self._client.find_obstacle(peer)
        if url := self._client.url_of(peer):
            get = partial(self._client.get, url, f"{ENCRYPTED_PATH}/{run.output_id}", "encrypted")
            try:
                response = await Worker().call(get)
                return keyring.decrypt(str(response["encrypted"]), _purpose(run.output_id))
            except (PriomonError, OSError, ValueError) as error:
                problem = str(error)
        raise OutputError(
            f"cannot fetch the output from {name}: {problem}; try `priomon heartbeat show` there"
        )


def _purpose(output_id: str) -> str:
    return f"job output {output_id}"
