"""Carries out an assignment: runs one node with its faults and links, and records a trace of all
its lives.

All agents look at what they know at the same instants, so measurements do not depend on when the
orchestrator reads them. A trace is a list of entries, and each begins with its kind:

    ["born", generation, ns]                            a life begins; the following entries belong to it
    ["published", version, ns, [[metric, level], ...]]  what the node published
    ["noticed", ns, kind, {...}]                        an event of the core about another node
    ["look", ns, {"held": [key, version, ...], ...}]    the version that it has of every origin, at each `follow_every` and `probe_every`;
                                                        at the latter also all that it did and measured; null while it is down
    ["late", ns, delay]                                 the look at this time was late by `delay` ns, and no fault explains it
    ["sampled", [value, ...]]                           what it measured of its machine, if it was given no samples
    ["over", ns, {...}]                                 the last look of a life that ended before the run
    ["ending", ns, {...}]                               the last look of the run, or null

Times are nanoseconds since the run's start. A look that would be late by an interval or more,
because the agent was stalled, is left out.

Asking all agents at once instead would give answers of different moments. The agents' clocks must
agree.
"""

from __future__ import annotations

import asyncio
import signal
import time
from collections import deque
from collections.abc import Callable, Sequence
from contextlib import suppress
from errno import EHOSTUNREACH
from typing import TYPE_CHECKING, Any

from priomon_core.config import SECOND, UDP_IPV4_HEADERS
from priomon_core.identity import Address
from priomon_lab.experiment.assignment import Assignment
from priomon_lab.experiment.traced_agent import Trace, TracedAgent
from priomon_node.agent import Agent
from priomon_node.concurrency import now_ns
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

if TYPE_CHECKING:
    from priomon_node.run import Program

Sampler = Callable[[int], Sequence[float]]
# A look that is delayed by more counts as late; the links of the live scenarios take about as long.
LATE_NS = 20_000_000


def replace_agent(program: Program, agent: Agent, through: asyncio.DatagramTransport) -> None:
    """Replace the program's agent, which stops.

    The new one sends through the transport `through`.
    """
    program.agent.connection_lost(None)
    program.agent = agent
    program.transport.set_protocol(agent)
    agent.connection_made(through)


def block_process(seconds: float) -> None:
    """Block the whole process for that time, or until a signal tells it to end."""
    ends = {signal.SIGTERM, signal.SIGINT}
    before = signal.pthread_sigmask(signal.SIG_BLOCK, ends)
    try:
        received = signal.sigtimedwait(ends, seconds)
    finally:
        signal.pthread_sigmask(signal.SIG_SETMASK, before)
    if received is not None:
        signal.raise_signal(received.si_signo)  # for its usual handler


