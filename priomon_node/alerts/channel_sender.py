"""Sends messages through one notification channel, with backoff after a failure.

If a channel fails while another one works, the notifications that it missed go into its backlog and
are retried through that channel alone. Outdated notifications are not sent: if an incident is
resolved in the meantime, the channel gets only the resolution.
"""

from __future__ import annotations

from collections.abc import Callable, Collection, Container, Mapping, Sequence
from typing import NamedTuple

from priomon_core.cluster.incidents import CUT_OFF
from priomon_core.cluster.notifier import Change
from priomon_core.config import SECOND
from priomon_node.alerts import ChannelError
from priomon_node.alerts.delivery.channel import Message, Part, Transport
from priomon_node.logs import Log
from priomon_node.settings.channels import Channel

BACKOFF_NS = (10 * SECOND, 60 * SECOND, 600 * SECOND)  # the last delay repeats
MAX_RETRY_AFTER_NS = 24 * 3600 * SECOND  # the longest pause that a server can ask for


class SendResult(NamedTuple):
    """The outcome of a channel's most recent message."""

    arrived: bool
    answer: str  # the server's response, or the reason for the failure
    at: int  # ns


class ChannelSender:
    """The delivery state of one channel: its backlog, its backoff and its last result.

    `compose` builds a message from one part per alert. `still_true` filters out the incident state
    changes that have become outdated. `clock` returns the time in ns.
    """

    def __init__(
        self,
        channel: Channel,
        transport: Transport,
        compose: Callable[[Sequence[Part]], Message],
        still_true: Callable[[Collection[Change]], Collection[Change]],
        log: Log,
        clock: Callable[[], int],
    ) -> None:
        self.channel = channel
        self.result: SendResult | None = None
        self.backlog: dict[str, Part] = {}
        """The notifications that other channels delivered but this one missed, by incident."""
        self.unconfirmed: dict[str, Part] = {}
        """Like `backlog`, but the first attempt may still be running, so these are not retried."""
        self._transport = transport
        self._compose = compose
        self._still_true = still_true
        self._log = log
        self._clock = clock
        self._failures = 0  # since the last success
        self._retry_at = 0
        self._paused_until = 0  # from the server's Retry-After header
        self._is_unreachable = False

    @property
    def may_send(self) -> bool:
        """Whether the channel may send now. It may not while a Retry-After delay is running."""
        return self._clock() >= self._paused_until

    @property
    def is_failing(self) -> bool:
        """Whether the last attempt to send has failed."""
        return self._failures > 0

    @property
    def backlog_changes(self) -> list[Change]:
        """The notifications that await a retry, as (incident, is_firing) pairs."""
        return [(incident, part["state"] == "firing") for incident, part in self.backlog.items()]

    def start_retry(self) -> bool:
        """Return whether a retry is due. If so, postpone the next retry so that none overlap."""
        if self._clock() < self._retry_at:
            return False
        is_due = self.is_failing  # without a backlog, a retry only probes the server
        if self.backlog:
            is_due = bool(self._still_true(self.backlog_changes))
        if is_due:
            self._retry_at = self._clock() + BACKOFF_NS[-1]
        return is_due

    def end_attempt(self, incident: str, part: Part) -> None:
        """Remove a notification from `unconfirmed`, unless a newer one has replaced it."""
        if self.unconfirmed.get(incident) is part:
            del self.unconfirmed[incident]

    def drop_superseded(self, open_incidents: Container[str]) -> None:
        """Drop the queued notifications whose incident has changed state since, and log them."""
        for incident, firing in self.backlog_changes:
            if firing != (incident in open_incidents):
                self.log_lost([self.backlog.pop(incident)])

    def log_lost(self, parts: Sequence[Part]) -> None:
        """Log that a notification will never be sent through this channel."""
        self._log.error("message lost", channel=self.channel, title=self._compose(parts)["title"])

    async def send_changes(self, parts: Mapping[Change, Part]) -> set[Change]:
        """Send notifications for the incident state changes that are not outdated yet.

        Return the changes that need no further attempt.
        """
        skipped = set()
        if (CUT_OFF, False) in parts and (CUT_OFF, True) in self.backlog_changes:
            # This channel never learned that the machine was cut off, and the other agents
            # report that it is back.
            skipped.add((CUT_OFF, False))
        wanted = [change for change in parts if change not in skipped]
        while changes := self._still_true(wanted):
            try:
                await self.send(
                    [parts[change] for change in changes],
                    is_current=lambda: len(self._still_true(changes)) == len(changes),
                )
            except ChannelError as error:
                if error.is_outdated:
                    continue  # try again without the outdated changes
                break
            return skipped.union(changes)
        return skipped

    async def send(
        self,
        parts: Sequence[Part],
        is_current: Callable[[], bool] = lambda: True,
        is_repeat: bool = False,
    ) -> None:
        """Send a notification and record the result. Raises `ChannelError`.

        Sending is aborted if `is_current` returns False. `is_repeat` marks a periodic resend, whose
        success is not logged.
        """
        message = self._compose(parts)
        if not self.may_send:
            raise ChannelError("the server asked for a pause")
        try:
            answer = await self._transport.send(self.channel, message, is_current)
        except ChannelError as error:
            if not error.is_outdated:
                self._record_failure(error)
            raise
        self.result = SendResult(True, answer, self._clock())
        self._failures = 0
        self._retry_at = 0
        if not is_repeat:
            # Users filter logs by this event name, so it cannot change.
            self._log.info("people were told", channel=self.channel, title=message["title"])

    def _record_failure(self, error: ChannelError) -> None:
        now = self._clock()
        is_new_error = self.result is None or self.result.answer != str(error)
        backoff = BACKOFF_NS[min(self._failures, len(BACKOFF_NS) - 1)]
        self.result = SendResult(False, str(error), now)
        self._is_unreachable = error.is_silent
        self._paused_until = now + min(round(error.seconds * SECOND), MAX_RETRY_AFTER_NS)
        self._retry_at = max(self._paused_until, now + backoff)
        self._failures += 1
        if is_new_error:
            advice = "test it with `priomon alerts test`"
            self._log.warning("channel fails", channel=self.channel, reason=error, advice=advice)

    async def probe(self) -> None:
        """Test an unreachable server again, and clear the channel's failures if it is back."""
        if self._is_unreachable and await self._transport.is_reachable(self.channel):
            self.result = None
            self._failures = 0
