"""Which address a machine announces, given what its peers see. Nothing is sent."""

import asyncio
from types import SimpleNamespace

import pytest

from priomon_core.config import SECOND
from priomon_core.errors import SettingError
from priomon_core.state.identity import Address
from priomon_core.state.nat_addresses import nat_address
from priomon_node.network import address_tracker
from priomon_node.network.address_tracker import AddressTracker
from priomon_node.network.nat import NatProbe

OWN, NEIGHBOUR = Address("192.168.1.5", 7946), Address("192.168.1.6", 7946)
ROUTER, OTHER_ROUTER = Address("203.0.113.1", 7946), Address("203.0.113.2", 7946)
LOOPBACK = Address("127.0.0.1", 7946)
REMOTE = [Address(f"198.51.100.{number}", 7946) for number in range(1, 8)]
# What a peer reports: the address that it saw, and whether it reached the announced or that one.
DIRECT, FORWARDED, BLOCKED = (ROUTER, True, False), (ROUTER, False, True), (ROUTER, False, False)
ELSEWHERE = (OTHER_ROUTER, False, True)


class Machine:
    """The agent of a tracker. `reports` has each peer's answer, or None if it gives none."""

    def __init__(self, loop, reports):
        self.loop, self.reports = loop, reports
        self.identity = SimpleNamespace(name="me", address=OWN)
        self.peers = SimpleNamespace(list=list(reports))
        account = SimpleNamespace(is_held=lambda peer, now: False)
        self.node = SimpleNamespace(detection=None, account=account)
        self.replica = SimpleNamespace(levels={})
        self.nat_probes = SimpleNamespace(hinted=False, is_complete=True, answers=[])
        self.probed, self.logged, self.local = [], [], OWN
        self.tracker = AddressTracker(
            self, self._find, bool, lambda text, **_: self.logged.append(text)
        )

    def _find(self, host):
        if self.local is None:
            raise SettingError("no network")
        return self.local

    def now_ns(self):
        return round(self.loop.time() * SECOND)

    def set_address(self, address):
        self.identity.address = address

    def send_nat_probes(self, peers):
        self.probed.append(peers)
        answering = [peer for peer in peers if self.reports[peer]]
        self.nat_probes.answers = [NatProbe(peer, *self.reports[peer]) for peer in answering]

    def discover(self):
        self.loop.run_until_complete(self.tracker.discover())
        return self.identity.address

    def track(self, seconds, fixed=False, is_hinted=False):
        task = self.loop.create_task(self.tracker.track(fixed))
        for _ in range(seconds):
            self.nat_probes.hinted = is_hinted
            self.tracker.poll()
            self.loop.run_until_complete(asyncio.sleep(1))
        task.cancel()
        self.loop.run_until_complete(asyncio.wait([task]))
        return self.identity.address


@pytest.fixture
def machine_with(virtual_loop, monkeypatch):
    monkeypatch.setattr(address_tracker, "live_peers", lambda _: [])
    monkeypatch.setattr(address_tracker, "is_local", lambda host: host == "10.9.9.9")

    def make(*reports, others=()):
        return Machine(virtual_loop, dict(others) | dict(zip(REMOTE, reports, strict=False)))

    return make


@pytest.mark.parametrize(
    ("reports", "address", "rounds"),
    [
        ([None], OWN, 1),
        ([DIRECT, DIRECT, FORWARDED], OWN, 1),
        ([DIRECT, FORWARDED, FORWARDED], ROUTER, 1),
        ([(Address("10.9.9.9", 7946), False, True)], OWN, 1),  # another address of this machine
        ([FORWARDED, ELSEWHERE], OWN, 1),
        ([BLOCKED, BLOCKED, FORWARDED], nat_address(ROUTER.host, OWN), 3),
        ([(None, False, False)], nat_address(OWN.host, OWN), 3),
    ],
)
def test_address_that_most_peers_reach_is_announced(machine_with, reports, address, rounds):
    machine = machine_with(*reports)
    assert (machine.discover(), len(machine.probed)) == (address, rounds)


def test_peers_outside_the_subnet_are_asked_first_and_outvote_neighbours(machine_with):
    assert machine_with(FORWARDED, others={NEIGHBOUR: DIRECT}).discover() == ROUTER
    machine = machine_with(*[FORWARDED] * 7, others={NEIGHBOUR: DIRECT})
    assert (machine.discover(), machine.probed) == (ROUTER, [REMOTE[:5]])


@pytest.mark.parametrize(
    ("host", "rounds"), [("192.168.1.6", 0), ("192.168.2.6", 1), ("fd00::1", 1)]
)
def test_nobody_is_asked_if_all_peers_are_in_the_subnet(machine_with, host, rounds):
    machine = machine_with(others={Address(host, 7946): DIRECT})
    assert (machine.discover(), len(machine.probed)) == (OWN, rounds)


def test_hints_cause_a_probe_every_ten_seconds_and_a_disagreement_is_logged_once(machine_with):
    machine = machine_with(FORWARDED, ELSEWHERE)
    machine.track(25, is_hinted=True)
    assert (len(machine.probed), len(machine.logged)) == (3, 1)


def test_unreachable_machine_tries_again_after_ten_minutes(machine_with):
    machine = machine_with(BLOCKED)
    hidden = machine.discover()
    machine.reports[REMOTE[0]] = FORWARDED
    assert (machine.track(600), machine.track(1)) == (hidden, ROUTER)


@pytest.mark.parametrize("fixed", [False, True])
def test_new_local_address_is_announced_within_ten_seconds_unless_it_is_fixed(machine_with, fixed):
    machine = machine_with(None)
    machine.local = None
    assert (machine.track(21, fixed), machine.logged) == (OWN, ["own address not found"])
    machine.local = NEIGHBOUR
    assert (machine.track(9, fixed), machine.track(1, fixed)) == (OWN, OWN if fixed else NEIGHBOUR)


def test_peer_on_loopback_has_no_vote(machine_with):
    machine = machine_with(FORWARDED, others={LOOPBACK: DIRECT})
    assert (machine.discover(), machine.logged) == (ROUTER, [])


def test_loopback_gives_way_to_a_late_network_although_a_local_peer_reaches_it(machine_with):
    machine = machine_with(others={OWN._replace(port=7950): DIRECT})
    machine.identity.address = LOOPBACK
    machine.tracker = AddressTracker(machine, lambda host: OWN, bool, print)
    assert machine.track(11) == OWN
