"""Drops the messages for which a slow line or a long queue has no room."""

from __future__ import annotations

from priomon_core.congestion import Congestion
from priomon_core.state.messages import (
    Buckets,
    Call,
    Delta,
    Digest,
    Message,
    Push,
    Selection,
    Summary,
)
from priomon_core.strategy import Outbox


def is_bulk(message: Message) -> bool:
    """Return whether a message may be dropped under congestion, since anti-entropy will retry."""
    if message.probe:
        return False
    if isinstance(message, Delta):
        return not message.introductions  # a node that cannot join would keep asking
    return isinstance(message, Digest | Buckets | Selection) or getattr(message, "is_bulk", False)


def is_repeatable(message: Message) -> bool:
    """Return whether a message may be dropped in front of a long queue, where it would go stale."""
    if isinstance(message, Push):
        return message.begin or message.prune  # the others are limited by their link's throttle
    return isinstance(message, Call | Summary | Delta) or is_bulk(message)


def admit(congestion: Congestion, messages: Outbox, answers_probe: bool, now: int) -> Outbox:
    """Return the messages that may be sent, and count them against the node's rate limit.

    If `answers_probe` is set, the first message is no bulk message, because the prober is waiting
    for it.
    """
    sharing = congestion.sharing
    kept: Outbox = []
    for peer, message in messages:
        if is_repeatable(message) and not sharing.admit_to_queue(peer, message.size, now):
            continue
        is_needed = not is_bulk(message) or (answers_probe and not kept)
        if is_needed or sharing.admit_bulk(peer, message.size, now):
            congestion.count_sent(message.size, now)
            kept.append((peer, message))
    return kept
