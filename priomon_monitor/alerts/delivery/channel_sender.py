"""Sends the messages that one notification channel is owed, and keeps its last result."""

from __future__ import annotations

from collections.abc import Callable, Sequence
from typing import NamedTuple

from priomon_core.alerting.delivery import Outbox
from priomon_core.config import SECOND
from priomon_monitor.alerts import ChannelError
from priomon_monitor.alerts.delivery.answer import Answer
from priomon_monitor.alerts.delivery.channel import Message, Part, Transport
from priomon_monitor.alerts.delivery.reachability import Reachability
from priomon_node.runtime.logs import Log
from priomon_node.settings.channels import Channel, short_hash

MAX_RETRY_AFTER_NS = 24 * 3600 * SECOND  # the longest pause that a server can ask for
PAUSED = "the server asked for a pause"
SHORTENED = "a message was refused, and was sent without its details"


def requested_pause(error: ChannelError) -> int:
    """Return how long (ns) the server has asked not to be sent anything."""
    return round(min(error.seconds * SECOND, MAX_RETRY_AFTER_NS))


class SendResult(NamedTuple):
    """The outcome of a channel's most recent message."""

    arrived: bool
    answer: str  # the server's response, or the reason for the failure
    at: int  # ns
    summary: str = ""  # `answer` without the server's words, which only admins may see
    warning: str = ""  # the part of the delivery that failed, although the message arrived


class ChannelSender:
    """One channel on this agent. `outbox` decides what it sends, and when.

    `compose` builds a message from one part per alert, with or without links. `clock` returns the
    time in ns.
    """

    def __init__(
        self,
        channel: Channel,
        outbox: Outbox,
        transport: Transport,
        compose: Callable[[Sequence[Part], bool], Message],
        log: Log,
        clock: Callable[[], int],
    ) -> None:
        self.channel = channel
        self.outbox = outbox
        self.result: SendResult | None = None
        self.reachability = Reachability(channel, transport, clock)
        self._transport = transport
        self._compose = compose
        self._log = log
        self._clock = clock
        self._is_unreachable = False

    def set_channel(self, channel: Channel) -> None:
        """Use a changed version of the channel. A new address starts without the old failures."""
        if channel != self.channel:
            self.result, self._is_unreachable = None, False
            self.reachability = Reachability(channel, self._transport, self._clock)
            self.outbox.end_pause(self._clock())
            self.outbox.clear_failures()
        self.channel = channel
        self.outbox.server = short_hash(str(channel))

    async def send(
        self,
        parts: Sequence[Part],
        is_current: Callable[[], bool] = lambda: True,
        is_repeat: bool = False,
        is_shortened: bool = False,
        has_fallback: Callable[[ChannelError], bool] = lambda error: False,
    ) -> None:
        """Send a notification and record the result. Raises `ChannelError`.

        Sending is aborted if `is_current` returns False. `is_repeat` marks a periodic resend, whose
        success is not logged. `is_shortened` marks the substitute for a refused message. An error
        for which the caller `has_fallback` is no failure of the channel.
        """
        message = self._compose(parts, not is_shortened)
        if self.outbox.is_paused(self._clock()):
            if self.result is None or self.result.arrived:  # the server has asked another agent
                self.result = SendResult(False, PAUSED, self._clock(), PAUSED)
            raise ChannelError(PAUSED)
        try:
            answer = Answer.of(await self._transport.send(self.channel, message, is_current))
        except ChannelError as error:
            if not error.is_outdated and not has_fallback(error):
                self._record_failure(error)
            raise
        self._record_success(Answer(answer, answer.summary, SHORTENED) if is_shortened else answer)
        if not is_repeat:
            # Users filter logs by this event name, so it cannot change.
            self._log.info("people were told", channel=self.channel, title=message["title"])

    def _record_success(self, answer: Answer) -> None:
        if answer.warning and (self.result is None or self.result.warning != answer.warning):
            self._log.warning("channel fails in part", channel=self.channel, reason=answer.warning)
        self.result = SendResult(True, str(answer), self._clock(), answer.summary, answer.warning)
        self._is_unreachable = False
        self.reachability.record(True)
        self.outbox.clear_failures()

    def _record_failure(self, error: ChannelError) -> None:
        now = self._clock()
        is_new_error = self.result is None or self.result.summary != error.summary
        self.result = SendResult(False, str(error), now, error.summary)
        self._is_unreachable = error.is_silent and self.reachability.can_test
        self.reachability.record(error.has_connected)
        self.outbox.back_off(now, requested_pause(error))
        if is_new_error:
            advice = "test it with `priomon alerts test`"
            reason = error.summary  # readers can follow the log in /v1/events
            self._log.warning("channel fails", channel=self.channel, reason=reason, advice=advice)

    def drop_outdated_failure(self) -> None:
        """Forget a failed message once another agent has delivered to the channel."""
        if self.result is None or self.result.arrived:
            return
        if self.outbox.has_peer_delivered(self.result.at, self._clock()):
            self.result = None

    def start_probe(self) -> bool:
        """Return whether to call `probe` now, because the server was unreachable a while ago."""
        if not self._is_unreachable or not self.outbox.is_idle(self._clock()):
            return False
        self._is_unreachable = False  # until the probe has failed, so that no two overlap
        return True

    async def probe(self) -> None:
        """Test an unreachable server again, and clear the channel's failure if it is back."""
        failure = self.result
        is_reachable = await self.reachability.test()
        if self.result is not None and self.result is not failure:
            return  # a message was sent meanwhile
        if is_reachable:
            self.result = None
            self.outbox.clear_failures()
        else:
            self._is_unreachable = True
            self.outbox.back_off(self._clock())

    def log_lost(self, parts: Sequence[Part]) -> None:
        """Log that a notification will never be sent through this channel."""
        title = self._compose(parts, False)["title"]
        self._log.error("message lost", channel=self.channel, title=title)
