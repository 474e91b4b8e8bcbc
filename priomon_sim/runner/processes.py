"""Runs a user's SimPy processes inside a simulation. A process is a generator function of an
environment and a `Cluster`:

def outage(env, cluster):
    yield env.timeout(10)
    cluster.crash("node3")
"""

from __future__ import annotations

import math
from bisect import insort
from collections.abc import Callable, Generator, Mapping, Sequence
from dataclasses import dataclass
from itertools import count
from typing import TYPE_CHECKING, Any

import numpy as np
import simpy
from pydantic import ValidationError
from simpy.events import NORMAL

from priomon_core.config import SECOND
from priomon_core.errors import SettingError
from priomon_core.metrics import ABSENT
from priomon_sim.engine.clock import Clock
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
from priomon_sim.faults.targets import match_nodes
from priomon_sim.runner.build import Simulation, apply_action
from priomon_sim.scenario.errors import unknown_name_message
from priomon_sim.scenario.graph_import import vertex_name
from priomon_sim.scenario.network import Conditions

if TYPE_CHECKING:
    from priomon_sim.runner.probes import Prober

Process = Callable[[simpy.Environment, "Cluster"], Generator[simpy.Event, Any, Any]]
FIRST_CHANGE_ID = 1 << 40  # of link changes by processes: above those of a scenario's faults


class SecondsEnvironment(simpy.Environment):
    """The simulation's clock as SimPy users expect it, in seconds.

    Its events go into the simulation's own queue.
    """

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
        """Refuse to run: the simulation moves the clock."""
        raise SettingError(
            "a process must not call env.run or env.step; yield env.timeout(seconds) instead"
        )


@dataclass(frozen=True, slots=True)
class Processes:
    """The processes of a run.

    They may restart each node up to `restarts` times; the simulator reserves memory for that in
    advance.
    """

    functions: Sequence[Process]
    restarts: int = 1

    def start(self, world: Simulation, watch: Prober) -> None:
        """Start the processes in a world.

        Raises `SettingError` for a function that is not a generator function.
        """
        env = SecondsEnvironment(world.driver.clock)
        cluster = Cluster(world, watch, self.restarts)
        for function in self.functions:
            generator: Any = function(env, cluster) if callable(function) else None
            if not isinstance(generator, Generator):
                raise SettingError(
                    f"processes: found {function!r}, expected a function of (env, "
                    "cluster) that yields SimPy events"
                )
            env.process(generator)


