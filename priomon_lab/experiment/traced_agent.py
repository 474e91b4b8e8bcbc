"""Provides an agent that replays given samples and records its activity in a trace."""

import math
import time
from collections import Counter
from collections.abc import Callable, Iterable, Mapping, Sequence
from random import Random
from typing import Any

from priomon_core.alarm_checks import Reading
from priomon_core.cluster.goodbyes import prefer_permanent_peers
from priomon_core.config import SEAL_OVERHEAD, SECOND, UDP_IPV4_HEADERS
from priomon_core.errors import QueryError
from priomon_core.events import Event, Left, Restarted
from priomon_core.reads import parse_level
from priomon_core.state.identity import Address
from priomon_core.state.messages import DETOUR_BYTES
from priomon_core.traffic_ledger import TrafficLedger
from priomon_core.tree.strategy import Tree
from priomon_lab.experiment.assignment import Assignment
from priomon_lab.experiment.json_fields import to_json
from priomon_node.agent import Agent, Tracer
from priomon_node.cluster.data_usage import DataUsage, Month, Saved
from priomon_node.network.peers import Peers
from priomon_node.runtime.concurrency import now_ns
from priomon_node.runtime.logs import event_type_name
from priomon_sim.faults.removals import RemovedGuests
from priomon_sim.faults.spikes import Spikes
from priomon_sim.inputs.row_means import RowMeans
from priomon_sim.network.links import Links
from priomon_sim.network.unsent import UnsentBytes
lazy from priomon_node.run import Program

Trace = list[list[Any]]
# For its data budget, a run starts with a month of 31 days, as in the simulator.
BUDGET_MONTH = "2001-01"


class FixedPeers(Peers):
    """The peer list given by an assignment, without unknown strangers and removed nodes."""

    def __init__(self, assignment: Assignment) -> None:
        self._assignment = assignment
        super().__init__([assignment.address], ())

    def set_known(self, addresses: Iterable[Address]) -> None:
        """Record the addresses of the known nodes. Only assigned peers enter the peer list."""
        self.known = list(addresses)
        self._rebuild_list()

    def _rebuild_list(self) -> None:
        nodes, known = self._assignment.nodes, set(self.known)
        self.list = self._without_removed(
            nodes[peer]
            for peer in self._assignment.peers
            if peer not in self._assignment.strangers or nodes[peer] in known
        )


