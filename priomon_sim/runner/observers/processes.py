"""Runs a user's SimPy processes inside a simulation.

A process is a generator function that takes an environment and a `Cluster`:

    def outage(env, cluster):
        yield env.timeout(10)
        cluster.crash("node3")
"""

import math
from bisect import insort
from collections.abc import Callable, Generator, Mapping, Sequence
from dataclasses import dataclass
from itertools import count
from typing import Any
from uuid import uuid4

import numpy as np
import simpy
from numpy.typing import ArrayLike
from pydantic import ValidationError
from simpy.events import NORMAL

from priomon_core.config import SECOND
from priomon_core.errors import SettingError
from priomon_core.metrics import ABSENT
from priomon_results.measure.custom import Headline
from priomon_sim.engine.clock import Clock
from priomon_sim.engine.driver import Driver
from priomon_sim.faults.actions import (
    Action,
    CutLinks,
    DegradeLinks,
    HealLinks,
    PauseNode,
    RestoreLinks,
    StartNode,
    StopNode,
)
from priomon_sim.faults.targets import NumberedNames, find_node, is_group, match_nodes
from priomon_sim.host.garbage import watch_for_garbage
from priomon_sim.runner.building.lean import LeanSimulation
from priomon_sim.runner.building.replicas import ReplicaSimulation
from priomon_sim.runner.interfaces import Prober, RunObserver, Simulation
from priomon_sim.runner.probing.replicas import ReplicaProber
from priomon_sim.scenario.errors import unknown_name_message
from priomon_sim.scenario.graph_import import vertex_name
from priomon_sim.scenario.network import Conditions

Process = Callable[[simpy.Environment, Any], Generator[simpy.Event, Any, Any]]
PROCESSES_NOTE = "SimPy processes took part in this run"
FIRST_CHANGE_ID = 1 << 40  # link changes by processes get IDs above those of the scenario's faults


class SecondsEnvironment(simpy.Environment):
    """A SimPy environment that counts in seconds and uses the simulation's event queue."""

    def __init__(self, clock: Clock) -> None:
        super().__init__()
        self._clock = clock

    @property
    def now(self) -> float:
        """Seconds since the start of the run."""
        return self._clock.now / SECOND

    def schedule(self, event: simpy.Event, priority: Any = NORMAL, delay: float = 0) -> None:
        """Schedule an event `delay` seconds from now."""
        if delay != math.inf:
            self._clock.schedule(event, priority, round(delay * SECOND))

    def step(self) -> None:
        """Raise `SettingError`, because only the simulation may advance the clock."""
        raise SettingError(
            "a process must not call env.run or env.step; yield env.timeout(seconds) instead, "
            "or call cluster.stop_run() to end the run"
        )


@dataclass
class Processes(RunObserver):
    """The user's SimPy processes for a run.

    The processes may restart each node up to `restarts` times. The simulator reserves memory for
    those restarts in advance.
    """

    functions: Sequence[Process]
    restarts: int = 1

    def start(self, simulation: Simulation, prober: Prober) -> None:
        """Start the processes. Raises `SettingError` if one is not a generator function."""
        scenario = simulation.scenario
        # Processes can change anything, so this run must never replace or stand in for another.
        prober.tables.set_scenario(uuid4().hex[:12], scenario.dump())
        names = (getattr(each, "__name__", type(each).__name__) for each in self.functions)
        prober.tables.add_note(f"{PROCESSES_NOTE}: {', '.join(names)}")
        if not scenario.classes:  # otherwise, the run has this listener already
            prober.listeners.append(watch_for_garbage())
        cluster: BaseCluster
        if isinstance(simulation, ReplicaSimulation):
            assert isinstance(prober, ReplicaProber)
            cluster = Cluster(simulation, prober, self.restarts)
        else:
            assert isinstance(simulation, LeanSimulation)
            cluster = LeanCluster(simulation, prober)
        env = SecondsEnvironment(cluster.clock)
        for function in self.functions:
            generator = function(env, cluster) if callable(function) else None
            if not isinstance(generator, Generator):
                raise SettingError(
                    f"processes: found {function!r}, "
                    "expected a function of (env, cluster) that yields SimPy events"
                )
            env.process(generator)


