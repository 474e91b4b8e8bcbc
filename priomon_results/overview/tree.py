"""Describes the wrong states of the protocol that a run has found."""

from priomon_results.formatting import format_seconds
from priomon_results.measure.entry import Summary


def describe_split_tree(summary: Summary) -> str:
    """Name two peers that stayed in different trees, and say what that means for the results."""
    tree = summary["tree"]
    split = tree["split"]
    node, peer = split["peers"]
    end = format_seconds(split["to"]) if split["ended"] else "the end"
    count = f" At the end, there were {tree['roots']:,} trees." if tree["roots"] > 1 else ""
    return (
        f"The tree stayed split: {node} and {peer} could reach each other, but were in different "
        f"trees from {format_seconds(split['from'])} to {end}.{count} Updates between trees are "
        "late because of the protocol, and not the network."
    )


def describe_imagined_firewalls(summary: Summary) -> str:
    """Say how many nodes believed in a firewall that did not exist, and give an example."""
    imagined = summary["imagined_firewalls"]
    longest = imagined["longest"]
    return (
        f"{imagined['nodes']:,} of {summary['nodes']:,} nodes believed in a firewall that the "
        f"scenario does not have, up to {imagined['most_at_once']:,} at once, such as "
        f"{longest['node']} towards {longest['peer']} at {format_seconds(longest['from'])}. "
        "Their tests and detours add traffic, which the protocol causes, and not the network."
    )


def describe_slow_start(summary: Summary) -> str:
    """Name the node that found its first link last, and say how to avoid such a search."""
    slow = summary["slow_start"]
    advice = " With `start: seed`, all nodes begin with an address that they can reach."
    return (
        f"The start was slow, because nodes try their addresses in turn: {slow['node']} can reach "
        f"only {slow['reachable']:,} of its {slow['addresses']:,}, and still had no link after "
        f"{format_seconds(slow['seconds'])}.{advice if slow['has_seed'] else ''}"
    )
