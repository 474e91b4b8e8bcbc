"""Decides which addresses a probe may connect to."""

from __future__ import annotations

from collections.abc import Callable
from ipaddress import IPv4Address, IPv6Address, ip_address

IpAddress = IPv4Address | IPv6Address
AddressGuard = Callable[[IpAddress], str | None]
"""Checks each address before connecting, also after redirects. Returns why it is denied or None."""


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
