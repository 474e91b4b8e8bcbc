"""The names of incidents, and the turns in which nodes act on them."""

from types import SimpleNamespace

import pytest

from priomon_core.alerting.incidents import Incident, Subject, rule_of
from priomon_core.cluster.live_nodes import is_missed, rank_of, turn_delay
from priomon_core.config import SECOND
from priomon_core.state.messages import State
from tests.support.core_cluster import CoreCluster
from tests.support.lone_node import identity_of, introduce, replica_with_peers


@pytest.mark.parametrize(
    ("subject", "key", "is_cluster_wide", "has_source"),
    [
        (Subject("db"), "rule db", False, False),
        (Subject(""), "rule", False, False),
        (Subject.part("db", "filesystem", "/ :%20"), "rule:filesystem:/%20:%2520 db", False, False),
        (Subject.part("db", "unit", "x" * 80), f"rule:unit:{'x' * 80} db", False, True),
        (Subject.of_cluster("check", "shop"), "rule:check:shop", True, True),
    ],
)
def test_key_names_the_rule_and_the_subject(subject, key, is_cluster_wide, has_source):
    assert Incident("rule", subject).key == key
    assert (Incident.parse(key), rule_of(key)) == (("rule", subject), "rule")
    assert (subject.is_cluster_wide, subject.has_source) == (is_cluster_wide, has_source)


@pytest.mark.parametrize(
    ("name", "start"),
    [("x" * 80, "x" * 71), ("é" * 40, "é" * 35), (" " * 27, " " * 23), ("a\udcff", "a??")],
)
def test_names_that_do_not_fit_a_key_are_shortened_and_stay_distinct(name, start):
    first, second = (Subject.part("db", "unit", name + end).name for end in "\0\1")
    assert first != second
    assert first.partition("~")[0] == start


def test_turns_double_in_size_and_a_node_in_doubt_lets_its_peers_go_first():
    cluster = CoreCluster(3)
    cluster.until(cluster.well, 60)
    node = cluster.members["n0"].node
    assert [turn_delay(node, rank) / SECOND for rank in range(9)] == [0, 2, 4, 4, 6, 6, 6, 6, 8]
    for seconds in (2, 4, 4):
        node.detection.awareness.worsen()
        assert turn_delay(node, 0) == seconds * SECOND


@pytest.mark.parametrize(("budget", "rank", "steps"), [(0, 0, 1), (10**9, 2, 7)])
def test_node_with_a_budget_comes_last_however_much_the_servers_doubt(budget, rank, steps):
    replica, _ = replica_with_peers(1 + bool(budget), budget=budget)
    if not budget:  # make this node the first of the two servers
        rank = int(any(key < replica.key for key in replica.values.keys if key))
    for number in range(10, 20):
        introduce(replica, identity_of(number, budget=10**7))
    membership = SimpleNamespace(has_suspected_or_departed=False)
    detection = SimpleNamespace(awareness=SimpleNamespace(score=5), membership=membership)
    node = SimpleNamespace(replica=replica, detection=detection)
    assert rank_of(node) == rank
    assert turn_delay(node, 0) == steps * 2 * SECOND


def test_suspect_is_shown_as_a_problem_after_five_seconds():
    def missed(now):
        return [state for state in State if is_missed(state, SECOND, SECOND + now)]

    assert missed(5 * SECOND - 1) == [State.DEAD, State.LEFT]
    assert missed(5 * SECOND) == [State.SUSPECT, State.DEAD, State.LEFT]
