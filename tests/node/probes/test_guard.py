"""Tests for the address guard as a pure function. Nothing here opens a connection."""

import pytest

from priomon_node.probes.guard import NetworkPolicy, PublicRedirectGuard, parse_address
from priomon_node.settings.agent import load
from priomon_node.settings.values import SettingsError

PUBLIC = "11.0.0.1"


@pytest.mark.parametrize(
    "address", ["127.0.0.1", "127.8.8.8", "::1", "0.0.0.0", "::", "::ffff:127.0.0.1"]
)
def test_redirect_to_loopback_is_forbidden_only_after_a_public_address(address):
    guard = PublicRedirectGuard()
    for allowed in (address, "192.168.1.5", address, PUBLIC, "10.0.0.1"):
        assert guard(parse_address(allowed)) is None
    assert "loopback" in guard(parse_address(address))


@pytest.mark.parametrize("address", ["169.254.1.1", "fe80::1%eth0", "::ffff:169.254.1.1"])
def test_redirect_to_link_local_is_forbidden_after_a_public_address(address):
    guard = PublicRedirectGuard()
    assert guard(parse_address(PUBLIC)) is None
    assert "link-local" in guard(parse_address(address))


LOOPBACK = ["127.0.0.1", "127.8.8.8", "::1", "0.0.0.0", "::", "::ffff:127.0.0.1", "64:ff9b::7f00:1"]
LINK_LOCAL = ["169.254.1.1", "fe80::1%eth0", "::ffff:169.254.1.1", "64:ff9b::a9fe:101"]
PRIVATE = ["10.1.2.3", "192.168.1.5", "100.64.0.1", "fd12::1", "64:ff9b::a01:203"]
ADDRESSES = [PUBLIC, *PRIVATE, *LOOPBACK, *LINK_LOCAL, "224.0.0.1", "ff02::1"]


def allowed_by(setting):
    settings, _ = load({} if setting is None else {"check_networks": setting}, {})
    policy = NetworkPolicy(settings.check_networks)
    return [address for address in ADDRESSES if policy(parse_address(address)) is None]


@pytest.mark.parametrize(
    ("setting", "allowed"),
    [
        (None, [PUBLIC, *PRIVATE]),
        ("none", []),
        ("public", [PUBLIC]),
        ("Private, loopback", [*PRIVATE, *LOOPBACK]),
        ("link-local", LINK_LOCAL),
        ("192.168.1.1/24", ["192.168.1.5"]),
        ("127.0.0.1", ["127.0.0.1", "::ffff:127.0.0.1", "64:ff9b::7f00:1"]),
        ("fe80::/64", ["fe80::1%eth0"]),
        ("0.0.0.0/0, ::/0", [PUBLIC, *PRIVATE]),
        ("0.0.0.0/1", [PUBLIC, "10.1.2.3", "100.64.0.1", "64:ff9b::a01:203"]),
    ],
)
def test_check_networks_decides_which_addresses_shared_checks_reach(setting, allowed):
    assert allowed_by(setting) == allowed


@pytest.mark.parametrize(
    "text",
    [
        "100.100.100.200",
        "168.63.129.16",
        "192.0.0.192",
        "fd00:ec2::254",
        "fd00:ec2::23",
        "fd20:ce::254",
        "::ffff:168.63.129.16",
        "64:ff9b::6464:64c8",
    ],
)
def test_cloud_metadata_addresses_count_as_link_local(text):
    address = parse_address(text)
    for policy in (NetworkPolicy(), NetworkPolicy(("0.0.0.0/0", "::/0"))):
        assert policy(address).endswith("does not include this link-local address")
    assert NetworkPolicy(("link-local",))(address) is None


def test_invalid_network_is_rejected():
    with pytest.raises(SettingsError, match="expected public, private, loopback, link-local, a"):
        allowed_by("lan")
