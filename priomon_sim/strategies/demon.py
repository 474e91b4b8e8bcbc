"""The `demon` strategy: a model of the prototype's full-state exchange, as a baseline.

An exchange is two HTTP requests. A posts its version counter for every known node, plus its own
record. B returns every record for which its own counter is at least as high, and the names of the
rest. A then sends the named records. Every exchange therefore carries every record once, so its
cost grows with the cluster size even if nothing has changed.

The exchange runs over TCP, so packet loss delays messages but does not drop them. It exists only in
the simulator. The sizes are calibrated against the prototype, measured at the network interfaces of
3, 5, 10 and 20 containers (results/reference/seed_traffic.csv): an exchange took 2,780 B plus 648 B
per node, to within 1% in all four cases. The prototype also loses values. The model does not, which
favours the baseline.
"""

from collections.abc import Sequence

from priomon_core.state.messages import Delta, Digest, Message
from priomon_core.state.table import (
    Row,
    answer_digest,
    compute_roster,
    copy_versions,
    serve_requests,
)
from priomon_core.strategy import Peer, Strategy

REQUEST_BYTES = 695  # one HTTP request or response with its TCP overhead, without the body
COUNTER_BYTES = 27  # one counter in JSON, keyed by the node's address
RECORD_BYTES = 615  # one node's record in JSON, including its share of the TCP/IP headers
NAME_BYTES = 22  # one requested address
LAST_LEG = 4  # an exchange has four messages


class Counters(Digest):
    """The first message of a gossip exchange: all known version counters and the sender's state."""

    stream = True


class Records(Delta):
    """A reply in a gossip exchange. The attribute `leg` is the message's number, from 2 to 4.

    An exchange starts with a `Counters` message. The second message answers the counters, the third
    carries the requested node states (records), and the fourth is an empty HTTP response.
    """

    stream = True
    leg = 0


class Demon(Strategy):
    """A strategy that exchanges the full state over TCP in every round."""

    streams = True

    def round(self, peers: Sequence[Peer], now: int) -> None:
        """Send each peer all known version counters and this node's own state."""
        replica = self.replica
        count = len(replica.versions)
        row = Row(count)
        known, _ = copy_versions(replica.versions, row)
        size = REQUEST_BYTES + RECORD_BYTES + COUNTER_BYTES * (known - 1)
        post = Counters(replica.key, 0, count, row, (known, 0), size)
        self.outbox += [(peer, post) for peer in peers]

    def receive(self, message: Message, source: Peer, now: int) -> None:
        """Answer a peer's version counters, or store received states and send requested ones."""
        if isinstance(message, Counters):
            self._answer_counters(message, source, now)
        elif isinstance(message, Records) and message.recipient == self.replica.key:
            self._receive_records(message, source, now)

    def _answer_counters(self, post: Counters, source: Peer, now: int) -> None:
        replica, versions = self.replica, post.versions
        assert versions is not None and post.roster is not None, "a post always has counters"
        sender = replica.values.find(post.sender)
        assert sender is not None, "every simulated generation has a slot"
        record = versions.part(sender, 1)
        replica.learn(Delta(post.sender, replica.key, sender, 1, record, record, 0, 1, 0, 0), now)

        row = Row(post.count)
        news, introductions, requests, _ = answer_digest(replica.versions, versions, row)
        # The reply has a record for every known node, except the sender and the nodes for which the
        # sender has a newer version.
        known, _ = compute_roster(replica.versions, replica.values.keys, 0)
        requests_for_unknown = post.roster[0] - (known - introductions)
        records = known - 1 - (requests - requests_for_unknown)
        reply = Records(
            sender=replica.key,
            recipient=post.sender,
            start=0,
            count=post.count,
            row=row,
            since=versions,
            introductions=introductions,
            news=news - introductions,
            requests=requests,
            size=0,
        )
        reply.leg = 2
        replica.drop_withheld(reply)
        records -= introductions - reply.introductions
        reply.size = REQUEST_BYTES + RECORD_BYTES * records + NAME_BYTES * requests
        self.outbox.append((source, reply))

    def _receive_records(self, records: Records, source: Peer, now: int) -> None:
        replica = self.replica
        if records.introductions or records.news:
            replica.learn(records, now)
        if records.leg == LAST_LEG:
            return
        row = Row(records.count)
        news, introductions, _ = serve_requests(replica.versions, records.row, row)
        reply = Records(
            sender=replica.key,
            recipient=records.sender,
            start=0,
            count=records.count,
            row=row,
            since=records.row,
            introductions=introductions,
            news=news - introductions,
            requests=0,
            size=0,
        )
        reply.leg = records.leg + 1
        replica.drop_withheld(reply)
        reply.size = REQUEST_BYTES + RECORD_BYTES * (reply.introductions + reply.news)
        self.outbox.append((source, reply))
