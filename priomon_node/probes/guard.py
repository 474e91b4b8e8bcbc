"""Decides which addresses a probe may connect to."""

from __future__ import annotations

from collections.abc import Callable
from dataclasses import dataclass
from ipaddress import IPv4Address, IPv6Address, IPv6Network, ip_address, ip_network

from priomon_node.settings.values import ADDRESS_CLASSES

IpAddress = IPv4Address | IPv6Address
AddressGuard = Callable[[IpAddress], str | None]
"""Checks each address before connecting, also after redirects. Returns why it is denied or None."""

DEFAULT_CLASSES = ("public", "private")

# Linux delivers 0.0.0.0 and :: to the local machine.
_LOOPBACK = tuple(map(ip_network, ("127.0.0.0/8", "0.0.0.0/32", "::1/128", "::/128")))
_LINK_LOCAL = tuple(
    map(
        ip_network,
        (
            "169.254.0.0/16",
            "fe80::/10",
            # Most clouds serve a machine's credentials at a link-local address. These are the
            # equivalents outside that range.
            "100.100.100.200/32",  # Alibaba Cloud
            "fd00:100::100:200/128",  # Alibaba Cloud
            "fd00:a9fe:a9fe::1/128",  # Akamai (Linode)
            "fd00:ec2::/32",  # AWS reserves this range for the metadata service and similar ones
            "168.63.129.16/32",  # Azure
            "fd20:ce::254/128",  # Google Cloud
            "192.0.0.192/32",  # Oracle Cloud
            "fd00:c1::a9fe:a9fe/128",  # Oracle Cloud
            "fd00:42::42/128",  # Scaleway
        ),
    )
)
_SITE_LOCAL = IPv6Network("fec0::/10")  # deprecated; `is_global` is true for these addresses

# An address in these networks stands for the IPv4 address in its last 32 bits.
_IPV4_ALIASES = (
    IPv6Network("::ffff:0:0/96"),  # IPv4-mapped (RFC 4291)
    IPv6Network("::/96"),  # IPv4-compatible (RFC 4291), except for :: and ::1
    IPv6Network("::ffff:0:0:0/96"),  # IPv4-translated (RFC 2765)
    IPv6Network("64:ff9b::/96"),  # the well-known NAT64 prefix (RFC 6052)
)
_LOCAL_NAT64 = IPv6Network("64:ff9b:1::/48")  # RFC 8215
# The byte at which the IPv4 address starts after a /48, /56, /64 or /96 prefix, without byte 8.
_LOCAL_NAT64_OFFSETS = (6, 7, 8, 11)
_ISATAP_MARKERS = (b"\x00\x00\x5e\xfe", b"\x02\x00\x5e\xfe")  # in bits 64 to 95 (RFC 5214)


def parse_address(text: str) -> IpAddress:
    """Parse an IP address, treating ::ffff:a.b.c.d as the IPv4 address that it reaches."""
    address = ip_address(text)
    if isinstance(address, IPv6Address) and address.ipv4_mapped is not None:
        return address.ipv4_mapped
    return address


def is_own_machine(address: IpAddress) -> bool:
    """Return whether an address always leads to the local machine, as 0.0.0.0 does on Linux."""
    return address.is_loopback or address.is_unspecified


def is_public(address: IpAddress) -> bool:
    """Return whether an address may lead to a host on the internet.

    The result for a local-use NAT64 address is a guess, so do not use it for access control.
    """
    if address in _LOCAL_NAT64:
        address = _guess_local_nat64_destination(address) or address
    return "public" in map(classify_address, _find_destinations(address))


def _unwrap_alias(address: IpAddress) -> IpAddress:
    """Return the IPv4 address that an address in `_IPV4_ALIASES` stands for, or else `address`."""
    if any(address in network for network in _IPV4_ALIASES) and int(address) > 1:
        return IPv4Address(address.packed[-4:])
    return address


def _find_destinations(address: IpAddress) -> list[IpAddress]:
    """Return all addresses to which a translator or tunnel may deliver packets for `address`."""
    address = _unwrap_alias(address)
    if isinstance(address, IPv4Address):
        return [address]
    destinations: list[IpAddress]
    if address in _LOCAL_NAT64:
        destinations = [*_decode_local_nat64(address)]
    elif address.sixtofour is not None:
        destinations = [address.sixtofour]
    elif address.teredo is not None:
        destinations = [*address.teredo]  # the server and the client
    else:
        destinations = [address]
    if address.packed[8:12] in _ISATAP_MARKERS:  # ISATAP works under any prefix
        destinations.append(IPv4Address(address.packed[-4:]))
    return destinations


