"""Keeps the faults of a live run: the planned ones, the user's, and those that befell agents."""

from collections import defaultdict
from collections.abc import Iterable, Iterator, Mapping, Sequence
from itertools import count
from operator import itemgetter
from typing import Any

import numpy as np
from pydantic import TypeAdapter

from priomon_core.config import NEVER, SECOND
from priomon_lab.orchestrator.outages import Outage
from priomon_sim.engine.true_values import TrueValues
from priomon_sim.faults.actions import (
    CutLinks,
    DegradeLinks,
    HealLinks,
    PauseNode,
    ResumeNode,
    SkewClock,
    StartNode,
    StopNode,
    TimedAction,
    find_joins,
)
from priomon_sim.faults.spikes import Spike
from priomon_sim.faults.targets import MemberNames
from priomon_sim.runner.building.replicas import ClusterPlan
from priomon_sim.runner.observers.replay import replay_faults
from priomon_sim.scenario.document import Scenario
from priomon_sim.scenario.faults import Fault, Faults, NetworkFault
from priomon_sim.scenario.units import DURATION


class Script:
    """The faults of a run as they really happen. Times are ns since the start of the run.

    Attributes:
        actions: All past and future actions, in time order. The list is updated in place.
        spikes: Each spike, with its node.
        workload: The true values of the nodes, or None if agents measure their machines.
        known_values: The workload, or else NaN apart from the spikes.
        lost: The last sign of life of each agent that has stopped responding, by node.
        outages: The pauses and partitions from which agents have returned.
        has_user_actions: Whether a user has added an action or a spike.
    """

    def __init__(self, scenario: Scenario, plan: ClusterPlan) -> None:
        self._scenario = scenario
        self._plan = plan
        self._wanted = list(plan.timeline.actions)  # even those that are ruled out at present
        self._ordered = list(self._wanted)  # as the agents know them
        self.actions = list(self._ordered)
        self.spikes = [*plan.spikes]
        self.workload = plan.create_workload()
        unknown = [np.full((1, len(plan.metrics)), np.nan)] * scenario.nodes
        self.known_values = self.workload or TrueValues(
            unknown, plan.step, spikes=self.spikes, is_sampled=True
        )
        self.lost: Mapping[int, int] = {}
        self.outages: list[Outage] = []
        self.has_user_actions = False

    def preview(self, at: int, action: StopNode | StartNode) -> list[TimedAction]:
        """Return the actions that the agents would carry out after `add`."""
        return list(_possible_actions([*self._wanted, (at, action)]))

    def add(self, at: int, action: StopNode | StartNode) -> None:
        """Add an action, and adjust the later ones of its node."""
        self._ordered, self.has_user_actions = self.preview(at, action), True
        self._wanted.append((at, action))
        self._update_actions()

    def add_spike(self, node: int, spike: Spike) -> None:
        """Add a spike that an agent has started."""
        self.known_values.spikes_of(node).add(spike)
        self.spikes.append((node, spike))
        self.has_user_actions = True

    def set_lost(self, lost: Mapping[int, int], outages: Sequence[Outage] = ()) -> None:
        """Count exactly these agents as crashed from the given times, and these past outages."""
        outages = [outage for outage in outages if outage.start < self._scenario.duration]
        if (lost, outages) != (self.lost, self.outages):
            self.lost, self.outages = lost, outages
            self._update_actions()

    def has_ordered_outage(self, node: int, start: int, end: int) -> bool:
        """Return whether the scenario or the user stops or cuts off a node within a period."""
        return any(
            fault["kind"] in ("crash", "leave", "pause", "starve", "partition")
            and node in fault["nodes"]
            and (fault["until"] is None or fault["until"] >= start / SECOND)
            for fault in replay_faults(self._ordered, end, self._scenario.nodes)
        )

    def _update_actions(self) -> None:
        joins = self._plan.timeline.joins  # an agent that is lost before then crashes as it joins
        lost = {node: max(at, joins.get(node, 0)) for node, at in self.lost.items()}
        carried_out = [
            (at, action)
            for at, action in self._ordered
            if at <= lost.get(getattr(action, "node", -1), at)
        ]
        end = self._scenario.duration
        crashes = [(at, StopNode(node)) for node, at in lost.items() if at < end]
        outages = [(at, action) for at, action in self._outage_actions() if at < end]
        self.actions[:] = _possible_actions([*carried_out, *outages, *crashes])

    def _outage_actions(self) -> Iterator[TimedAction]:
        cuts = count(-1, -1)  # planned cuts count upwards
        for start, end, node, kind in self.outages:
            if kind == "pause":
                yield start, PauseNode(node)
                yield end, ResumeNode(node)
                continue
            sides = frozenset([node]), frozenset(range(self._scenario.nodes)) - {node}
            for sources, targets in (sides, sides[::-1]):
                cut = next(cuts)
                yield start, CutLinks(cut, sources, targets)
                yield end, HealLinks(cut)

    def stopped_nodes(self, now: int) -> set[int]:
        """Return the nodes that have crashed, have left or have yet to join at the time `now`."""
        is_stopped = dict.fromkeys(self._plan.timeline.joins, True) | {
            action.node: isinstance(action, StopNode)
            for at, action in self.actions
            if at <= now and isinstance(action, StopNode | StartNode)
        }
        return {node for node in is_stopped if is_stopped[node]}

    def to_scenario(self) -> Scenario:
        """Return a scenario whose simulation has the same faults.

        Random faults choose among the running nodes, so an added crash would change their choices.
        A changed scenario therefore names the nodes and the time of every fault.
        """
        if self.actions == self._plan.timeline.actions and self.spikes == self._plan.spikes:
            return self._scenario
        written = TypeAdapter(Faults).validate_python(
            [*self._node_faults(), *self._spike_faults(), *self._unplanned_partitions()]
        )
        faults = sorted([*self._network_faults(), *written], key=lambda fault: fault.at)
        return self._scenario.model_copy(update={"faults": tuple(faults)})

    def _network_faults(self) -> Iterator[Fault]:
        for index, action in self._plan.timeline.first_actions.items():
            fault = self._scenario.faults[index]
            if not isinstance(fault, NetworkFault):
                continue
            chosen = {}
            if isinstance(action, DegradeLinks):
                chosen = {"nodes": action.nodes}
            elif isinstance(action, CutLinks) and fault.direction == "in":
                chosen = {"nodes": action.targets, "peers": action.sources}
            elif isinstance(action, CutLinks):
                chosen = {"nodes": action.sources, "peers": action.targets}
            yield fault.model_copy(update={key: self._select(chosen[key]) for key in chosen})

    def _node_faults(self) -> list[dict[str, Any]]:
        faults = []
        generations: dict[int, int] = {}
        pauses = {}  # by node: the start and the settings of its latest pause
        for at, action in self.actions:
            match action:
                case StopNode(node, announced):
                    faults.append(self._fault("leave" if announced else "crash", at, node))
                    if (
                        announced
                        and (node, generations.get(node, 1)) in self._plan.timeline.removals
                    ):
                        faults[-1]["removed"] = True
                case StartNode(node, generation):
                    generations[node] = generation
                    faults.append(self._fault("join" if generation == 1 else "restart", at, node))
                case SkewClock(node, rate):
                    faults.append(self._fault("skew", at, node) | {"rate": rate})
                case PauseNode(node):
                    faults.append(self._fault("pause", at, node))
                    pauses[node] = at, faults[-1]
                case ResumeNode(node):
                    start, pause = pauses[node]
                    pause["lasts"] = DURATION.format(max(1, at - start))
        return faults

    def _unplanned_partitions(self) -> Iterator[dict[str, Any]]:
        for start, end, node, kind in self.outages:
            if kind == "partition":
                yield self._fault(kind, start, node) | {"lasts": DURATION.format(end - start)}

    def _spike_faults(self) -> Iterator[dict[str, Any]]:
        for node, spike in self.spikes:
            if spike.start < self._scenario.duration:
                lasts = "none" if spike.end == NEVER else DURATION.format(spike.end - spike.start)
                yield self._fault("spike", spike.start, node) | {
                    "metric": self._plan.metrics[spike.metric].name,
                    "value": spike.value,
                    "lasts": lasts,
                    "exact": spike.is_exact,
                }

    def _fault(self, kind: str, at: int, node: int) -> dict[str, Any]:
        return {"kind": kind, "at": DURATION.format(at), "nodes": self._select([node])}

    def _select(self, nodes: Iterable[int]) -> str:
        return format_selector(self._plan.names, nodes)


