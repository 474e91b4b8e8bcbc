"""Runs a scenario with real agents: gives each an assignment, starts all at once, and collects their traces."""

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
from priomon_lab.experiment.assignment import LONGEST_PATIENCE, LONGEST_RUN, Assignment
from priomon_lab.experiment.json_fields import to_json
from priomon_lab.orchestrator.agents import Member
from priomon_lab.orchestrator.history import History
from priomon_lab.orchestrator.traces import Traces
from priomon_node.client import ClientError, Json
from priomon_results.observer import Look, Observer
from priomon_results.recording import Recorder, followed
from priomon_results.steady import Stretches, Traffic
from priomon_results.store import RunWriter
from priomon_results.summary import Summary, summarise
from priomon_sim import topology
from priomon_sim.chronicle import Chronicle, fault_rows, longest_suspicion
from priomon_sim.examine import cluster_of
from priomon_sim.experiment import code_version
from priomon_sim.lives import Lives
from priomon_sim.probes import bandwidths, ending
from priomon_sim.scenario.document import Scenario
from priomon_sim.witness import describe
from priomon_sim.world import Blueprint

POLL = 1.0  # seconds between two times that an agent's trace is read
SILENCE = 3.0  # seconds without an answer after which an agent is not waited for
PATIENCE = 30.0  # seconds of our own silence after which agents leave the experiment, should this program die
LEAD = 1.0  # seconds from the first assignment to the start, and per node:
LEAD_PER_NODE = 0.02
LONGEST_LEAD = 60.0  # on a busy machine, which takes long to distribute the assignments
ENDING = 10.0  # seconds that agents have to tell of their end


class LiveError(PriomonError):
    """These agents cannot run the scenario, or are gone."""


def check(scenario: Scenario) -> None:
    """Raises `SettingError` for a scenario that only a simulator can run."""
    if needs_streams(scenario.gossip.settings().strategy):
        raise SettingError(f"gossip.strategy: found {scenario.gossip.strategy}, which agents do not speak; expected another, such as tree")
    if scenario.start != "cold":
        raise SettingError(f"start: found {scenario.start}, but real agents begin knowing nothing; expected cold")
    if scenario.together:
        raise SettingError("together: found true, but each real agent begins its rounds when it likes; expected false")
    if scenario.older is not None:
        raise SettingError(f"older: found {scenario.older}, but real agents run the release that is installed; expected none")
    if scenario.network.routers:
        raise SettingError("network.routers: found some, but real agents run without routers between them; expected none")
    if scenario.network.bandwidth is not None and scenario.topology.role == "underlay":
        raise SettingError("network.bandwidth: found one of cables, which real agents cannot share; expected none, or role: overlay")
    if scenario.duration > LONGEST_RUN:
        raise SettingError(f"duration: found {scenario.duration / SECOND:g} s, expected at most {LONGEST_RUN // SECOND} s with real agents")


class _LatestProbe(Observer):
    """An observer that remembers its last probe."""

    last: tuple[Look, Traffic] | None = None

    def probe(self, look: Look, truth: NDArray[np.float64], traffic: Traffic) -> None:
        super().probe(look, truth, traffic)
        self.last = look, traffic