def _guess_local_nat64_destination(address: IpAddress) -> IPv4Address | None:
    """Return the most likely IPv4 address behind an address in `_LOCAL_NAT64`, or None.

    The bits after the IPv4 address should be zero (RFC 6052). This assumes the shortest prefix for
    which they are, and for which the IPv4 address is outside 0.0.0.0/8.
    """
    packed = address.packed[:8] + address.packed[9:]
    for start in _LOCAL_NAT64_OFFSETS:
        ipv4, suffix = packed[start : start + 4], packed[start + 4 :]
        if ipv4[0] != 0 and not any(suffix):
            return IPv4Address(ipv4)
    return None


def _decode_local_nat64(address: IPv6Address) -> list[IPv4Address]:
    """Return the IPv4 addresses that an address in `_LOCAL_NAT64` may stand for.

    The IPv4 address follows the translator's prefix, and skips bits 64 to 71 (RFC 6052). Only the
    translator knows whether its prefix has 48, 56, 64 or 96 bits, so each length gives one result.
    """
    packed = address.packed[:8] + address.packed[9:]
    decoded = [IPv4Address(packed[start : start + 4]) for start in _LOCAL_NAT64_OFFSETS]
    # The wrong lengths often give an address in 0.0.0.0/8 or a multicast address. NAT64 forwards to
    # neither, so these are no reason to block an ordinary site.
    forwarded = [each for each in decoded if each.packed[0] != 0 and not each.is_multicast]
    return forwarded or decoded


class PublicRedirectGuard:
    """An `AddressGuard` for one probe that blocks redirects from public sites to local addresses.

    Otherwise the site could make the agent request any URL of a service that listens on loopback,
    or of a cloud's link-local metadata service.
    """

    def __init__(self) -> None:
        self._has_seen_public = False

    def __call__(self, address: IpAddress) -> str | None:
        """Return why the address is forbidden, or None."""
        classes = set(map(classify_address, _find_destinations(address)))
        if self._has_seen_public and classes & {"loopback", "link-local"}:
            return "a public site may not lead to a loopback or link-local address"
        self._has_seen_public |= "public" in classes
        return None


def classify_address(address: IpAddress) -> str:
    """Return which of the `ADDRESS_CLASSES` an address belongs to."""
    if any(address in network for network in _LOOPBACK):
        return "loopback"
    if any(address in network for network in _LINK_LOCAL):
        return "link-local"
    if address.is_global and address not in _SITE_LOCAL:
        return "public"
    return "private"


@dataclass(frozen=True, slots=True)
class NetworkPolicy:
    """An `AddressGuard` that allows the address classes and networks in `check_networks`.

    A network allows loopback or link-local addresses only if it contains no others, so that
    0.0.0.0/0 does not allow them by accident. An IPv6 address with embedded IPv4 addresses is
    allowed only if all of them are.
    """

    allowed: tuple[str, ...] = DEFAULT_CLASSES

    @property
    def is_enabled(self) -> bool:
        """Whether this machine runs shared checks at all."""
        return bool(self.allowed)

    def __call__(self, address: IpAddress) -> str | None:
        """Return why the address is forbidden, or None."""
        address = _unwrap_alias(address)
        for destination in _find_destinations(address):
            if destination.is_multicast:
                return "it is a multicast address"
            address_class = classify_address(destination)
            if address_class in self.allowed or self._is_listed(destination):
                continue
            # Listing the prefix of a tunnel or a local translator allows the hosts behind it.
            if address_class in DEFAULT_CLASSES and self._is_listed(address):
                continue
            setting = "in this machine's settings file, check_networks"
            return f"{setting} does not include this {address_class} address"
        return None

    def _is_listed(self, address: IpAddress) -> bool:
        """Return whether one of the networks in `allowed` allows an address."""
        for item in self.allowed:
            if item in ADDRESS_CLASSES or address not in (network := ip_network(item)):
                continue
            is_specific = any(
                network[0] in each and network[-1] in each for each in (*_LOOPBACK, *_LINK_LOCAL)
            )
            if is_specific or classify_address(address) in DEFAULT_CLASSES:
                return True
        return False
