"""Which peers a node gossips with, and when it frees the slots of unknown origins."""

import pytest

from priomon_core.config import SECOND
from priomon_core.failure.liveness import TIDY_PERIODS
from priomon_core.state.identity import Address, Identity
from priomon_core.state.nat_addresses import nat_address
from tests.support.core_cluster import CoreCluster
from tests.support.datagrams import introduce

SEED = Address("10.0.0.9", 7946)  # an address whose node is not known yet
NEAR, OTHER = (Identity(f"n{i}", 1, Address(f"10.0.0.{i + 1}", 7946)) for i in (1, 2))
BEHIND_NAT = Identity("n3", 1, nat_address("203.0.113.7", Address("192.168.1.1", 7946)))


@pytest.fixture
def member():
    return CoreCluster(1).members["n0"]


@pytest.mark.parametrize(
    ("known", "dead", "partners"),
    [
        ([NEAR, OTHER], [], [NEAR, OTHER]),
        ([NEAR, OTHER], [OTHER], [NEAR]),
        ([NEAR, OTHER, BEHIND_NAT], [], [NEAR, OTHER]),
        ([NEAR, OTHER, BEHIND_NAT], [NEAR], [OTHER]),
    ],
)
def test_partners_are_the_peers_that_can_answer_directly(member, known, dead, partners):
    detection = member.detection
    for identity in known:
        introduce(member.replica, identity, 1)
        detection.relays.choose_relay(identity.address)  # as for every datagram that is sent
    for identity in dead:
        detection.membership.declare_dead(identity.key, 0, "silent")
    peers = [SEED, *(identity.address for identity in known)]
    chosen = detection.choose_partners(peers, len(peers))
    assert set(chosen) == {SEED, *(identity.address for identity in partners)}


def test_slots_without_an_identity_are_freed_periodically_and_after_a_restart(member):
    replica, membership = member.replica, member.detection.membership

    def is_freed_at(now):
        replica.slot(NEAR.key)
        membership.expire(now)
        return len(replica.versions) == 1

    interval = TIDY_PERIODS * SECOND
    times = [1, interval - 1, interval, 2 * interval - 1, 2 * interval]
    assert [is_freed_at(now) for now in times] == [False, False, True, False, True]
    membership.on_superseded(OTHER.key, replica.key, 2 * interval)
    assert [is_freed_at(2 * interval + 1) for _ in range(2)] == [True, False]
