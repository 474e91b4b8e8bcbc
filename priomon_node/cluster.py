"""The cluster for Python programs: what `import priomon` offers, and the choice of the least loaded
machine.

Every question opens a connection of its own to the agent on this machine. So the functions keep no
state: threads and forked processes may call them, and an agent may restart or get a new key in
between.

What an agent knows of others is exact to the error bound of each metric. So machines whose values
differ by less count as equal, and chance decides between them. This also spreads the work of many
programs that ask at the same time.
"""

from __future__ import annotations

import operator
import os
import re
from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from contextlib import closing, contextmanager
from dataclasses import dataclass
from fnmatch import fnmatchcase
from math import nan
from pathlib import Path
from typing import TYPE_CHECKING, Any

from priomon_core.errors import PriomonError, SettingError
from priomon_core.identity import is_plain_name
from priomon_node import default_paths

if TYPE_CHECKING:
    from priomon_node.client import Client, Json

TAG_PATTERN = re.compile(r"\s*([\w.-]+)\s*=\s*(.+?)\s*")
CONDITION_PATTERN = re.compile(r"\s*(\w+)\s*(<=|>=|<|>)\s*(-?\d+(?:\.\d+)?)\s*(.*?)\s*")
COMPARISONS: dict[str, Callable[[float, float], bool]] = {
    "<": operator.lt,
    "<=": operator.le,
    ">": operator.gt,
    ">=": operator.ge,
}
UNIT_PREFIXES = {"": 1.0, "k": 1e3, "M": 1e6, "G": 1e9, "T": 1e12}


class NoMatchError(PriomonError, LookupError):
    """No living machine meets the conditions."""


class UnknownMetricError(PriomonError, KeyError):
    """The cluster has no metric of this name."""

    __str__ = PriomonError.__str__  # that of a KeyError would add quotes


def unknown_metric_error(metric: str, known: Iterable[str]) -> UnknownMetricError:
    """The error for a metric that is not among the known ones."""
    return UnknownMetricError(f"there is no metric {metric!r}; this cluster has {', '.join(known)}")


def choose_node(overview: Json, conditions: Sequence[str], by: str, pattern: str) -> Json:
    """The node of an overview with the least `by`, of those that live, meet all conditions and have
    a name like `pattern`.

    Raises `NoMatchError`, `UnknownMetricError`, and `SettingError` for a condition that cannot be
    read.
    """
    from random import choice

    metrics = overview["metrics"]
    fitting = [
        node
        for node in overview["nodes"]
        if node["state"] in ("alive", None) and fnmatchcase(node["name"], pattern)
    ]
    if not fitting:
        raise NoMatchError(f"no living machine has a name like {pattern}")
    for holds in [_parsed(condition, metrics) for condition in conditions]:
        fitting = [node for node in fitting if holds(node)]
    if not fitting:
        raise NoMatchError(f"no living machine has {' and '.join(conditions)}")
    column = _column(by, metrics)
    measured = [node for node in fitting if node["values"][column]]
    if not measured:
        raise NoMatchError(f"no machine that fits measures {by}")
    # Other names may mean something else to a program.
    measured = [node for node in measured if is_plain_name(node["name"])] or measured
    least = min(node["values"][column][0] for node in measured)
    return choice([node for node in measured if _lowest(node["values"][column]) <= least])


def _lowest(reading: Sequence[float]) -> float:
    """The least that the true value may be; the value itself if its metric promises no error bound."""
    value, low, _ = reading
    return value if low is None else low


def host_of(node: Json) -> str:
    """The address of a node without its port."""
    host: str = node["address"].rpartition(":")[0]
    return host.strip("[]")


def describe_address(node: Json) -> str:
    """The address of a node, and the router or firewall that lets nobody in."""
    behind = node.get("behind")  # older agents do not say that
    return f"{node['address']} behind {behind}" if behind else str(node["address"])


def _column(name: str, metrics: Sequence[Json]) -> int:
    names = [metric["name"] for metric in metrics]
    if name not in names:
        raise unknown_metric_error(name, names)
    return names.index(name)


