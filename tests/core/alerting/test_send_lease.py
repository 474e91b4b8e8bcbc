"""A node sends once its claim on the lease has settled."""

import pytest

from priomon_core.alerting.send_lease import SendLease
from priomon_core.config import SECOND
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
