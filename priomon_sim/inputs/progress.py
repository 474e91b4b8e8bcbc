"""Lets the readers of large files report their progress to whatever bar is on the screen."""

from collections.abc import Callable
from contextvars import ContextVar

show_status: ContextVar[Callable[[str], None]] = ContextVar("show_status", default=lambda _: None)


def report_reading(name: str, share: float) -> None:
    """Show which share of a file or folder has been read."""
    show_status.get()(f"reading {name}: {share:.0%}")
