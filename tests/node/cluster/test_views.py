"""The descriptions of machines: values, error intervals and ages."""

import json
import math
from collections.abc import Callable
from typing import Any

import pytest
from hypothesis import given
from hypothesis import strategies as st

from priomon_core import __version__
from priomon_core.config import SECOND
from priomon_core.metrics import ABSENT, BUILT_IN, CPU, NETWORK, Metric
from priomon_core.state.identity import Address, Identity
from priomon_node.cluster.readings import error_interval, finite_value
from priomon_node.cluster.views import describe_agent, describe_nodes, unready_reason

HOME = Address("10.0.0.1", 7946)
New = Callable[..., Any]


def test_nodes_are_listed_by_name_with_their_ages(still_agent: New) -> None:
    agent = still_agent()
    agent.add_node(Identity("z", 3, Address("fe00::1", 7)), 4, ((0, 10),))
    agent.now = SECOND
    agent.add_node(Identity("a", 2, HOME), 9, ((0, 10),))
    agent.now = 3 * SECOND
    a, me, z = describe_nodes(agent)
    assert a.pop("metrics").keys() == {"cpu"}
    assert a == {
        "filesystems": [],
        "status_dropped": 0,
        "metric_settings": {},
        "facts": None,
        "health": None,
        "busiest": None,
        "name": "a",
        "generation": 2,
        "address": "10.0.0.1:7946",
        "behind": None,
        "tags": {},
        "release": __version__,
        "version": 9,
        "age_seconds": pytest.approx(2.001),
        "state": None,
        "state_seconds": None,
        "self": False,
    }
    assert (me["name"], me["self"], me["version"], me["age_seconds"]) == ("me", True, 0, None)
    assert (z["address"], z["age_seconds"]) == ("[fe00::1]:7", pytest.approx(3.001))


def test_node_without_updates_is_not_listed(still_agent: New) -> None:
    agent = still_agent()
    assert agent.replica.slot(agent.identity.key ^ 1) is not None
    assert [node["name"] for node in describe_nodes(agent)] == ["me"]


def test_node_has_only_its_published_metrics(still_agent: New) -> None:
    agent = still_agent()
    agent.add_node(Identity("a", 1, HOME), 1, ((0, 100), (2, 0)))
    agent.now = 5 * SECOND
    (a,) = describe_nodes(agent, "a")
    assert set(a["metrics"]) == {"cpu", "network"}
    cpu = a["metrics"]["cpu"]
    assert cpu == {
        "value": 50.0,
        "unit": "%",
        "bound": 5.0,
        "scale": "linear",
        "floor": None,
        "low": 45.0,
        "high": 55.0,
        "age_seconds": a["age_seconds"],
        "missing_seconds": None,
    }
    network = a["metrics"]["network"]  # idle, or nearly so: at most the floor
    assert (network["value"], network["low"], network["high"]) == (
        0.0,
        0.0,
        pytest.approx(20_000.0),
    )
    assert describe_nodes(agent, "nobody") == []
    assert [node["name"] for node in describe_nodes(agent)] == ["a", "me"]


def test_missing_metric_has_no_value(still_agent: New) -> None:
    agent = still_agent()
    agent.replica.publish(((0, 100), (1, 100)), 0)
    agent.replica.publish(((0, ABSENT + 5),), 6 * SECOND)
    agent.now = 10 * SECOND
    (me,) = describe_nodes(agent, "me")
    cpu, memory = me["metrics"]["cpu"], me["metrics"]["memory"]
    assert [cpu[field] for field in ("value", "low", "high", "age_seconds", "missing_seconds")] == [
        None,
        None,
        None,
        4.0,
        9.0,
    ]
    assert (memory["value"], memory["age_seconds"], memory["missing_seconds"]) == (20.0, 10.0, None)