class BaseCluster:
    """A handle with which a process inspects the cluster and injects faults.

    Specify a node by its name, or as a vertex of the graph. Invalid arguments raise `SettingError`.
    """

    def __init__(self, simulation: Simulation, prober: Prober) -> None:
        self.clock: Clock = simulation.driver.clock
        self._simulation = simulation
        self._driver = simulation.driver
        self._prober = prober
        self._names = names = simulation.plan.names
        self._indexes = {}
        if not isinstance(names, NumberedNames):
            self._indexes = {name: index for index, name in enumerate(names)}
        self._change_ids = count(FIRST_CHANGE_ID)
        actions = simulation.plan.timeline.actions
        self._scenario_targets = {
            action.node
            for _, action in actions
            if isinstance(action, StartNode | StopNode | PauseNode)
        }

    def _apply(self, action: Action) -> None:
        """Apply a fault action now, and log it."""
        self._driver.apply(action)
        self._prober.note_fault(action)

    @property
    def nodes(self) -> list[str]:
        """The names of all nodes, in the order of their numbers."""
        return list(self._names)

    @property
    def state(self) -> Any:
        """The protocol's instance on each running node, by number, or the `ArrayProtocol`."""
        return self._driver.protocol_state()

    def stop_run(self) -> None:
        """End the run, as `Protocol.stop_run` does."""
        self.clock.stop()

    def is_running(self, node: object) -> bool:
        """Return whether a node is running."""
        return bool(self._driver.running[self._index(node)])

    def crash(self, node: object) -> None:
        """Stop a node without notice. This does nothing if it is already down."""
        index = self._controllable_index(node)
        if self._driver.running[index]:
            self._apply(StopNode(index))

    def partition(
        self, nodes: Sequence[object], peers: Sequence[object] | None = None
    ) -> Callable[[], None]:
        """Drop all datagrams between `nodes` and `peers` (by default, all other nodes).

        Return a function that heals the partition.
        """
        inside = self._indexes_of(nodes)
        others = frozenset(range(len(self._names))) if peers is None else self._indexes_of(peers)
        outside = others - inside
        if not inside or not outside:
            raise SettingError("partition: expected nodes on both sides")
        outward, inward = next(self._change_ids), next(self._change_ids)
        self._apply(CutLinks(outward, inside, outside))
        self._apply(CutLinks(inward, outside, inside))
        return self._make_undo(HealLinks(outward), HealLinks(inward))

    def degrade(self, nodes: Sequence[object], **conditions: Any) -> Callable[[], None]:
        """Change the conditions on all links of `nodes`, as a `degrade` fault does.

        Return a function that restores them.
        """
        try:
            change = Conditions.model_validate(conditions).change(
                self._simulation.scenario.locate, names=self._names
            )
        except ValidationError as error:
            problem = error.errors()[0]
            raise SettingError(
                f"degrade: {problem['loc'][0]}: {problem['msg'].removeprefix('Value error, ')}"
            ) from None
        number = next(self._change_ids)
        self._apply(DegradeLinks(number, self._indexes_of(nodes), change))
        return self._make_undo(RestoreLinks(number))

    def count_event(self, name: str, amount: float = 1, unit: str = "") -> None:
        """Add to a custom counter, as `Protocol.count_event` does."""
        self._driver.measures.add("counter", name, amount, unit)

    def record_value(
        self, name: str, value: float, unit: str = "", *, headline: Headline = "both"
    ) -> None:
        """Record a custom value, as `Protocol.record_value` does."""
        self._driver.measures.add("value", name, value, unit, headline)

    def record_distribution(
        self, name: str, values: ArrayLike, unit: str = "", *, snapshot: bool = False
    ) -> None:
        """Add values to a custom distribution, as `Protocol.record_distribution` does."""
        self._driver.measures.add_distribution(name, values, unit, snapshot)

    def _index(self, node: object) -> int:
        name = vertex_name(node)
        if name in self._indexes:
            return self._indexes[name]
        return find_node(name, self._names)

    def _indexes_of(self, nodes: Sequence[object]) -> frozenset[int]:
        if isinstance(nodes, str | int | np.integer):
            nodes = [nodes]
        return frozenset(index for node in nodes for index in self._expand_group(node))

    def _expand_group(self, node: object) -> list[int]:
        if is_group(str(node), self._names):
            return match_nodes(str(node), self._names)
        return [self._index(node)]

    def _metric_column(self, metric: str) -> int:
        metrics = [known.name for known in self._simulation.scenario.enabled_metrics()]
        if metric not in metrics:
            raise SettingError(unknown_name_message("metric", metric, metrics))
        return metrics.index(metric)

    def _controllable_index(self, node: object) -> int:
        index = self._index(node)
        if index in self._scenario_targets:
            raise SettingError(
                f"the scenario's faults stop or pause {self._names[index]}, "
                "so a process cannot crash or restart it"
            )
        return index

    def _make_undo(self, *actions: Action) -> Callable[[], None]:
        """Return a function that applies the actions on its first call, and then does nothing."""
        pending = list(actions)

        def undo() -> None:
            while pending:
                self._apply(pending.pop(0))

        return undo


