"""`EventSource`: ordering, slow subscribers and closing."""

import asyncio
import json

from priomon_node.web.event_source import EventSource


def test_subscribers_get_all_events_in_order() -> None:
    async def listen() -> None:
        source = EventSource()
        source.publish("unheard")
        first, second = source.subscribe(), source.subscribe()
        source.publish("joined", node="a", kind="agent", self=1)
        source.publish("left", node="b")
        for listener in (first, second):
            heard = [await listener.get(), await listener.get()]
            assert [(number, kind) for number, kind, _ in heard] == [(2, "joined"), (3, "left")]
            assert json.loads(heard[0][2]) == {"node": "a", "kind": "agent", "self": 1}

    asyncio.run(listen())


def test_subscriber_waits_for_the_next_event() -> None:
    async def listen() -> None:
        source = EventSource()
        subscription = source.subscribe()
        waiting = asyncio.ensure_future(subscription.get())
        await asyncio.sleep(0)
        assert not waiting.done()
        source.publish("joined")
        assert await waiting == (1, "joined", "{}")

    asyncio.run(listen())


def test_only_the_slow_subscriber_is_dropped() -> None:
    async def listen() -> None:
        source = EventSource(limit=2)
        slow, quick = source.subscribe(), source.subscribe()
        for number in (1, 2, 3):
            source.publish("tick")
            assert (await quick.get())[0] == number
            assert slow.ended.is_set() == (number == 3)
        assert not quick.ended.is_set()
        assert slow.qsize() == 2
        assert source.counters() == {"events_waiting": 0, "event_readers_dropped": 1}
        source.unsubscribe(slow)
        assert source.counters()["event_readers_dropped"] == 1

    asyncio.run(listen())


def test_queued_events_are_counted_until_the_stream_is_closed() -> None:
    source = EventSource()
    listeners = [source.subscribe(), source.subscribe()]
    source.publish("joined")
    assert source.counters()["events_waiting"] == 2
    source.close()
    assert all(listener.ended.is_set() for listener in listeners)
    assert source.counters() == {"events_waiting": 0, "event_readers_dropped": 0}


def test_non_json_fields_become_strings() -> None:
    source = EventSource()
    subscription = source.subscribe()
    source.publish("failed", error=ValueError("why"))
    assert json.loads(subscription.get_nowait()[2]) == {"error": "why"}
