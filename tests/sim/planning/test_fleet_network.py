"""A scenario's groups become the links, budgets, routers and workloads that their keys describe."""

from __future__ import annotations

from itertools import permutations
from pathlib import Path
from random import Random
from typing import Any

import numpy as np
import pytest

import priomon_sim as sim
from priomon_sim.faults.actions import change_links
from priomon_sim.network.rng import delay_quantile
from priomon_sim.runner.building.events import fault_rows
from priomon_sim.runner.building.replicas import ClusterPlan, plan_cluster
from tests.support import bare

MS = 1_000_000
OFFICE_AND_SHOPS = {"office": {"count": 2}, "shops": {"count": 4, "reaches": "office"}}


def plan_fleet(groups: dict[str, Any], **settings: Any) -> ClusterPlan:
    return plan_cluster(bare.load(groups=groups, duration="10 s", **settings))


def draw_group(random: Random) -> dict[str, Any]:
    return {
        "count": random.randint(1, 3),
        "latency": random.choice([0, 0.015, 0.08]),
        "loss": random.choice([0, 0.03, 0.5]),
        "line": random.choice(["each", "shared"]),
        "reaches": random.sample("abc", random.randint(1, 3)),
    }


@pytest.mark.parametrize("seed", range(12))
def test_each_path_has_the_lines_and_firewalls_of_both_ends(seed: int) -> None:
    random = Random(seed)
    groups = {name: draw_group(random) for name in "abc"}
    topology = {"kind": "complete", "allow_disconnected": True}
    settings = {"topology": topology, "network": {"loss": "10%"}} | bare.UNCHECKED
    plan = plan_fleet(groups, seed=seed, **settings)
    links = plan.create_links()

    for pair in permutations(range(len(plan.names)), 2):
        a, b = (plan.names[node][0] for node in pair)
        is_local = a == b and groups[a]["line"] == "shared"
        lines = [] if is_local else [groups[a], groups[b]]
        is_open = is_local or (a in groups[b]["reaches"] and b in groups[a]["reaches"])
        delay = MS + round(sum(line["latency"] for line in lines) * 1e9)
        arrivals = {at for _ in range(60) for at in links.arrivals(*pair, 100, 0)}

        assert arrivals == ({delay} if is_open else set())
        assert plan.network.allows(*pair) == links.can_connect(*pair) == is_open
        survival = 0.9 * np.prod([1 - line["loss"] for line in lines])
        assert links.routes.link_model(*pair).loss.usual == pytest.approx(1 - survival)
    assert not plan.network.overrides, "nothing is stored by pair"


@pytest.mark.parametrize(
    "latency",
    [
        {"kind": "uniform", "low": "10 ms", "high": "100 ms"},
        {"kind": "normal", "mean": "10 ms", "deviation": "20 ms", "minimum": "2 ms"},
        {"kind": "empirical"},
    ],
)
def test_latency_shifts_every_quantile(latency: dict[str, Any], tmp_path: Path) -> None:
    if latency["kind"] == "empirical":
        latency = latency | {"file": tmp_path / "delays.csv"}
        latency["file"].write_text("latency_ms\n1\n5\n30\n")
    groups = {"far": {"count": 4, "latency": "40 ms"}}
    plan = plan_fleet(groups, network={"latency": latency}, topology="ring")

    for share in (0.01, 0.5, 0.99):
        shifted = delay_quantile(plan.network.model((0, 1)).latency, share)
        assert shifted - delay_quantile(plan.network.default.latency, share) == pytest.approx(
            80 * MS, abs=1
        )


def test_the_fast_path_treats_each_datagram_as_the_general_one_does() -> None:
    groups = {"near": {"count": 2}, "far": {"count": 2, "latency": "40 ms", "loss": "30%"}}
    latency = {"kind": "uniform", "low": "1 ms", "high": "9 ms"}
    plan = plan_fleet(groups, network={"latency": latency})
    fast, general = plan.create_links(), plan.create_links()
    general.cut(1, set(), set())

    assert (fast.is_direct, general.is_direct) == (True, False)
    for pair in [*permutations(range(4), 2)] * 10:
        assert fast.arrivals(*pair, 2000, 0) == general.arrivals(*pair, 2000, 0)


def test_members_get_their_bandwidth_budget_and_router() -> None:
    groups = {
        "office": {"count": 1, "bandwidth": "none"},
        "shops": {"count": 2, "bandwidth": "256 kbit/s", "nat": "each", "data": "2 GB/month"},
        "home": {"count": 2, "upload": "64 kbit/s", "nat": "shared"},
    }
    plan = plan_fleet(groups, network={"bandwidth": "1 Mbit/s"})
    links, index = plan.create_links(), plan.names.index

    def describe(node: int) -> tuple[int | None, ...]:
        up, down = (links.routes.line_model(line).bandwidth for line in (node, ~node))
        return up, down, plan.budgets[node]

    assert describe(index("office-0")) == (None, None, 0)
    assert describe(index("shops-1")) == (256_000, 256_000, 2 * 10**9)
    assert describe(index("home-1")) == (64_000, 1_000_000, 0)
    assert links.can_connect(index("home-0"), index("home-1"))
    assert links.can_connect(index("shops-0"), index("office-0"))
    assert not links.can_connect(index("shops-0"), index("shops-1"))
    assert not links.can_connect(index("office-0"), index("home-0"))


