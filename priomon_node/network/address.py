"""The address of this machine at which an agent gossips. It may come late, change, or go.

An agent that is bound to all interfaces is reached at the address from which it sends to the
others. It keeps its present one as long as it reaches anybody from there. An agent that is bound to
one address follows the interface that had this address.
"""

from __future__ import annotations

import socket
from collections.abc import Callable, Iterable, Sequence
from contextlib import suppress
from errno import EMFILE, ENFILE, ENOBUFS, ENOMEM
from ipaddress import ip_address
from typing import NamedTuple

from priomon_core.errors import PriomonError
from priomon_core.identity import Address
from priomon_node.concurrency import Worker
from priomon_node.network.udp import (
    UdpTransport,
    bind,
    families,
    family,
    from_sockaddr,
    to_sockaddr,
)
from priomon_node.settings.values import is_loopback

# Errors that say nothing of the network, but that this machine is short of something.
RESOURCE_ERRORS = (EMFILE, ENFILE, ENOBUFS, ENOMEM)
# The address of a machine without a network.
LOOPBACK_HOSTS = {socket.AF_INET: "127.0.0.1", socket.AF_INET6: "::1"}
# Addresses that belong to nobody (RFC 5737, RFC 3849), to which packets would take the default
# route.
DEFAULT_ROUTE_TARGETS = {
    socket.AF_INET: Address("192.0.2.1", 9),
    socket.AF_INET6: Address("2001:db8::1", 9),
}


class OwnAddress:
    """Where an agent is `bound`.

    `check` raises a `PriomonError` for an address at which it must not gossip.
    """

    def __init__(
        self, bound: Address, check: Callable[[Address], None], report: Callable[..., None]
    ) -> None:
        self.bound = bound
        self._check = check
        self._report = report
        host = ip_address(bound.host)
        stays = host.is_unspecified or host.is_loopback
        # Noted at once: the address may soon be gone.
        self._interface = "" if stays else interface_of(bound.host)
        self._lost = False

    def find(
        self, peers: Iterable[Address], present: str = "", transport: UdpTransport | None = None
    ) -> Address | None:
        """Where others reach this machine now, None if it has no network. Raises `PriomonError`.

        `present` is the host where they did, and `transport` moves along if the machine has another
        address.
        """
        if ip_address(self.bound.host).is_unspecified:
            of = families(self.bound.host)
            host = source_host_for(peers, of, present)
            if host is None and (
                not present or _is_self_assigned(present) or not is_local(present)
            ):
                host = default_source_host(of)
            if host is None or (is_loopback(host) and present not in ("", host)):
                return None
            found = Address(host, self.bound.port)
        else:
            if transport is not None:
                self._follow(transport)
            found = self.bound
        self._check(found)
        return found

    def _follow(self, transport: UdpTransport) -> None:
        """Bind to another address of the same interface if the machine has lost the bound one."""
        host = self.bound.host
        if is_local(host):
            if self._interface is None:
                self._interface = interface_of(host) or ""
            self._lost = False
            return
        of = family(self.bound)
        others = [
            each.host
            for each in _interfaces()
            if (each.name, each.family) == (self._interface, of) and "%" not in each.host
        ]
        if others:
            other = Address(others[0], self.bound.port)
            self._check(other)
            transport.replace_socket(bind(other))
            self._report("bound to another address", address=str(other), before=str(self.bound))
            self.bound = other
        elif not self._lost:
            self._report(
                "own address is missing",
                address=str(self.bound),
                advice="waiting for it; correct --bind if it is wrong",
            )
        self._lost = not others


async def lookup(address: Address) -> Sequence[Address]:
    """All addresses that a host name stands for. Raises `OSError`."""
    with suppress(ValueError):
        return [Address(str(ip_address(address.host)), address.port)]

    def ask() -> list[Address]:
        try:
            entries = socket.getaddrinfo(address.host, address.port, type=socket.SOCK_DGRAM)
        except UnicodeError:
            raise OSError(f"{address.host!r} cannot be a host name") from None
        return list(
            dict.fromkeys(Address(str(sockaddr[0]), int(sockaddr[1])) for *_, sockaddr in entries)
        )

    return await Worker().call(ask)


async def resolve(address: Address, flag: str, present: Address | None = None) -> Address:
    """The first address of a name that was given with `flag`, or `present` if that is one of them.

    Raises `PriomonError`.
    """
    try:
        found = await lookup(address)
        return present if present is not None and present in found else found[0]
    except OSError as error:
        reason = error.strerror or error
        raise PriomonError(
            f"{flag} {address.host}: {reason}; expected a name or address of this machine"
        ) from error


def source_host_for(
    targets: Iterable[Address], of: Sequence[socket.AddressFamily], present: str = ""
) -> str | None:
    """The address from which this machine reaches the first of these targets that it can reach;
    `present` if it reaches any from there.

    `of` are the families that the node speaks, the better one first.
    """
    first = None
    for target in targets:
        host = _towards(target) if family(target) in of else None
        if host == present:
            return host
        first = first or host
    return first


def default_source_host(of: Sequence[socket.AddressFamily]) -> str | None:
    """The address from which this machine sends by default, else any; None without a network."""
    if host := source_host_for([DEFAULT_ROUTE_TARGETS[each] for each in of], of):
        return host
    hosts = [
        each.host for each in _interfaces() if each.family in of and not is_loopback(each.host)
    ]
    found = min(hosts, key=_is_self_assigned, default=None)
    return found and from_sockaddr(*to_sockaddr(found, 0)).host


def _is_self_assigned(host: str) -> bool:
    """Whether a machine has given itself this address, for lack of a better one."""
    return is_loopback(host) or ip_address(host).is_link_local


class Interface(NamedTuple):
    """A network interface with one of its addresses."""

    name: str
    family: int
    host: str


def _interfaces() -> list[Interface]:
    import psutil  # 1 MB that few agents need

    return [
        Interface(name, each.family, each.address)
        for name, found in psutil.net_if_addrs().items()
        for each in found
    ]


def interface_of(host: str) -> str | None:
    """The network interface that has this address, None if there is none."""
    return next((each.name for each in _interfaces() if each.host == host), None)


def is_successor(host: str, former: str) -> bool:
    """Return whether two addresses have the same family and interface, as a new temporary IPv6
    address and the deprecated one do.
    """
    if (":" in host) != (":" in former):
        return False
    interface = interface_of(host)
    return interface is not None and interface == interface_of(former)


def is_local(host: str) -> bool:
    """Whether `host` is an address of this machine. Raises `OSError` if the machine is too short of
    something to tell.

    Datagrams to itself leave from the address that they go to. Binding would not tell: with
    `ip_nonlocal_bind` that works for any address.
    """
    return is_loopback(host) or _towards(Address(host, 9)) == host


def _towards(target: Address) -> str | None:
    """The address from which this machine sends to `target`, None without a route.

    It asks the routing table and sends nothing.
    """
    try:
        with socket.socket(family(target), socket.SOCK_DGRAM) as probe:
            probe.connect(to_sockaddr(*target))
            return from_sockaddr(*probe.getsockname()).host
    except OSError as error:
        if error.errno in RESOURCE_ERRORS:
            raise
        return None
