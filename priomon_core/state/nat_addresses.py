"""Placeholder addresses for nodes behind NAT or a firewall.

Such a node has no address at which all others can reach it, and its private address may exist in
any number of networks. So it announces a placeholder in 100::/64, the discard-only prefix of RFC
6666. The lower 8 bytes are one of:

    router (4 bytes), machine (4 bytes)    the router's public and the machine's private address
    0, hash of the name (7 bytes)          if either is not IPv4, or another node has the same pair

A machine behind its own firewall counts as its own router. An IPv6 address does not fit, so such a
machine publishes it in the status store.

Nodes behind the same router form a *NAT group*, and reach each other at their private addresses.
relays.py carries the traffic of all other nodes.
"""

from __future__ import annotations

from functools import lru_cache
from hashlib import blake2b
from ipaddress import IPv4Address, IPv6Address, ip_address

from priomon_core.state.identity import Address

DISCARD_PREFIX = IPv6Address("100::").packed[:8]
FIREWALL = "a firewall"  # what a node is behind if it has no known router
_IPV4_BYTES = 4


def nat_address(router: str, machine: Address) -> Address | None:
    """Return a placeholder address that encodes a machine's private and NAT router addresses.

    Return None unless both addresses are IPv4.
    """
    router_ip = ip_address(router)
    machine_ip = ip_address(machine.host)
    if router_ip.version == 6 or machine_ip.version == 6:
        return None
    host = IPv6Address(DISCARD_PREFIX + router_ip.packed + machine_ip.packed)
    return Address(str(host), machine.port)


def hashed_address(name: str, port: int) -> Address:
    """Return a placeholder address for a node behind NAT, made from a hash of the node's name."""
    digest = blake2b(name.encode(), digest_size=7).digest()
    return Address(str(IPv6Address(DISCARD_PREFIX + b"\0" + digest)), port)


@lru_cache(maxsize=1 << 15)
def nat_group_of(host: str) -> bytes | None:
    """Return the ID of the NAT that a placeholder address is behind; None for other addresses."""
    if not host.startswith("100:"):  # avoids parsing most addresses
        return None
    packed = ip_address(host).packed
    if not packed.startswith(DISCARD_PREFIX):
        return None
    suffix = packed[len(DISCARD_PREFIX) :]
    if suffix[0] == 0:  # a hashed address is a group of its own
        return suffix
    return suffix[:_IPV4_BYTES]


def local_address_of(address: Address, published_host: str = "") -> Address:
    """Return the machine's own address for a placeholder, if known, or else `address` itself."""
    group = nat_group_of(address.host)
    if group is None:
        return address
    if len(group) > _IPV4_BYTES:
        return Address(published_host or address.host, address.port)
    machine = IPv4Address(ip_address(address.host).packed[-_IPV4_BYTES:])
    return Address(str(machine), address.port)


def describe_router(address: Address) -> str | None:
    """Return what a node is behind: its router's address, `FIREWALL`, or None if neither."""
    group = nat_group_of(address.host)
    if group is None:
        return None
    if len(group) == _IPV4_BYTES:
        router = str(IPv4Address(group))
        if router != local_address_of(address).host:  # equal if nothing is translated
            return router
    return FIREWALL
