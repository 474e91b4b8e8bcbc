"""Divides the messages that an agent sends into those that the simulator has, and the others."""

from __future__ import annotations

from collections import defaultdict

from priomon_core.config import SEAL_OVERHEAD, UDP_IPV4_HEADERS
from priomon_core.purposes import Purpose
from priomon_core.shared.registry import Stores
from priomon_core.shared.status import VOTE_TOPIC, topic_of
from priomon_core.shared.sync import EntryItem, Sync
from priomon_core.state.messages import Message
from priomon_monitor.recording.requests import KEY_PREFIX

SHARED_STATE = "shared state"
PURPOSE_OF_STORE = {
    "incidents": "alerts",
    "leases": "alerts",
    "pings": "heartbeats",
    "status": "the machines' status",
}


class TrafficCounter:
    """Counts bytes as the simulator does: with encryption, and with UDP and IPv4 headers."""

    def __init__(self, stores: Stores, is_sealed: bool) -> None:
        self.gossip_bytes = 0
        self.other_bytes: dict[str, float] = defaultdict(float)
        self._store_names = {number: store.name for number, store in enumerate(stores.all)}
        self._overhead = UDP_IPV4_HEADERS + (SEAL_OVERHEAD if is_sealed else 0)

    def add(self, message: Message, purpose: int, payload_bytes: int) -> None:
        """Count a message, unless the recording itself has caused it."""
        size = payload_bytes + self._overhead
        if isinstance(message, Sync) and message.push:
            for item in message.entries:
                if not item.entry.key.startswith(KEY_PREFIX):
                    self.other_bytes[self._find_feature(item)] += size / len(message.entries)
        elif purpose == Purpose.SHARED_STATE:
            self.other_bytes[SHARED_STATE] += size
        elif purpose == Purpose.QUERIES:
            self.other_bytes["quorum reads"] += size
        else:
            self.gossip_bytes += size

    def _find_feature(self, item: EntryItem) -> str:
        store = self._store_names.get(item.store, "")
        if store == "status" and topic_of(item.entry.key) == VOTE_TOPIC:
            return "checks"
        return PURPOSE_OF_STORE.get(store, SHARED_STATE)
