"""Runs one node of an experiment, with injected faults and emulated links, and records a trace.

All agents take a snapshot of their own state (a *probe*) at the same scheduled times, so results do
not depend on when the orchestrator polls them. The orchestrator keeps their clocks in step.

A trace is a list of entries. The first element of an entry is its type:

    ["born", generation, ns]
        A generation starts. The following entries belong to it.
    ["published", version, ns, [[metric, quantized value], ...]]
        The node published an update.
    ["arrived", ns, [[key, version], ...], sender]
        The node now has these newer versions. `sender` is the index of a node, or null.
    ["noticed", ns, kind, {...}]
        The core reported a membership event.
    ["look", ns, {"held": [key, version, ...], ...}]
        A probe. It is a full snapshot at each `probe_every`, and null while the node is down. At
        each `follow_every`, it is empty unless the assignment `lists_versions`.
    ["late", ns, delay]
        The probe at this time ran `delay` ns late, and no fault explains it.
    ["skipped", ns, generation]
        This generation was running, but its probe was too late to be taken.
    ["sampled", [value, ...]]
        A sample of the machine, if the assignment has no samples.
    ["offered", ns, version, [value, ...]]
        The filter got this sample, when the node's newest update was `version`.
    ["checked", ns, version, [value, ...]]
        The same for a check between samples that was published. Its other values are unchanged.
    ["read", ns, target, level, [end, is met, messages, key, version]]
        A quorum read of the node with this name. The list is null if the read could not start.
    ["failed", ns, reason]
        The agent could not carry out the action that was due at this time.
    ["over", ns, {...}]
        The final snapshot of a generation that ended before the run did.
    ["ending", ns, {...}]
        The final snapshot of the run with the agent's "hop_delay" in seconds, or null.

Times are nanoseconds since the start of the run. A probe that is late by a whole interval or more
is skipped. It gets a "skipped" entry unless the node counts as down at that time: a fault had
stopped or paused the node, or the process did not run for more than `MAX_STALL_NS`.
"""

import asyncio
import signal
import time
from collections import deque
from collections.abc import Callable, Sequence
from contextlib import ExitStack, suppress
from dataclasses import replace
from errno import EHOSTUNREACH
from functools import partial
from typing import Any

from priomon_core.config import UDP_IPV4_HEADERS
from priomon_core.state.identity import Address
from priomon_lab.experiment.amendments import NewActions, NewSpike
from priomon_lab.experiment.assignment import Assignment, check_assignment
from priomon_lab.experiment.processing import ProcessingTimes
from priomon_lab.experiment.queries import Reader
from priomon_lab.experiment.run_clock import MAX_STALL_NS, RunClock
from priomon_lab.experiment.traced_agent import Trace, TracedAgent
from priomon_node.agent import Agent
from priomon_node.cluster.data_usage import DataUsage
from priomon_node.runtime.concurrency import now_ns
from priomon_sim.faults.actions import (
    Action,
    PauseNode,
    ResumeNode,
    SkewClock,
    StartNode,
    StopNode,
    TimedAction,
    change_links,
)
from priomon_sim.faults.spikes import Spike, Spikes
lazy from priomon_node.run import Program

Sampler = Callable[[int], Sequence[float]]
# A snapshot delayed by more than this is late. It is roughly the live scenarios' network latency.
LATE_NS = 20_000_000
EARLY_NS = 1_000  # a timer may be this early, because the event loop rounds its times
PAUSE_STEP_SECONDS = 0.1  # a signal does not end a sleep, so a pause consists of short ones


def replace_agent(program: Program, agent: Agent, transport: asyncio.DatagramTransport) -> None:
    """Stop the program's current agent, and install a new agent that sends via `transport`."""
    program.agent.connection_lost(None)
    program.agent = agent
    program.transport.set_protocol(agent)
    agent.connection_made(transport)


def block_process(seconds: float) -> None:
    """Block the whole process for `seconds`, or until it has handled SIGTERM or SIGINT."""
    deadline = time.monotonic() + seconds

    def end_pause(handler: Callable[..., object], *arguments: object) -> None:
        nonlocal deadline
        deadline = time.monotonic()
        handler(*arguments)

    with ExitStack() as stack:
        for number in (signal.SIGTERM, signal.SIGINT):
            if callable(handler := signal.getsignal(number)):
                stack.callback(signal.signal, number, handler)
                signal.signal(number, partial(end_pause, handler))
        while (remaining := deadline - time.monotonic()) > 0:
            time.sleep(min(remaining, PAUSE_STEP_SECONDS))


