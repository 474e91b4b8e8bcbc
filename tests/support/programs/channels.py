"""The receivers of notifications."""

import asyncio

from priomon_monitor.alerts import ChannelError

SEND_SECONDS = 0.3


class FakeChannel:
    """A receiver that records its messages, and raises `error` for senders in `failing_senders`.

    It can be an item of the setting `notify`. `options` are the other keys of that item.
    """

    def __init__(self, name="phone", kind="ntfy", address=None, **options):
        self.address = address or f"{kind}:https://{name}.invalid/alerts"
        self.options = options
        self.messages = []
        self.attempt_times = []
        self.failing_senders = set()
        self.send_seconds = SEND_SECONDS
        self.error = ChannelError("connection refused")

    @property
    def titles(self):
        return [message["title"] for message in self.messages]

    @property
    def senders(self):
        return [message["sender"] for message in self.messages]

    @property
    def alerts(self):
        """The alerts in all messages."""
        return [alert for message in self.messages for alert in message["alerts"]]

    @property
    def last_alerts(self):
        return self.messages[-1]["alerts"]

    async def receive(self, message, is_current):
        self.attempt_times.append(asyncio.get_running_loop().time())
        await asyncio.sleep(self.send_seconds)
        if not is_current():
            raise ChannelError("the message is out of date", is_outdated=True)
        if message["sender"] in self.failing_senders:
            raise self.error
        self.messages.append(message)
        return "200 OK"


class FakeTransport:
    """A `Transport` that delivers to `channels`, by address. Any other address is added to them."""

    def __init__(self):
        self.channels = {}

    async def send(self, channel, message, is_current=lambda: True):
        return await self._find(channel).receive(message, is_current)

    async def is_reachable(self, channel):
        return not self._find(channel).failing_senders

    def _find(self, channel):
        return self.channels.setdefault(channel.line, FakeChannel(address=channel.line))
