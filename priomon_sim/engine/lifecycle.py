"""The life cycle of simulated nodes: starts, stops, pauses, clock skew and timers.

driver.py and lean_driver.py extend these classes with what a node is, with and without a replica.
"""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Callable, Sequence
from functools import partial
from typing import Any

from priomon_results.measure.custom import CustomMeasures, RunEvent
from priomon_sim.engine.clock import Clock, Scheduled
from priomon_sim.engine.transport import Endpoint, Transport
from priomon_sim.faults.actions import (
    Action,
    PauseNode,
    ResumeNode,
    SkewClock,
    StartNode,
    StopNode,
    change_links,
)
from priomon_sim.faults.skew import NodeClocks
from priomon_sim.network.links import Links
from priomon_sim.protocol import Host, Protocol, call_hook

SOCKET_BUFFER_BYTES = 212_992  # the default of net.core.rmem_default on Linux
CONNECTION_BROKEN = object()  # keeps the place of that notice among a paused node's messages


class Backlog:
    """The timers and messages that are queued until a paused node resumes."""

    def __init__(self) -> None:
        self.messages: list[tuple[int, Any]] = []  # (source, content)
        self.timers: list[Scheduled] = []
        self._size = 0

    def add(self, source: int, content: Any, payload: int, is_stream: bool) -> bool:
        """Buffer a message of `payload` bytes, or return False if the socket buffer is full."""
        if not is_stream:  # flow control holds a stream back instead of dropping it
            if self._size + payload > SOCKET_BUFFER_BYTES:
                return False
            self._size += payload
        self.messages.append((source, content))
        return True


class Node(Endpoint):
    """One generation of a node, from its start until it stops.

    `protocol` is the node's `Protocol` or `Strategy`.
    """

    def __init__(self, cluster: EventDriver, index: int, protocol: Any) -> None:
        self.cluster = cluster
        self.index = index
        self.group = self.cluster.group_of[index] if self.cluster.group_of else 0
        self.protocol = protocol
        self.skew = cluster.clocks.skews[index]
        self.is_awake = True  # running, and not paused
        self.backlog: Backlog | None = None  # set while the node is paused

    # Methods for subclasses

    def receive(self, source: int, content: Any, now: int) -> None:
        """Pass a message to the protocol."""
        raise NotImplementedError

    def flush(self) -> None:
        """Send the messages that the protocol has queued, if it does not send them at once."""

    def leave(self) -> None:
        """Say goodbye to the other nodes."""
        self.run_hook("leaving")

    # Shared behaviour

    def create_host(self, send: Callable[..., Any] | None = None) -> Host:
        """Return the services for this node's `Protocol`."""
        cluster = self.cluster
        return Host(
            self.call_later,
            cluster.measures,
            send,
            cluster_size=len(cluster.running),
            stop_run=cluster.stop_run,
            clock=cluster.clock,
            storage=cluster.storage,
        )

    def accept(self, source: int, content: Any, payload: int, is_stream: bool, now: int) -> None:
        """Receive a message. A paused node buffers it, and a stopped node drops it."""
        if self.is_awake:
            self.receive(source, content, now)
        elif self.backlog is None:
            self.cluster.links.count_lost("down")
        elif not self.backlog.add(source, content, payload, is_stream):
            self.cluster.links.count_lost("buffer")

    def note_broken(self, peer: int) -> None:
        """Tell the protocol that a connection has broken, once the node is not paused."""
        if self.backlog is None:
            self.run_hook("connection_broken", peer)
        else:
            self.backlog.messages.append((peer, CONNECTION_BROKEN))

    def note_progress(self, peer: int) -> None:
        """Tell the protocol that a transfer from a peer has advanced."""
        self.run_hook("transfer_progressed", peer)

    def run_hook(self, name: str, *arguments: Any) -> None:
        """Call an opt-in hook of a `Protocol`, unless the node is paused or down."""
        if self.is_awake and isinstance(self.protocol, Protocol):
            call_hook(self.protocol, name, self.local_time(self.cluster.queue.now), *arguments)
            self.flush()

    def call_later(self, delay: int, callback: Callable[[int], None]) -> None:
        """Call `callback` after `delay` ns on the node's clock, unless the node stops first."""
        due = self.global_time(self.local_time(self.cluster.queue.now) + delay)
        self.cluster.clock.call_at(due, partial(self._fire_timer, callback))

    def _fire_timer(self, callback: Callable[[int], None], timer: Scheduled) -> None:
        if self.is_awake:
            callback(self.local_time(self.cluster.queue.now))
            self.flush()
        else:
            self.postpone(timer)

    def postpone(self, timer: Scheduled) -> None:
        """Keep a timer until the node resumes, or drop it if the node has stopped."""
        if self.backlog is not None:
            self.backlog.timers.append(timer)

    def local_time(self, now: int) -> int:
        """Convert simulation time to the node's time."""
        return now if self.skew is None else self.skew.to_local(now)

    def global_time(self, local: int) -> int:
        """Convert the node's time to simulation time, which is never in the past."""
        due = local if self.skew is None else self.skew.to_global(local)
        return max(due, self.cluster.queue.now)