class Participant(asyncio.DatagramTransport, asyncio.DatagramProtocol):
    """Runs one node of an experiment inside the agent process `program`, as `assignment` says.

    The participant acts as the node's network. It delays, duplicates or drops outgoing datagrams
    as the link models dictate, and queues incoming ones on the node's access link. Datagrams in
    flight are still delivered after the node stops.

    `measure` samples the machine. `monotonic` and `unix` are clocks in nanoseconds. `sleep` takes
    seconds and blocks the whole process.
    """

    def __init__(
        self,
        assignment: Assignment,
        program: Program,
        measure: Sampler,
        monotonic: Callable[[], int] = now_ns,
        unix: Callable[[], int] = time.time_ns,
        sleep: Callable[[float], None] = block_process,
    ) -> None:
        super().__init__()
        self.assignment = assignment
        background = None if assignment.samples is None else assignment.value_at
        self._spikes = Spikes(assignment.spikes, background)
        self.trace: Trace = []
        self.current: TracedAgent | None = None
        """The agent of the current or most recent generation."""
        self._is_running = False
        self._clock_rate = 1.0
        self._program = program
        self._measure = measure
        self._monotonic = monotonic
        self._sleep = sleep
        start = assignment.monotonic_start
        if start is None:
            start = monotonic() + assignment.start - unix()
        self.clock = RunClock(monotonic, start, assignment.slowdown)
        self._assigned_at = self.now()
        self._links = assignment.new_links()
        self._node_indexes = {address: number for number, address in enumerate(assignment.nodes)}
        self._closed = False
        self._processing = ProcessingTimes()
        self._resumed_at = 0  # the end of the last pause fault
        self._suspended_until = 0  # the end of the last stall that exceeded MAX_STALL_NS
        self._last_probe_at = max(0, self._assigned_at)
        self._pending_actions: deque[TimedAction] = deque(assignment.list_actions())
        self._probe_timer: asyncio.TimerHandle | None = None
        self._action_timer: asyncio.TimerHandle | None = None
        self._data_usage: DataUsage | None = None
        self._reader: Reader | None = None
        if assignment.reads is not None:
            self._reader = Reader(assignment.reads, self.clock, self._find_running)
        program.agent.connection_lost(None)
        self._run_actions()
        self._schedule_probe()

    def now(self) -> int:
        """Return the nanoseconds since the start of the run (negative before it)."""
        return self.clock.now()

    def _find_running(self) -> TracedAgent | None:
        return self.current if self._is_running else None

    def close(self) -> None:
        """Stop immediately and drop datagrams in flight. The trace is kept."""
        for timer in (self._probe_timer, self._action_timer):
            if timer is not None:
                timer.cancel()
        if self._reader is not None:
            self._reader.close()
        self._closed = True
        self._program.agent.connection_lost(None)

    def replace_actions(self, change: NewActions) -> bool:
        """Change the future actions, or return False if it is too late. Raises `SettingError`."""
        if self._closed or change.since <= max(0, self.now()):
            return False
        self._amend(actions=change.merge_into(self.assignment.actions))
        self._pending_actions = deque(change.merge_into(tuple(self._pending_actions)))
        if self._action_timer is not None:
            self._action_timer.cancel()
        self._run_actions()
        return True

    def add_spike(self, spike: NewSpike) -> int:
        """Start a spike now, and return that time. Raises `SettingError`."""
        start = max(0, self.now() + 1)  # after any sample that was just taken
        end = start + spike.count * self.assignment.sample_every
        added = Spike(spike.metric, spike.value, start, end)
        self._amend(spikes=(*self.assignment.spikes, added))
        self._spikes.add(added)
        return start

    def _amend(self, **changes: Any) -> None:
        amended = replace(self.assignment, **changes)
        check_assignment(amended)
        self.assignment = amended

    def sendto(self, data: Any, addr: Any = None) -> None:
        """Send a datagram over the emulated network link.

        Raises `OSError` for an address outside the run.
        """
        now, target = self.now(), self._node_indexes.get(Address(*addr))
        if target is None:
            raise OSError(EHOSTUNREACH, "the address is not part of this run")
        real_delays = self.assignment.real_delays
        for arrival in self._links.arrivals(
            self.assignment.node, target, len(data) + UDP_IPV4_HEADERS, now
        ):
            due = max(now, arrival - real_delays[target]) if real_delays else arrival
            if due > now:
                self.clock.call_at(due, self._transmit, data, addr, due)
            else:
                self._transmit(data, addr, due)

    def _transmit(self, data: Any, addr: Any, due: int) -> None:
        if not self._closed:
            # To the node, a failed send is ordinary packet loss.
            with suppress(OSError):
                self._program.transport.sendto(data, addr)
            self._processing.sending.append(self.now() - due)

    def datagram_received(self, data: bytes, addr: tuple[Any, ...]) -> None:
        """Pass a datagram to the agent, after any delay on the node's access link."""
        node, now = self.assignment.node, self.now()
        if self.assignment.underlay or not self._links.limited:
            self._pass_to_agent(data, addr)
            return
        for at, _ in self._links.cross(
            self._node_indexes.get(Address(*addr[:2]), node),
            node,
            0,
            ~node,
            len(data) + UDP_IPV4_HEADERS,
            now,
        ):
            self.clock.call_at(at, self._pass_to_agent, data, addr)

    def _pass_to_agent(self, data: bytes, addr: tuple[Any, ...]) -> None:
        if not self._closed and self.current is not None:
            began = self.now()
            self.current.receive(data, addr, self._node_indexes.get(Address(*addr[:2])))
            self._processing.handling.append(self.now() - began)

    def error_received(self, exc: Exception) -> None:
        """Pass a socket error to the agent."""
        if self.current is not None:
            self.current.agent.error_received(exc)

    def _run_actions(self) -> None:
        """Apply the next fault action if it is due, and schedule the following one.

        Only one action is applied per call, so the event loop runs between actions.
        """
        if self._pending_actions and self._pending_actions[0][0] <= self.now():
            when, action = self._pending_actions.popleft()
            try:
                self._apply(when, action)
            except Exception as error:
                self.trace.append(["failed", when, f"{type(action).__name__}: {error!r}"])
                raise
        if self._pending_actions:
            self._action_timer = self.clock.call_at(self._pending_actions[0][0], self._run_actions)

    def _apply(self, when: int, action: Action) -> None:
        match action:
            case StartNode(_, generation):
                # If the assignment arrived late, skip the rounds that were missed.
                self._start_node(generation, max(when, self._assigned_at))
            case StopNode(_, announced) if self._is_running:
                self._stop_node(announced)
            case PauseNode() if self._is_running:
                end_times = (
                    at
                    for at, later in self._pending_actions
                    if isinstance(later, ResumeNode | StopNode)
                )
                remaining = next(end_times, self.assignment.duration) - self.now()
                length = min(max(0, remaining), self.assignment.patience)
                self._sleep(self.clock.to_real_seconds(length))
                self._resumed_at = self.now()
            case SkewClock(_, rate):
                self._clock_rate = rate
                if self._is_running and self.current is not None:
                    self.current.set_clock_rate(rate)
            case _:
                change_links(self._links, action)

    def _start_node(self, generation: int, now: int) -> None:
        self.trace.append(["born", generation, now])
        self._is_running = True
        self._spikes.note_restart(now)
        self.current = TracedAgent(
            self.assignment,
            generation,
            now,
            self._links,
            self.trace,
            lambda: self._measure(self._monotonic()),
            self._spikes,
            self._program,
            self.now,
        )
        if self.assignment.budget:
            spent_bytes = self._data_usage.spent_bytes if self._data_usage else 0
            self._data_usage = self.current.limit_data(spent_bytes)
        replace_agent(self._program, self.current.agent, self)
        self._program.transport.set_protocol(self)
        if self._clock_rate != 1.0:
            self.current.set_clock_rate(self._clock_rate)

    def _stop_node(self, announced: bool) -> None:
        assert self.current is not None
        if announced:
            self.current.agent.leave()
        else:
            self._program.agent.connection_lost(None)
        self._is_running = False
        self.trace.append(["over", self.now(), self.current.snapshot()])

    def _schedule_probe(self) -> None:
        """Schedule the next snapshot of the node's state, or the end of the run."""
        assignment = self.assignment
        next_times = (
            self._last_probe_at // interval * interval + interval
            for interval in (assignment.follow_every, assignment.probe_every)
        )
        due = min(*next_times, assignment.duration + 1)
        self._probe_timer = self.clock.call_at(due, self._probe, due)

    def _probe(self, due: int) -> None:
        if self.now() < due - EARLY_NS:
            # The clock was corrected meanwhile. The snapshot would lack updates from before `due`.
            self._schedule_probe()
            return
        assignment = self.assignment
        agent = self._find_running()
        if due > assignment.duration:
            self.close()
            timing = {"hop_delay": self._processing.per_hop()}
            self.trace.append(["ending", due, None if agent is None else agent.snapshot() | timing])
            return
        delay = self.now() - due
        if delay > LATE_NS and due > self._resumed_at:
            self.trace.append(["late", due, delay])
        if delay > MAX_STALL_NS:
            self._suspended_until = due + delay
        is_awake = due > self._suspended_until  # else the probe would date from within a pause
        if is_awake and delay < min(assignment.follow_every, assignment.probe_every):
            state: dict[str, Any] | None
            if agent is None:
                state = None
            elif due % assignment.probe_every == 0:
                state = agent.snapshot()
            else:
                state = {"held": agent.known_versions()} if assignment.lists_versions else {}
            self.trace.append(["look", due, state])
        elif is_awake:
            generation = self._scheduled_generation(due)
            if generation is not None:
                self.trace.append(["skipped", due, generation])
        self._last_probe_at = due
        self._schedule_probe()

    def _scheduled_generation(self, instant: int) -> int | None:
        """Return the generation that should run at `instant`, or None if it is stopped or paused.

        After a stall, overdue faults and probes run out of order, so the node's current state may
        not be its state at `instant`.
        """
        generation: int | None = None
        is_paused = False
        for when, action in self.assignment.list_actions():
            if when > instant:
                break
            match action:
                case StartNode():
                    generation, is_paused = action.generation, False
                case StopNode():
                    generation = None
                case PauseNode():
                    is_paused = True
                case ResumeNode():
                    is_paused = False
        return None if is_paused else generation
