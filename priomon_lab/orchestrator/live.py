"""Runs a scenario with real agents: gives each an assignment, starts all at once, and collects
their traces.
"""

from __future__ import annotations

import time
from collections.abc import Callable, Sequence
from concurrent.futures import Future, ThreadPoolExecutor, wait
from contextlib import closing, suppress
from threading import Event

import numpy as np
from numpy.typing import NDArray

from priomon_core.config import SECOND
from priomon_core.errors import PriomonError, SettingError
from priomon_core.strategy import needs_streams
from priomon_lab.experiment.assignment import MAX_DURATION_NS, MAX_TIMEOUT_NS, Assignment
from priomon_lab.experiment.json_fields import to_json
from priomon_lab.orchestrator.agents import Member
from priomon_lab.orchestrator.history import History
from priomon_lab.orchestrator.traces import TraceMerger
from priomon_node.client import ClientError, Json
from priomon_results.measure.observer import ClusterSnapshot, Observer
from priomon_results.measure.summary import Summary, summarise
from priomon_results.measure.warmup import Traffic, Windows
from priomon_results.recording import Recorder, select_tracked_slots
from priomon_results.store import RunWriter
from priomon_sim.engine.generations import Generations
from priomon_sim.invariants.check import cluster_info
from priomon_sim.network import topology
from priomon_sim.runner.build import ClusterPlan
from priomon_sim.runner.events import EventDispatcher, fault_rows, max_suspicion_time
from priomon_sim.runner.experiment import code_version
from priomon_sim.runner.probes import line_bandwidths, make_ending
from priomon_sim.runner.replay import replay_header
from priomon_sim.scenario.document import Scenario

POLL_INTERVAL_SECONDS = 1.0  # seconds between two times that an agent's trace is read
AGENT_TIMEOUT_SECONDS = 3.0  # seconds without an answer after which an agent is not waited for
# Seconds of our own silence after which agents leave the experiment, should this program die.
ORCHESTRATOR_TIMEOUT_SECONDS = 30.0
LEAD_SECONDS = 1.0  # seconds from the first assignment to the start, and per node:
LEAD_PER_NODE_SECONDS = 0.02
MAX_LEAD_SECONDS = 60.0  # on a busy machine, which takes long to distribute the assignments
END_TIMEOUT_SECONDS = 10.0  # seconds that agents have to tell of their end


class LiveError(PriomonError):
    """These agents cannot run the scenario, or are gone."""


def check_live_scenario(scenario: Scenario) -> None:
    """Raises `SettingError` for a scenario that only a simulator can run."""
    if needs_streams(scenario.gossip.settings().strategy):
        raise SettingError(
            f"gossip.strategy: found {scenario.gossip.strategy}, which agents do not speak; "
            "expected another, such as tree"
        )
    if scenario.start != "cold":
        raise SettingError(
            f"start: found {scenario.start}, but real agents begin knowing nothing; expected cold"
        )
    if scenario.together:
        raise SettingError(
            "together: found true, but each real agent begins its rounds when it likes; "
            "expected false"
        )
    if scenario.older is not None:
        raise SettingError(
            f"older: found {scenario.older}, but real agents run the release that is installed; "
            "expected none"
        )
    if scenario.network.routers:
        raise SettingError(
            "network.routers: found some, but real agents run without routers between them; "
            "expected none"
        )
    if scenario.network.bandwidth is not None and scenario.topology.role == "underlay":
        raise SettingError(
            "network.bandwidth: found one of cables, which real agents cannot share; "
            "expected none, or role: overlay"
        )
    if scenario.duration > MAX_DURATION_NS:
        raise SettingError(
            f"duration: found {scenario.duration / SECOND:g} s, "
            f"expected at most {MAX_DURATION_NS // SECOND} s with real agents"
        )


class _LatestProbe(Observer):
    """An observer that remembers its last probe."""

    last: tuple[ClusterSnapshot, Traffic] | None = None

    def probe(self, look: ClusterSnapshot, truth: NDArray[np.float64], traffic: Traffic) -> None:
        super().probe(look, truth, traffic)
        self.last = look, traffic