class Cluster:
    """A process's handle on the cluster.

    Give a node by its name, or as a vertex of the graph. Methods raise `SettingError`.
    """

    def __init__(self, world: Simulation, watch: Prober, restarts: int) -> None:
        self._world = world
        self._driver = world.driver
        self._watch = watch
        self._restarts = restarts
        self._names = world.driver.generations.names
        self._indexes = {name: index for index, name in enumerate(self._names)}
        self._numbers = count(FIRST_CHANGE_ID)
        # The original series of the nodes whose values were set.
        self._workload: dict[int, Any] = {}
        actions = world.plan.timeline.actions
        self._struck_by_scenario = {
            action.node for _, action in actions if isinstance(action, StopNode | PauseNode)
        }

    @property
    def nodes(self) -> list[str]:
        """The names of all nodes, in the order of their numbers."""
        return list(self._names)

    def is_running(self, node: object) -> bool:
        """Return whether a node is running."""
        return bool(self._driver.running[self._index(node)])

    def measured(self, node: object) -> Mapping[str, float]:
        """Return a node's latest sample, by metric."""
        return self._driver.measured(self._index(node))

    def view(self, observer: object, origin: object) -> dict[str, float]:
        """Return the values that `observer` holds of the current generation of `origin`, by metric;
        empty if it holds none.
        """
        driver = self._driver
        slot = driver.slots[self._index(origin)]
        version = int(driver.versions[driver.slots[self._index(observer)], slot])
        metrics = self._world.plan.metrics
        levels = driver.publications.changes(slot, 0, version)
        return {
            metrics[index].name: metrics[index].value(level)
            for index, level in levels
            if level < ABSENT
        }

    def crash(self, node: object) -> None:
        """Stop a node without notice. This does nothing if it is already down."""
        index = self._controlled(node)
        if self._driver.running[index]:
            self._apply(StopNode(index))

    def restart(self, node: object) -> None:
        """Start a node again with an empty state, after crashing it if it is running."""
        index = self._controlled(node)
        slots = self._driver.generations.slots[index]
        generation = slots.index(self._driver.slots[index]) + 2
        if generation > len(slots):
            raise SettingError(
                f"{self._names[index]} has used up its restarts; "
                f"pass restarts={self._restarts + 1} or more to sim.run"
            )
        self.crash(node)
        self._apply(StartNode(index, generation))

    def partition(
        self, nodes: Sequence[object], peers: Sequence[object] | None = None
    ) -> Callable[[], None]:
        """Drop all datagrams between `nodes` and `peers` (by default, all other nodes).

        Return a function that heals the partition.
        """
        inside = self._group(nodes)
        outside = (
            frozenset(range(len(self._names))) if peers is None else self._group(peers)
        ) - inside
        if not inside or not outside:
            raise SettingError("partition: expected nodes on both sides")
        outward, inward = next(self._numbers), next(self._numbers)
        self._apply(CutLinks(outward, inside, outside))
        self._apply(CutLinks(inward, outside, inside))
        return self._undo(HealLinks(outward), HealLinks(inward))

    def degrade(self, nodes: Sequence[object], **conditions: Any) -> Callable[[], None]:
        """Give all links of `nodes` other conditions, as the fault `degrade` does.

        Return a function that restores them.
        """
        try:
            model = Conditions.model_validate(conditions).model(
                self._world.scenario.locate, names=self._names
            )
        except ValidationError as error:
            problem = error.errors()[0]
            raise SettingError(
                f"degrade: {problem['loc'][0]}: {problem['msg'].removeprefix('Value error, ')}"
            ) from None
        number = next(self._numbers)
        self._apply(DegradeLinks(number, self._group(nodes), model))
        return self._undo(RestoreLinks(number))

    def set_value(self, node: object, metric: str, value: float | None) -> None:
        """Make a node measure `value` from its next sample on.

        None returns the metric to the workload.
        """
        index = self._index(node)
        metrics = [known.name for known in self._world.plan.metrics]
        if metric not in metrics:
            raise SettingError(unknown_name_message("metric", metric, metrics))
        series, column, first = (
            self._driver.series[index],
            metrics.index(metric),
            self._driver.samples[index],
        )
        if index not in self._workload:
            self._workload[index] = series.copy()
        series[first:, column] = self._workload[index][first:, column] if value is None else value

    def count_event(self, name: str, amount: float = 1, unit: str = "") -> None:
        """Add to a custom counter, as `Protocol.count_event` does."""
        self._driver.measures.add("counter", name, amount, unit)

    def record_value(self, name: str, value: float, unit: str = "") -> None:
        """Record a custom value, as `Protocol.record_value` does."""
        self._driver.measures.add("value", name, value, unit)

    def _index(self, node: object) -> int:
        name = vertex_name(node)
        if name in self._indexes:
            return self._indexes[name]
        return match_nodes(name, self._names)[0]

    def _group(self, nodes: Sequence[object]) -> frozenset[int]:
        if isinstance(nodes, str | int | np.integer):
            return frozenset([self._index(nodes)])
        return frozenset(map(self._index, nodes))

    def _controlled(self, node: object) -> int:
        index = self._index(node)
        if index in self._struck_by_scenario:
            raise SettingError(
                f"the scenario's faults stop or pause {self._names[index]}, "
                "so a process cannot crash or restart it"
            )
        return index

    def _apply(self, action: Action) -> None:
        """Carry out an action now, and put it in the timeline, which the fault table and the player
        are made from.
        """
        now = self._driver.now
        insort(self._world.plan.timeline.actions, (now, action), key=lambda planned: planned[0])
        apply_action(self._driver, action)
        self._watch.note_fault(action)

    def _undo(self, *actions: Action) -> Callable[[], None]:
        pending = list(actions)

        def undo() -> None:
            while pending:
                self._apply(pending.pop(0))

        return undo
