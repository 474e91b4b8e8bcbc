"""A run says when its start was slow because nodes tried addresses behind firewalls."""

import priomon_sim as sim
from priomon_results.overview.run import list_warnings

SHOPS = {"office": {"count": 1}, "shops": {"count": 29, "reaches": "office"}}


def run_fleet(groups=SHOPS, **settings):
    settings = {"duration": "30 s", "measure": {"every": "14.7 s"}, **settings}
    return sim.run(groups=groups, defaults="agent", quiet=True, **settings)


def test_summary_names_the_last_shop_and_suggests_a_seed():
    run = run_fleet()
    slow = run.summary["slow_start"]
    assert (slow["reachable"], slow["addresses"]) == (1, 29)
    assert any(
        f"{slow['node']} can reach only 1 of its 29" in line and "`start: seed`" in line
        for line in list_warnings(run._rows.run)
    )

    with_seed = run_fleet(start="seed")
    assert with_seed.summary["slow_start"] is None
    assert 3 * with_seed.summary["convergence_seconds"] < slow["seconds"]


def test_no_seed_is_suggested_if_no_node_could_be_one():
    apart = {
        "east": {"count": 1, "reaches": ["west", "a"]},
        "west": {"count": 1, "reaches": ["east", "b"]},
    }
    shops = {"a": {"count": 20, "reaches": "east"}, "b": {"count": 20, "reaches": "west"}}
    run = run_fleet(apart | shops, duration="15 s")
    (line,) = [line for line in list_warnings(run._rows.run) if "The start was slow" in line]
    assert "seed" not in line


def test_firewalls_are_not_blamed_if_a_node_reaches_most_addresses():
    groups = {"office": {"count": 6}, "shops": {"count": 2, "reaches": "office"}}
    cut = {"kind": "partition", "at": 0, "lasts": "20 s", "nodes": "1 of shops"}
    summary = run_fleet(groups, faults=[cut]).summary
    assert summary["convergence_seconds"] > 20
    assert summary["slow_start"] is None