class Cluster(BaseCluster):
    """The handle of a cluster whose nodes have replicas."""

    _simulation: ReplicaSimulation
    _driver: Driver
    _prober: ReplicaProber

    def __init__(self, simulation: ReplicaSimulation, prober: ReplicaProber, restarts: int) -> None:
        super().__init__(simulation, prober)
        self._restarts = restarts

    def measured(self, node: object) -> Mapping[str, float]:
        """Return a node's latest sample, by metric."""
        return self._driver.measured(self._index(node))

    def view(self, observer: object, origin: object) -> dict[str, float]:
        """Return the metric values of the node `origin`, as the node `observer` sees them.

        The result is empty if `observer` has no data from the current generation of `origin`.
        """
        driver = self._driver
        slot = driver.slots[self._index(origin)]
        version = int(driver.versions[driver.slots[self._index(observer)], slot])
        metrics = self._simulation.plan.metrics
        levels = driver.publications.changes(slot, 0, version)
        return {
            metrics[index].name: metrics[index].value(level)
            for index, level in levels
            if level < ABSENT
        }

    def restart(self, node: object) -> None:
        """Start a node again with an empty state, after crashing it if it is running."""
        index = self._controllable_index(node)
        slots = self._driver.generations.slots[index]
        current = slots.index(self._driver.slots[index]) + 1  # generations are numbered from 1
        generation = current + 1
        if generation > len(slots):
            raise SettingError(
                f"{self._names[index]} has reached its maximum number of restarts; "
                f"pass restarts={self._restarts + 1} or more to sim.run"
            )
        self.crash(node)
        self._apply(StartNode(index, generation))

    def set_value(self, node: object, metric: str, value: float | None) -> None:
        """Give a node's metric the true value `value` from now on. None restores the workload."""
        index = self._index(node)
        column = self._metric_column(metric)
        self._driver.workload.spikes_of(index).set_value(column, value, self._driver.now)
        if self._simulation.plan.metrics[column].alarm is not None:
            self._prober.observer.windows.note_fault(self._driver.now)

    def _apply(self, action: Action) -> None:
        """Also add the action to the timeline, for the fault table and the replay."""
        actions = self._simulation.plan.timeline.actions
        insort(actions, (self._driver.now, action), key=lambda planned: planned[0])
        super()._apply(action)


class LeanCluster(BaseCluster):
    """The handle of a cluster without replicas. It allows any number of restarts."""

    _simulation: LeanSimulation

    def measured(self, node: object) -> Mapping[str, float]:
        """Return a node's latest sample, by metric."""
        return self._simulation.samples.latest(self._index(node))

    def view(self, observer: object, origin: object) -> dict[str, float]:
        """Raise `SettingError`, because the nodes keep no copies of each other's values."""
        raise SettingError("view() needs replicas, and this protocol has none")

    def restart(self, node: object) -> None:
        """Start a node again with an empty state, after crashing it if it is running."""
        self.crash(node)
        self._apply(StartNode(self._index(node), 0))  # these nodes do not count their generations

    def set_value(self, node: object, metric: str, value: float | None) -> None:
        """Make a node measure `value` from now on. None restores the workload."""
        self._metric_column(metric)
        overrides = self._simulation.samples.overrides.setdefault(self._index(node), {})
        if value is None:
            overrides.pop(metric, None)
        else:
            overrides[metric] = value
