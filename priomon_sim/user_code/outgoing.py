"""The handle of a reliable message."""


class OutgoingMessage:
    """A message that `Protocol.send` has queued with `reliable=True`."""

    __slots__ = ("cancelled", "started")

    def __init__(self) -> None:
        self.cancelled = False
        self.started = False

    def cancel(self) -> bool:
        """Withdraw the message unless its transfer has started. Return whether it is withdrawn."""
        self.cancelled = not self.started
        return self.cancelled
