"""The series of every live node's facts and health.

Their names do not start with priomon_node_, where they could collide with custom metrics.
"""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Sequence

from priomon_core.cluster.acceptances import is_accepted
from priomon_core.shared.facts import Facts, read_facts
from priomon_core.shared.health import State, read_counts, read_health
from priomon_node.agent import Agent
from priomon_node.web.prometheus.text_format import Family, Series, gauge, optional_gauge

INFO_FIELDS = ("os", "kernel", "architecture", "container", "processor")
# Maps each numeric fact to its metric name and help text.
FACT_FAMILIES = {
    "cores": ("priomon_facts_cores", "The number of CPU cores of a node."),
    "memory_bytes": ("priomon_facts_memory_bytes", "The total memory of a node."),
    "boot_unix_seconds": (
        "priomon_facts_boot_time_seconds",
        "The Unix time at which a node's machine booted.",
    ),
    "reboot_pending": (
        "priomon_facts_reboot_pending",
        "Whether a node's machine needs a reboot to finish an update.",
    ),
}


def fact_families(agent: Agent, names: Iterable[str]) -> Iterator[Family]:
    """Yield the families priomon_facts_* for the nodes with these names."""
    known = {name: facts for name in names if (facts := read_facts(agent.node.stores.status, name))}

    yield gauge(
        "priomon_facts_info",
        "The operating system, kernel and processor of a node.",
        (({"node": name} | _info_labels(facts), 1) for name, facts in known.items()),
    )
    for field, (family, help_text) in FACT_FAMILIES.items():
        series = (({"node": name}, getattr(facts, field)) for name, facts in known.items())
        yield optional_gauge(family, help_text, series)


def _info_labels(facts: Facts) -> dict[str, str]:
    return {field: getattr(facts, field) or "" for field in INFO_FIELDS}


def health_families(agent: Agent, names: Sequence[str]) -> Iterator[Family]:
    """Yield the families priomon_health_* for the nodes with these names."""
    yield gauge(
        "priomon_health_items",
        "Containers, units, arrays and disks of a node, by state: ok, warning, failing or unknown.",
        _count_series(agent, names),
    )
    help_text = "A container, unit, array or disk that is not ok."
    yield Family("priomon_health_problem", "gauge", help_text, _problem_series(agent, names))


def _count_series(agent: Agent, names: Iterable[str]) -> Iterator[Series]:
    for name in names:
        for kind, by_state in (read_counts(agent.node.stores.status, name) or {}).items():
            for state in State:
                yield {"node": name, "kind": kind, "state": state.value}, getattr(by_state, state)


def _problem_series(agent: Agent, names: Iterable[str]) -> Iterator[Series]:
    stores = agent.node.stores
    now = agent.now_ns()
    for name in names:
        health = read_health(stores.status, name)
        for item in () if health is None else health.problems:
            labels = {"node": name, "kind": item.kind, "name": item.name, "state": item.state.value}
            labels["accepted"] = str(is_accepted(stores.config, name, item, now)).lower()
            labels["preexisting"] = str(item.preexisting).lower()
            yield labels, 1