class LiveRun:
    """One run of `scenario`, whose node i is members[i]. `progress` is called with the run's time
    (ns) now and then.
    """

    def __init__(
        self,
        scenario: Scenario,
        blueprint: ClusterPlan,
        members: Sequence[Member],
        writer: RunWriter,
        progress: Callable[[int], None],
    ) -> None:
        if len(members) != scenario.nodes:
            raise LiveError(
                f"{scenario.name} needs {scenario.nodes} agents, found {len(members)}; set nodes, "
                "or start as many"
            )
        self._scenario = scenario
        self._blueprint = blueprint
        self._members = members
        self._progress = progress
        self._writer = writer
        if blueprint.per_cable:
            raise SettingError(
                "topology: real agents cannot apply edge attributes to an underlay; use role: "
                "overlay, or simulate it"
            )
        self._lives = lives = Generations.of(blueprint.timeline.generations, labels=blueprint.names)
        measure, detection = scenario.measure, scenario.detection.settings()
        lately = max_suspicion_time(detection, scenario.nodes, blueprint.gossip.period)
        self._chronicle = EventDispatcher(blueprint.timeline.actions, lives, lately)
        actions = blueprint.timeline.actions
        stretches = Windows(
            len(blueprint.metrics), measure.after, actions[0][0] if actions else None
        )
        self.observer = _LatestProbe(
            writer,
            blueprint.metrics,
            scenario.nodes,
            measure.spread_origins,
            self._chronicle.verdicts,
            stretches,
        )
        self._recorder = self._chronicle.recorder = Recorder(
            blueprint.metrics, lives.node, select_tracked_slots(lives.slots)
        )
        history = History(
            cluster_info(blueprint, lives, detection), blueprint.timeline.actions, measure.every
        )
        self.traces = TraceMerger(
            lives,
            blueprint.metrics,
            measure.spread_every,
            measure.every,
            blueprint.sample_every,
            self._chronicle,
            history,
            self._recorder,
        )
        faults = fault_rows(blueprint.timeline.actions, lives.names)
        end = scenario.duration / SECOND
        self._standstills = [
            (begin, until or end)
            for _, begin, until, kind, _ in faults
            if kind in ("pause", "starve")
        ]
        self._patience = ORCHESTRATOR_TIMEOUT_SECONDS + max(
            (until - begin for begin, until in self._standstills), default=0.0
        )
        if self._patience > (most := MAX_TIMEOUT_NS / SECOND):
            raise LiveError(
                f"a node stands still for {self._patience - ORCHESTRATOR_TIMEOUT_SECONDS:g} s; "
                f"real agents do for at most {most - ORCHESTRATOR_TIMEOUT_SECONDS:g} s"
            )
        self._id = f"{scenario.name[:32]} {scenario.seed} {time.time_ns()}"
        self._start = 0  # Unix time in ns
        self._read = [0] * scenario.nodes  # entries read of each agent's trace
        self._heard = [0.0] * scenario.nodes  # when each answered last, by the monotonic clock

    @property
    def now(self) -> int:
        """The instant (ns) up to which the run was observed."""
        return (
            self._scenario.duration
            if len(self.traces.endings) == len(self._members)
            else self.traces.merged_until
        )

    def run(self, stop: Event) -> None:
        """Run to the end, until `stop` is set, or until Ctrl-C, and release all agents.

        Raises `PriomonError`.
        """
        with ThreadPoolExecutor(len(self._members)) as threads:
            try:
                start = self._assign(threads)
                self._follow(threads, start, stop)
            finally:
                list(threads.map(self._end, self._members))

    def latest_probe(self) -> tuple[float, float, list[Json]] | None:
        """What the last probe saw: its time (s), the coverage, and each node as the live page shows
        it; None before the first.
        """
        if self.observer.last is None:
            return None
        (look, traffic), now = self.observer.last, time.monotonic()
        columns = {
            "name": self._lives.names,
            "agent": [member.client.url.removeprefix("http://") for member in self._members],
            "live": look.live.tolist(),
            # Nodes of which it holds a value, itself among them.
            "known": np.count_nonzero(look.versions, axis=1).tolist(),
            "bytes_sent": traffic.bytes_sent,
            "unheard_seconds": [now - heard for heard in self._heard],
        }
        nodes = [
            dict(zip(columns, values, strict=True))
            for values in zip(*columns.values(), strict=True)
        ]
        return look.now / SECOND, self.observer.coverage, nodes

    def topology_layout(self) -> Json:
        """The names of the nodes, where each is drawn (-1 to 1 both ways), and which pairs are
        neighbours.
        """
        graph = self._blueprint.graph
        places = topology.layout(graph, self._scenario.seed)
        return {"names": self._lives.names, "places": places, "edges": list(graph.edges())}

    def summary(self) -> Summary:
        """What the run came to so far."""
        counted = {
            "lost": self.traces.lost(),
            "faults": len(self._chronicle.fault_rows()),
            "examination": self.traces.check_invariants().to_dict(),
        }
        counted |= {
            "timers": self.traces.timers(),
            "bandwidths": line_bandwidths(self._scenario, self._blueprint),
        }
        return summarise(
            self.observer,
            make_ending(self._scenario, now=self.now, traffic=self.traces.traffic(), **counted),
        )

    def write_final_tables(self) -> None:
        """Let the observer store what is known only at the end."""
        picture = self.topology_layout()
        self.observer.write_final_tables(
            **picture, samples=self.traces.samples(), faults=self._chronicle.fault_rows()
        )
        about = replay_header(
            self._scenario,
            "live",
            self._lives.names,
            self._blueprint.timeline.actions,
            self.now,
            code_version(),
        )
        about["cost"] = (
            sum(self.traces.traffic().bytes_sent) / len(self._members) / max(1, self.now) * SECOND
        )
        self._writer.keep(
            self._recorder.finish(
                about, self.traces.published(), picture["places"], picture["edges"]
            )
        )

    def _assign(self, threads: ThreadPoolExecutor) -> float:
        """Give all agents their assignments; returns their start (monotonic s).

        If that has passed by then, start later.
        """
        lead = LEAD_SECONDS + LEAD_PER_NODE_SECONDS * len(self._members)
        while True:
            begun, self._start = time.monotonic(), time.time_ns() + round(lead * SECOND)
            documents = [to_json(self._assignment(node)) for node in range(len(self._members))]
            clients = [member.client for member in self._members]
            questions = [
                threads.submit(c.request, "PUT", "/v1/experiment", "run", d)
                for c, d in zip(clients, documents, strict=True)
            ]
            for question in questions:
                question.result()
            took = time.monotonic() - begun
            if took <= lead:
                self._heard = [time.monotonic()] * len(self._members)
                return begun + lead
            if (lead := 4 * took) > MAX_LEAD_SECONDS:
                raise LiveError(
                    f"distributing the assignments took {took:.0f} s; is the machine overloaded?"
                )

    def _assignment(self, node: int) -> Assignment:
        scenario, plan, members = self._scenario, self._blueprint, self._members
        return Assignment(
            run=self._id,
            start=self._start,
            duration=scenario.duration,
            patience=round(self._patience * SECOND),
            seed=scenario.seed,
            name=self._lives.identity_names[node],
            node=node,
            nodes=tuple(member.gossip for member in members),
            peers=tuple(plan.peers[node]),
            metrics=plan.metrics,
            gossip=plan.gossip,
            detection=scenario.detection.settings(),
            sealed=scenario.gossip.sealed,
            sample_every=plan.sample_every,
            samples=None if plan.series is None else tuple(map(tuple, plan.series[node].tolist())),
            follow_every=scenario.measure.spread_every,
            probe_every=scenario.measure.every,
            link=plan.link,
            links={
                target: model for (source, target), model in plan.links.items() if source == node
            },
            lines={place: model for place, model in plan.lines.items() if place in (node, ~node)},
            hops=None
            if plan.hops is None
            else tuple(plan.hops(node, target) for target in range(len(members))),
            actions=tuple(
                (when, action)
                for when, action in plan.timeline.actions
                if getattr(action, "node", node) == node
            ),
        )

    def _follow(self, threads: ThreadPoolExecutor, start: float, stop: Event) -> None:
        """Read traces once a second and show what is complete, until all have ended or are silent."""
        asked: dict[Future[Json], int] = {}
        last = start + self._scenario.duration / SECOND + END_TIMEOUT_SECONDS
        while not stop.is_set() and not all(
            self._is_over(node, last) for node in range(len(self._members))
        ):
            again = time.monotonic() + POLL_INTERVAL_SECONDS
            for node in (
                set(range(len(self._members))) - set(asked.values()) - self.traces.endings.keys()
            ):
                path = f"/v1/experiment?since={self._read[node]}"
                asked[
                    threads.submit(self._members[node].client.request, "POST", path, "entries")
                ] = node
            answered, _ = wait(asked, max(0.0, again - time.monotonic()))
            for answer in answered:
                self._take(asked.pop(answer), answer)
            silent = self._silent()
            if (
                len(silent) == len(self._members)
                and not self.traces.endings
                and not self._is_disturbed(time.monotonic() - start)
            ):
                raise LiveError(
                    f"{self._scenario.name}: no agent has answered for {AGENT_TIMEOUT_SECONDS:g} "
                    "s; did somebody end them all?"
                )
            self.traces.feed_observer(self.observer, silent)
            self._progress(self.now)
            stop.wait(max(0.0, again - time.monotonic()))
        if not stop.is_set():
            # Nobody is waited for any more.
            self.traces.feed_observer(self.observer, range(len(self._members)))

    def _take(self, node: int, answer: Future[Json]) -> None:
        with suppress(ClientError):  # silent, or restarted and no part of this run any more
            trace = answer.result()
            self._heard[node] = time.monotonic()
            self.traces.add_entries(node, trace["entries"][self._read[node] - trace["first"] :])
            self._read[node] = max(self._read[node], trace["first"] + len(trace["entries"]))

    def _silent(self) -> list[int]:
        now = time.monotonic()
        return [
            node for node, heard in enumerate(self._heard) if now - heard > AGENT_TIMEOUT_SECONDS
        ]

    def _is_disturbed(self, now: float) -> bool:
        """Whether a fault explains why nodes do not answer, `now` seconds after the start."""
        return any(begin <= now <= end + AGENT_TIMEOUT_SECONDS for begin, end in self._standstills)

    def _is_over(self, node: int, last: float) -> bool:
        return (
            node in self.traces.endings
            or (time.monotonic() > last - END_TIMEOUT_SECONDS and node in self._silent())
            or time.monotonic() > last
        )

    @staticmethod
    def _end(member: Member) -> None:
        with closing(member.client), suppress(ClientError):
            member.client.request("DELETE", "/v1/experiment", "run")