def test_no_fault_or_rule_opens_a_firewall() -> None:
    faults = [
        {"kind": "partition", "at": 1, "lasts": 1, "nodes": "shops-0"},
        {"kind": "degrade", "at": 1, "nodes": "shops", "conditions": {"loss": 0}},
    ]
    rules = [{"from": "shops", "to": "*", "latency": "7 ms", "loss": 0}]
    plan = plan_fleet(OFFICE_AND_SHOPS, faults=faults, network={"links": rules})
    links, (shop, other, *_) = plan.create_links(), plan.groups["shops"]
    for _, action in plan.timeline.actions:
        change_links(links, action)

    assert links.arrivals(shop, other, 100, 0) == ()
    assert links.arrivals(shop, plan.groups["office"][0], 100, 0) == (7 * MS,)


def test_a_firewall_excuses_no_false_death() -> None:
    run = sim.run(
        groups={"a": {"count": 2, "reaches": "a"}, "b": {"count": 2}},
        topology={"kind": "complete", "allow_disconnected": True},
        duration="30 s",
        defaults="agent",
        start="known",
    )
    assert run.summary["detection"]["false_deaths"]["healthy"] > 0


@pytest.fixture
def trace(tmp_path: Path) -> dict[str, Any]:
    machines = ["shops-2", *"vwxyz"]
    rows = [
        f"{name},{time},{10 * number + time},50,1000,50"
        for number, name in enumerate(machines)
        for time in range(20)
    ]
    (tmp_path / "t.csv").write_text("\n".join(["node,time_s,cpu,memory,network,storage", *rows]))
    return {"kind": "trace", "path": tmp_path / "t.csv"}


def list_values(plan: ClusterPlan) -> dict[str, Any]:
    assert plan.series
    assert plan.phases
    return {name: (plan.series[i].tobytes(), plan.phases[i]) for i, name in enumerate(plan.names)}


@pytest.mark.parametrize("is_recorded", [False, True])
def test_members_keep_values_and_faults_when_the_seed_deals_anew(
    is_recorded: bool, trace: dict[str, Any]
) -> None:
    settings = {
        "workload": trace if is_recorded else "synthetic",
        "workload_seed": 5,
        "fault_seed": 5,
        "faults": [
            {"kind": "crash", "at": 1, "nodes": "2 of shops"},
            {"kind": "churn", "steady": False, "at": 2, "lifetime": "4 s", "down": "1 s"},
        ],
    }
    first, second = (plan_fleet(OFFICE_AND_SHOPS, seed=seed, **settings) for seed in (1, 2))

    assert first.groups != second.groups
    assert list_values(first) == list_values(second)
    assert len({values for values, _ in list_values(first).values()}) == 6
    faults = [fault_rows(plan.timeline.actions, plan.names) for plan in (first, second)]
    assert faults[0] == faults[1]


def test_a_group_has_its_own_workload_whatever_the_size_of_others(trace: dict[str, Any]) -> None:
    others = {"shops": {"count": 3, "workload": trace}, "cloud": {"count": 2}}
    small, large = (
        plan_fleet({"office": {"count": count}} | others, workload="none") for count in (1, 5)
    )

    assert list_values(small).items() < list_values(large).items()
    assert large.series
    assert large.series[large.names.index("shops-2")][:3, 0].tolist() == [0, 1, 2]


METERED = {"count": 2, "data": "2 GB/month"}
BEHIND_GATEWAY = {"count": 3, "reaches": ["gateway", "wired"]}


@pytest.mark.parametrize(
    ("site", "wired", "is_noted"),
    [
        (BEHIND_GATEWAY, 0, True),
        (BEHIND_GATEWAY | METERED, 0, True),
        (BEHIND_GATEWAY, 1, False),
        (METERED | {"reaches": "office"}, 0, False),
    ],
)
def test_a_gateway_with_a_budget_is_noted_if_it_is_the_only_way(site, wired, is_noted) -> None:
    groups = {"office": {"count": 3}, "gateway": METERED, "wired": {"count": wired}, "site": site}
    notes = [note for note in plan_fleet(groups).notes if "budget" in note]

    assert len(notes) == is_noted
    assert all("gateway has a data budget, but is the only way to site," in each for each in notes)


def test_a_budget_is_noted_on_the_only_machines_that_are_not_behind_nat() -> None:
    plan = plan_fleet({"cloud": METERED, "homes": {"count": 3, "nat": "each"}})

    assert any("cloud has a data budget, but is the only way to homes" in n for n in plan.notes)


def test_an_empty_group_selects_nothing_with_a_note() -> None:
    faults = [{"kind": kind, "at": 1, "nodes": "1 of cloud"} for kind in ("crash", "partition")]
    plan = plan_fleet(OFFICE_AND_SHOPS | {"cloud": {"count": 0}}, faults=faults)

    assert not plan.timeline.actions
    assert "the group cloud has no members, so its name selects no node" in plan.notes
