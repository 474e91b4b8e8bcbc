"""Finds the local address at which an agent gossips, which may appear late, change or disappear.

An agent that is bound to all interfaces announces the source address that it uses to reach its
peers. It keeps its current address as long as it can reach any peer from that address. An agent
that is bound to one address moves to another address of the same interface if that address
disappears.
"""

from __future__ import annotations

import socket
from collections.abc import Callable, Iterable, Sequence
from contextlib import suppress
from errno import EMFILE, ENFILE, ENOBUFS, ENOMEM
from ipaddress import ip_address, ip_network
from typing import NamedTuple
from urllib.parse import urlsplit

from priomon_core.errors import PriomonError
from priomon_core.state.identity import Address
from priomon_node.network.udp import (
    IPV4_MAPPED_PREFIX,
    UdpTransport,
    bind,
    families,
    family,
    from_sockaddr,
    to_sockaddr,
)
from priomon_node.runtime.concurrency import Worker
from priomon_node.settings.values import is_loopback

# These errors mean that the machine is short of resources, and say nothing about the network.
RESOURCE_ERRORS = (EMFILE, ENFILE, ENOBUFS, ENOMEM)
PUBLIC_IPV6 = ip_network("2000::/3")  # overlay networks such as Yggdrasil use other ranges
LOOPBACK_HOSTS = {socket.AF_INET: "127.0.0.1", socket.AF_INET6: "::1"}
# Documentation addresses (RFC 5737, RFC 3849), which are routed by the default route.
DEFAULT_ROUTE_TARGETS = {
    socket.AF_INET: Address("192.0.2.1", 9),
    socket.AF_INET6: Address("2001:db8::1", 9),
}


class OwnAddress:
    """Tracks the local address of an agent whose socket is `bound` to the given address.

    `check` raises `PriomonError` for an address that the agent must not use.
    """

    def __init__(
        self, bound: Address, check: Callable[[Address], None], report: Callable[..., None]
    ) -> None:
        self.bound = bound
        self._check = check
        self._report = report
        # The network interface of the bound address: "" if there is none to track, or None until
        # the address appears. Look it up now, because that is impossible once the address is gone.
        self._interface: str | None = ""
        host = ip_address(bound.host)
        if not (host.is_unspecified or host.is_loopback):
            self._interface = interface_of(bound.host)
        self._is_missing = False

    def find(
        self, peers: Iterable[Address], current: str = "", transport: UdpTransport | None = None
    ) -> Address | None:
        """Return the address at which peers can reach this machine, or None without a network.

        `current` is the host that has been used so far. If the bound address is gone, `transport`
        is rebound to its replacement. Raises `PriomonError`.
        """
        if ip_address(self.bound.host).is_unspecified:
            host = self._choose_host(peers, current)
            if host is None:
                return None
            address = Address(host, self.bound.port)
        else:
            if transport is not None:
                self._follow_interface(transport)
            address = self.bound
        self._check(address)
        return address

    def _choose_host(self, peers: Iterable[Address], current: str) -> str | None:
        supported = families(self.bound.host)
        # Other machines may join at any time, so peers on loopback do not decide.
        remote = (peer for peer in peers if not is_loopback(peer.host))
        host = source_host_for(remote, supported, current)
        if host is None and (not current or _is_self_assigned(current) or not is_local(current)):
            host = default_source_host(supported)
        if host is not None and is_loopback(host) and current not in ("", host):
            return None  # never switch from a real address to loopback
        return host

    def _follow_interface(self, transport: UdpTransport) -> None:
        """If the bound address has disappeared, rebind to another address of the same interface."""
        if is_local(self.bound.host):
            if self._interface is None:
                self._interface = interface_of(self.bound.host) or ""
            self._is_missing = False
            return
        candidates = [
            interface.host
            for interface in _list_interfaces()
            if interface.name == self._interface
            and interface.family == family(self.bound)
            and "%" not in interface.host  # link-local
        ]
        if candidates:
            address = Address(candidates[0], self.bound.port)
            self._check(address)
            transport.replace_socket(bind(address))
            self._report("bound to another address", address=str(address), before=str(self.bound))
            self.bound = address
        elif not self._is_missing:
            advice = "waiting for it; correct --bind if it is wrong"
            self._report("own address is missing", address=str(self.bound), advice=advice)
        self._is_missing = not candidates


