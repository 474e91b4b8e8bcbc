"""A node sends once its claim on the lease has settled."""

import pytest

from priomon_core.alerting.send_lease import SendLease
from priomon_core.config import SECOND
from priomon_core.state.messages import Claim, State
from tests.support.core_cluster import CoreCluster
from tests.support.watched_fleet import WatchedFleet, shops


@pytest.mark.parametrize(("has_rival", "may_send"), [(False, [True]), (True, [False, True])])
def test_winner_waits_for_the_receipt_of_a_rival_that_may_be_sending(has_rival, may_send) -> None:
    node = CoreCluster(1).members["n0"].node
    lease, leases = SendLease(node, "people"), node.stores.leases
    assert not lease.acquire(0, 0)
    (claim,) = leases.dump(0)
    assert not leases.merge(claim._replace(writer=claim.writer - has_rival), 0)
    assert [lease.acquire(0, (n + 1) * SECOND) for n in range(len(may_send))] == may_send


@pytest.mark.parametrize(("group", "seconds"), [("office", 1), ("leaf", 2)])
def test_only_a_metered_leaf_lets_its_claim_settle_for_longer(group, seconds) -> None:
    fleet = WatchedFleet(shops("20 MB"), seconds=60)
    lease, now = SendLease(fleet.driver.nodes[fleet.members(group)[0]], "people"), fleet.driver.now
    assert [lease.acquire(0, now + n * SECOND) for n in range(3)].index(True) == seconds


def test_rival_whose_claims_keep_arriving_late_delays_the_winner_only_once() -> None:
    node = CoreCluster(1).members["n0"].node
    lease, leases = SendLease(node, "people"), node.stores.leases
    answers = []
    for now in range(0, 3 * SECOND, SECOND):
        answers.append(lease.acquire(0, now))
        (claim,) = leases.dump(now)
        assert not leases.merge(claim._replace(writer=claim.writer - 1), now)
    assert answers == [False, False, True]


def time_claim(is_patchy, is_cut, holder=None):
    """Return after how many seconds n0 may send, while `is_cut` says which peers are away."""
    cluster = CoreCluster(3)
    cluster.run(10)
    member = cluster.members["n0"]
    node, key = member.node, cluster.members["n1"].identity.key
    if is_patchy:
        member.detection.membership.suspect(key, cluster.now - 5 * SECOND, "silent")
        member.detection.membership.apply_claim(Claim(key, State.ALIVE, 1), cluster.now)
    lease = SendLease(node, "people")
    if holder:
        SendLease(cluster.members[holder].node, "people").renew(cluster.now)
        cluster.until(lambda: lease.yield_to_holder(cluster.now), 2)
        cluster.until(lambda: not lease.yield_to_holder(cluster.now), 5)
    start = cluster.now
    cluster.cut = lambda *ends: any(is_cut(end, (cluster.now - start) / SECOND) for end in ends)
    while not lease.acquire(0, cluster.now, asks=True):
        awaited = lease.list_awaited(cluster.now)
        node.stores.replicator.ask(node.stores.incidents, ["receipt"], cluster.now, awaited)
        cluster._flush(member)
        cluster.run(1)
    return (cluster.now - start) // SECOND


@pytest.mark.parametrize(
    ("is_patchy", "is_cut", "holder", "seconds"),
    [
        (False, lambda name, at: True, None, 1),  # a clean line's silence means a crash
        (True, lambda name, at: False, None, 1),
        (True, lambda name, at: at < 0.5, None, 2),
        (True, lambda name, at: name == "n1", None, 1),  # n2 answers
        (True, lambda name, at: name == "n1" and at < 0.5, "n1", 2),  # only n1 knows what it sent
        (True, lambda name, at: name == "n2", "n2", 1),
        (True, lambda name, at: True, None, 3),  # as long as n1's suspicions are extended
    ],
)
def test_claim_waits_for_an_answer_only_on_a_patchy_line(is_patchy, is_cut, holder, seconds):
    assert time_claim(is_patchy, is_cut, holder) == seconds
