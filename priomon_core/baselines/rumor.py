"""The `rumor` strategy: rumour mongering, backed by anti-entropy.

See Demers et al., Epidemic Algorithms for Replicated Database Maintenance (PODC 1987). An update
that a node has just received is *hot*. The node pushes it to random peers, `flushes` times per
round, until `hot` consecutive pushes were redundant. Each peer reports which entries it already
had; this is the paper's "feedback, counter" variant.

Pushes miss some nodes (the *residue*, 4% with a counter of 2). Comparing hashes with the round's
peer repairs that (see repair.py): in every round while nothing changes, and otherwise every
`repair` rounds.

A hot origin has a *base*, the version that the node had before the origin became hot. A push
carries the changes since the base, and a peer with an older version requests the rest. Low-priority
updates are pushed only once per round. Critical updates are pushed at once, by their origin and by
every node that receives them.
"""

from __future__ import annotations

from collections import OrderedDict
from collections.abc import Container, Iterable, Sequence

from priomon_core.config import GossipSettings
from priomon_core.metrics import Priority
from priomon_core.repair import Repair
from priomon_core.state.messages import Feedback, Message, Push, Summary
from priomon_core.state.replica import Replica
from priomon_core.state.table import Row
from priomon_core.state.update_log import Entries, new_entries
from priomon_core.strategy import Peer, Strategy
from priomon_core.tree.links import Flow

MAX_PENDING_PUSHES = 16  # feedback on older pushes is ignored
NO_LINK = -1  # pushes go to random peers rather than over a tree link