def test_two_nodes_with_the_same_name_are_both_listed(still_agent: New) -> None:
    agent = still_agent()
    agent.add_node(Identity("me", 9, Address("10.9.9.9", 1)), 1, ((0, 1),))
    assert [(n["generation"], n["address"], n["self"]) for n in describe_nodes(agent, "me")] == [
        (5, "10.0.0.1:7946", True),
        (9, "10.9.9.9:1", False),
    ]


@given(
    st.sampled_from(
        [
            *BUILT_IN,
            Metric("t", "K", 0.3, signed=True),
            Metric("u", "B", 1.5, scale="log", floor=3.0),
        ]
    ),
    st.floats(-1e9, 1e9),
    st.floats(-0.99, 0.99),
)
def test_error_interval_contains_the_true_value(metric: Metric, held: float, error: float) -> None:
    held = held if metric.signed else abs(held)
    level = metric.level(held)
    position = level / 10 + error
    true = (
        position * metric.bound
        if metric.scale == "linear"
        else metric.floor * metric.bound**position
    )
    if not metric.signed:
        true = max(true, 0.0)
    if metric.unit == "%" and finite_value(metric, level) <= 100:
        true = min(true, 100.0)
    ends = error_interval(metric, level)
    assert ends is not None
    assert ends[0] <= true <= ends[1]
    assert ends[0] <= finite_value(metric, level) <= ends[1]
    assert metric.signed or ends[0] >= 0


def test_log_scale_error_interval_starts_at_zero_for_values_below_the_floor() -> None:
    assert error_interval(NETWORK, 9) == (0.0, pytest.approx(NETWORK.value(19)))
    assert error_interval(NETWORK, 10) == (
        pytest.approx(10_000.0),
        pytest.approx(40_000.0),
    )


def test_error_interval_of_a_percentage_ends_at_100_unless_the_value_is_higher() -> None:
    assert error_interval(CPU, CPU.level(97)) == (92, 100)
    assert error_interval(CPU, CPU.level(101)) == (96, 106)


def test_metric_with_the_schedule_filter_has_no_error_interval() -> None:
    assert error_interval(Metric("m", "", 1.0, filter="schedule"), 3) is None


@pytest.mark.parametrize(
    "metric", [CPU, NETWORK, Metric("wide", "", 1e300), Metric("log", "", 1e300, scale="log")]
)
def test_largest_quantized_value_is_finite_in_json(still_agent: New, metric: Metric) -> None:
    agent = still_agent((metric,))
    agent.add_node(Identity("a", 1, HOME), 1, ((0, metric.largest_level),))
    (a,) = describe_nodes(agent, "a")
    shown = a["metrics"][metric.name]
    assert all(math.isfinite(shown[end]) for end in ("low", "value", "high"))
    assert shown["low"] <= shown["value"] <= shown["high"]
    assert json.loads(json.dumps(a, allow_nan=False)) == a


def test_describe_agent_reports_status_and_agent_is_ready_after_its_first_sample(
    still_agent: New,
) -> None:
    agent = still_agent()
    agent.now = 12 * SECOND
    agent.key_usage = {"1c6823d3": 3 * SECOND, "4caff550": None}
    assert describe_agent(agent) == {
        "name": "me",
        "generation": 5,
        "address": "10.0.0.1:7946",
        "behind": None,
        "namesake": None,
        "cluster": "test",
        "version": __version__,
        "uptime_seconds": 12.0,
        "period_seconds": 1.0,
        "blocked": [],
        "relays": [],
        "nodes": 1,
        "peers": 2,
        "unresolved_seeds": [],
        "unready": "no local sample yet",
        "problems": [],
        "keys": [
            {"id": "1c6823d3", "opened_seconds": 3.0},
            {"id": "4caff550", "opened_seconds": None},
        ],
        "counters": {"datagrams_sent": 3, "dropped_forged": 1, "dropped_unknown_key": 2},
    }
    agent.replica.publish(((0, 1),), 0)
    assert unready_reason(agent) is None
