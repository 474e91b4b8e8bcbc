"""The agent of one life in an experiment: it takes the given samples and records what it does."""

from __future__ import annotations

import math
from collections import Counter
from collections.abc import Callable, Iterable, Sequence
from random import Random
from typing import TYPE_CHECKING, Any

from priomon_core.config import UDP_IPV4_HEADERS
from priomon_core.identity import Address, Identity, format_description
from priomon_core.liveness import Event
from priomon_lab.experiment.assignment import Assignment
from priomon_lab.experiment.json_fields import to_json
from priomon_node.agent import Agent, Tracer
from priomon_node.logs import event_type_name
from priomon_node.network.peers import Peers
from priomon_sim.network.links import Links

if TYPE_CHECKING:
    from priomon_node.run import Program

Trace = list[list[Any]]


class FixedPeers(Peers):
    """The peers of an assignment, which do not change when nodes become known."""

    def __init__(self, assignment: Assignment) -> None:
        super().__init__([assignment.address], ())
        self.list = [assignment.nodes[peer] for peer in assignment.peers]

    def set_known(self, addresses: Iterable[Address]) -> None:
        """See `Peers.set_known`."""
        self.known = list(addresses)


class TracedAgent(Tracer):
    """The agent of one generation, which begins at `began` (ns of the run). It appends to `trace`,
    see participant.py.

    `measure` samples the machine if the assignment has no samples. The node's clock shows
    `run_time()`, the run's time, until it is skewed.
    """

    def __init__(
        self,
        assignment: Assignment,
        generation: int,
        began: int,
        links: Links,
        trace: Trace,
        measure: Callable[[], Sequence[float]],
        program: Program,
        run_time: Callable[[], int],
    ) -> None:
        self._assignment = assignment
        self._trace = trace
        self._measure = measure
        self._written = 0  # the last version that the trace tells of
        self._taken = began // assignment.sample_every
        self._truth: Sequence[float] = [math.nan] * len(assignment.metrics)
        self._links = links
        self._run_time = run_time
        self._lost_before = dict(links.lost)
        self._unsent_before = links.unsent_bytes(assignment.node, run_time())
        # Messages sent: by claimed and true size.
        self._sendings: Counter[tuple[int, int]] = Counter()
        # The clock: when it was last set, and what it showed then.
        self._since = self._own_since = began
        # As in the simulator's driver.
        stream = f"{assignment.seed} {assignment.name}" + (
            f" {generation}" if generation > 1 else ""
        )
        self.agent = Agent(
            Identity(
                assignment.name,
                generation,
                assignment.address,
                format_description(assignment.metrics),
            ),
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
            self._own_time,
            began,
            self,
        )
        # An experiment has no notes, and its simulation asks for none.
        self.agent.node.notes.young = 0
        self.agent.replica.trusts = True  # nor liars

    def _own_time(self) -> int:
        return self._own_since + int((self._run_time() - self._since) * self.agent.clock_rate)

    def set_clock_rate(self, rate: float) -> None:
        """Change the speed of the node's clock to `rate`."""
        self._own_since, self._since = self._own_time(), self._run_time()
        self.agent.clock_rate = rate
        self.agent.schedule()

    def _next_sample(self, now: int) -> Sequence[float]:
        rows = self._assignment.samples
        if rows is None:
            self._truth = self._measure()
            self._trace.append(["sampled", self._plain_truth()])
        else:
            self._truth = rows[self._taken % len(rows)]
        self._taken += 1
        return self._truth

    def on_step(self) -> None:
        """See `Tracer.on_step`."""
        replica, before = self.agent.replica, self._written
        version = replica.versions[replica.own]
        if version > before:
            self._trace.append(
                [
                    "published",
                    version,
                    self._run_time(),
                    replica.values.changes(replica.own, before, version),
                ]
            )
            self._written = version

    def on_event(self, event: Event) -> None:
        """See `Tracer.on_event`."""
        self._trace.append(["noticed", self._run_time(), event_type_name(event), to_json(event)])

    def on_send(self, message: Any, size: int) -> None:
        """See `Tracer.on_send`."""
        self._sendings[message.size, size] += 1

    def known_versions(self) -> list[int]:
        """The key and version of every known origin, one after another."""
        replica = self.agent.replica
        return [
            number
            for key, version in zip(replica.values.keys, replica.versions, strict=True)
            if version
            for number in (key, version)
        ]

    def snapshot(self) -> dict[str, Any]:
        """What it did and measured so far, and what it knows."""
        agent = self.agent
        publisher, counters = agent.publisher, agent.counters
        headers = UDP_IPV4_HEADERS
        return {
            "held": self.known_versions(),
            **self._beliefs(),
            "truth": self._plain_truth(),
            "bytes_sent": counters["bytes_sent"] + headers * counters["datagrams_sent"],
            "datagrams_sent": counters["datagrams_sent"],
            "bytes_received": counters["bytes_received"] + headers * counters["datagrams_received"],
            "sendings": [[*sizes, count] for sizes, count in self._sendings.items()],
            "delivered": agent.replica.delivered,
            "published": list(publisher.published),
            "filtered": list(publisher.filtered),
            "lost": {
                cause: count - self._lost_before[cause] for cause, count in self._links.lost.items()
            },
            "unsent": self._links.unsent_bytes(self._assignment.node, self._run_time())
            - self._unsent_before,
            "dropped": {
                cause: count for cause, count in counters.items() if cause.startswith("dropped_")
            },
        }

    def _beliefs(self) -> dict[str, Any]:
        """How many nodes it considers alive, the state of each (key, state, key, state...), and how
        many records detection keeps.
        """
        watch = self.agent.watch
        if watch is None:
            return {"believed": None, "beliefs": [], "kept": None}
        of = watch.membership
        return {
            "believed": of.live_count,
            "beliefs": [
                number for key, belief in of.peer_states.items() for number in (key, belief.state)
            ],
            "kept": [of.claims.count, len(of.departed), len(of.refused)],
        }

    def _plain_truth(self) -> list[float | None]:
        return [value if math.isfinite(value) else None for value in self._truth]