class Rumor(Strategy):
    """A strategy that pushes each new update to random peers until most peers already have it."""

    def __init__(self, replica: Replica, settings: GossipSettings) -> None:
        super().__init__(replica, settings)
        self._repair = Repair(replica, settings)
        self._flow = Flow(replica, settings)
        self._hot_log = self._flow.start_child_log()
        # By slot: the number of consecutive redundant pushes of a hot update.
        self._counters = replica.companion()
        self._layout = replica.values.layout
        # By sequence number: each push that awaits feedback, and its counters before the push.
        self._pending_pushes: OrderedDict[int, tuple[Push, Row]] = OrderedDict()
        self._interval = settings.period // settings.flushes
        self.outbox = self._repair.outbox
        self.deadline = 0
        self._has_detector = False

    def _core_avoid(self, unreachable: Container[int]) -> None:
        """Note that the node has a failure detector, because only then does it call this."""
        self._has_detector = True

    def round(self, peers: Sequence[Peer], now: int) -> None:
        """Run anti-entropy with each peer if due, and push the updates that are still spreading."""
        compare = self._repair.due(False)
        for peer in peers:  # a failure detector uses this first message as its probe
            if compare:
                self._repair.compare(peer, self._repair.forced)
            elif self._has_detector:
                self.outbox.append((peer, Summary(self.replica.key, None)))
        self._push_periodic(Priority.LOW, peers, now)

    def greet(self, peer: Peer, now: int) -> None:
        """Start a full exchange with a newly discovered peer."""
        self._repair.greet(peer, now)

    def request(self, slots: Iterable[int], peer: Peer, key: int, now: int) -> None:
        """Ask a peer for newer versions of the nodes whose replica indexes are in `slots`.

        `key` identifies that node, and `peer` is its address.
        """
        self._repair.request(slots, peer, key, now)

    def flush(self, now: int) -> None:
        """Push the updates that are still spreading, except those of low priority."""
        self._push_periodic(Priority.MEDIUM, self.choose(), now)

    def published(self, now: int) -> None:
        """Push this node's new update at once if it is critical."""
        if self.replica.values.has_critical:
            self._push(Priority.CRITICAL, self.choose(), now)

    def assume_synchronized(self) -> None:
        """Treat all current updates as delivered, for a warm start."""
        self._flow.mark_all_sent()

    def receive(self, message: Message, source: Peer, now: int) -> None:
        """Handle a message that arrived from `source`."""
        if isinstance(message, Push):
            self._receive_push(message, source, now)
        elif isinstance(message, Feedback):
            self._receive_feedback(message)
        else:
            self._repair.receive(message, source, now)

    def _push_periodic(self, lowest: Priority, peers: Sequence[Peer], now: int) -> None:
        self._push(lowest, peers, now)
        self.deadline = now + self._interval

    def _push(self, lowest: Priority, peers: Sequence[Peer], now: int) -> None:
        """Push the still spreading updates of priority `lowest` or higher to each peer."""
        flow = self._flow
        since = flow.number
        hot = flow.pending(self._hot_log, lowest, now, not self._repair.is_stable())
        for push in flow.build_pushes(hot, NO_LINK, since):
            push.size += 1  # for the acknowledgement field, which is always 0 here
            before = Row(push.entries.count)
            reset_counters(push.entries, self._counters, before)
            self._pending_pushes[push.number] = push, before
            if len(self._pending_pushes) > MAX_PENDING_PUSHES:
                self._pending_pushes.popitem(last=False)
            self.outbox += [(peer, push) for peer in peers]

    def _receive_push(self, push: Push, peer: Peer, now: int) -> None:
        """Store a push, request any missing versions, and report the redundant entries."""
        replica = self.replica
        if push.positional and push.checksum != replica.roster_checksum:
            self._repair.send_digest((peer,))
            return
        count = push.entries.count
        marks = Row(count)
        redundant = mark_known(self._state(), push.entries, marks)
        gaps = replica.take(push, 0, now)
        if redundant:
            self.outbox.append((peer, Feedback(replica.key, push.number, marks, count)))
        if gaps is not None:
            self._repair.request(gaps, peer, push.sender, now)
        if self.replica.values.has_critical and redundant < count:
            self._push(Priority.CRITICAL, self.choose(), now)

    def _state(self) -> Row:
        """Return the versions that decide whether an entry of a push is redundant."""
        return self.replica.versions

    def _receive_feedback(self, feedback: Feedback) -> None:
        """Count the redundant entries of a push, and stop pushing those that reach the limit."""
        if self._layout != self.replica.values.layout:  # slots have moved since the pushes
            self._layout = self.replica.values.layout
            self._pending_pushes.clear()
        if feedback.number not in self._pending_pushes:
            return
        push, before = self._pending_pushes.pop(feedback.number)
        if feedback.count != push.entries.count:
            return
        versions = self.replica.versions
        cold = apply_feedback(
            versions, push.entries, before, feedback.marks, self.settings.hot, self._counters
        )
        self._hot_log.mark_known(cold)


def mark_known(own: Row, entries: Entries, out: Row) -> int:
    """Set `out` to 1 for each entry that `own` already has, else to 0. Return the count of 1s."""
    count = 0
    for j in range(entries.count):
        known = entries.versions[j] <= own.cells[entries.slots[j]]
        out.cells[j] = known
        count += known
    return count


def reset_counters(entries: Entries, counters: Row, out: Row) -> None:
    """Save the redundant-push counter of each entry in `out`, and reset the counters to 0.

    A push counts as useful unless the peer's feedback says otherwise.
    """
    for j in range(entries.count):
        slot = entries.slots[j]
        out.cells[j] = counters.cells[slot]
        counters.cells[slot] = 0


def apply_feedback(
    own: Row, entries: Entries, before: Row, marks: Row, hot: int, counters: Row
) -> Entries:
    """Apply a peer's feedback to the redundant-push counters. Return the entries to stop pushing.

    Each entry that `marks` flags as redundant gets its counter from `before`, plus 1. An entry is
    no longer pushed once its counter reaches `hot`. Entries for which this node has since received
    a newer version are left alone.
    """
    cold = new_entries(entries.count)
    for j in range(entries.count):
        slot = entries.slots[j]
        if marks.cells[j] and own.cells[slot] == entries.versions[j]:
            counters.cells[slot] = before.cells[j] + 1
            if counters.cells[slot] >= hot:
                cold.put(slot, 0, entries.versions[j], 0)
                counters.cells[slot] = 0
    return cold
