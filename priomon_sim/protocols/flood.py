"""Flooding, with the workload and the measures that all broadcast protocols share.

Message number k is published at `start + k * interval`, by node `k % sources` if that node is up.
The number therefore identifies a message and its time of publication, even after a restart.
The workload and the measures use the true time, so clock skew affects only the protocol.
"""

import math
from collections.abc import Collection, Mapping, Sequence
from functools import cached_property
from typing import Any

import priomon_sim as sim
from priomon_sim import Protocol, RunEvent
from priomon_sim.protocols.ledger import BroadcastLedger
from priomon_sim.user_code.outgoing import OutgoingMessage

HEADER_BYTES = 16  # the kind of message, and its fixed fields
ID_BYTES = 8  # each item in a list of nodes or messages
COPY = "copy of a broadcast"  # tells this class's events from those of a subclass

Report = tuple[float, Sequence[int]]  # when a node started, and the messages since the last probe


class Flood(sim.Protocol):
    """A node that forwards each new message on all of its other links."""

    has_replica = False

    sources: int = sim.parameter(1, ge=1)
    start: sim.Seconds = sim.parameter("5 s")
    interval: sim.Seconds = sim.parameter("1 s", gt=0)
    payload: sim.Size = sim.parameter("1 kB")
    within: sim.Seconds = sim.parameter("5 s", gt=0)
    reliable: bool = sim.parameter(False)

    @sim.hook
    def setup(self) -> None:
        """Start without messages, and schedule the first one if this node is a source."""
        self.seen: dict[int, int] = {}  # the hops that each message took to get here
        self.started = self.true_now / 1e9
        self.arrivals: list[int] = []
        if self.me < self.sources:
            self.schedule_message(max(0, math.ceil(self.age_of(0) / self.interval)))

    def begin(self, peers: Sequence[int]) -> None:
        """Do nothing, because flooding has no rounds."""

    def overlay(self) -> Collection[int]:
        """Return the peers that this node has links to."""
        return self.neighbours

    def forward(self, number: int, sender: int) -> None:
        """Pass on a new message."""
        for peer in self.overlay():
            if peer != sender:
                self.send_payload(peer, number)

    # Messages

    def send_payload(self, peer: int, number: int) -> OutgoingMessage | None:
        """Send a message that this node has seen."""
        return self.post(peer, "payload", number, self.seen[number] + 1, size=self.payload)

    def post(self, peer: int, kind: str, *fields: Any, size: int = 0) -> OutgoingMessage | None:
        """Send `fields` to the peer's method `on_KIND`, as a header plus `size` bytes."""
        return self.send(peer, (kind, *fields), HEADER_BYTES + size, self.reliable)

    def received(self, peer: int, message: Any) -> None:
        """Call the method for the message's kind."""
        getattr(self, "on_" + message[0])(peer, *message[1:])

    def on_payload(self, peer: int, number: int, hops: int) -> None:
        """Deliver and forward a message, unless it is a duplicate."""
        age = self.age_of(number)
        # Called on the class, because subclasses may use this name for something else.
        Protocol.report_event(self, (COPY, number, number in self.seen, age < self.within))
        if age < self.within:
            self.arrivals.append(number)
        if number not in self.seen:
            self.seen[number] = hops
            if hops:
                self.record_distribution("hops", hops)
                self.record_distribution("delivery time", round(age, 9), "s")
            self.forward(number, peer)

    # The workload

    def age_of(self, number: int) -> float:
        """Return the seconds since a message was due to be published."""
        return self.true_now / 1e9 - (self.start + number * self.interval)

    def schedule_message(self, earliest: int) -> None:
        """Schedule this node's first message whose number is at least `earliest`."""
        number = earliest + (self.me - earliest) % min(self.sources, self.cluster_size)
        self.set_timer(max(0, -self.age_of(number)), self.publish, number, true_time=True)

    def publish(self, number: int) -> None:
        """Broadcast a message, and schedule the next one."""
        self.on_payload(self.me, number, 0)
        self.schedule_message(number + 1)

    # Measures

    @sim.hook
    def measure(self) -> Report:
        """Report each copy of a message that has arrived in time."""
        arrivals, self.arrivals = self.arrivals, []
        return self.started, arrivals

    @cached_property
    def _ledger(self) -> BroadcastLedger:
        return BroadcastLedger(self.cluster_size, self.start, self.interval, self.within)

    @sim.hook
    def measure_event(self, node: int, event: Any) -> None:
        """Follow the copies and the nodes. At the end, record what late copies could change."""
        ledger = self._ledger
        ledger.advance(self.now)
        match event:
            case (str(kind), number, is_duplicate, is_timely) if kind == COPY:
                ledger.count_copy(node, number, is_duplicate, is_timely)
            case RunEvent.NODE_STOPPED:
                ledger.stop_node(node)
            case RunEvent.NODE_RESTARTED:
                ledger.restart_node(node)
            case RunEvent.WARMED_UP:
                ledger.start_judging()
            case RunEvent.ENDED:
                ledger.take_verdicts()  # in case a subclass has replaced `measure_cluster`
                for duplicates in ledger.duplicates_per_delivery():
                    self.record_value("duplicates per delivery", duplicates, headline="mean")
                self.count_event("unjudged messages", ledger.count_unjudged())
                if unfinished := ledger.count_unfinished():
                    self.count_event("unfinished messages", unfinished)

    @sim.hook
    def measure_cluster(self, reports: Mapping[int, Report]) -> None:
        """Record the reliability and the redundancy of each message whose time is up.

        A running node that is missing from `reports` does not count.
        """
        self._ledger.advance(self.now)
        self._ledger.accept_reports(reports)
        for reliability, redundancy in self._ledger.take_verdicts():
            self.record_value("reliability", reliability, "%", headline="mean")
            if redundancy is not None:
                self.record_value("relative redundancy", redundancy, headline="none")
