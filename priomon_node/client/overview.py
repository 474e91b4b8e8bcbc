"""Fetches the table of all machines from an agent, whether or not it runs the monitor."""

from __future__ import annotations

import time
from collections.abc import Iterator, Sequence
from contextlib import suppress
from itertools import compress
from typing import TYPE_CHECKING

from priomon_core.metrics import BUILT_IN
from priomon_node.runtime.types import Json

if TYPE_CHECKING:
    from priomon_node.client.http_client import Client


def fetch_overview(agent: Client) -> Json:
    """Return /v1/overview, or the parts of it that an agent without the monitor knows."""
    from priomon_node.client.http_client import ReleaseError

    try:
        return agent.request("GET", "/v1/overview", "headline")
    except ReleaseError:
        with suppress(ReleaseError):
            status = agent.request("GET", "/v1/status", "name")
            return _summarize(status, agent.request("GET", "/v1/nodes", "nodes")["nodes"])
        raise


def with_listed_metrics(overview: Json) -> Json:
    """Return the overview with only the metrics that get a column in tables."""
    is_listed = [metric.get("listed", True) for metric in overview["metrics"]]
    if all(is_listed):
        return overview
    nodes = [
        node | {"values": [*compress(node["values"], is_listed)]} for node in overview["nodes"]
    ]
    return overview | {"metrics": [*compress(overview["metrics"], is_listed)], "nodes": nodes}


def _summarize(status: Json, nodes: Sequence[Json]) -> Json:
    metrics = _list_metrics(nodes)
    rows = [node | {"values": [_value_of(node, metric) for metric in metrics]} for node in nodes]
    states = [node["state"] for node in nodes]
    headline = f"Machines alive: {states.count('alive')} of {len(nodes)}"
    if None in states:
        headline = f"Machines known: {len(nodes)}; failure detection is off"
    return {
        "cluster": status["cluster"],
        "self": status["name"],
        "unix_seconds": time.time(),
        "headline": headline,
        "notices": [{"node": status["name"], "text": text} for text in _describe_problems(status)],
        "metrics": metrics,
        "nodes": sorted(rows, key=lambda row: row["state"] in ("alive", None)),
    }


def _list_metrics(nodes: Sequence[Json]) -> list[Json]:
    """Return all metrics of the nodes. Only the built-in ones, which come first, get a column."""
    metrics: dict[tuple[str, str], Json] = {
        (metric.name, metric.unit): {"listed": True} for metric in BUILT_IN
    }
    for node in nodes:
        for name, reading in node["metrics"].items():
            metric = metrics.setdefault((name, reading["unit"]), {"listed": False})
            metric |= {key: reading.get(key) for key in ("bound", "scale", "floor")}
    return [{"name": name, "unit": unit} | metric for (name, unit), metric in metrics.items()]


def _value_of(node: Json, metric: Json) -> list[float | None] | None:
    reading = node["metrics"].get(metric["name"])
    if reading is None or reading["value"] is None or reading["unit"] != metric["unit"]:
        return None
    return [reading["value"], reading["low"], reading["high"]]


def _describe_problems(status: Json) -> Iterator[str]:
    """Yield a sentence for each problem of the agent itself."""
    for problem in status["problems"]:
        yield f"{problem['what'].capitalize()} ({problem['peer']}): {problem['likely']}."
    yield from status["warnings"]
