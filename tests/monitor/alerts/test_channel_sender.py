"""What one channel remembers and logs about its failures."""

from unittest.mock import AsyncMock, Mock

import pytest

from priomon_core.config import SECOND
from priomon_monitor.alerts import ChannelError
from priomon_monitor.alerts.delivery.answer import Answer
from priomon_monitor.alerts.delivery.channel_sender import ChannelSender
from priomon_node.settings.channels import Channel

MAIL, PHONE = Channel.parse("ntfy:mail"), Channel.parse("ntfy:phone")
SILENT = ChannelError("no route", is_silent=True)


class Sending:
    """A sender whose transport is played by the test."""

    def __init__(self, loop):
        self.now, self.log, self.transport = 0, Mock(), AsyncMock()
        self.run = loop.run_until_complete
        self.sender = ChannelSender(
            MAIL,
            Mock(is_paused=lambda now: False),
            self.transport,
            lambda *_: {"title": "it"},
            self.log,
            lambda: self.now,
        )

    def send(self, outcome, **options):
        """Attempt a message that has this outcome, and return the error or None."""
        self.transport.send.side_effect = [outcome]
        try:
            return self.run(self.sender.send([], **options))
        except ChannelError as error:
            return str(error)


@pytest.fixture
def channel(virtual_loop, monkeypatch):
    monkeypatch.setenv("no_proxy", "*")
    return Sending(virtual_loop)


def test_each_new_problem_is_logged_once_and_repeats_are_not_logged(channel):
    partial = Answer("sent", warning="one of two")
    for outcome in (SILENT, SILENT, ChannelError("refused"), partial, partial):
        channel.send(outcome)
    channel.send("sent", is_repeat=True)
    channel.sender.log_lost([])
    assert [call.args[0] for call in channel.log.method_calls] == [
        *["channel fails"] * 2,
        "channel fails in part",
        *["people were told"] * 2,
        "message lost",
    ]


@pytest.mark.parametrize(("asked", "pause"), [(30, 30), (10**6, 24 * 3600)])
def test_server_gets_the_pause_that_it_asks_for_up_to_a_day(channel, asked, pause):
    channel.now = 5
    channel.send(ChannelError("busy", seconds=asked))
    channel.sender.outbox.back_off.assert_called_once_with(5, pause * SECOND)
    channel.sender.outbox.is_paused = lambda now: now < 6
    assert channel.send("sent") == "the server asked for a pause"
    channel.now += 1
    assert channel.send("sent") is None
    assert channel.sender.result.arrived and channel.sender.outbox.clear_failures.called


def test_outdated_message_is_no_failure_of_the_channel(channel):
    assert channel.send(ChannelError("too late", is_outdated=True)) == "too late"
    assert (channel.sender.result, channel.sender.outbox.method_calls) == (None, [])


@pytest.mark.parametrize(("address", "is_new"), [(MAIL, False), (PHONE, True)])
def test_only_a_new_address_starts_without_the_old_failure(channel, address, is_new):
    channel.send(ChannelError("no route", seconds=30, is_silent=True))
    channel.sender.set_channel(address)
    sender = channel.sender
    assert (sender.result is None, sender.outbox.clear_failures.called) == (is_new, is_new)
    assert (sender.start_probe(), sender.outbox.end_pause.called) == (not is_new, is_new)
    assert sender.channel == address


def test_unreachable_server_is_probed_one_at_a_time_until_it_is_back(channel):
    sender = channel.sender
    assert not sender.start_probe()
    channel.send(SILENT)
    for is_back in (False, True):
        assert [sender.start_probe(), sender.start_probe()] == [True, False]
        channel.transport.is_reachable.return_value = is_back
        channel.run(sender.probe())
        assert (sender.result is None, sender.outbox.clear_failures.called) == (is_back, is_back)
    assert (sender.start_probe(), sender.outbox.back_off.call_count) == (False, 2)


@pytest.mark.parametrize("outcomes", [[ChannelError("refused")], [SILENT, "sent"]])
def test_server_that_has_answered_is_not_probed(channel, outcomes):
    for outcome in outcomes:
        channel.send(outcome)
    assert not channel.sender.start_probe()
