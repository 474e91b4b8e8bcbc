"""The record in which a `Driver` is told how its nodes differ from each other."""

from collections.abc import Callable, Collection, Sequence
from dataclasses import dataclass

from priomon_core.metrics import Metric


@dataclass(frozen=True, kw_only=True)
class NodeFacts:
    """Facts about nodes. Sequences have one item per node. By default, all nodes are alike."""

    names: Sequence[str] = ()
    group_of: Sequence[int] = ()  # the group in which a node's traffic counts
    metrics: Sequence[Sequence[Metric]] = ()  # with a node's own priorities and silences
    budgets: Sequence[int] = ()  # see `Traffic`
    generations: Sequence[int] = ()  # how many times a node starts; see generations.py
    nat_groups: Sequence[int] | None = None  # the router that a node is behind; see `Links`
    legacy_nodes: Collection[int] = ()  # their release speaks only wire format 1
    absent: Collection[int] = ()  # these do not run until they are started as generation 1
    guest_keys: Collection[int] = ()  # the keys of the nodes that are removed when they leave
    # Returns the peers that a node contacts only once it has heard of them.
    find_strangers: Callable[[int], frozenset[int]] | None = None


ALL_ALIKE = NodeFacts()
