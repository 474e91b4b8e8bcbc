"""Queues events for clients that may stall or vanish; streams.py sends them.

The publisher never waits for a client. Each client has a bounded queue and is disconnected when the
queue is full: holding events back would delay the other clients, and skipping some would give a
false picture.
"""

import asyncio
import json
from typing import Any

Event = tuple[int, str, str]  # sequence number, name, fields as JSON

MAX_UNREAD_EVENTS = 256  # per stream


class Subscription(asyncio.Queue[Event]):
    """The queue of events for one client.

    `ended` is set when no more events will come, because the source was closed or the client was
    too slow.
    """

    def __init__(self, limit: int, ended: asyncio.Event | None) -> None:
        super().__init__(limit)
        self.ended = ended or asyncio.Event()


class EventSource:
    """Publishes events to subscriptions, each of which queues up to `limit` events."""

    def __init__(self, limit: int = MAX_UNREAD_EVENTS) -> None:
        self._limit = limit
        self._subscriptions: set[Subscription] = set()
        self._published = 0
        self._dropped = 0

    def publish(self, kind: str, /, **fields: Any) -> None:
        """Queue an event for all subscribers. Fields that JSON cannot represent become strings."""
        self._published += 1
        if not self._subscriptions:
            return
        event = (self._published, kind, json.dumps(fields, default=str))
        for subscription in list(self._subscriptions):
            if subscription.full():
                self._dropped += 1
                self.unsubscribe(subscription)
            else:
                subscription.put_nowait(event)

    def subscribe(self, ended: asyncio.Event | None = None) -> Subscription:
        """Return a subscription to all future events."""
        subscription = Subscription(self._limit, ended)
        self._subscriptions.add(subscription)
        return subscription

    def unsubscribe(self, subscription: Subscription) -> None:
        """End a subscription. Ending it again has no effect."""
        self._subscriptions.discard(subscription)
        subscription.ended.set()

    def close(self) -> None:
        """End all subscriptions."""
        for subscription in list(self._subscriptions):
            self.unsubscribe(subscription)

    def counters(self) -> dict[str, int]:
        """Return the number of queued events, and of subscribers dropped for being too slow."""
        return {
            "events_waiting": sum(subscription.qsize() for subscription in self._subscriptions),
            "event_readers_dropped": self._dropped,
        }
