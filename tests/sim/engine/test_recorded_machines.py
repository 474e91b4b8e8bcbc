"""Tests which recorded machine each node replays."""

from random import Random

import networkx as nx
import numpy as np
import pytest

from priomon_sim.runner.building.replicas import plan_cluster
from tests.support import bare

NUMBERED = [f"node{number}" for number in range(12)]
MACHINES = [*NUMBERED, "db", "web-1", "web-2", "cache", "mail", "New York"]


@pytest.fixture
def record(tmp_path):
    """Return a function that records machines. The CPU is the machine, and the memory the time."""

    def record(machines):
        lines = ["node,time,cpu_percent,memory,network,storage"]
        for name in machines:
            number = MACHINES.index(name)
            lines += [f"{name},{t},{number},{t},0,0" for t in range(number % 3, 30)]
        (tmp_path / "fleet.csv").write_text("\n".join(lines))
        return {"kind": "trace", "path": tmp_path / "fleet.csv"}

    return record


def plan(workload, nodes):
    """Return each node's machine and its rows, and the notes. `nodes` is a count or the names."""
    cluster = {"nodes": nodes} if isinstance(nodes, int) else {"topology": nx.path_graph(nodes)}
    made = plan_cluster(bare.load(duration=8, workload=workload, **cluster))
    rows = dict(zip(made.names, made.series, strict=True))
    machines = {name: MACHINES[int(rows[name][0, 0])] for name in rows}
    assert made.workload_summary == {"replayed_machines": machines}
    return machines, rows, " ".join(made.notes)


@pytest.mark.parametrize("strategy", ["tree", "priomon_sim.protocols:Cyclon"])
def test_nodes_measure_their_own_machines_and_the_run_stores_them(record, strategy):
    names, seen = NUMBERED[9::-1], []

    def look(env, cluster):
        yield env.timeout(2)
        seen.extend(MACHINES[int(cluster.measured(name)["cpu"])] for name in names)

    gossip = {"strategy": strategy}
    run = bare.run(nodes=10, duration=3, gossip=gossip, workload=record(names), processes=[look])
    stored = run.db.execute("SELECT key, value FROM run, json_each(summary, '$.replayed_machines')")
    assert seen == names and dict(stored.fetchall()) == {name: name for name in names}


@pytest.mark.parametrize("seed", range(12))
def test_order_of_a_file_does_not_change_what_a_named_node_replays(record, seed):
    random = Random(seed)
    machines = random.sample(MACHINES[8:-1], random.randint(3, 9))
    # The file has spare machines, or the cluster has spare nodes.
    names = machines[: random.randint(2, 8)] if seed % 2 else ["x", *machines, "y"]
    _, before, _ = plan(record(machines), names)
    random.shuffle(machines)
    replayed, after, _ = plan(record(machines), names)
    for name in {*names} & {*machines}:
        assert replayed[name] == name and np.array_equal(before[name], after[name])


def test_other_nodes_take_the_unused_machines(record):
    workload = record(["db", "mail", "cache", "web-1", "New York"])
    replayed, _, notes = plan(workload, ["New York", "a", "b", "db"])
    assert replayed == {"New_York": "New York", "a": "mail", "b": "cache", "db": "db"}
    assert "the machine of its name, except a and b" in notes


def test_generated_names_only_rearrange_the_first_machines(record):
    replayed, _, notes = plan(record(["db", "node2", "node0", "node1"]), 3)
    assert replayed == {"node0": "node0", "node1": "db", "node2": "node2"}
    assert "first 3 recorded machines are replayed, which leaves out node1" in notes


@pytest.mark.parametrize("nodes", [12, NUMBERED])
def test_leading_zeros_do_not_matter(record, nodes):
    replayed, _, _ = plan(record(NUMBERED[::-1]), nodes)
    assert [replayed[name] for name in sorted(replayed)] == NUMBERED


@pytest.mark.parametrize("nodes", [3, ["a", "b", "c"]])
def test_machines_keep_their_order_if_no_name_matches(record, nodes):
    replayed, _, notes = plan(record(["mail", "db"]), nodes)
    assert [replayed[name] for name in sorted(replayed)] == ["mail", "db", "mail"]
    assert "its name" not in notes


def test_random_window_ignores_names(record):
    workload = record(MACHINES) | {"random_window": True}
    named, unnamed = (plan(workload, nodes)[0] for nodes in (["db", "mail"], ["a", "b"]))
    assert [*named.values()] == [*unnamed.values()]
