"""Fixtures for checker tests: a small cluster and snapshots of it."""

from __future__ import annotations

from collections.abc import Callable
from dataclasses import replace
from typing import Any

import numpy as np
import pytest

from priomon_core.config import DetectionSettings, GossipSettings
from priomon_core.state.messages import State
from priomon_sim.engine.generations import Generations
from priomon_sim.invariants.history import UNKNOWN, ClusterInfo, Snapshot, TableSizes


@pytest.fixture
def cluster() -> ClusterInfo:
    """Return three fully connected nodes, of which the second restarts once."""
    peers = [[1, 2], [0, 2], [0, 1]]
    return ClusterInfo(
        Generations.of([1, 2, 1]),
        peers,
        GossipSettings(),
        DetectionSettings(),
        loss=0.1,
        overhead=28,
    )


@pytest.fixture
def snapshot(cluster: ClusterInfo) -> Callable[..., Snapshot]:
    """Return a factory for snapshots of a healthy cluster in which every node has version 3.

    Keyword arguments replace fields. `versions` and `states` take {(observer, origin): value}.
    """
    lives = len(cluster.generations.origins)
    first = np.zeros(lives, np.bool_)
    first[[slots[0] for slots in cluster.generations.slots]] = True
    both = first[:, None] & first

    def make(now: float = 0.0, **changes: Any) -> Snapshot:
        versions, states = (
            np.where(both, 3, 0),
            np.where(both, State.ALIVE, UNKNOWN).astype(np.int8),
        )
        for table, name in ((versions, "versions"), (states, "states")):
            for pair, value in changes.pop(name, {}).items():
                table[pair] = value
        healthy = Snapshot(
            now=round(now * 1e9),
            running=first,
            started=first,
            newest=np.where(first, 3, 0),
            versions=versions,
            states=states,
            healthy_since=np.zeros((cluster.nodes, cluster.nodes), np.int64),
            fault_free_since=0,
            bytes_sent=[0] * cluster.nodes,
            table_sizes=[TableSizes(0, 0, 0, 0)] * lives,
        )
        return replace(healthy, **changes)

    return make
