"""Tells a root that its gossip period is longer than that of the other nodes.

Nodes expect pulses at their own period. Under a slower root, they keep looking for another parent,
which multiplies their traffic. No message names a period, but such a node gives itself away with a
*complaint*: it asks for a repair although it has the root's latest pulse. Loss and queues cause no
complaints, because they keep that pulse from the node. A node that has just lost its parent can
cause one, so the root waits for complaints about several pulses, from several nodes.

The root is then *outpaced*, and declines to be the root, as one on a slow line does. The order of
roots stays the same, so nodes of all releases agree on its successor.
"""

from __future__ import annotations

from priomon_core.tree.links import ROOT_TIMEOUT_PERIODS

MIN_PULSES = 3  # with complaints
MAX_QUIET_ROUNDS = 8  # without a complaint; the earlier ones are then forgotten


class Complaints:
    """The recent complaints to one node.

    Attributes:
        is_outpaced: Whether the node should leave the root's role to a quicker one.
    """

    def __init__(self) -> None:
        self.is_outpaced = False
        self._senders: set[int] = set()
        self._pulses: set[int] = set()
        self._rounds = 0  # since the last complaint, or while outpaced, since the node had a root

    def add(self, sender: int, pulse_number: int, children: int) -> None:
        """Record a complaint. The senders must outnumber half of the root's `children`."""
        self._rounds = 0
        self._senders.add(sender)
        if len(self._pulses) < MIN_PULSES:
            self._pulses.add(pulse_number)
        if len(self._pulses) == MIN_PULSES and 2 * len(self._senders) > children:
            self.is_outpaced = True

    def note_round(self, has_root: bool) -> None:
        """Forget the complaints once they have ended, or if no other node becomes the root."""
        if not self._senders:
            return
        self._rounds = 0 if self.is_outpaced and has_root else self._rounds + 1
        if self._rounds > (ROOT_TIMEOUT_PERIODS if self.is_outpaced else MAX_QUIET_ROUNDS):
            self.is_outpaced = False
            self._senders.clear()
            self._pulses.clear()
