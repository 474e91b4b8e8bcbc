"""The series of this machine's containers. Those of other machines are not gossiped."""

from __future__ import annotations

from collections.abc import Iterator, Sequence

from priomon_monitor.health.containers import ContainerStatus
from priomon_node.web.prometheus.text_format import Family, gauge, optional_gauge


def container_families(containers: Sequence[ContainerStatus]) -> Iterator[Family]:
    """Yield the families priomon_container_*."""
    yield gauge(
        "priomon_container_state",
        "The state of a local container: running, restarting, paused, stopped or unknown.",
        (({"name": each.name, "state": each.state.value}, 1) for each in containers),
    )
    yield gauge(
        "priomon_container_cpu_ratio",
        "The share of this machine's CPU time that a container uses.",
        (
            ({"name": each.name}, each.cpu_percent / 100)
            for each in containers
            if each.cpu_percent is not None
        ),
    )
    yield optional_gauge(
        "priomon_container_memory_bytes",
        "The memory that a container on this machine uses, without the page cache.",
        (({"name": each.name}, each.memory_bytes) for each in containers),
    )
