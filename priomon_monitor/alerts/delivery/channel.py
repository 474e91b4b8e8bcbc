"""The message that a notification channel receives, and the interface that delivers it."""

from __future__ import annotations

from collections.abc import Callable
from typing import Literal, NotRequired, Protocol, TypedDict

from priomon_node.settings.channels import Channel

State = Literal["firing", "resolved"]


class Part(TypedDict):
    """The details of one alert within a notification, which can cover several alerts."""

    rule: str
    node: str  # empty for a check or heartbeat
    severity: str
    state: State
    text: str
    since_unix_seconds: float
    title: NotRequired[str]  # the first sentence of `text`
    url: NotRequired[str]  # the link to the subject's web page
    subject: NotRequired[dict[str, str]]  # {kind, name} of the machine, disk, check and so on
    reason: NotRequired[str]  # why the alert fires or was resolved
    is_reminder: NotRequired[bool]
    was_missed: NotRequired[bool]  # it began and ended before the channel could be reached
    still_open: NotRequired[str]  # in a resolution, the rule of an open alert about the same thing
    is_own_view: NotRequired[bool]  # it comes from a machine without a majority
    cause: NotRequired[dict[str, str]]  # {rule, kind, name} of the alert that explains it
    id: NotRequired[str]  # the same whenever any agent sends this notification again
    former_severity: NotRequired[str]  # a lower one with which the channel got this alert before


class Message(TypedDict):
    """A notification about one or more alerts, as a channel receives it.

    `severity` and `state` are those of the worst alert. `url` links to the machine's page, or to
    the overview if the alerts concern several machines. It is empty if the sender serves no page.
    """

    title: str
    text: str
    severity: str
    state: State
    cluster: str
    sender: str
    url: str
    alerts: list[Part]
    unix_seconds: NotRequired[float]  # when it was composed, by the cluster's clock


class Transport(Protocol):
    """The interface for delivering messages to notification channels."""

    async def send(self, channel: Channel, message: Message, is_current: Callable[[], bool]) -> str:
        """Send a message and return the server's response. Raises `ChannelError`.

        The response may be an `Answer`. The attempt is aborted if `is_current` returns False before
        the message is transmitted.
        """

    async def is_reachable(self, channel: Channel) -> bool:
        """Return whether the channel's server accepts connections."""