class EventDriver:
    """A cluster in virtual time, in which each message and each timer is an event.

    Attributes:

    - `members[i]`: the latest generation of node i, a `Node`. A subclass fills this list.
    - `running[i]`: whether node i is up. A paused node counts as running.
    - `group_of[i]`: the group in which the traffic of node i counts. It is empty without groups.
    - `storage[i]`: the `Protocol.stable_storage` of node i.
    """

    def __init__(
        self,
        clock: Clock,
        links: Links,
        count: int,
        overhead: int,
        tcp: bool,
        group_of: Sequence[int] = (),
    ) -> None:
        self.group_of = group_of
        self.clock = clock
        self.queue = clock.event_queue
        self.stop_run = clock.stop  # one bound method for all nodes
        self.links = links
        self.clocks = NodeClocks(count)
        self.measures = CustomMeasures()
        self.members: list[Any] = [None] * count
        self.running = [True] * count
        self.storage: dict[int, dict[Any, Any]] = defaultdict(dict)
        self.transport = Transport(clock, links, self.members, overhead, tcp, group_of)
        self._asleep: set[int] = set()  # the nodes that are paused or down

    def _replace_node(self, index: int, generation: int) -> None:
        """Put a new generation of a node into `members`, and schedule its first round."""
        raise NotImplementedError

    @property
    def now(self) -> int:
        """The virtual time in nanoseconds."""
        return self.queue.now

    def is_awake(self, index: int) -> bool:
        """Return whether a node is running and not paused."""
        return index not in self._asleep

    def count_awake(self) -> int:
        """Return the number of nodes that are running and not paused."""
        return len(self.members) - len(self._asleep)

    def protocol_state(self) -> dict[int, Any]:
        """Return the protocol or strategy of each running node, by node."""
        return {i: node.protocol for i, node in enumerate(self.members) if self.running[i]}

    def apply(self, action: Action) -> None:
        """Apply a fault action, such as stopping a node or cutting links, now."""
        if isinstance(action, StopNode):
            self.stop(action.node, action.announced)
        elif isinstance(action, StartNode):
            self.start(action.node, action.generation)
        elif isinstance(action, PauseNode):
            self.pause(action.node)
        elif isinstance(action, ResumeNode):
            self.resume(action.node)
        elif isinstance(action, SkewClock):
            self.set_clock_rate(action.node, action.rate)
        else:
            change_links(self.links, action)

    def stop(self, index: int, announced: bool = False) -> None:
        """Stop a node. If `announced`, it first sends its leave messages."""
        node = self.members[index]
        if announced:
            node.leave()
        self._put_to_sleep(index, None)
        self.running[index] = False
        self.measures.add_event(index, RunEvent.NODE_STOPPED)
        self.transport.connections.stop_node(index, announced)
        self.links.set_running(index, False)

    def start(self, index: int, generation: int) -> None:
        """Start a new generation of a stopped node."""
        self.links.set_running(index, True)
        self.transport.connections.start_node(index)
        self.clocks.resync(index, self.now)
        self.running[index] = True
        self.measures.add_event(index, RunEvent.NODE_RESTARTED)
        self._asleep.discard(index)
        self._replace_node(index, generation)
        self.members[index].run_hook("setup")

    def pause(self, index: int) -> None:
        """Pause a node as SIGSTOP does. Its timers wait, and datagrams fill its socket buffer."""
        if self.is_awake(index):
            self._put_to_sleep(index, Backlog())

    def _put_to_sleep(self, index: int, backlog: Backlog | None) -> None:
        node = self.members[index]
        node.is_awake = False
        node.backlog = backlog
        self._asleep.add(index)

    def resume(self, index: int) -> None:
        """Resume a paused node. It handles its buffered messages, then its overdue timers."""
        node = self.members[index]
        backlog, node.backlog = node.backlog, None
        if backlog is None:  # the node has stopped meanwhile
            return
        node.is_awake = True
        self._asleep.remove(index)
        for source, content in backlog.messages:
            if content is CONNECTION_BROKEN:
                node.note_broken(source)
            else:
                node.receive(source, content, self.now)
        for timer in backlog.timers:
            self.queue.put(timer, self.now)

    def set_clock_rate(self, index: int, rate: float) -> None:
        """Change how fast a node's clock runs."""
        self.clocks.set_rate(index, rate, self.now)
        self.members[index].skew = self.clocks.skews[index]
