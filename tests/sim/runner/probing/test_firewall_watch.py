"""A run says when many nodes believe in a firewall that its scenario does not have."""

import pytest

import priomon_sim as sim
from priomon_results.measure.caveats import IMAGINED_FIREWALLS
from priomon_results.overview.run import list_warnings
from priomon_sim.network.identities import node_identities

NAMES = [identity.name for identity in node_identities(8)]  # by number


def run_with_assumptions(assumptions, **settings):
    """Plant a closed peer for a moment around each (second, node, peer) of `assumptions`."""

    def plant(env, cluster):
        for second in range(1, 8):
            yield env.timeout(second - 1e-6 - env.now)
            reaches = [node.detection.reach for node in cluster._driver.nodes]
            for at, node, peer in assumptions:
                if at == second:
                    reaches[node].closed[peer] = None
            yield env.timeout(2e-6)
            for reach in reaches:
                reach.closed.clear()

    return sim.run(nodes=8, duration=8, defaults="agent", processes=[plant], quiet=True, **settings)


THREE_AT_ONCE = [(2, 4, 7), (5, 0, 7), (5, 1, 7), (5, 2, 7), (6, 1, 7)]


def test_many_mistaken_nodes_at_once_give_a_warning():
    run = run_with_assumptions(THREE_AT_ONCE)
    assert list_warnings(run._rows.run)[0].startswith(
        "4 of 8 nodes believed in a firewall that the scenario does not have, up to 3 at once, "
        f"such as {NAMES[1]} towards {NAMES[7]} at 5 s."
    )


def test_rare_mistakes_are_counted_without_a_warning():
    summary = run_with_assumptions([(second, second, 0) for second in range(1, 7)]).summary
    assert summary["imagined_firewalls"]["nodes"] == 6
    assert not IMAGINED_FIREWALLS.applies(summary)


@pytest.mark.parametrize(
    "settings",
    [
        {"faults": [{"kind": "partition", "at": 0, "nodes": NAMES[7:]}]},
        {"faults": [{"kind": "partition", "at": 1, "lasts": 0.5, "nodes": NAMES[7:]}]},
        {
            "faults": [
                {
                    "kind": "degrade",
                    "at": 1,
                    "lasts": 3,
                    "nodes": NAMES[7:],
                    "conditions": {"loss": "100%"},
                }
            ]
        },
    ],
    ids=["partition", "healed partition", "outage"],
)
def test_a_firewall_that_the_scenario_explains_is_not_imagined(settings):
    assert run_with_assumptions(THREE_AT_ONCE, **settings).summary["imagined_firewalls"] is None


def test_real_firewalls_are_not_imagined():
    believers = []

    def count(env, cluster):
        yield env.timeout(29)
        believers.extend(node for node in cluster._driver.nodes if node.detection.reach.closed)

    groups = {"hub": {"count": 2}, "shop": {"count": 5, "reaches": "hub"}}
    run = sim.run(groups=groups, duration=30, defaults="agent", processes=[count], quiet=True)
    assert len(believers) >= 3
    assert run.summary["imagined_firewalls"] is None
