"""Warns about the notifications that agents of earlier releases send in excess."""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Mapping

from priomon_core.formatting import format_names
from priomon_node.cluster import releases
from priomon_node.cluster.machines import Machine
from priomon_node.settings.channels import Channel


def describe_older_senders(
    channels: Mapping[str, Channel], machines: Iterable[Machine]
) -> Iterator[str]:
    """Yield the warnings for these shared channels, which are given by their labels."""
    live = [each for each in machines if each.is_live] if channels else []
    older = sorted(each.name for each in live if each.lacks(releases.EPISODES))
    if older:
        effect = "keep their own record of notifications, so each one is sent twice"
        if filtered := [label for label, each in channels.items() if not each.filter.is_empty]:
            effect = f"ignore filters, and may send any alert to {format_names(filtered)}"
        yield f"Agents older than 0.4.0 {effect}. Upgrade {format_names(older)}."
    older = sorted(each.name for each in live if each.lacks(releases.QUIET_HOURS))
    if older and (quiet := [label for label, each in channels.items() if each.quiet_hours]):
        yield (
            f"Agents older than 0.5.0 ignore the quiet hours of {format_names(quiet)}. "
            f"Upgrade {format_names(older)}."
        )
