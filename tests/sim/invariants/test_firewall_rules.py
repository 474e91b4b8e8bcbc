"""The fuzzer's scenarios with firewalls, and the checker that excuses no verdict in them."""

import pytest

import priomon_sim as sim
from priomon_core.failure.reach import Reach
from priomon_sim.invariants.check import check_scenario
from priomon_sim.invariants.fuzz import firewall_scenario
from tests.support.bare import parse_scenario


@pytest.mark.parametrize("seed", range(4))
def test_random_firewalls_violate_no_invariant(seed):
    result = check_scenario(parse_scenario(firewall_scenario(seed)))
    assert result.finding is None
    assert result.converged_after is not None


def check_chain(**settings):
    zones = {
        f"zone{i}": {"count": 1, "reaches": [f"zone{j}" for j in (i - 1, i + 1) if 0 <= j < 6]}
        for i in range(6)
    }
    return check_scenario(sim.load(groups=zones, defaults="agent", duration=600, **settings))


def test_death_behind_a_firewall_is_reported(monkeypatch):
    # With this start, the nodes probe peers that they have never reached.
    assert check_chain(start="known").finding is None
    monkeypatch.setattr(Reach, "note_indirect", lambda *_: None)
    assert check_chain(start="known").finding.checker == "BlockedIsNotDead"


def test_crash_that_splits_the_cluster_excuses_the_verdicts():
    assert check_chain(faults=[{"kind": "crash", "at": 40, "nodes": "zone3"}]).finding is None
