"""The exchange of the prototype, as the baseline that its users know: all counters plus the own
record, all newer records back.

A round with a peer is two HTTP requests. A posts the counter of every node it knows, and its own
record. B returns the records that are not older at B, equal ones included, and the names of those
that are. A sends the named records. So every exchange carries every record once, in one direction
or the other, and its cost grows with the number of nodes whether or not anything changed.

It runs over TCP, so messages are streams: never lost, but late where segments are. Only the
simulator speaks it; nothing here goes on a real wire. What is counted is calibrated on the
prototype, measured at the network interfaces of 3, 5, 10 and 20 containers
(results/reference/seed_traffic.csv): an exchange took 2,780 B plus 648 B per node, within 1 % in
all four. Its loss of values is not imitated: here every record carries all values, which flatters
it.
"""

from __future__ import annotations

from collections.abc import Sequence

from priomon_core.messages import Delta, Digest, Message
from priomon_core.strategy import Peer, Strategy
from priomon_core.table import Row, answer_digest, compute_roster, copy_versions, serve_requests

# Bytes of one HTTP request or response with its TCP connection, without the body: four of them make
# an exchange.
REQUEST_BYTES = 695
COUNTER_BYTES = 27  # bytes of one counter in JSON, with the node's address as its key
RECORD_BYTES = 615  # bytes of one node's record in JSON, with its share of the segments' headers
NAME_BYTES = 22  # bytes of one requested address
LAST_LEG = 4


class Counters(Digest):
    """The counters that begin an exchange."""

    stream = True


class Records(Delta):
    """Records on their way: in the answer to the counters (leg 2), as the second request (3), or
    none, as its answer (4).
    """

    stream = True
    leg = 0


class Demon(Strategy):
    """See the top of this file."""

    streams = True

    def round(self, peers: Sequence[Peer], now: int) -> None:
        """Post all counters and the own record to each peer."""
        replica = self.replica
        count = len(replica.versions)
        row = Row(count)
        known, _ = copy_versions(replica.versions, row)
        post = Counters(
            replica.key,
            0,
            count,
            row,
            (known, 0),
            REQUEST_BYTES + RECORD_BYTES + COUNTER_BYTES * (known - 1),
        )
        self.outbox += [(peer, post) for peer in peers]

    def receive(self, message: Message, source: Peer, now: int) -> None:
        """Answer the counters, or take records and serve the requested ones."""
        if isinstance(message, Counters):
            self._answer(message, source, now)
        elif isinstance(message, Records) and message.recipient == self.replica.key:
            self._take(message, source, now)

    def _answer(self, post: Counters, source: Peer, now: int) -> None:
        replica, versions = self.replica, post.versions
        assert versions is not None and post.roster is not None, "a post always has counters"
        sender = replica.values.find(post.sender)
        assert sender is not None, "every simulated life has a slot"
        own_record = versions.part(sender, 1)
        replica.learn(
            Delta(post.sender, replica.key, sender, 1, own_record, own_record, 0, 1, 0, 0), now
        )
        row = Row(post.count)
        news, introductions, requests, _ = answer_digest(replica.versions, versions, row)
        known, _ = compute_roster(replica.versions, replica.values.keys, 0)
        requests_of_unknown = post.roster[0] - (known - introductions)
        records = known - 1 - (requests - requests_of_unknown)
        reply = Records(
            replica.key,
            post.sender,
            0,
            post.count,
            row,
            versions,
            introductions,
            news - introductions,
            requests,
            0,
        )
        reply.leg = 2
        replica.drop_withheld(reply)
        records -= introductions - reply.introductions
        reply.size = REQUEST_BYTES + RECORD_BYTES * records + NAME_BYTES * requests
        self.outbox.append((source, reply))

    def _take(self, records: Records, source: Peer, now: int) -> None:
        replica = self.replica
        if records.introductions or records.news:
            replica.learn(records, now)
        if records.leg == LAST_LEG:
            return
        row = Row(records.count)
        news, introductions, _ = serve_requests(replica.versions, records.row, row)
        reply = Records(
            replica.key,
            records.sender,
            0,
            records.count,
            row,
            records.row,
            introductions,
            news - introductions,
            0,
            0,
        )
        reply.leg = records.leg + 1
        replica.drop_withheld(reply)
        reply.size = REQUEST_BYTES + RECORD_BYTES * (reply.introductions + reply.news)
        self.outbox.append((source, reply))
