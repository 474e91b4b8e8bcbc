"""Alerting beside agents of earlier releases, and with the state that they saved.

Agents before 0.4.0 keep a record of notifications of their own; see priomon_core/cluster/compat.py.
Agents before 0.3.0 do not publish their file systems, so `query_fullest_disk` asks them over HTTP.
"""

from __future__ import annotations

import asyncio
from collections.abc import Sequence
from functools import partial
from hashlib import blake2b

from priomon_core.cluster.compat import expire_records
from priomon_core.cluster.freshness import Standing
from priomon_core.cluster.incidents import CUT_OFF
from priomon_core.cluster.receipts import UNCONFIRMED, Receipt
from priomon_core.errors import PriomonError
from priomon_core.formatting import format_quantity
from priomon_node.agent import Agent
from priomon_node.alerts.delivery.dispatcher import Dispatcher
from priomon_node.alerts.evaluation.evaluator import AlertEvaluator
from priomon_node.alerts.evaluation.rulebook import runs_older_release
from priomon_node.concurrency import Worker
from priomon_node.machines import Json, describe_capacity
from priomon_node.measure.samples import Machine as LocalMachine
from priomon_node.network.peers import PeerClient
from priomon_node.settings.channels import Channel

QUERY_TIMEOUT_SECONDS = 3.0  # short, because a notification waits for the response

Backlogs = dict[str, list[str]]


class Upgrade:
    """Carries over the notifications that an agent before 0.4.0 had sent, or still had to send."""

    def __init__(self, agent: Agent, evaluator: AlertEvaluator, dispatcher: Dispatcher) -> None:
        self.backlogs: Backlogs = {}
        """The incidents that each channel has missed, by the hash of the channel's address."""
        self._agent = agent
        self._evaluator = evaluator
        self._dispatcher = dispatcher
        self._checked: object = None

    def poll(self) -> None:
        """Convert what can be converted. Call this once a second."""
        ledger, now = self._evaluator.ledger, self._agent.now_ns()
        for channel, sender in self._dispatcher.senders.items() if self.backlogs else ():
            # With this receipt, the channel is owed the incident's current state.
            missed = dict.fromkeys(
                self.backlogs.pop(_fingerprint(channel), ()), Receipt(1, UNCONFIRMED)
            )
            if missed.pop(CUT_OFF, None):  # its key named no machine
                missed[f"{CUT_OFF} {self._agent.identity.name}"] = Receipt(1, UNCONFIRMED)
            ledger.put_receipts(sender.outbox.channel, missed, now)

        inputs = ledger.store.changes, self._agent.replica.roster
        if inputs != self._checked and self._evaluator.freshness.standing(now) == Standing.CURRENT:
            self._checked = inputs
            if not any(map(runs_older_release, self._evaluator.machines.values())):
                ledger.refresh(now)
                expire_records(ledger.store, ledger.firing, now)


def _fingerprint(channel: Channel) -> str:
    address = f"{channel.name}:{channel.target}".encode(errors="backslashreplace")
    return blake2b(address, digest_size=8).hexdigest()


async def query_fullest_disk(
    agent: Agent, local_machine: LocalMachine, client: PeerClient, node: str
) -> str:
    """Return a sentence about a node's fullest file system, or "" if the node does not respond."""
    if node == agent.identity.name:
        return describe_fullest_disk(describe_capacity(local_machine)["storage"])
    identity = agent.replica.latest.current(node)
    url = None if identity is None else client.url_of(identity)
    if url is None:
        return ""
    try:
        async with asyncio.timeout(QUERY_TIMEOUT_SECONDS):
            status = await Worker().call(partial(client.get, url, "/v1/status", "machine"))
        return describe_fullest_disk(status["machine"]["storage"])
    except (PriomonError, OSError, LookupError, TypeError, ValueError):  # includes TimeoutError
        return ""


def describe_fullest_disk(storage: Sequence[Json]) -> str:
    """Return a sentence about the fullest file system in `storage`, or "" if there is none.

    `storage` is the list of file systems in the response to GET /v1/status.
    """
    disks = [disk for disk in storage if disk["size_bytes"]]
    if not disks:
        return ""
    fullest = max(disks, key=lambda disk: float(disk["percent"]))
    used, size = fullest["used_bytes"], fullest["size_bytes"]
    detail = f"{format_quantity(size - used, 'B')} free"
    if 100 * used / size <= fullest["percent"] - 1:
        detail = "it is running out of inodes"
    return f"{fullest['path']} is {fullest['percent']:.0f}% full: {detail}."
