"""When a node takes a new identity, and how long it waits for a machine with its name."""

from dataclasses import replace

import pytest

from priomon_core.config import SECOND
from priomon_core.state.identity import Address
from priomon_core.state.messages import Claim, Correction, State
from tests.support.core_cluster import CoreCluster
from tests.support.lone_node import introduce

ELSEWHERE = Address("10.0.9.9", 7946)


@pytest.fixture
def node():
    return CoreCluster(1).members["n0"]


def test_node_that_keeps_moving_renews_three_times_and_then_every_45_seconds(node):
    renewed = []
    for second in range(100):
        node.renewal.set_address(Address("10.0.1.1", 1000 + second))
        if node.renewal.renew(second * SECOND):
            renewed.append(second)
        assert node.renewal.is_rate_limited is (second not in renewed)
        assert node.renewal.address.port == 1000 + second
    assert renewed == [0, 1, 2, 45, 90]
    assert (node.identity.generation, node.identity.address.port) == (6, 1090)


def test_new_description_starts_a_generation_that_publishes_all_metrics_twice(node):
    node.renewal.set_description(node.identity.about + "\nt\trole\tdb", 0)
    assert (node.identity.name, node.identity.tags) == ("n0", {"role": "db"})
    published = []
    for second in range(12):
        assert node.renewal.renew(second * SECOND) is None
        before = node.replica.versions[node.replica.own]
        node.node.sample([1.0] * 4, second * SECOND)
        published += [second] * (node.replica.versions[node.replica.own] > before)
    assert published == [0, 10]


def add_namesake(node):
    return introduce(node.replica, replace(node.identity, generation=9, address=ELSEWHERE))


def test_node_keeps_its_name_if_a_namesake_does_not_answer_for_20_seconds(node):
    add_namesake(node)
    assert [node.renewal.renew(second * SECOND) for second in (1, 21)] == [None, None]
    assert [peer for peer, _ in node.node.outbox] == [ELSEWHERE] * 2
    assert "newer generation" in node.renewal.renew(21 * SECOND + 1)
    assert (node.identity.name, node.identity.generation) == ("n0", 10)


@pytest.mark.parametrize(("state", "seconds"), [(State.LEFT, 45), (State.DEAD, 0)])
def test_name_is_taken_back_at_once_from_a_dead_machine_but_not_from_a_restarting_one(
    node, state, seconds
):
    key = add_namesake(node)
    node.detection.note_sender(key, 0)
    assert node.renewal.renew(0) == "another node has its name"
    assert node.renewal.namesake.address == ELSEWHERE
    node.node.sample([1.0] * 4, 0)
    node.detection.membership.apply_claim(Claim(key, state, 1), 100 * SECOND)
    waited = next(s for s in range(60) if node.renewal.renew((100 + s) * SECOND))
    assert (waited, node.identity.name, node.renewal.namesake) == (seconds, "n0", None)


def test_doubtful_identity_is_checked_five_times_three_seconds_apart(node):
    key = introduce(node.replica, replace(node.identity, name="n1", address=ELSEWHERE))
    checked = []
    for second in range(30):
        node.replica.doubt(key)
        node.renewal.send_corrections(key, ELSEWHERE, second * SECOND)
        checked += [second for _, sent in node.node.outbox if isinstance(sent, Correction)]
        node.node.outbox.clear()
    assert checked == [0, 3, 6, 9, 12]


def test_icmp_error_makes_a_peer_a_suspect_and_helpers_hear_of_it():
    cluster = CoreCluster(3)
    cluster.run(10)
    node, target, helper = cluster.members.values()
    node.node.returned(target.identity.address, cluster.now)
    assert cluster.state("n0", "n1") == State.SUSPECT
    ((peer, request),) = node.node.outbox
    assert peer == helper.identity.address
    assert [claim.key for claim in request.claims] == [target.identity.key]
