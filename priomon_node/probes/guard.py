"""Decides which addresses a probe may connect to."""

from __future__ import annotations

from collections.abc import Callable
from dataclasses import dataclass
from ipaddress import IPv4Address, IPv6Address, IPv6Network, ip_address, ip_network

from priomon_core.errors import SettingError

IpAddress = IPv4Address | IPv6Address
AddressGuard = Callable[[IpAddress], str | None]
"""Checks each address before connecting, also after redirects. Returns why it is denied or None."""

ADDRESS_CLASSES = ("public", "private", "loopback", "link-local")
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
            # equivalents at Alibaba Cloud, Azure, Oracle Cloud, AWS (IPv6) and Google Cloud (IPv6).
            "100.100.100.200/32",
            "168.63.129.16/32",
            "192.0.0.192/32",
            "fd00:ec2::/64",
            "fd20:ce::254/128",
        ),
    )
)
_NAT64 = IPv6Network("64:ff9b::/96")  # a gateway forwards these to the embedded IPv4 address


def parse_address(text: str) -> IpAddress:
    """Parse an IP address, treating ::ffff:a.b.c.d as the IPv4 address that it reaches."""
    address = ip_address(text)
    if isinstance(address, IPv6Address) and address.ipv4_mapped is not None:
        return address.ipv4_mapped
    return address


def is_own_machine(address: IpAddress) -> bool:
    """Return whether an address always leads to the local machine, as 0.0.0.0 does on Linux."""
    return address.is_loopback or address.is_unspecified


class PublicRedirectGuard:
    """An `AddressGuard` for one probe that blocks redirects from public sites to local addresses.

    Otherwise the site could make the agent request any URL of a service that listens on loopback,
    or of a cloud's link-local metadata service.
    """

    def __init__(self) -> None:
        self._has_seen_public = False

    def __call__(self, address: IpAddress) -> str | None:
        """Return why the address is forbidden, or None."""
        if self._has_seen_public and (is_own_machine(address) or address.is_link_local):
            return "a public site may not lead to a loopback or link-local address"
        self._has_seen_public |= address.is_global
        return None


def classify_address(address: IpAddress) -> str:
    """Return which of the `ADDRESS_CLASSES` an address belongs to."""
    if any(address in network for network in _LOOPBACK):
        return "loopback"
    if any(address in network for network in _LINK_LOCAL):
        return "link-local"
    return "public" if address.is_global else "private"


def parse_network(text: str) -> str:
    """Parse an item of the setting `check_networks`. Raises `SettingError`."""
    if text.lower() in ADDRESS_CLASSES:
        return text.lower()
    try:
        return str(ip_network(text, strict=False))
    except ValueError:
        expected = f"{', '.join(ADDRESS_CLASSES)}, a network such as 10.0.0.0/8, or none"
        raise SettingError(f"expected {expected}, found {text!r}") from None


@dataclass(frozen=True, slots=True)
class NetworkPolicy:
    """An `AddressGuard` that allows the address classes and networks in `check_networks`.

    A network allows loopback or link-local addresses only if it contains no others, so that
    0.0.0.0/0 does not allow them by accident.
    """

    allowed: tuple[str, ...] = DEFAULT_CLASSES

    @property
    def is_enabled(self) -> bool:
        """Whether this machine runs shared checks at all."""
        return bool(self.allowed)

    def __call__(self, address: IpAddress) -> str | None:
        """Return why the address is forbidden, or None."""
        if address in _NAT64:
            address = IPv4Address(address.packed[-4:])
        if address.is_multicast:
            return "it is a multicast address"
        address_class = classify_address(address)
        if address_class in self.allowed:
            return None
        for item in self.allowed:
            if item in ADDRESS_CLASSES or address not in (network := ip_network(item)):
                continue
            is_specific = any(
                network[0] in each and network[-1] in each for each in (*_LOOPBACK, *_LINK_LOCAL)
            )
            if address_class in DEFAULT_CLASSES or is_specific:
                return None
        return f"the setting check_networks does not include this {address_class} address"