async def lookup(address: Address) -> Sequence[Address]:
    """Resolve a host name to all of its addresses, in a thread. Raises `OSError`."""
    with suppress(ValueError):
        return [Address(str(ip_address(address.host)), address.port)]

    def get_addresses() -> list[Address]:
        try:
            entries = socket.getaddrinfo(address.host, address.port, type=socket.SOCK_DGRAM)
        except UnicodeError:
            raise OSError(f"{address.host!r} cannot be a host name") from None
        addresses = [Address(str(sockaddr[0]), int(sockaddr[1])) for *_, sockaddr in entries]
        return list(dict.fromkeys(addresses))

    return await Worker().call(get_addresses)


async def resolve(address: Address, flag: str, preferred: Address | None = None) -> Address:
    """Resolve the value of the option `flag` to one address. Raises `PriomonError`.

    Return `preferred` if it is among the results, and otherwise the first result.
    """
    try:
        addresses = await lookup(address)
    except OSError as error:
        reason = error.strerror or error
        advice = "expected a name or address of this machine"
        raise PriomonError(f"{flag} {address.host}: {reason}; {advice}") from error
    return preferred if preferred and preferred in addresses else addresses[0]


def source_host_for(
    targets: Iterable[Address], supported: Sequence[socket.AddressFamily], current: str = ""
) -> str | None:
    """Return the source address for the first routable target in one of the `supported` families.

    Prefer `current` if it is the source address for any of the targets.
    """
    first = None
    for target in targets:
        if family(target) not in supported:
            continue
        host = _route_source(target)
        if host == current:
            return host
        first = first or host
    return first


def default_source_host(supported: Sequence[socket.AddressFamily]) -> str | None:
    """Return the source address of the default route, or else any non-loopback address, or None."""
    host = source_host_for([DEFAULT_ROUTE_TARGETS[kind] for kind in supported], supported)
    if host:
        return host
    hosts = [
        interface.host
        for interface in _list_interfaces()
        if interface.family in supported and not is_loopback(interface.host)
    ]
    if not hosts:
        return None
    best = min(hosts, key=_is_self_assigned)
    return from_sockaddr(*to_sockaddr(best, 0)).host  # strips and remembers a scope such as %eth0


def _is_self_assigned(host: str) -> bool:
    """Return whether an address is loopback or link-local. Such addresses are a last resort."""
    return is_loopback(host) or ip_address(host).is_link_local


class Interface(NamedTuple):
    """A network interface with one of its addresses."""

    name: str
    family: int
    host: str


def _list_interfaces() -> list[Interface]:
    import psutil  # imported late: it costs 1 MB, and few agents need it

    return [
        Interface(name, entry.family, entry.address)
        for name, entries in psutil.net_if_addrs().items()
        for entry in entries
    ]


def interface_of(host: str) -> str | None:
    """Return the name of the network interface that has this address, or None."""
    return next((each.name for each in _list_interfaces() if each.host == host), None)


def is_successor(host: str, previous: str) -> bool:
    """Return whether a new address can replace an old one: same family and same interface.

    This is the case when a temporary IPv6 address is renewed.
    """
    if (":" in host) != (":" in previous):
        return False
    interface = interface_of(host)
    return interface is not None and interface == interface_of(previous)


def is_local(host: str) -> bool:
    """Return whether `host` is an address of this machine. Raises `OSError` if out of resources."""
    # The kernel sends to a local address from that same address. Testing with bind() would not
    # work, because with ip_nonlocal_bind it succeeds for any address.
    return is_loopback(host) or _route_source(Address(host, 9)) == host


def is_on_internet(host: str) -> bool:
    """Return whether `host` is a public address that belongs to neither this machine nor its LAN.

    Home networks have public IPv6 addresses, all in one /64. Raises `OSError` if out of resources.
    """
    try:
        address = ip_address(host.removeprefix(IPV4_MAPPED_PREFIX))
    except ValueError:
        return False
    if not address.is_global or (address.version == 6 and address not in PUBLIC_IPV6):
        return False
    own = _route_source(Address(str(address), 9))
    bits = 64 if address.version == 6 else 32
    return own is None or ip_address(own) not in ip_network((address, bits), strict=False)


def is_exposed(url: str) -> bool:
    """Return whether what other machines send to a URL would cross the internet in clear text."""
    parts = urlsplit(url)
    host = parts.hostname or ""
    with suppress(ValueError):  # a host name
        is_public = is_on_internet(host) if ":" in host else ip_address(host).is_global
        return is_public and parts.scheme == "http"
    return False


def _route_source(target: Address) -> str | None:
    """Return the source address of the route to `target`, or None. This sends no packet."""
    try:
        with socket.socket(family(target), socket.SOCK_DGRAM) as probe:
            probe.connect(to_sockaddr(*target))
            return from_sockaddr(*probe.getsockname()).host
    except OSError as error:
        if error.errno in RESOURCE_ERRORS:
            raise
        return None
