"""The built-in notification channels. They run in the sender's subprocess (send.py).

Each channel, built in or custom, is a function `(target, message) -> response`. `target` is the
text after the channel's name in the setting `notify`. Any exception means that the notification was
not delivered, and that it will be sent again. A channel that reached some of its recipients must
therefore return an `Answer` with a warning.
"""

from __future__ import annotations

from typing import TYPE_CHECKING

from priomon_monitor.alerts import ChannelError
from priomon_monitor.clock import system_time
from priomon_node.platform.processes import wait_until_stdin_closes

if TYPE_CHECKING:
    from priomon_monitor.alerts.delivery.channel import Message

TIMEOUT_SECONDS = 20.0
# A mail server may scan a message for minutes before it confirms (RFC 5321, section 4.5.3.2.6).
MAIL_CONFIRMATION_SECONDS = 180.0
MAX_ANSWER_LENGTH = 200  # characters of a response that are shown

# How long `abort_if_outdated` waits for standard input to close. None disables the check.
abort_wait_seconds: float | None = None


class ProviderError(ChannelError, OSError):
    """The failure of a built-in channel. Programs that call a channel can catch `OSError`."""


def time_of(message: Message) -> float:
    """Return the Unix time of a message. One that no current agent has composed has none."""
    return message.get("unix_seconds") or system_time()


def abort_if_outdated() -> None:
    """Raise `ChannelError` if the agent has signalled that the message is outdated.

    A channel calls this after it has connected, right before it transmits the message.
    """
    if abort_wait_seconds is not None and wait_until_stdin_closes(abort_wait_seconds):
        raise ChannelError("the message is out of date", is_outdated=True)
