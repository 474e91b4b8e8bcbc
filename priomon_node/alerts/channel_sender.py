"""Sends messages through one channel, with backoff after a failure.

A channel that fails while another one works owes those notifications, and retries them on its own.
It sends only what is still true: if an incident is resolved in the meantime, the channel gets only
the resolution.
"""

from __future__ import annotations

from collections.abc import Callable, Collection, Container, Mapping, Sequence
from dataclasses import dataclass, field
from typing import TYPE_CHECKING, NamedTuple

from priomon_core.cluster.incidents import CUT_OFF
from priomon_core.cluster.notifier import Change
from priomon_core.config import SECOND
from priomon_node.alerts import ChannelError
from priomon_node.alerts.channel import Channel, Message, Part

if TYPE_CHECKING:
    from priomon_node.logs import Log

BACKOFF_NS = (10 * SECOND, 60 * SECOND, 600 * SECOND)  # the last delay repeats
MAX_RETRY_AFTER_NS = 24 * 3600 * SECOND  # the longest pause that a server can ask for


class SendResult(NamedTuple):
    """The outcome of the last message, at `at` (ns).

    `answer` is the server's reply, or the reason for the failure.
    """

    arrived: bool
    answer: str
    at: int


@dataclass(eq=False)
class ChannelSender:
    """Sends through `channel`.

    `_compose` turns parts into a message, `_still_true` filters changes, and `_clock` returns ns.
    """

    channel: Channel
    _compose: Callable[[Sequence[Part]], Message]
    _still_true: Callable[[Collection[Change]], Collection[Change]]
    _log: Log
    _clock: Callable[[], int]
    result: SendResult | None = None
    backlog: dict[str, Part] = field(default_factory=dict)
    """The notifications that only other channels have delivered, by incident."""
    _failures: int = 0  # since a message last arrived
    _retry_at: int = 0
    _paused_until: int = 0  # as the server asked
    _is_unreachable: bool = False

    @property
    def may_send(self) -> bool:
        """Whether the server has not asked for a pause."""
        return self._clock() >= self._paused_until

    @property
    def backlog_changes(self) -> list[Change]:
        """The changes that this channel owes."""
        return [(incident, part["state"] == "firing") for incident, part in self.backlog.items()]

    def start_retry(self) -> bool:
        """Return whether it is time for a retry.

        If so, postpone the next one, so that it does not overlap with this one.
        """
        if self._clock() < self._retry_at:
            return False
        has_work = (
            bool(self._still_true(self.backlog_changes)) if self.backlog else self._failures > 0
        )
        if has_work:
            self._retry_at = self._clock() + BACKOFF_NS[-1]
        return has_work

    def drop_superseded(self, open_incidents: Container[str]) -> None:
        """Give up the owed notifications that a later one has replaced."""
        for incident, firing in self.backlog_changes:
            if firing != (incident in open_incidents):
                self.log_lost([self.backlog.pop(incident)])

    def log_lost(self, parts: Sequence[Part]) -> None:
        """Log that a notification will never be sent through this channel."""
        self._log.error("message lost", channel=self.channel, title=self._compose(parts)["title"])

    async def send_changes(self, parts: Mapping[Change, Part]) -> set[Change]:
        """Send those changes that are still true.

        Return the changes that the channel no longer needs.
        """
        needless = set()
        if (CUT_OFF, False) in parts and (CUT_OFF, True) in self.backlog_changes:
            # The channel never heard that this machine was cut off, and the others report its
            # return.
            needless = {(CUT_OFF, False)}
        while changes := self._still_true([change for change in parts if change not in needless]):
            try:
                await self.send(
                    [parts[change] for change in changes],
                    lambda: len(self._still_true(changes)) == len(changes),
                )
                return {*changes} | needless
            except ChannelError as error:
                if not error.is_outdated:
                    break
        return needless

    async def send(
        self, parts: Sequence[Part], holds: Callable[[], bool] = lambda: True, is_news: bool = True
    ) -> None:
        """Send a message as long as it `holds`, and record the result. Raises `ChannelError`."""
        message = self._compose(parts)
        if not self.may_send:
            raise ChannelError("the server asked for a pause")
        try:
            answer = await self.channel.send(message, holds)
        except ChannelError as error:
            if not error.is_outdated:
                self._record_failure(error)
            raise
        self.result, self._failures, self._retry_at = SendResult(True, answer, self._clock()), 0, 0
        if is_news:
            self._log.info("people were told", channel=self.channel, title=message["title"])

    def _record_failure(self, error: ChannelError) -> None:
        now, before = self._clock(), self.result
        self.result, self._is_unreachable = SendResult(False, str(error), now), error.is_silent
        self._paused_until = now + min(round(error.seconds * SECOND), MAX_RETRY_AFTER_NS)
        self._retry_at = max(
            self._paused_until, now + BACKOFF_NS[min(self._failures, len(BACKOFF_NS) - 1)]
        )
        self._failures += 1
        if before is None or before.answer != str(error):
            self._log.warning(
                "channel fails",
                channel=self.channel,
                reason=error,
                advice="try it with `priomon alerts test`",
            )

    async def probe(self) -> None:
        """Clear the failure of an unreachable server once it accepts connections again."""
        if self._is_unreachable and await self.channel.is_reachable():
            self.result, self._failures = None, 0