class LiveRun:
    """One run of `scenario`, whose node i is members[i]. `progress` is called with the run's time (ns) now and then."""

    def __init__(
        self,
        scenario: Scenario,
        blueprint: Blueprint,
        members: Sequence[Member],
        writer: RunWriter,
        progress: Callable[[int], None],
    ) -> None:
        if len(members) != scenario.nodes:
            raise LiveError(f"{scenario.name} needs {scenario.nodes} agents, found {len(members)}; set nodes, or start as many")
        self._scenario = scenario
        self._blueprint = blueprint
        self._members = members
        self._progress = progress
        self._writer = writer
        if blueprint.per_cable:
            raise SettingError("topology: real agents cannot apply edge attributes to an underlay; use role: overlay, or simulate it")
        self._lives = lives = Lives.of(blueprint.timeline.generations, labels=blueprint.names)
        measure, detection = scenario.measure, scenario.detection.settings()
        lately = longest_suspicion(detection, scenario.nodes, blueprint.gossip.period)
        self._chronicle = Chronicle(blueprint.timeline.actions, lives, lately)
        actions = blueprint.timeline.actions
        stretches = Stretches(len(blueprint.metrics), measure.after, actions[0][0] if actions else None)
        self.observer = _LatestProbe(writer, blueprint.metrics, scenario.nodes, measure.spread_origins, self._chronicle.verdicts, stretches)
        self._recorder = self._chronicle.recorder = Recorder(blueprint.metrics, lives.node, followed(lives.slots))
        history = History(cluster_of(blueprint, lives, detection), blueprint.timeline.actions, measure.every)
        self.traces = Traces(
            lives, blueprint.metrics, measure.spread_every, measure.every, blueprint.sample_every, self._chronicle, history, self._recorder
        )
        faults = fault_rows(blueprint.timeline.actions, lives.names)
        end = scenario.duration / SECOND
        self._standstills = [(begin, until or end) for _, begin, until, kind, _ in faults if kind in ("pause", "starve")]
        self._patience = PATIENCE + max((until - begin for begin, until in self._standstills), default=0.0)
        if self._patience > (most := LONGEST_PATIENCE / SECOND):
            raise LiveError(f"a node stands still for {self._patience - PATIENCE:g} s; real agents do for at most {most - PATIENCE:g} s")
        self._id = f"{scenario.name[:32]} {scenario.seed} {time.time_ns()}"
        self._start = 0  # Unix time in ns
        self._read = [0] * scenario.nodes  # entries read of each agent's trace
        self._heard = [0.0] * scenario.nodes  # when each answered last, by the monotonic clock

    @property
    def now(self) -> int:
        """The instant (ns) up to which the run was observed."""
        return self._scenario.duration if len(self.traces.endings) == len(self._members) else self.traces.shown

    def run(self, stop: Event) -> None:
        """Run to the end, until `stop` is set, or until Ctrl-C, and release all agents. Raises `PriomonError`."""
        with ThreadPoolExecutor(len(self._members)) as threads:
            try:
                start = self._assign(threads)
                self._follow(threads, start, stop)
            finally:
                list(threads.map(self._end, self._members))

    def latest(self) -> tuple[float, float, list[Json]] | None:
        """What the last probe saw: its time (s), the coverage, and each node as the live page shows it; None before the first."""
        if self.observer.last is None:
            return None
        (look, traffic), now = self.observer.last, time.monotonic()
        columns = {
            "name": self._lives.names,
            "agent": [member.client.url.removeprefix("http://") for member in self._members],
            "live": look.live.tolist(),
            "known": np.count_nonzero(look.versions, axis=1).tolist(),  # nodes of which it holds a value, itself among them
            "bytes_sent": traffic.bytes_sent,
            "unheard_seconds": [now - heard for heard in self._heard],
        }
        nodes = [dict(zip(columns, values, strict=True)) for values in zip(*columns.values(), strict=True)]
        return look.now / SECOND, self.observer.coverage, nodes

    def picture(self) -> Json:
        """The names of the nodes, where each is drawn (-1 to 1 both ways), and which pairs are neighbours."""
        graph = self._blueprint.graph
        places = topology.layout(graph, self._scenario.seed)
        return {"names": self._lives.names, "places": places, "edges": list(graph.edges())}

    def summary(self) -> Summary:
        """What the run came to so far."""
        counted = {"lost": self.traces.lost(), "faults": len(self._chronicle.faults()), "examination": self.traces.examine().document()}
        counted |= {"timers": self.traces.timers(), "bandwidths": bandwidths(self._scenario, self._blueprint)}
        return summarise(self.observer, ending(self._scenario, now=self.now, traffic=self.traces.traffic(), **counted))

    def write_ending(self) -> None:
        """Let the observer store what is known only at the end."""
        picture = self.picture()
        self.observer.write_ending(**picture, samples=self.traces.samples(), faults=self._chronicle.faults())
        about = describe(self._scenario, "live", self._lives.names, self._blueprint.timeline.actions, self.now, code_version())
        about["cost"] = sum(self.traces.traffic().bytes_sent) / len(self._members) / max(1, self.now) * SECOND
        self._writer.keep(self._recorder.finish(about, self.traces.published(), picture["places"], picture["edges"]))

    def _assign(self, threads: ThreadPoolExecutor) -> float:
        """Give all agents their assignments; returns their start (monotonic s). If that has passed by then, start later."""
        lead = LEAD + LEAD_PER_NODE * len(self._members)
        while True:
            begun, self._start = time.monotonic(), time.time_ns() + round(lead * SECOND)
            documents = [to_json(self._assignment(node)) for node in range(len(self._members))]
            clients = [member.client for member in self._members]
            questions = [threads.submit(c.ask, "PUT", "/v1/experiment", "run", d) for c, d in zip(clients, documents, strict=True)]
            for question in questions:
                question.result()
            took = time.monotonic() - begun
            if took <= lead:
                self._heard = [time.monotonic()] * len(self._members)
                return begun + lead
            if (lead := 4 * took) > LONGEST_LEAD:
                raise LiveError(f"distributing the assignments took {took:.0f} s; is the machine overloaded?")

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
            links={target: model for (source, target), model in plan.links.items() if source == node},
            lines={place: model for place, model in plan.lines.items() if place in (node, ~node)},
            hops=None if plan.hops is None else tuple(plan.hops(node, target) for target in range(len(members))),
            actions=tuple((when, action) for when, action in plan.timeline.actions if getattr(action, "node", node) == node),
        )

    def _follow(self, threads: ThreadPoolExecutor, start: float, stop: Event) -> None:
        """Read traces once a second and show what is complete, until all have ended or are silent."""
        asked: dict[Future[Json], int] = {}
        last = start + self._scenario.duration / SECOND + ENDING
        while not stop.is_set() and not all(self._is_over(node, last) for node in range(len(self._members))):
            again = time.monotonic() + POLL
            for node in set(range(len(self._members))) - set(asked.values()) - self.traces.endings.keys():
                path = f"/v1/experiment?since={self._read[node]}"
                asked[threads.submit(self._members[node].client.ask, "POST", path, "entries")] = node
            answered, _ = wait(asked, max(0.0, again - time.monotonic()))
            for answer in answered:
                self._take(asked.pop(answer), answer)
            silent = self._silent()
            if len(silent) == len(self._members) and not self.traces.endings and not self._is_disturbed(time.monotonic() - start):
                raise LiveError(f"{self._scenario.name}: no agent has answered for {SILENCE:g} s; did somebody end them all?")
            self.traces.show(self.observer, silent)
            self._progress(self.now)
            stop.wait(max(0.0, again - time.monotonic()))
        if not stop.is_set():
            self.traces.show(self.observer, range(len(self._members)))  # nobody is waited for any more

    def _take(self, node: int, answer: Future[Json]) -> None:
        with suppress(ClientError):  # silent, or restarted and no part of this run any more
            trace = answer.result()
            self._heard[node] = time.monotonic()
            self.traces.take(node, trace["entries"][self._read[node] - trace["first"] :])
            self._read[node] = max(self._read[node], trace["first"] + len(trace["entries"]))

    def _silent(self) -> list[int]:
        now = time.monotonic()
        return [node for node, heard in enumerate(self._heard) if now - heard > SILENCE]

    def _is_disturbed(self, now: float) -> bool:
        """Whether a fault explains why nodes do not answer, `now` seconds after the start."""
        return any(begin <= now <= end + SILENCE for begin, end in self._standstills)

    def _is_over(self, node: int, last: float) -> bool:
        return node in self.traces.endings or (time.monotonic() > last - ENDING and node in self._silent()) or time.monotonic() > last

    @staticmethod
    def _end(member: Member) -> None:
        with closing(member.client), suppress(ClientError):
            member.client.ask("DELETE", "/v1/experiment", "run")
