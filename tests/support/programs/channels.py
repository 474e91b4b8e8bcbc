"""The receivers of notifications."""

import asyncio

from priomon_monitor.alerts import ChannelError
from tests.support.programs.host import current_host

SEND_SECONDS = 0.3
TIMEOUT_SECONDS = 20


class FakeChannel:
    """A receiver that records its messages, and raises `error` for senders in `failing_senders`.

    A firewall drops the connections of `blocked_senders`. `testers` has the sender of each test.
    It can be an item of the setting `notify`. `options` are the other keys of that item.
    """

    def __init__(self, name="phone", kind="ntfy", address=None, **options):
        self.address = address or f"{kind}:https://{name}.invalid/alerts"
        self.options = options
        self.messages = []
        self.attempt_times = []
        self.failing_senders = set()
        self.blocked_senders = set()
        self.testers = []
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
        if message["sender"] in self.blocked_senders:
            await asyncio.sleep(TIMEOUT_SECONDS)
            raise ChannelError("timed out", is_silent=True)
        await asyncio.sleep(self.send_seconds)
        if not is_current():
            raise ChannelError("the message is out of date", is_outdated=True)
        if message["sender"] in self.failing_senders:
            raise self.error
        self.messages.append(message)
        return "200 OK"

    async def accept(self, sender):
        self.testers.append(sender)
        if sender in self.blocked_senders:
            await asyncio.sleep(TIMEOUT_SECONDS)
            return False
        return not (getattr(self.error, "is_silent", False) and sender in self.failing_senders)


class FakeTransport:
    """A `Transport` that delivers to `channels`, by address. Any other address is added to them."""

    def __init__(self):
        self.channels = {}

    async def send(self, channel, message, is_current=lambda: True):
        return await self._find(channel).receive(message, is_current)

    async def is_reachable(self, channel):
        return await self._find(channel).accept(current_host.get().name)

    def _find(self, channel):
        return self.channels.setdefault(channel.line, FakeChannel(address=channel.line))
