"""Fuzzes agents with a member that has the key and sends anything that the wire format allows.

Each seed gives a different scenario. This runs more of them, in about half an hour of CPU time if
the core is compiled, and twice that if not:

    SEEDS=10000 pytest -n auto -m verify tests/monitor/test_liar.py
"""

from __future__ import annotations

import gc
import os
import sys
from array import array
from collections import deque
from collections.abc import Iterator, Sequence
from functools import lru_cache
from importlib import import_module
from types import BuiltinFunctionType, FunctionType, ModuleType

import pytest

from priomon_core.config import DetectionSettings, GossipSettings
from priomon_core.metrics import MAX_METRICS
from priomon_core.state.replica import AgentReplica
from priomon_node.agent import Agent
from tests.support.liar_scenario import (
    LiarScenario,
    run_liar_scenario,
)
from tests.support.virtual_cluster import VirtualCluster

pytestmark = pytest.mark.verify

FIRST_SEEDS = 10
PARTS = 20  # the many seeds are split into this many tests, to use all cores


@pytest.mark.parametrize("seed", range(FIRST_SEEDS))
def test_agents_survive_false_data_from_a_peer_and_recover(seed: int) -> None:
    run_liar_scenario(seed)


@pytest.mark.parametrize("part", range(PARTS))
def test_agents_survive_false_data_from_a_peer_and_recover_for_many_random_seeds(part: int) -> None:
    for seed in range(FIRST_SEEDS + part, int(os.environ.get("SEEDS", "100")), PARTS):
        try:
            run_liar_scenario(seed)
        except BaseException as error:
            error.add_note(f"This was seed {seed}.")
            raise


COMPILED = type(AgentReplica.introduce)  # functions, which lead to the whole module
CACHE = type(lru_cache(lambda: None))


def containers(agent: Agent, but: Sequence[object]) -> Iterator[tuple[int, object]]:
    """Return the size of every container that belongs to an agent."""
    seen = {id(one) for one in (*but, agent)}
    waiting = [tuple(vars(agent).values())]  # peers cannot change the number of attributes
    while waiting:
        one = waiting.pop()
        if isinstance(one, (dict, list, set, deque, array)):
            yield len(one), one
        for each in gc.get_referents(one):
            if id(each) not in seen and not isinstance(
                each, (type, ModuleType, FunctionType, BuiltinFunctionType, COMPILED, CACHE)
            ):
                seen.add(id(each))
                waiting.append(each)


# The limits on the tables and queues that peers can fill.
SIZE_LIMITS = {
    "MAX_CLAIMS",
    "MAX_CONTACTS",
    "MAX_DEPARTED",
    "MAX_ENDPOINTS",
    "MAX_EVENTS",
    "MAX_FORMER_NAMES",
    "MAX_HINTED_NODES",
    "MAX_MEMBERS",
    "MAX_MISMATCHED_PEERS",
    "MAX_MISSING",
    "MAX_ORIGINS",
    "MAX_PEERS_PER_ERROR",
    "MAX_PIECES",
    "MAX_READS",
    "MAX_REFUSED_ADDRESSES",
    "MAX_REMEMBERED_ADDRESSES",
}


def test_memory_stays_bounded_when_a_peer_sends_false_data(virtual_loop, monkeypatch) -> None:
    """The size limits are lowered for this test, so that the false data reaches them quickly."""
    most = 10
    import_module("priomon_core.tree")  # strategies are loaded on first use
    lowered = set()
    for module_name, module in list(sys.modules.items()):
        if module_name.startswith(("priomon_core.", "priomon_node.")):
            for name in SIZE_LIMITS & vars(module).keys():
                monkeypatch.setattr(module, name, most)
                lowered.add(name)
    assert lowered == SIZE_LIMITS
    scene = LiarScenario(VirtualCluster(virtual_loop, DetectionSettings(), GossipSettings()), 1)
    scene.lie(600, scene.agents[:1])
    sizes = [
        (size, one) for size, one in containers(scene.agents[0], (scene.cluster, virtual_loop))
    ]
    assert [
        one for size, one in sizes if size > most * (MAX_METRICS if isinstance(one, array) else 4)
    ] == []
    assert (
        len([size for size, _ in sizes if size >= most]) > 5
    )  # the limits were reached; compiled objects show only some of their parts