def format_selector(names: Sequence[str], nodes: Iterable[int]) -> str:
    """Return a selector of nodes. A graph's own `names`, such as `3`, may not be selectors."""
    if isinstance(names, MemberNames):
        return ", ".join(sorted(names[node] for node in nodes))
    return ", ".join(
        names[node] if names[node].isidentifier() else f"node{node}" for node in sorted(nodes)
    )


def _possible_actions(actions: Sequence[TimedAction]) -> Iterator[TimedAction]:
    """Sort actions, drop those that their node's state rules out, and number the generations."""
    states: dict[int, str] = defaultdict(lambda: "running")
    generations: dict[int, int] = defaultdict(lambda: 1)
    for node in find_joins(actions):
        states[node], generations[node] = "stopped", 0
    for at, action in sorted(actions, key=itemgetter(0)):
        match action:
            case StopNode(node) if states[node] != "stopped":
                states[node] = "stopped"
            case StartNode(node) if states[node] == "stopped":
                states[node] = "running"
                generations[node] += 1
                action = StartNode(node, generations[node])
            case PauseNode(node) if states[node] == "running":
                states[node] = "paused"
            case ResumeNode(node) if states[node] == "paused":
                states[node] = "running"
            case StopNode() | StartNode() | PauseNode() | ResumeNode():
                continue
        yield at, action