def _parsed(condition: str, metrics: Sequence[Json]) -> Callable[[Json], bool]:
    """Whether a node meets a condition."""
    if (tag := TAG_PATTERN.fullmatch(condition)) and tag[1] not in [
        metric["name"] for metric in metrics
    ]:
        return lambda node: node["tags"].get(tag[1]) == tag[2]
    match = CONDITION_PATTERN.fullmatch(condition)
    if match is None:
        raise SettingError(
            f"condition {condition!r}: expected something like 'memory < 80' or 'role=db'"
        )
    name, comparison, number, unit = match.groups()
    column = _column(name, metrics)
    own = metrics[column]["unit"]
    factors = {
        prefix + own: factor
        for prefix, factor in UNIT_PREFIXES.items()
        if not prefix or own.startswith("B")
    } | {"": 1.0}
    if unit not in factors:
        raise SettingError(f"condition {condition!r}: {name} is measured in {own}, not in {unit}")
    compare, limit = COMPARISONS[comparison], float(number) * factors[unit]
    return lambda node: (
        (reading := node["values"][column]) is not None and compare(reading[0], limit)
    )


@dataclass(frozen=True, slots=True)
class Node:
    """A machine as the asked agent knows it. Its metrics are items, such as `node["load"]`; the
    built-in ones are attributes too.

    A value that is not measured is nan, with which every comparison is false.
    """

    name: str
    host: str
    """The address at which other machines reach it."""
    state: str
    """"alive", "suspect", "dead" or "left". Without a failure detector every node counts as alive.
    """
    age: float
    """Seconds since its newest sample."""
    metrics: Mapping[str, float]
    tags: Mapping[str, str]
    """What its settings call it, such as {"role": "db"}."""

    def __getitem__(self, metric: str) -> float:
        """The value of a metric. Raises `UnknownMetricError`."""
        try:
            return self.metrics[metric]
        except KeyError:
            raise unknown_metric_error(metric, self.metrics) from None

    @property
    def cpu(self) -> float:
        """Percent of all cores that are busy."""
        return self["cpu"]

    @property
    def memory(self) -> float:
        """Percent in use, without caches that can be dropped."""
        return self["memory"]

    @property
    def network(self) -> float:
        """Bytes per second, received and sent."""
        return self["network"]

    @property
    def storage(self) -> float:
        """Percent in use of the fullest file system."""
        return self["storage"]


@dataclass(frozen=True, slots=True)
class Event:
    """Something that the agent noticed, such as "node died"; `node` is whom it is about, "" if
    nobody in particular.
    """

    kind: str
    node: str
    details: Mapping[str, Any]


def nodes(*, url: str | None = None) -> list[Node]:
    """All machines of the cluster, those first that need somebody.

    The agent on this machine answers, or the one at `url` or PRIOMON_URL. Raises `PriomonError` if
    it does not.
    """
    overview = _overview(url)
    return [_node(node, overview) for node in overview["nodes"]]


def pick(*conditions: str, by: str = "cpu", name: str = "*", url: str | None = None) -> Node:
    """The living machine with the least `by`, of those that have a name like `name` and meet all
    conditions, such as "role=db".

    Machines whose values differ by less than the error bound count as equal. One of them is chosen
    at random, so that programs that ask at the same time do not all get the same one. Raises
    `NoMatchError` if no machine fits, and else as `nodes` does.
    """
    overview = _overview(url)
    return _node(choose_node(overview, conditions, by, name), overview)


def events(*, url: str | None = None) -> Iterator[Event]:
    """What happens in the cluster, as it happens.

    Raises `PriomonError` when the agent ends, and else as `nodes` does.
    """
    with connect(url) as agent:
        for event in agent.events():
            yield Event(event.pop("event"), event.pop("name", ""), event)


def _overview(url: str | None) -> Json:
    with connect(url) as agent:
        return agent.request("GET", "/v1/overview", "headline")


@contextmanager
def connect(url: str | None = None) -> Iterator[Client]:
    """A client that may read from the agent at `url`, by default the one that the environment
    names.
    """
    from priomon_node.client import Client
    from priomon_node.network.tokens import Permission, find_local_token, find_token

    authority = os.environ.get("PRIOMON_CA_FILE")
    address = url or default_paths.local_agent_url(os.environ)
    token, local_token = find_token(os.environ, Permission.READ), find_local_token(os.environ)
    with closing(
        Client(address, token, Path(authority) if authority else None, local_token=local_token)
    ) as client:
        yield client


def _node(found: Json, overview: Json) -> Node:
    readings = [
        (metric["name"], reading)
        for metric, reading in zip(overview["metrics"], found["values"], strict=True)
    ]
    metrics = dict.fromkeys((name for name, _ in readings), nan) | {
        name: reading[0] for name, reading in readings if reading is not None
    }
    age = found["age_seconds"]
    return Node(
        found["name"],
        host_of(found),
        found["state"] or "alive",
        nan if age is None else age,
        metrics,
        found["tags"],
    )
