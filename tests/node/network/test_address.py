"""Tests for choosing the agent's local address while interfaces change."""

from __future__ import annotations

from collections.abc import Iterable
from socket import AF_INET
from types import SimpleNamespace
from typing import Any

import pytest

from priomon_core.errors import PriomonError
from priomon_core.state.identity import Address
from priomon_node.network import address as own_address
from priomon_node.network.address import DEFAULT_ROUTE_TARGETS, OwnAddress, is_local

NEAR, FAR, V6 = Address("10.0.0.9", 7946), Address("10.1.0.9", 7946), Address("fd00::9", 7946)
LOCAL = Address("127.0.1.1", 7950)  # another agent on the same machine


class Machine:
    """A fake network stack. `routes` gives the source address for each destination."""

    def __init__(self, monkeypatch: pytest.MonkeyPatch) -> None:
        self.interfaces: dict[str, list[str]] = {"eth0": ["10.0.0.1"], "eth1": ["10.1.0.1"]}
        self.routes: dict[Address, str] = {NEAR: "10.0.0.1", FAR: "10.1.0.1", V6: "fd00::1"}
        self.routes[LOCAL] = "127.0.0.1"
        self.bound: list[Address] = []
        self.reported: list[tuple[str, str]] = []
        monkeypatch.setattr(own_address, "_route_source", lambda target: self.routes.get(target))
        monkeypatch.setattr("psutil.net_if_addrs", self._list)
        monkeypatch.setattr(
            own_address,
            "is_local",
            lambda host: any(host in hosts for hosts in self.interfaces.values()),
        )
        monkeypatch.setattr(own_address, "bind", lambda address: address)

    def _list(self) -> Any:
        return {
            name: [
                SimpleNamespace(family=own_address.family(Address(host, 0)), address=host)
                for host in hosts
            ]
            for name, hosts in self.interfaces.items()
        }

    def agent(self, host: str, forbidden: Iterable[str] = ()) -> OwnAddress:
        def check(address: Address) -> None:
            if address.host in forbidden:
                raise PriomonError("make a key first")

        def report(kind: str, address: str, **_: str) -> None:
            self.reported.append((kind, address))

        return OwnAddress(Address(host, 7946), check, report)

    def find(self, agent: OwnAddress, present: str) -> Address | None:
        transport: Any = SimpleNamespace(replace_socket=self.bound.append)
        return agent.find([], present, transport)


@pytest.fixture
def machine(monkeypatch: pytest.MonkeyPatch) -> Machine:
    return Machine(monkeypatch)


@pytest.mark.parametrize(
    ("bound", "peers", "present", "found"),
    [
        ("0.0.0.0", [NEAR, FAR], "10.0.0.1", "10.0.0.1"),
        # The current address still reaches a peer, so it is kept.
        ("0.0.0.0", [NEAR, FAR], "10.1.0.1", "10.1.0.1"),
        ("0.0.0.0", [NEAR, FAR], "10.0.0.7", "10.0.0.1"),
        ("0.0.0.0", [V6], "10.0.0.1", None),  # an unsupported address family
        ("0.0.0.0", [], "10.0.0.7", "10.0.0.1"),  # no peers and no default route
        ("0.0.0.0", [], "127.0.0.1", "10.0.0.1"),  # the network came late
        ("0.0.0.0", [], "", "10.0.0.1"),  # at start-up
        ("0.0.0.0", [FAR], "", "10.1.0.1"),
        # A peer on loopback never decides.
        ("0.0.0.0", [LOCAL], "", "10.0.0.1"),
        ("0.0.0.0", [LOCAL, FAR], "", "10.1.0.1"),
        ("0.0.0.0", [LOCAL, FAR], "127.0.0.1", "10.1.0.1"),
        ("::", [V6, NEAR], "10.0.0.7", "fd00::1"),
        ("::", [V6, NEAR], "10.0.0.1", "10.0.0.1"),
    ],
)
def test_agent_bound_to_a_wildcard_advertises_its_source_address_towards_peers(
    machine: Machine, bound: str, peers: list[Address], present: str, found: str | None
) -> None:
    assert machine.agent(bound).find(peers, present) == (
        None if found is None else Address(found, 7946)
    )
    assert not machine.bound


def test_agent_rebinds_when_the_address_of_its_interface_changes(
    machine: Machine,
) -> None:
    machine.interfaces["eth0"] = []
    agent = machine.agent("10.0.0.1", forbidden=["10.0.0.66"])
    assert [machine.find(agent, "10.0.0.1") for _ in range(2)] == 2 * [Address("10.0.0.1", 7946)]
    assert machine.reported == [("own address is missing", "10.0.0.1:7946")]
    for host in ("10.0.0.1", "10.0.0.2"):
        machine.interfaces["eth0"] = [host]
        assert machine.find(agent, "10.0.0.1") == Address(host, 7946)
    assert machine.bound == [Address("10.0.0.2", 7946)]
    assert machine.reported[1:] == [("bound to another address", "10.0.0.2:7946")]
    machine.interfaces["eth0"] = ["10.0.0.66"]
    with pytest.raises(PriomonError, match="make a key first"):
        machine.find(agent, "10.0.0.2")
    assert len(machine.bound) == 1


def test_agent_finds_its_new_address_if_it_changed_before_the_first_check(machine: Machine) -> None:
    agent = machine.agent("10.0.0.1")
    machine.interfaces["eth0"] = ["10.0.0.2"]
    assert machine.find(agent, "10.0.0.1") == Address("10.0.0.2", 7946)


def test_machine_without_peers_uses_the_default_route_address(machine: Machine) -> None:
    machine.routes[DEFAULT_ROUTE_TARGETS[AF_INET]] = "10.1.0.1"
    assert machine.agent("0.0.0.0").find([V6]) == Address("10.1.0.1", 7946)
    machine.interfaces, machine.routes = (
        {"lo": ["127.0.0.1"], "eth0": ["169.254.0.9"], "eth1": ["10.9.0.1"]},
        {},
    )
    assert machine.agent("0.0.0.0").find([]) == Address("10.9.0.1", 7946)
    machine.interfaces = {"lo": ["127.0.0.1"]}
    assert machine.agent("0.0.0.0").find([]) is None


def test_bindable_address_is_not_necessarily_local(monkeypatch: pytest.MonkeyPatch) -> None:
    """This happens with net.ipv4.ip_nonlocal_bind, which keepalived and HAProxy use."""
    monkeypatch.setattr(own_address, "_route_source", lambda target: "10.0.0.1")
    assert [is_local(host) for host in ("10.0.0.1", "127.0.0.9", "::1", "203.0.113.5")] == [
        True,
        True,
        True,
        False,
    ]
