"""Alerts by the cluster itself: every agent evaluates the same rules for all nodes, and one of them
sends each notification.
"""

from priomon_core.errors import PriomonError


class ChannelError(PriomonError):
    """A notification was not delivered. The message says why.

    `seconds` is the pause that the server asked for. `is_outdated` means that the notification
    stopped being true before it was sent, and `is_silent` that the server was unreachable.
    """

    def __init__(
        self, reason: str, seconds: float = 0.0, is_outdated: bool = False, is_silent: bool = False
    ) -> None:
        super().__init__(reason)
        self.seconds = seconds
        self.is_outdated = is_outdated
        self.is_silent = is_silent
