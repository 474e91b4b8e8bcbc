"""A run stores its tree, and warns when the protocol, and not the network, keeps it split."""

from dataclasses import replace

import pytest

import priomon_sim as sim
from priomon_core.tree import Tree
from priomon_results.measure.caveats import SPLIT_TREE
from priomon_results.overview.run import list_details, list_warnings
from priomon_results.overview.tables import error_section, metric_section
from priomon_sim.network.identities import node_identities

SMALL = {"nodes": 6, "duration": 25, "quiet": True}
NAMES = [identity.name for identity in node_identities(6)]  # by number


class DividedTree(Tree):
    """A planted fault: even and odd nodes ignore each other."""

    heals_at = 10**18

    def receive(self, message, source, now):
        if now >= self.heals_at or source % 2 == self.replica.own % 2:
            super().receive(message, source, now)


class HealingTree(DividedTree):
    heals_at = 18 * 10**9


class QuicklyHealingTree(DividedTree):
    heals_at = 3 * 10**9


def run_with(strategy, **settings):
    return sim.run(gossip={"strategy": strategy}, **SMALL | settings)


def test_stored_parents_are_the_links_over_which_the_nodes_push():
    links = {}

    def read_links(env, cluster):
        yield env.timeout(24.999)
        names = cluster._driver.generations.names
        for index, node in enumerate(cluster._driver.nodes):
            links[names[index]] = {names[peer] for peer in node.strategy.links}

    run = sim.run(**SMALL, topology={"kind": "ring"}, processes=[read_links])

    rows = list(run.db.query("SELECT * FROM node_parents"))
    stored = {row["name"]: {row["parent"]} - {None} for row in rows}
    for row in filter(lambda row: row["depth"], rows):
        stored[row["parent"]].add(row["name"])
    assert stored == links
    (root,) = [row["name"] for row in rows if row["parent"] is None]
    depth = max(row["depth"] for row in rows)
    assert run.summary["tree"] == {"roots": 1, "depth": depth, "root": root, "split": None}
    assert f"At the end, the tree had the root {root}, and was {depth} hops deep." in list_details(
        run._rows.run
    )


@pytest.mark.essential
def test_a_split_names_two_peers_and_does_not_blame_the_network():
    run = run_with(DividedTree)

    tree = run.summary["tree"]
    node, peer = tree["split"]["peers"]
    assert (tree["roots"], (NAMES.index(node) + NAMES.index(peer)) % 2) == (2, 1)
    assert list_warnings(run._rows.run)[0].startswith(
        f"The tree stayed split: {node} and {peer} could reach each other, but were in different "
        "trees from 1 s to the end. At the end, there were 2 trees."
    )
    assert "the network" not in metric_section(run._rows.run).note
    assert error_section(run._rows.run).headings[-1] == "Lost to\ndelivery"


def test_a_split_that_has_ended_is_reported_only_if_it_was_long():
    tree = run_with(HealingTree, duration=60).summary["tree"]
    assert tree["roots"] == 1
    assert tree["split"]["ended"]
    assert 17 <= tree["split"]["to"] < 60
    assert not SPLIT_TREE.applies(run_with(QuicklyHealingTree).summary)


def test_the_probes_do_not_change_what_is_seen():
    often, rarely = (run_with(DividedTree, measure={"every": every}) for every in (0.7, 24))
    assert often.summary["tree"] == rarely.summary["tree"]


def test_a_split_reaches_its_sweep():
    sweep = sim.sweep(grid={"gossip.strategy": [DividedTree, "tree"]}, seeds=1, **SMALL)
    assert f'At 1 point ("split tree"), {SPLIT_TREE.text}.' in " ".join(repr(sweep).split())


CUT_OFF = {"at": 1, "lasts": 20, "nodes": 2}
OBSTACLES = {
    "partition": {"faults": [{"kind": "partition", **CUT_OFF}]},
    "heavy loss": {"faults": [{"kind": "degrade", "conditions": {"loss": "97%"}, **CUT_OFF}]},
    "long bursts": {"network": {"loss": {"kind": "bursts", "lasts": "10 min", "apart": "40 min"}}},
    "firewall": {
        "topology": {"kind": "complete", "allow_disconnected": True},
        "groups": {"a": {"count": 3, "reaches": "a"}, "b": {"count": 3}},
    },
}


@pytest.mark.parametrize("obstacle", OBSTACLES)
def test_trees_that_the_network_keeps_apart_are_no_split(obstacle):
    run = sim.run(**SMALL | OBSTACLES[obstacle])

    rows = run.db.query("SELECT * FROM tree_sample WHERE t <= 20 ORDER BY t DESC")
    assert next(rows)["roots"] > 1
    assert not SPLIT_TREE.applies(run.summary)


@pytest.mark.parametrize(("bandwidth", "is_split"), [("1 kbit/s", False), ("256 kbit/s", True)])
def test_time_on_a_saturated_line_does_not_count(bandwidth, is_split):
    summary = run_with(DividedTree, network={"bandwidth": bandwidth}).summary
    assert summary["tree"]["roots"] > 1
    assert SPLIT_TREE.applies(summary) == is_split


def test_the_clock_starts_when_a_partition_heals():
    faults = [{"kind": "partition", "at": 0, "lasts": 10.5, "nodes": NAMES[::2]}]
    assert run_with(DividedTree, faults=faults, duration=30).summary["tree"]["split"]["from"] == 11


def test_only_an_older_run_of_the_tree_says_that_it_lacks_one():
    run = run_with("scuttlebutt", duration=3)._rows.run
    assert run.summary["tree"] is None
    assert "tree" not in " ".join(list_details(run)).replace("ideal tree", "")
    summary = {key: value for key, value in run.summary.items() if key != "tree"}
    older = replace(run, strategy="tree", summary=summary)
    assert "The tree was not stored; run the scenario again for it." in list_details(older)
