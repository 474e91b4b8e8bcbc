"""Loads the nodes that will run next into the CPU's cache.

Consecutive events belong to different nodes, and each event follows a chain of pointers through its
node's objects. In a large cluster every step is a cache miss, and the CPU waits for them one at a
time. Here, each loop takes one step for a whole batch of nodes, so that the misses overlap.

This module only reads, so it cannot change a result. It names the objects that most events use, and
leaving one out only costs time.
"""

from __future__ import annotations

from types import SimpleNamespace
from typing import Any

from priomon_core.node import GossipNode
from priomon_core.state.messages import Message, Push
from priomon_core.tree.strategy import Tree

try:
    import cython
except ImportError:
    cython = SimpleNamespace(compiled=False)

if not cython.compiled:

    def load(instance: object, lines: int) -> None:
        """Do nothing. The C version in prefetch.pxd loads an object's first cache lines."""

    def load_table(mapping: dict[Any, Any]) -> None:
        """Do nothing. The C version loads the hash table of a small dict."""

    def load_cells(cells: Any, count: int) -> None:
        """Do nothing. The C version loads the start of an array of 32-bit integers."""


MANY_ENTRIES = 16  # a push with more entries reads much of its recipient's version vector


def prefetch_nodes(nodes: list[GossipNode]) -> None:
    """Load the objects that nodes need for any message or timer."""
    trees: list[Tree] = []
    for node in nodes:
        load(node, 4)
    for node in nodes:
        load(node.replica, 3)
        load(node.strategy, 4)
        load(node.detection, 8)
        load(node.congestion, 1)
        load(node.outbox, 1)
    for node in nodes:
        load(node.replica.versions, 1)
        load(node.replica.peer_groups, 1)
        if node.detection is not None:
            load(node.detection.membership, 3)
            load(node.detection._swim, 2)
        if isinstance(node.strategy, Tree):
            trees.append(node.strategy)
    _prefetch_trees(trees)


def _prefetch_trees(trees: list[Tree]) -> None:
    for tree in trees:
        load(tree.links, 1)
        load(tree._neighbours, 2)
        load(tree._senders, 2)
        load(tree._pulses, 3)
    for tree in trees:
        load_table(tree.links)
        load(tree._neighbours.flow, 2)
        load(tree._senders.shared, 1)
        load(tree._senders.throttled, 2)
        load(tree._pulses.pulse, 1)


def prefetch_messages(messages: list[Message], recipients: list[GossipNode]) -> None:
    """Load messages, the updates in them, and the versions with which those are compared."""
    for message in messages:
        load(message, 2)
    for message in messages:
        if isinstance(message, Push):
            push = message
            load(push.entries, 2)
    for index, message in enumerate(messages):
        if isinstance(message, Push):
            push = message
            load_cells(push.entries.slots, 7 * push.entries.count)  # all columns
            if push.entries.count > MANY_ENTRIES:
                node = recipients[index]
                load_cells(node.replica.versions.cells, node.replica.versions.length)
