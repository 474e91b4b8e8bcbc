"""Tests that nodes with different metrics and tags are read correctly, in virtual time."""

from __future__ import annotations

from collections.abc import Sequence
from typing import Any

from priomon_core.config import GossipSettings
from priomon_core.metrics import BUILT_IN, CPU, SWAP, Metric, Priority
from priomon_core.state.description import Release, format_description
from priomon_node.cluster import machines
from priomon_node.cluster.views import describe_nodes
from tests.support.virtual_cluster import DETECTION, VirtualCluster

QUEUE = Metric("queue", "jobs", 5.0, Priority.HIGH, alarm=90.0)
DEPTH = Metric("depth", "m", 1.0, signed=True)
FOUR = (12.0, 40.0, 2e5, 70.0)


def measure(
    cluster: VirtualCluster,
    name: str,
    metrics: Sequence[Metric],
    values: Sequence[float],
    **tags: str,
) -> None:
    cluster.values[name] = values
    cluster.agents[name].set_description(metrics, format_description(metrics, tags))


def held(cluster: VirtualCluster, observer: str, name: str) -> Any:
    """Return the metric values that the agent `observer` reports for the node `name`."""
    return [
        {of: each["value"] for of, each in node["metrics"].items()}
        for node in describe_nodes(cluster.agents[observer], name)
    ]


def test_metric_added_on_one_of_fifty_nodes_reaches_all(virtual_loop: Any) -> None:
    cluster = VirtualCluster(virtual_loop, DETECTION, GossipSettings())
    names = [f"n{number}" for number in range(50)]
    cluster.start(*names)
    cluster.until(
        lambda: all(len(describe_nodes(agent)) == 50 for agent in cluster.agents.values()),
        60,
    )
    measure(cluster, "n7", (*BUILT_IN, QUEUE), (*FOUR, 90.0), role="db")

    def all_see_it() -> bool:
        return all(
            [values.get("queue") for values in held(cluster, name, "n7")] == [90.0]
            for name in names
        )

    assert cluster.until(all_see_it, 10) > 0
    # It is the same machine as before.
    assert all(len(describe_nodes(agent)) == 50 for agent in cluster.agents.values())
    assert not cluster.find_reports("node died") and not cluster.find_reports("node suspected")


def test_metrics_with_the_same_name_keep_their_own_units(virtual_loop: Any) -> None:
    cluster = VirtualCluster(virtual_loop)
    cluster.start("n0", "n1", "n2")
    measure(cluster, "n1", (DEPTH, CPU), (-12.0, 50.0))
    measure(cluster, "n2", (Metric("depth", "km", 100.0), Metric("cpu", "%", 1.0)), (4_000.0, 33.0))
    wanted = {"n1": [{"depth": -12.0, "cpu": 50.0}], "n2": [{"depth": 4_000.0, "cpu": 33.0}]}
    cluster.until(
        lambda: all(held(cluster, "n0", name) == values for name, values in wanted.items()), 5
    )
    assert [
        (metric.name, metric.unit) for metric in machines.cluster_metrics(cluster.agents["n0"])
    ] == [
        ("cpu", "%"),
        ("memory", "%"),
        ("network", "B/s"),
        ("storage", "%"),
        ("depth", "km"),
        ("depth", "m"),
    ]


def test_removed_metric_disappears_everywhere(virtual_loop: Any) -> None:
    cluster = VirtualCluster(virtual_loop)
    cluster.start("n0", "n1")
    measure(cluster, "n1", (CPU, QUEUE), (50.0, 10.0))
    cluster.until(lambda: held(cluster, "n0", "n1") == [{"cpu": 50.0, "queue": 10.0}], 5)
    measure(cluster, "n1", (CPU,), (50.0,))
    cluster.until(lambda: held(cluster, "n0", "n1") == [{"cpu": 50.0}], 5)


def test_constantly_changing_description_does_not_harm_peers(virtual_loop: Any) -> None:
    cluster = VirtualCluster(virtual_loop)
    cluster.start("n0", "n1", "n2", "n3")
    cluster.until(cluster.all_alive, 10)
    for second in range(120):
        measure(cluster, "n1", BUILT_IN, FOUR, second=str(second))
        cluster.wait(1)
    cluster.until(
        lambda: all(
            node["tags"] == {"second": "119"} for node in describe_nodes(cluster.agents["n0"], "n1")
        ),
        5,
    )
    assert all(len(agent.replica.versions) == 4 for agent in cluster.agents.values())
    assert (
        cluster.all_alive()
        and not cluster.find_reports("node died")
        and not cluster.find_reports("node restarted")
    )


def test_description_from_a_later_release_is_kept_and_forwarded(virtual_loop: Any) -> None:
    cluster = VirtualCluster(virtual_loop)
    cluster.start("n0", "n1", "n2")
    cluster.until(cluster.all_alive, 10)
    n0, n2 = (cluster.agents[name].identity.address for name in ("n0", "n2"))
    # What n0 learns of n2 comes from n1.
    cluster.cut = lambda source, target: {source, target} == {n0, n2}
    cluster.values["n2"] = (*FOUR, 7.0, 90.0)
    about = "v\t9.0\t9\t1\tmore\nx\tnew\nb\tnew\nm\tfans\trpm\t5\t3\tznew\nu\tswap\nt\trole\tdb"
    cluster.agents["n2"].set_description(
        (*BUILT_IN, Metric("fans", "rpm", 5.0, Priority.LOW), SWAP), about
    )
    cluster.until(
        lambda: (
            [[*values.items()][4:] for values in held(cluster, "n0", "n2")]
            == [[("fans", 7.0), ("swap", 90.0)]]
        ),
        10,
    )
    (found,) = [
        identity
        for identity in cluster.agents["n0"].replica.latest.identities()
        if identity.name == "n2"
    ]
    assert (found.about, found.release, found.tags) == (about, Release("9.0", 1, 9), {"role": "db"})
