"""Plays a whole live run in virtual time, with real agents that can be frozen or disconnected."""

from __future__ import annotations

import asyncio
import json
from concurrent.futures import Future
from contextlib import closing
from contextvars import ContextVar
from dataclasses import replace
from threading import Event
from types import SimpleNamespace
from typing import NamedTuple
from unittest.mock import patch

from priomon_core import __version__
from priomon_core.config import SECOND
from priomon_lab.experiment.assignment import read_assignment
from priomon_lab.experiment.greeting import Greeting
from priomon_lab.experiment.json_fields import to_json
from priomon_lab.orchestrator import live
from priomon_lab.orchestrator.agents import Member
from priomon_lab.orchestrator.validation import play, simulate_twin
from priomon_results.store import Store
from priomon_sim.network.identities import node_identities
from tests.lab.experiment.test_participant import START, Cluster
from tests.support.virtual_cluster import VirtualLoop

PROCESS: ContextVar[int | None] = ContextVar("the node whose code is running", default=None)


class Trouble(NamedTuple):
    """A period (s) in which an agent's `process`, `gossip` or `http` does not work."""

    node: int
    start: float
    end: float
    parts: str


def create_members(count, code=__version__):
    """Return agents of a release, without HTTP clients."""
    greeting = Greeting("instance", "host", code, None, 0, 0, True)
    return [
        Member(node.name, node.address, None, greeting=greeting, is_local=True)
        for node in node_identities(count)
    ]


class TroubledLoop(VirtualLoop):
    """An event loop that holds back the timers of frozen agents. The run starts after 1 s."""

    troubles = ()

    def find_end(self, node, part):
        """Return the loop's time at which this part of an agent works again, or 0 if it works."""
        own = (each for each in self.troubles if each.node == node and part in each.parts)
        return max(
            (1 + each.end for each in own if 1 + each.start <= self.time() < 1 + each.end),
            default=0,
        )

    def call_at(self, when, callback, *arguments, context=None):
        for each in self.troubles:
            is_frozen = each.node == PROCESS.get() and "process" in each.parts
            if is_frozen and each.start <= when - 1 < each.end:
                when = 1 + each.end + when * 1e-6  # in their order
        return super().call_at(when, callback, *arguments, context=context)


class TroubledCluster(Cluster):
    """Participants whose datagrams are lost or held back during their troubles."""

    def _participant(self, assignment, wire):
        nodes, loop, deliver = assignment.nodes, self.loop, wire.deliver

        def deliver_if_connected(data, source):
            PROCESS.set(assignment.node)
            if not any(
                loop.find_end(each, "gossip") for each in (assignment.node, nodes.index(source))
            ):
                loop.call_later(0, deliver, data, source)

        wire.deliver = deliver_if_connected
        token = PROCESS.set(assignment.node)
        participant = super()._participant(assignment, wire)
        participant._program.samples = SimpleNamespace(check=lambda names, now: {})
        PROCESS.reset(token)
        return participant


def drive(run, loop, measure):
    """Do the work of `LiveRun.run`, without threads and HTTP."""
    nodes = range(len(run._members))
    documents = [to_json(replace(run._assignment(node), start=START)) for node in nodes]
    assignments = [read_assignment(json.loads(json.dumps(each))) for each in documents]
    cluster = TroubledCluster(loop, assignments, lambda _: measure(PROCESS.get(), loop.time() - 1))
    cluster.run(1.01)
    while not all(run._is_finished(node, run._scenario.duration / SECOND) for node in nodes):
        loop.run_until_complete(asyncio.sleep(1))
        responses = {node: Future() for node in nodes if not loop.find_end(node, "http")}
        for node, response in responses.items():
            response.set_result({"first": 0, "entries": cluster.participants[node].trace})
        run._finish_poll(responses)
        run._merge_traces()
    run.traces.feed_observer(run.observer, nodes)


def play_with_twin(scenario, store: Store, troubles=(), measure=None):
    """Return a live run and its simulation. `measure(node, seconds)` samples a machine."""
    with closing(TroubledLoop()) as loop:
        loop.troubles = troubles
        clock = SimpleNamespace(monotonic=lambda: loop.time() - 1, time_ns=lambda: START)
        with (
            patch.object(live, "time", clock),
            patch.object(live.LiveRun, "run", lambda run, stop: drive(run, loop, measure)),
        ):
            members = create_members(scenario.nodes)
            number, summary, series, played = play(
                scenario, members, store, lambda now: None, Event()
            )
    return store.run(number), simulate_twin(played, summary, series, store, lambda now: None)
