"""How a replica ranks nodes by their data budgets, and what it notes about each update."""

import pytest

from priomon_core.metrics import Metric
from priomon_core.state.replica import AgentReplica
from tests.support.lone_node import identity_of, introduce, replica_with_peers

SMALL, MEDIUM, LARGE = 10**7, 10**8, 10**9


@pytest.mark.parametrize(
    ("own", "others", "spared"),
    [
        (0, [0, 0], []),
        (0, [0, LARGE, SMALL], [LARGE, SMALL]),
        (MEDIUM, [0, LARGE, SMALL], [LARGE, SMALL]),
        (MEDIUM, [LARGE, MEDIUM, SMALL], [SMALL]),
    ],
)
def test_work_and_the_root_go_to_the_nodes_with_the_largest_budgets(own, others, spared):
    replica, _ = replica_with_peers(0, budget=own)
    budgets = {introduce(replica, identity_of(n, budget=b)): b for n, b in enumerate(others, 1)}
    assert [budget for key, budget in budgets.items() if replica.is_spared(key)] == spared
    assert [budgets[key] for key in sorted(budgets, key=replica.rank)] == others
    assert [replica.pace(key) > 0 for key in budgets] == [budget > 0 for budget in others]
    assert replica.rank(replica.key + 1) == replica.rank(replica.key) + 1  # an unknown node


def test_replica_notes_the_version_in_which_a_value_crossed_its_alarm_and_tells_the_recorder():
    metrics = [Metric("queue", "jobs", 1.0, alarm=5.0)]
    replica, recorded, crossed = AgentReplica(identity_of(0, metrics), metrics), [], []
    replica.latest.recorder = lambda slot, changes, at: recorded.append((changes, at))
    for now, level in enumerate([10, 60, 70, 20]):  # in tenths of the bound
        replica.publish([(0, level)], now)
        crossed.append((replica.latest.has_crossed, replica.latest.crossed[replica.own]))
    assert crossed == [(False, 0), (True, 2), (True, 2), (True, 4)]
    assert recorded[-1] == ([(0, 20)], 3)
