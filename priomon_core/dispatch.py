"""Assigns each kind of message to the part of a node that handles it."""

from __future__ import annotations

from priomon_core.compat.notes_bridge import NotesBridge
from priomon_core.compat.notes_view import NotesView
from priomon_core.config import GossipSettings
from priomon_core.shared.registry import Stores
from priomon_core.shared.sync import Sync
from priomon_core.state.messages import Answer, Call, Message, Notes, Query
from priomon_core.state.peers import Outbox
from priomon_core.state.replica import Replica

HANDLERS: dict[type[Message], str] = {
    Call: "detection",
    Query: "reads",
    Answer: "reads",
    Sync: "stores",
    Notes: "notes",
}
"""The attribute of `GossipNode` that handles each kind of message.

Echoes go to the monitor, and the strategy gets the rest.
"""

NotesHandler = NotesView


def create_notes_handler(
    stores: Stores, replica: Replica, outbox: Outbox, settings: GossipSettings
) -> NotesHandler:
    """Create the handler of `Notes`, which take the place of `Sync` before wire format 3.

    It listens to the writes and rounds of `stores`, and shares them with peers of those formats.
    """
    handler = NotesView(stores, NotesBridge(stores, replica, outbox, settings))
    stores.round_listeners.append(lambda now: handler.round((), now))
    return handler
