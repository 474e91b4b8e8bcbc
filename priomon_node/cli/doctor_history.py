"""What `doctor` reports about the history: how far back it reaches, and what is missing."""

from __future__ import annotations

from collections.abc import Iterator
from datetime import datetime
from typing import TYPE_CHECKING

from priomon_core.formatting import format_duration, format_names

if TYPE_CHECKING:
    from priomon_node.client import Json

# Of history that the disk forecast needs to recognise a weekly pattern.
FORECAST_SECONDS = 8 * 86_400
FULL_SHARE = 0.9  # of the size limit


def history_findings(history: Json | None, now: float) -> Iterator[tuple[bool | None, str, str]]:
    """Yield (fine, text, advice) for the `history` part of an agent's status.

    `now` is the agent's Unix time.
    """
    # The history is off, or the agent is older than 0.3.0.
    if history is None or "oldest_unix_seconds" not in history:
        return
    age = now - history["oldest_unix_seconds"]
    size = f"{history['bytes'] / 1e6:.1f} of {history['limit_bytes'] / 1e6:g} MB"
    if history["bytes"] >= FULL_SHARE * history["limit_bytes"] and age < FORECAST_SECONDS:
        advice = (
            "raise the setting `history`; the disk forecast needs more than 7 days to recognise "
            "weekly backups"
        )
        yield (
            None,
            f"The history is full and reaches back only {format_duration(age)} ({size})",
            advice,
        )
    elif history["problem"] is None:
        yield True, f"The history reaches back {format_duration(age)} ({size})", ""

    gap = history["gap"]
    if gap is None:
        return
    missing = (
        f"Some history since {datetime.fromtimestamp(gap['since_unix_seconds']):%Y-%m-%d %H:%M} "
        "is missing"
    )
    if gap["awaited_upgrades"]:
        text = (
            f"{missing}: PrioMon 0.1.0 on {format_names(gap['awaited_upgrades'])} does not send "
            "history to newer releases"
        )
        yield (
            None,
            text,
            "upgrade PrioMon there; this machine then fetches the history automatically",
        )
    else:
        advice = (
            "the agent keeps trying; all machines must serve HTTP on the same port, "
            "and their clocks must agree"
        )
        yield None, f"{missing}, and no machine has sent it ({gap['error']})", advice
