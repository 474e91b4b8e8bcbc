"""Tests what arrives when a channel refuses some messages."""

import json
from random import Random
from unittest.mock import Mock

import pytest

from priomon_monitor.alerts import ChannelError
from priomon_monitor.alerts.delivery.attempt import Attempt
from priomon_monitor.alerts.delivery.channel_sender import ChannelSender
from priomon_monitor.alerts.delivery.message import compose_message, make_test_part
from priomon_node.settings.channels import Channel
from tests.support.logs import quiet_log


class Receiver:
    """A webhook that fails for the bodies that it `refuses`."""

    def __init__(self, refuses, is_refused=True, earlier_failures=0):
        self.requests, self.accepted, self.confirmed = 0, [], []
        self.outbox = Mock(failures=earlier_failures, is_paused=lambda now: False)
        self._refuses, self._error = refuses, ChannelError("no", is_refused=is_refused)

    async def send(self, channel, message, is_current):
        self.requests += 1
        if self._refuses(json.dumps(message)):
            raise self._error
        self.accepted += message["alerts"]

    async def take(self, parts):
        def compose(parts, has_links):
            return compose_message(parts, "lab", "n0", "https://monitor.example.org" * has_links)

        channel = Channel.parse("http://hook.invalid/")
        sender = ChannelSender(channel, self.outbox, self, compose, quiet_log(), int)
        async for items in Attempt(sender, bool, False).deliver(list(enumerate(parts))):
            self.confirmed += items


def make_parts(count, bad=()):
    texts = ("poison" if number in bad else "fine" for number in range(count))
    return [make_test_part(f"n{number}") | {"text": text} for number, text in enumerate(texts)]


@pytest.mark.parametrize("seed", range(20))
def test_each_alert_arrives_once_whatever_the_limit_and_the_texts(virtual_loop, seed):
    random = Random(seed)
    count, limit = random.randint(1, 200), random.choice((1000, 8000, 10**6))
    bad = random.sample(range(count), min(count, random.choice((0, 1, 2, 30, count))))
    receiver = Receiver(lambda body: len(body) > limit or "poison" in body)
    virtual_loop.run_until_complete(receiver.take(make_parts(count, bad)))
    assert sorted(int(part["node"][1:]) for part in receiver.accepted) == list(range(count))
    assert sorted(receiver.confirmed) == list(range(count))
    assert not receiver.outbox.back_off.called
    if len(bad) <= 2:
        assert sum(part["text"] == "fine" for part in receiver.accepted) == count - len(bad)
    if limit == 10**6:
        assert receiver.requests < 50


def test_no_body_exceeds_100_kb(virtual_loop):
    receiver = Receiver(lambda body: len(body) > 100_000, is_refused=False)
    virtual_loop.run_until_complete(receiver.take(make_parts(1000)))
    assert len(receiver.accepted) == 1000


def test_alert_whose_name_is_refused_is_still_counted(virtual_loop):
    receiver = Receiver(lambda body: "n1" in body)
    virtual_loop.run_until_complete(receiver.take(make_parts(3)))
    assert [part["rule"] for part in receiver.accepted] == ["test", "undeliverable", "test"]
    assert receiver.accepted[1]["title"] == "1 alert is firing"


@pytest.mark.parametrize(
    ("is_refused", "earlier_failures", "requests"),
    [(False, 9, 1), (None, 1, 1), (None, 2, 3), (True, 0, 7)],
)
def test_channel_that_takes_nothing_fails_once(
    virtual_loop, is_refused, earlier_failures, requests
):
    receiver = Receiver(bool, is_refused, earlier_failures)
    with pytest.raises(ChannelError):
        virtual_loop.run_until_complete(receiver.take(make_parts(16)))
    assert (receiver.requests, receiver.confirmed) == (requests, [])
    assert receiver.outbox.back_off.call_count == 1
