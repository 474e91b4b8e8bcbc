"""Drops the messages for which a slow line or a long queue has no room."""

from __future__ import annotations

from priomon_core.congestion.budget import Kind
from priomon_core.congestion.controller import Controller
from priomon_core.congestion.meter import DATAGRAM_OVERHEAD
from priomon_core.congestion.timeouts import MAX_ANSWER_TIME_NS
from priomon_core.state.messages import (
    Ask,
    Buckets,
    Call,
    Delta,
    Digest,
    Message,
    Push,
    Selection,
    Summary,
)
from priomon_core.state.peers import Outbox, Peer

STRANGER = -1  # in place of the key of a node that is not known yet
_REPAIRS = (Buckets, Delta, Digest, Selection)


def is_bulk(message: Message) -> bool:
    """Return whether a message may be dropped under congestion, since anti-entropy will retry."""
    if message.probe:
        return False
    if isinstance(message, Delta):
        return not message.introductions  # a node that cannot join would keep asking
    return isinstance(message, _REPAIRS) or getattr(message, "is_bulk", False)


def request_kind(message: Message) -> Kind | None:
    """Return the budget for a message that asks for an answer, and is repeated if none comes.

    Echoes are left out, because they are counted before they are built.
    """
    if isinstance(message, Call):
        return Kind.PROBE if message.kind in (Ask.PING, Ask.PING_REQUEST) else None
    if isinstance(message, Push):
        return Kind.REPAIR if message.grafts() else None
    if isinstance(message, Summary) and (message.asks or message.forced):
        return Kind.REPAIR
    return Kind.REPAIR if message.probe else None


def fits_budget(controller: Controller, peer: Peer, message: Message, now: int) -> bool:
    """Return whether the budget for control traffic has room for a message, and if so, count it."""
    budget, sharing = controller.budget, controller.sharing
    key = sharing.key_at(peer)
    if key is None:
        key = STRANGER
    is_linked = peer in sharing.linked_peers
    size = message.size + DATAGRAM_OVERHEAD
    kind = request_kind(message)
    if kind is None:
        if peer == sharing.newcomer and isinstance(message, Delta):
            return True  # a seed answers all newcomers, which its share of the budget cannot pay
        # Without a tree, anti-entropy is the only way for updates.
        if sharing.neighbours and not is_linked and isinstance(message, _REPAIRS):
            return budget.admit(Kind.REPAIR, key, size, now)
        can_wait = _REPAIRS if is_linked else (Call, Summary, Push)
        if budget.delay > MAX_ANSWER_TIME_NS and isinstance(message, can_wait):
            return budget.admit(Kind.ANSWER, key, size, now)
        return True
    if not budget.has_room(kind, key, is_linked, now):
        return False
    budget.spend(kind, key, is_linked, size, now)
    return True


def admit(controller: Controller, messages: Outbox, answers_probe: bool, now: int) -> Outbox:
    """Return the messages that may be sent, and count them against the node's rate limit.

    If `answers_probe` is set, the first message is no bulk message, because the prober is waiting
    for it.
    """
    sharing = controller.sharing
    kept: Outbox = []
    for peer, message in messages:
        if controller.budget.delay and not fits_budget(controller, peer, message, now):
            continue
        is_needed = not is_bulk(message) or (answers_probe and not kept)
        if is_needed or sharing.admit_bulk(peer, message.size, now):
            controller.count_sent(message.size, now)
            kept.append((peer, message))
            if isinstance(message, Push):
                sharing.demands.count(sharing.key_at(peer), message.size + DATAGRAM_OVERHEAD)
    sharing.newcomer = None
    return kept
