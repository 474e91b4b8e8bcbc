"""Computes how full a ZFS pool is.

A dataset reports its own used bytes, but the free bytes of the whole pool. Twelve datasets that
fill 96% of a pool therefore each look 67% full, and have to be added up. The space used by
snapshots, zvols and unmounted datasets is not reported by any mounted dataset, so the pool's size
comes from `zfs list` if this process may run it, or else from the root service.
"""

from __future__ import annotations

import os
import shutil
import subprocess
from collections.abc import Mapping
from pathlib import Path
from typing import NamedTuple

from priomon_core.config import SECOND
from priomon_node.platform.zfs import LIST_ARGUMENTS, parse_pool_space
from priomon_node.state.root_snapshot import read_recorded_space

DEVICE = "dev/zfs"
LIST_INTERVAL_NS = 300 * SECOND  # a pool's size rarely changes, and starting a process is costly
LIST_TIMEOUT_SECONDS = 1.0
# Datasets are read one after another while data is written, so their free space differs a little.
FREE_TOLERANCE = 0.01  # as a share of the free space
USED_TOLERANCE = 0.001  # as a share of the used space, which matters when the pool is nearly full


class Space(NamedTuple):
    """Used and free bytes."""

    used: int
    free: int


def list_pools(root: Path) -> dict[str, Space]:
    """Return the space of each pool by name, or nothing if `zfs list` is unavailable."""
    if not os.access(root / DEVICE, os.R_OK | os.W_OK):
        recorded = read_recorded_space(root, "pool_space")  # by the root service
        return {name: Space(*row) for name, row in recorded.items()}
    program = shutil.which("zfs") or shutil.which("zfs", path="/usr/sbin:/sbin")
    if program is None:
        return {}
    try:
        output = subprocess.run(
            [program, *LIST_ARGUMENTS],
            stdin=subprocess.DEVNULL,
            capture_output=True,
            timeout=LIST_TIMEOUT_SECONDS,
            env={},  # the agent's environment may hold keys
            check=True,
        ).stdout
    except (OSError, subprocess.SubprocessError):
        return {}
    pools = parse_pool_space(output.decode(errors="replace"))
    return {name: Space(*space) for name, space in pools.items()}


def datasets_without_quota(datasets: Mapping[str, Space]) -> list[str]:
    """Return the datasets that are not limited by a quota.

    These are the datasets that report the most free space, since a quota reduces that figure.
    """
    most_free = max(space.free for space in datasets.values())
    lowest_free = most_free - _tolerance(most_free, datasets)
    return [path for path, space in datasets.items() if space.free >= lowest_free]


def pool_size(datasets: Mapping[str, Space], listed: Space, earlier_free: int = 0) -> int:
    """Return the size of a ZFS pool in bytes: the used plus free space `listed` by `zfs list`.

    Return 0 if all `datasets` report less free space than the pool, which means that they all have
    quotas. `listed` can be a little older than `datasets`, and the pool may have filled up in
    between. To avoid mistaking that for a quota, the comparison also uses `earlier_free`, the most
    free space that a dataset reported at the previous listing.
    """
    most_free = max(earlier_free, *(space.free for space in datasets.values()))
    if most_free < listed.free - _tolerance(listed.free, datasets):
        return 0
    return listed.used + listed.free


def combine_datasets(datasets: Mapping[str, Space], size: int) -> Space:
    """Return the used and free space of a pool, computed from its datasets that have no quota.

    `size` is the size of the pool in bytes, or 0 if it is unknown.
    """
    free = min(space.free for space in datasets.values())
    visible = sum(space.used for space in datasets.values())
    return Space(max(visible, size - free), free)


def _tolerance(free: int, datasets: Mapping[str, Space]) -> float:
    used = sum(space.used for space in datasets.values())
    return max(FREE_TOLERANCE * free, USED_TOLERANCE * used)
