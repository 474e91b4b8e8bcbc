"""Tells answers from the messages that a node sends unasked.

A node that receives nothing, for example because of a firewall rule, keeps sending. Only an answer
shows that a node can be reached. Digests, requests for updates and the messages of custom
strategies can be of either kind, so both functions return False for them.
"""

from __future__ import annotations

from priomon_core.congestion.echoes import Echo
from priomon_core.shared.sync import Sync
from priomon_core.state.messages import (
    Ask,
    Buckets,
    Call,
    Delta,
    Message,
    Push,
    Rumour,
    Selection,
    Summary,
)


def is_answer(message: Message) -> bool:
    """Return whether a message proves that its sender has received another one."""
    if isinstance(message, Call):
        return message.kind in (Ask.ACK, Ask.INDIRECT_ACK)
    if isinstance(message, Echo):
        return message.is_answer
    if isinstance(message, Summary):
        return not (message.asks or message.forced or message.probe)
    if isinstance(message, Push):
        return message.begin and not message.grafts()
    if isinstance(message, Delta) and not isinstance(message, Rumour):
        return bool(message.news or message.introductions) and not message.probe
    return isinstance(message, (Buckets, Selection))


def is_unasked(message: Message) -> bool:
    """Return whether a message is of a kind that never answers a probe."""
    if message.probe:
        return True
    if isinstance(message, Push):
        return not message.begin
    return isinstance(message, (Call, Echo, Rumour, Summary, Sync)) and not is_answer(message)