class TracedAgent(Tracer):
    """An agent that records a trace, for one generation (start to stop) of an experiment's node.

    It starts at `started_at` (run time in nanoseconds) and appends to `trace`, whose format is
    described in participant.py. `measure` samples the machine if the assignment has no samples. The
    node's clock follows `run_time()` unless it is skewed.
    """

    def __init__(
        self,
        assignment: Assignment,
        generation: int,
        started_at: int,
        links: Links,
        trace: Trace,
        measure: Callable[[], Sequence[float]],
        spikes: Spikes,
        program: Program,
        run_time: Callable[[], int],
    ) -> None:
        self._assignment = assignment
        self._trace = trace
        self._measure = measure
        self._traced_version = 0
        self._held: set[tuple[int, int]] = set()  # node keys and their versions
        self._sample = [math.nan] * len(assignment.metrics)
        self._spikes = spikes
        self._means = None
        if assignment.samples is not None and assignment.averaging is not None:
            self._means = RowMeans(assignment.samples, assignment.averaging)
        self._program = program
        self._read_at = (-1, 0)  # the node's time and the run time of the latest reading
        self._sender: int | None = None  # of the datagram that is being handled
        self._links = links
        self._run_time = run_time
        self._lost_before = dict(links.lost)
        self._unsent_before = links.unsent_bytes(assignment.node, run_time())
        # The agent's own ledger also has what the emulated uplink drops, and the tests of paths.
        self._ledger = TrafficLedger()
        self._unsent = UnsentBytes(links, self._ledger, restarted=[assignment.node])
        self._headers = UDP_IPV4_HEADERS + SEAL_OVERHEAD * assignment.sealed
        # Counts of sent messages, by predicted and actual size.
        self._sent_sizes: Counter[tuple[int, int]] = Counter()
        self._detours = 0  # its own datagrams that went over a relay
        self._forwarded = self._forwarded_bytes = 0  # as a relay; the agent does not count those
        self._clock_rate = 1.0  # relative to the run time
        # The run time and the local time at which the clock rate last changed.
        self._rate_changed_at = self._local_time_at_change = started_at
        # Seed the random streams in the same way as the simulator's driver.
        stream = f"{assignment.seed} {assignment.name}" + (
            f" {generation}" if generation > 1 else ""
        )
        self.agent = Agent(
            assignment.create_identity(generation),
            assignment.metrics,
            assignment.gossip,
            assignment.detection,
            assignment.run,
            FixedPeers(assignment),
            self._next_sample,
            assignment.sample_every,
            program.seal,
            program.log.report,
            Random(f"{stream} gossip"),
            Random(f"{stream} watch"),
            self._local_time,
            started_at,
            self,
            self._check,
            assignment.alarm_every,
        )
        self.agent.clock_rate = 1 / assignment.slowdown
        # As in the simulation, skip the startup sync of the replicated stores and trust all nodes.
        self.agent.node.stores.start(0)
        self.agent.replica.trusts = True
        if assignment.is_sparse and self.agent.detection is not None:
            self.agent.detection.watch_beyond_neighbours()
        if assignment.guest_keys and self.agent.detection is not None:
            membership = self.agent.detection.membership
            membership.removed = RemovedGuests(assignment.guest_keys, membership)
            self.agent.before_leaving = lambda: prefer_permanent_peers(
                self.agent.node, self.agent.replica, assignment.guest_keys
            )

    def limit_data(self, spent_bytes: int) -> DataUsage:
        """Keep the agent within its budget, of which earlier generations have spent a part."""
        start = time.mktime(time.strptime(BUDGET_MONTH, "%Y-%m"))
        usage = DataUsage(
            self.agent,
            self._assignment.budget,
            self._program.log.report,
            lambda: start + self._run_time() / SECOND,
        )
        usage.restore(Saved([Month(BUDGET_MONTH, start, spent_bytes)]))
        self.agent.before_sampling = usage.update
        return usage

    async def read(self, target: str, level: str, deadline: int) -> None:
        """Read a node's state from a quorum, and trace the outcome unless this node stops first."""
        entry = ["read", self._run_time(), target, level]
        try:
            outcome = await self.agent.query(target, parse_level(level), deadline)
        except QueryError:
            if self.agent.last_round is not None:
                self._trace.append([*entry, None])
            return
        result = outcome.met, outcome.messages, outcome.target, outcome.result.version
        self._trace.append([*entry, [self._run_time(), *result]])

    def _local_time(self) -> int:
        return self._local_time_at_change + int(
            (self._run_time() - self._rate_changed_at) * self._clock_rate
        )

    def set_clock_rate(self, rate: float) -> None:
        """Change the speed of the node's clock to `rate`."""
        self._local_time_at_change, self._rate_changed_at = self._local_time(), self._run_time()
        self._clock_rate = rate
        self.agent.clock_rate = rate / self._assignment.slowdown
        self.agent.schedule()

    def _next_sample(self, now: int) -> Sequence[float]:
        run_time, rows = self._time_reading(now), self._assignment.samples
        row = self._assignment.row_at(run_time)
        sample = list(self._measure() if rows is None else rows[row % len(rows)])
        if self._means is not None:
            self._means.apply_to_sample(sample, row)
        if rows is None:  # the simulation that replays these samples adds the spikes itself
            self._trace.append(["sampled", _to_json_values(sample)])
        self._spikes.apply(sample, run_time)
        return sample

    def _check(self, indexes: Sequence[int], now: int) -> dict[int, Reading]:
        run_time, rows = self._time_reading(now), self._assignment.samples
        row = self._assignment.row_at(run_time)
        if rows is None:
            names = {index: self._assignment.metrics[index].name for index in indexes}
            readings = self._program.samples.check(names, now_ns())
        else:
            readings = {index: rows[row % len(rows)][index] for index in indexes}
        if self._means is not None:
            self._means.apply_to_check(readings, row)
        self._spikes.apply_to_check(readings, run_time)
        return readings

    def _time_reading(self, now: int) -> int:
        """Return the run time of a reading. A sample and the check that goes with it share one."""
        if now != self._read_at[0]:
            self._read_at = now, self._run_time()
        return self._read_at[1]

    def on_offer(self, values: Mapping[int, float], is_sample: bool) -> None:
        """Trace a sample or a published check."""
        for index, value in values.items():
            self._sample[index] = value
        kind = "offered" if is_sample else "checked"
        sample = _to_json_values(self._sample)
        self._trace.append([kind, self._read_at[1], self._traced_version, sample])

    def receive(self, data: bytes, address: tuple[Any, ...], sender: int | None) -> None:
        """Pass on a datagram from the node with the index `sender`."""
        self._sender = sender
        self.agent.datagram_received(data, address)
        self._sender = None

    def on_step(self) -> None:
        """Trace the versions that the node has published or received since the last step."""
        replica, previous = self.agent.replica, self._traced_version
        version = replica.versions[replica.own]
        if version > previous:
            self._trace.append(
                [
                    "published",
                    version,
                    self._run_time(),
                    replica.values.changes(replica.own, previous, version),
                ]
            )
            self._traced_version = version
        held = set(zip(replica.values.keys, replica.versions, strict=True))
        if arrived := held - self._held:
            self._trace.append(["arrived", self._run_time(), sorted(arrived), self._sender])
        self._held = held

    def on_event(self, event: Event) -> None:
        """Append a membership event to the trace."""
        self._trace.append(["noticed", self._run_time(), event_type_name(event), to_json(event)])
        if self._assignment.guest_keys and isinstance(event, Left | Restarted):
            self._drop_removed_peers()

    def _drop_removed_peers(self) -> None:
        agent = self.agent
        assert agent.detection is not None
        removed, nodes = agent.detection.membership.removed, agent.replica.latest.identities()
        addresses = {str(node.address) for node in nodes if node.key in removed}
        agent.peers.set_removed(addresses, has_members=True)
        agent.refresh_peers()

    def on_send(self, message: Any, size: int) -> None:
        """Count a sent message by its predicted size and its actual encoded size."""
        self._sent_sizes[message.size, size] += 1

    def on_detour(self) -> None:
        """Count a datagram that was sent to a relay."""
        self._detours += 1

    def on_forward(self, size: int) -> None:
        """Count a datagram that the node has relayed."""
        self._forwarded += 1
        self._forwarded_bytes += size + self._headers

    def on_datagram(self, purpose: int, size: int) -> None:
        """Count a datagram by its purpose."""
        size += UDP_IPV4_HEADERS
        self._ledger.add(0, purpose, 1, size, self._headers)
        if self._links.limited:
            node, now = self._assignment.node, self._run_time()
            self._unsent.note_sent(node, purpose, size, self._headers, now)

    def known_versions(self) -> list[int]:
        """Return the ID and stored data version of each known node, as [ID, version, ID, ...]."""
        replica = self.agent.replica
        return [
            number
            for key, version in zip(replica.values.keys, replica.versions, strict=True)
            if version
            for number in (key, version)
        ]

    def snapshot(self) -> dict[str, Any]:
        """Return the agent's counters, latest sample and view of the cluster."""
        agent = self.agent
        publisher, counters = agent.publisher, agent.counters
        headers, now = UDP_IPV4_HEADERS, self._run_time()
        own_bytes = counters["bytes_sent"] + headers * counters["datagrams_sent"]
        return {
            "held": self.known_versions(),
            **self._membership_snapshot(),
            **self._tree_snapshot(),
            "truth": _to_json_values(self._sample),
            "bytes_sent": own_bytes + self._forwarded_bytes,
            "relay_bytes": self._forwarded_bytes + DETOUR_BYTES * self._detours,
            "datagrams_sent": counters["datagrams_sent"] + self._forwarded,
            "datagrams_received": counters["datagrams_received"],
            "bytes_received": counters["bytes_received"] + headers * counters["datagrams_received"],
            "sendings": [[*sizes, count] for sizes, count in self._sent_sizes.items()],
            "delivered": agent.replica.delivered,
            "published": list(publisher.published),
            "filtered": list(publisher.filtered),
            "lost": {
                cause: count - self._lost_before[cause] for cause, count in self._links.lost.items()
            },
            "unsent": self._links.unsent_bytes(self._assignment.node, now) - self._unsent_before,
            "purposes": {name: counts for (_, name), counts in self._unsent.subtract(now).items()},
            "dropped": {
                cause: count for cause, count in counters.items() if cause.startswith("dropped_")
            },
        }

    def _tree_snapshot(self) -> dict[str, Any]:
        """Return the indexes of the node's links and its parent, if its strategy builds a tree."""
        strategy, nodes = self.agent.node.strategy, self._assignment.nodes
        if not isinstance(strategy, Tree):
            return {"links": []}
        links = [node for node, address in enumerate(nodes) if address in strategy.links]
        parent = next((node for node in links if nodes[node] == strategy._core_parent()), None)
        return {"links": links, "parent": parent}

    def _membership_snapshot(self) -> dict[str, Any]:
        """Return the failure detector's live-member count, member states and table sizes."""
        detection = self.agent.detection
        if detection is None:
            return {"believed": None, "beliefs": [], "kept": None}
        membership = detection.membership
        return {
            "believed": membership.live_count,
            "beliefs": [
                number
                for key, member in membership.peer_states.items()
                for number in (key, member.state)
            ],
            "kept": [membership.claims.count, len(membership.departed), len(membership.refused)],
        }


def _to_json_values(sample: Sequence[float]) -> list[float | None]:
    return [value if math.isfinite(value) else None for value in sample]
