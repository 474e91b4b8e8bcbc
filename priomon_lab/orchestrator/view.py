"""Follows the agents' traces for the live page: values, tree links, membership and alarms.

The view uses each entry as it comes. Unlike the measurements, it does not wait for slow agents.
"""

from collections import defaultdict, deque
from collections.abc import Iterable, Sequence
from dataclasses import dataclass, field
from typing import Any, NamedTuple

from priomon_core.config import SECOND
from priomon_core.metrics import Metric
from priomon_core.state.messages import State
from priomon_node.runtime.types import Json
from priomon_sim.engine.generations import Generations

MAX_ALARMS = 8
# An alarm's arrival can be reported before the alarm itself, so recent arrivals are kept.
MAX_ARRIVALS_PER_PAIR = 16
STATE_NAMES = {state: state.name.lower() for state in State}


class _Arrival(NamedTuple):
    version: int
    at: int
    sender: int | None


@dataclass(slots=True)
class _Alarm:
    """An update in which a metric rose above its threshold, and its arrival at each node."""

    node: int
    key: int
    version: int
    at: int
    metric: int
    value: float
    arrivals: dict[int, _Arrival] = field(default_factory=dict)

    def note_arrival(self, node: int, key: int, arrival: _Arrival) -> None:
        if key == self.key and arrival.version >= self.version:
            self.arrivals.setdefault(node, arrival)


class ClusterView:
    """The latest state that each agent has reported."""

    def __init__(self, generations: Generations, metrics: Sequence[Metric]) -> None:
        self._metrics = metrics
        self._keys = [[generations.origins[slot].key for slot in own] for own in generations.slots]
        self._nodes = range(len(self._keys))
        self._current_keys = [keys[0] for keys in self._keys]
        self._started_at = [0 for _ in self._nodes]
        self._snapshots: dict[int, Json] = {}  # of the running nodes
        self._memberships: dict[int, list[str]] = {}  # from those snapshots
        self._is_above: dict[tuple[int, int], bool] = {}  # by key and metric
        self._alarms: deque[_Alarm] = deque(maxlen=MAX_ALARMS)
        self._arrivals: dict[tuple[int, int], deque[_Arrival]] = defaultdict(
            lambda: deque(maxlen=MAX_ARRIVALS_PER_PAIR)
        )

    def add_entries(self, node: int, entries: Sequence[Sequence[Any]]) -> None:
        """Take in new entries of a node's trace; see participant.py."""
        for entry in entries:
            match entry:
                case ["born", generation, at]:
                    self._current_keys[node] = self._keys[node][generation - 1]
                    self._started_at[node] = at
                case ["over", *_]:
                    self._snapshots.pop(node, None)
                    self._memberships.pop(node, None)
                case ["look", _, {"truth": _}]:
                    self._snapshots[node] = entry[2]
                    self._memberships[node] = self._read_membership(entry[2])
                case ["published", version, at, changes]:
                    for metric, level in changes:
                        self._add_change(node, version, at, metric, level)
                case ["arrived", at, versions, sender]:
                    for key, version in versions:
                        self._add_arrival(node, key, _Arrival(version, at, sender))

    def _add_change(self, node: int, version: int, at: int, index: int, level: int) -> None:
        key, metric = self._current_keys[node], self._metrics[index]
        if metric.is_above(level) and self._is_above.get((key, index)) is False:
            alarm = _Alarm(node, key, version, at, index, metric.value(level))
            alarm.arrivals[node] = _Arrival(version, at, None)
            for peer in self._nodes:
                for arrival in self._arrivals[peer, key]:
                    alarm.note_arrival(peer, key, arrival)
            self._alarms.append(alarm)
        self._is_above[key, index] = metric.is_above(level)

    def _add_arrival(self, node: int, key: int, arrival: _Arrival) -> None:
        self._arrivals[node, key].append(arrival)
        for alarm in self._alarms:
            if alarm.key == key and self._started_at[node] <= alarm.at:
                alarm.note_arrival(node, key, arrival)

    def is_declared_dead(self, node: int, witnesses: Iterable[int]) -> bool:
        """Return whether those `witnesses` that know a node all consider it dead or gone."""
        views = (self._memberships[each] for each in witnesses if each in self._memberships)
        states = {view[node] for view in views} - {"unknown"}
        return bool(states) and states <= {"dead", "left"}

    def _read_membership(self, snapshot: Json) -> list[str]:
        """Return the state in which a node's snapshot has the latest generation of each node."""
        states = dict.fromkeys(snapshot["held"][::2], State.ALIVE)
        states.update(zip(snapshot["beliefs"][::2], snapshot["beliefs"][1::2], strict=True))
        membership = ["unknown"] * len(self._keys)
        for node, keys in enumerate(self._keys):
            for key in keys:
                if key in states:
                    membership[node] = STATE_NAMES[states[key]]
        return membership

    def describe_node(self, node: int, is_running: bool) -> Json:
        """Return a node's latest sample, its links in the tree, and its view of each node."""
        snapshot = self._snapshots.get(node)
        if snapshot is None or not is_running:
            return {"values": [None] * len(self._metrics), "links": [], "membership": []}
        return {
            "values": snapshot["truth"],
            "links": snapshot.get("links", []),
            "membership": self._memberships[node],
        }

    def describe_alarms(self) -> list[Json]:
        """Return the latest alarms, oldest first, with when and from where each node got them.

        `awaited` has the nodes that lack an alarm, although they have been running since before it.
        """
        return [
            {
                "node": alarm.node,
                "at_seconds": alarm.at / SECOND,
                "metric": alarm.metric,
                "value": alarm.value,
                "arrivals": [
                    {"node": node, "seconds": max(0, at - alarm.at) / SECOND, "sender": sender}
                    for node, (_, at, sender) in alarm.arrivals.items()
                ],
                "awaited": [
                    node
                    for node in sorted(self._snapshots.keys() - alarm.arrivals.keys())
                    if self._started_at[node] <= alarm.at
                ],
            }
            for alarm in sorted(self._alarms, key=lambda alarm: alarm.at)
        ]
