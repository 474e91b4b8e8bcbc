"""Rumour mongering, after Demers et al., Epidemic Algorithms for Replicated Database Maintenance
(PODC 1987), with repair.

An update that a node has just learnt is *hot*: the node pushes it to random peers, `flushes` times
a round, until `hot` pushes in a row were useless. The peer answers which entries of a push were no
news to it; this is the paper's rule "feedback, counter". What pushes do not reach (the *residue*, 4
% of the nodes with a counter of 2) is repaired by comparing hashes with the round's peer
(repair.py): every round while nothing changes, else every `repair` rounds.

A hot origin has a *base*: the version that the node held when it became hot. A push carries what
changed after it; a peer that holds less asks for the rest. Low-priority updates are pushed only in
rounds. A critical one leaves at once, from its own node and from every node that hears of it.
"""

from __future__ import annotations

from collections import OrderedDict
from collections.abc import Iterable, Sequence

from priomon_core.config import GossipSettings
from priomon_core.links import Flow
from priomon_core.messages import Feedback, Message, Push, Summary
from priomon_core.metrics import Priority
from priomon_core.repair import Repair
from priomon_core.replica import Replica
from priomon_core.strategy import Peer, Strategy
from priomon_core.table import Row
from priomon_core.update_log import Entries, new_entries

MAX_PENDING_PUSHES = 16  # pushes whose feedback is awaited
NO_LINK = -1


class Rumor(Strategy):
    """See the top of this file."""

    def __init__(self, replica: Replica, settings: GossipSettings) -> None:
        super().__init__(replica, settings)
        self._repair = Repair(replica, settings)
        self._flow = Flow(replica, settings)
        self._peers = self._flow.start_child_log()
        # How often each hot update was pushed in vain, in a row.
        self._counters = replica.companion()
        self._layout = replica.values.layout
        # Pushes by number, with the counters before them.
        self._awaiting: OrderedDict[int, tuple[Push, Row]] = OrderedDict()
        self._interval = settings.period // settings.flushes
        self.outbox = self._repair.outbox
        self.deadline = 0

    def round(self, peers: Sequence[Peer], now: int) -> None:
        """Compare with each peer if that is due, and push what is hot."""
        compare = self._repair.due(False)
        for peer in peers:  # a round must begin with a message to each peer: see `Strategy`
            if compare:
                self._repair.compare(peer, self._repair.firm)
            else:
                self.outbox.append((peer, Summary(self.replica.key, None)))
        self._spread(Priority.LOW, peers, now)

    def greet(self, peer: Peer, now: int) -> None:
        """See `Strategy.greet`."""
        self._repair.greet(peer, now)

    def request(self, slots: Iterable[int], peer: Peer, key: int, now: int) -> None:
        """See `Strategy.request`."""
        self._repair.request(slots, peer, key, now)

    def flush(self, now: int) -> None:
        """Push what is hot, except low-priority updates."""
        self._spread(Priority.MEDIUM, self.choose(), now)

    def published(self, now: int) -> None:
        """Let a critical update of the node itself leave at once."""
        if self.replica.values.has_critical:
            self._push(Priority.CRITICAL, self.choose(), now)

    def assume_told(self) -> None:
        """See `Strategy.assume_told`."""
        self._flow.mark_all_sent()

    def receive(self, message: Message, source: Peer, now: int) -> None:
        """Handle a message that arrived from `source`."""
        if isinstance(message, Push):
            self._take(message, source, now)
        elif isinstance(message, Feedback):
            self._judge(message)
        else:
            self._repair.receive(message, source, now)

    def _spread(self, worst: Priority, peers: Sequence[Peer], now: int) -> None:
        self._push(worst, peers, now)
        self.deadline = now + self._interval

    def _push(self, worst: Priority, peers: Sequence[Peer], now: int) -> None:
        """Push what is hot, of class `worst` or better, to each peer."""
        flow, since = self._flow, self._flow.number
        for push in flow.build_pushes(
            flow.pending(self._peers, worst, now, not self._repair.is_stable()), NO_LINK, since
        ):
            push.size += 1  # for `got`, which is always 0 here
            before = Row(push.entries.count)
            reset_counters(push.entries, self._counters, before)
            self._awaiting[push.number] = push, before
            if len(self._awaiting) > MAX_PENDING_PUSHES:
                self._awaiting.popitem(last=False)
            self.outbox += [(peer, push) for peer in peers]

    def _take(self, push: Push, peer: Peer, now: int) -> None:
        """Take what is news, ask for what would leave a gap, and tell the sender which entries were
        no news.
        """
        replica = self.replica
        if push.positional and push.checksum != replica.roster_checksum:
            self._repair.send_digest((peer,))
            return
        count = push.entries.count
        marks = Row(count)
        in_vain = mark_known(self._state(), push.entries, marks)
        gaps = replica.take(push, 0, now)
        if in_vain:
            self.outbox.append((peer, Feedback(replica.key, push.number, marks, count)))
        if gaps is not None:
            self._repair.request(gaps, peer, push.sender, now)
        if self.replica.values.has_critical and in_vain < count:
            self._push(Priority.CRITICAL, self.choose(), now)

    def _state(self) -> Row:
        """The versions on which a push is judged."""
        return self.replica.versions

    def _judge(self, feedback: Feedback) -> None:
        """Count the entries of a push that were no news."""
        if self._layout != self.replica.values.layout:  # slots have moved
            self._layout = self.replica.values.layout
            self._awaiting.clear()
        push, before = self._awaiting.pop(feedback.number, (None, None))
        if push is None or before is None or feedback.count != push.entries.count:
            return
        self._peers.mark_known(
            apply_feedback(
                self.replica.versions,
                push.entries,
                before,
                feedback.marks,
                self.settings.hot,
                self._counters,
            )
        )


def mark_known(own: Row, told: Entries, out: Row) -> int:
    """Mark in `out` (1, else 0) the entries of a push that are no news; returns how many."""
    n = 0
    for j in range(told.count):
        known = told.versions[j] <= own.cells[told.slots[j]]
        out.cells[j] = known
        n += known
    return n


def reset_counters(told: Entries, counters: Row, out: Row) -> None:
    """Move the counters of the entries of a push to `out`, and begin again at 0: it was useful
    until feedback says otherwise.
    """
    for j in range(told.count):
        i = told.slots[j]
        out.cells[j] = counters.cells[i]
        counters.cells[i] = 0


def apply_feedback(
    own: Row, told: Entries, before: Row, marks: Row, hot: int, counters: Row
) -> Entries:
    """Take feedback on a push. An entry that was no news counts one more than `before`. Returns
    those that have reached `hot`.

    Entries of which the node has published or learnt a newer version since stay as they are.
    """
    cold = new_entries(told.count)
    for j in range(told.count):
        i = told.slots[j]
        if marks.cells[j] and own.cells[i] == told.versions[j]:
            counters.cells[i] = before.cells[j] + 1
            if counters.cells[i] >= hot:
                cold.put(i, 0, told.versions[j], 0)
                counters.cells[i] = 0
    return cold