class Participant(asyncio.DatagramTransport, asyncio.DatagramProtocol):
    """Carries out one assignment in `program`. `measure` samples the machine; `monotonic` and
    `unix` are clocks in ns.

    `sleep` (seconds) blocks the whole process. To the node, a participant is the network: a
    transport that delays, duplicates or loses datagrams by the assignment's link models and then
    sends them. Those that come in wait for the node's own line. Datagrams on their way survive the
    end of the node's life.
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
        self.trace: Trace = []
        self.current: TracedAgent | None = None
        """The agent of the present or last life."""
        self._living = False
        self._rate = 1.0  # of the node's clock
        self._program = program
        self._measure = measure
        self._machine_time = monotonic
        self._sleep = sleep
        self._start = monotonic() + assignment.start - unix()
        self._arrived = self.now()
        self._links = assignment.new_links()
        self._numbers = {address: number for number, address in enumerate(assignment.nodes)}
        self._closed = False
        self._thawed = 0  # when the last pause of the scenario ended
        self._looked = max(0, self._arrived)  # the instant of the last look
        self._due: deque[TimedAction] = deque(
            [(0, StartNode(assignment.node, 1)), *assignment.actions]
        )
        self._looking: asyncio.TimerHandle | None = None
        self._next: asyncio.TimerHandle | None = None
        program.agent.connection_lost(None)
        self._follow_schedule()
        self._plan_look()

    def now(self) -> int:
        """The run's time (ns), below 0 before its start."""
        return self._machine_time() - self._start

    def close(self) -> None:
        """Stop at once and drop datagrams on their way; the trace stays."""
        for timer in (self._looking, self._next):
            if timer is not None:
                timer.cancel()
        self._closed = True
        self._program.agent.connection_lost(None)

    def sendto(self, data: Any, addr: Any = None) -> None:
        """Send a datagram over the modelled link.

        Raises `OSError` for an address outside the run.
        """
        now, target = self.now(), self._numbers.get(Address(*addr))
        if target is None:
            raise OSError(EHOSTUNREACH, "it is no node of this run")
        loop = asyncio.get_running_loop()
        for arrival in self._links.arrivals(
            self.assignment.node, target, len(data) + UDP_IPV4_HEADERS, now
        ):
            loop.call_later((arrival - now) / SECOND, self._deliver, data, addr)

    def _deliver(self, data: Any, addr: Any) -> None:
        if not self._closed:
            # The kernel refused it: to the node, that is a loss like any other.
            with suppress(OSError):
                self._program.transport.sendto(data, addr)

    def datagram_received(self, data: bytes, addr: tuple[Any, ...]) -> None:
        """Let a datagram pass the node's line, if that has a bandwidth."""
        node, now = self.assignment.node, self.now()
        if not self._links.limited:
            self._hand_in(data, addr)
            return
        for at, _ in self._links.cross(
            self._numbers.get(Address(*addr[:2]), node),
            node,
            0,
            ~node,
            len(data) + UDP_IPV4_HEADERS,
            now,
        ):
            asyncio.get_running_loop().call_later((at - now) / SECOND, self._hand_in, data, addr)

    def _hand_in(self, data: bytes, addr: tuple[Any, ...]) -> None:
        if not self._closed and self.current is not None:
            self.current.agent.datagram_received(data, addr)

    def error_received(self, exc: Exception) -> None:
        """Tell the agent that a datagram came back."""
        if self.current is not None:
            self.current.agent.error_received(exc)

    def _follow_schedule(self) -> None:
        """Do the next action if it is due, and wait for the one after.

        The event loop runs between any two actions.
        """
        if self._due and self._due[0][0] <= self.now():
            self._act(*self._due.popleft())
        if self._due:
            wait = self._due[0][0] - self.now()
            self._next = asyncio.get_running_loop().call_later(
                max(0, wait) / SECOND, self._follow_schedule
            )

    def _act(self, when: int, action: Action) -> None:
        match action:
            case StartNode(_, generation):
                # An assignment that comes late has missed the rounds before.
                self._begin(generation, max(when, self._arrived))
            case StopNode(_, announced) if self._living:
                self._end(announced)
            case PauseNode() if self._living:
                ends = (
                    then for then, later in self._due if isinstance(later, ResumeNode | StopNode)
                )
                left = next(ends, self.assignment.duration) - self.now()
                self._sleep(min(max(0, left), self.assignment.patience) / SECOND)
                self._thawed = self.now()
            case SkewClock(_, rate):
                self._rate = rate
                if self._living and self.current is not None:
                    self.current.set_clock_rate(rate)
            case _:
                change_links(self._links, action)

    def _begin(self, generation: int, now: int) -> None:
        self.trace.append(["born", generation, now])
        self._living = True
        self.current = TracedAgent(
            self.assignment,
            generation,
            now,
            self._links,
            self.trace,
            lambda: self._measure(self._machine_time()),
            self._program,
            self.now,
        )
        replace_agent(self._program, self.current.agent, self)
        self._program.transport.set_protocol(self)
        if self._rate != 1.0:
            self.current.set_clock_rate(self._rate)

    def _end(self, announced: bool) -> None:
        assert self.current is not None
        if announced:
            self.current.agent.leave()
        else:
            self._program.agent.connection_lost(None)
        self._living = False
        self.trace.append(["over", self.now(), self.current.snapshot()])

    def _plan_look(self) -> None:
        """Wait for the next look, or for the end."""
        now, plan = self.now(), self.assignment
        instants = (
            self._looked // every * every + every for every in (plan.follow_every, plan.probe_every)
        )
        due = min(*instants, plan.duration + 1)
        self._looking = asyncio.get_running_loop().call_later(
            max(0, due - now) / SECOND, self._look, due
        )

    def _look(self, due: int) -> None:
        plan = self.assignment
        agent = self.current if self._living else None
        if due > plan.duration:
            self.close()
            self.trace.append(["ending", due, None if agent is None else agent.snapshot()])
            return
        delay = self.now() - due
        if delay > LATE_NS and due > self._thawed:
            self.trace.append(["late", due, delay])
        if self.now() - due < min(plan.follow_every, plan.probe_every):
            told = (
                None
                if agent is None
                else agent.snapshot()
                if due % plan.probe_every == 0
                else {"held": agent.known_versions()}
            )
            self.trace.append(["look", due, told])
        self._looked = due
        self._plan_look()
