"""Picking a machine from the overview."""

from __future__ import annotations

from typing import Any

import pytest

import priomon
from priomon_core.metrics import BUILT_IN, LOAD, TEMPERATURE
from priomon_core.state.description import THIS_RELEASE, format_description
from priomon_core.state.identity import Address, Identity
from priomon_node.client.nodes import choose_node
from tests.node.client.test_nodes import agent as agent
from tests.support.agent_server import Service
from tests.support.overview import build_overview

DATABASE = {"role": "db", "rack": "3"}


def picked(agent: Any, *conditions: str, by: str = "cpu", name: str = "*") -> set[str]:
    """Return all machines that `choose_node` picks in 100 tries."""
    return {
        choose_node(build_overview(agent, ()), conditions, by, name)["name"] for _ in range(100)
    }


def test_pick_filters_by_tags(agent: Any) -> None:
    for name, tags in {"db-1": DATABASE, "db-2": DATABASE | {"rack": "4"}}.items():
        agent.add_node(
            Identity(name, 1, Address("fd00::7", 7946), format_description(BUILT_IN, tags)),
            1,
            ((0, 100),),
        )
    assert picked(agent, "role=db") == {"db-1", "db-2"}
    assert picked(agent, "role=db", "rack = 3", "cpu < 80") == {"db-1"}
    with Service(agent, None).running() as service:
        assert priomon.pick("rack=3", url=service.url).tags == DATABASE


def test_pick_chooses_randomly_within_the_error_bound(agent: Any) -> None:
    assert picked(agent) == {"idle-1", "idle-2"}
    assert picked(agent, by="gpu_free") == {"busy-1"}
    assert picked(agent, name="busy-*") == {"busy-1"}
    assert picked(agent, "gpu_free > 25 GB", "gpu_free <= 30 GB") == {"idle-1"}


@pytest.mark.parametrize(
    ("question", "expected"),
    [
        ({"name": "web-*"}, "no live machine has a name like web-*"),
        (
            {"conditions": ["cpu < 60", "gpu_free > 1 TB"]},
            "no live machine has cpu < 60 and gpu_free > 1 TB",
        ),
        ({"by": "memory"}, "no matching machine measures memory"),
        (
            {"by": "load"},
            "there is no metric 'load'; this cluster has cpu, memory, network, storage, gpu_free",
        ),
        (
            {"conditions": ["cpu = 60"]},
            "condition 'cpu = 60': expected something like 'memory < 80' or 'role=db'",
        ),
        ({"conditions": ["cpu < 2 GB"]}, "condition 'cpu < 2 GB': cpu is measured in %, not in GB"),
    ],
)
def test_pick_errors_explain_the_cause(agent: Any, question: dict[str, Any], expected: str) -> None:
    with pytest.raises(priomon.PriomonError) as caught:
        choose_node(
            build_overview(agent, ()),
            **({"conditions": [], "by": "cpu", "pattern": question.pop("name", "*")} | question),
        )
    assert str(caught.value) == expected


@pytest.mark.parametrize("version", ["0.4.0", "0.5.0", THIS_RELEASE.version])
@pytest.mark.parametrize(
    ("metric", "values"),
    [(TEMPERATURE, (45, 50, 50.5, 69)), (LOAD, (0.1, 0.7, 0.8, 3.5)), (LOAD, (2, 3, 3.2, 7))],
)
def test_low_priority_values_tie_only_within_one_bound(agent, version, metric, values):
    about = format_description([metric], release=THIS_RELEASE._replace(version=version))
    for number, value in enumerate(values):
        identity = Identity(f"m{number}", 1, Address("fd00::7", 7946), about)
        agent.add_node(identity, 1, ((0, metric.level(value)),))
    assert picked(agent, by=metric.name) == {"m0", "m1"}
