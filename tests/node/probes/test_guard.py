"""Tests for the address guard as a pure function. Nothing here opens a connection."""

from ipaddress import IPv4Address, IPv6Address

import pytest

from priomon_node.probes.guard import NetworkPolicy, PublicRedirectGuard, is_public, parse_address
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
        "fd00:ec2:ffff::1",
        "fd20:ce::254",
        "fd00:c1::a9fe:a9fe",
        "fd00:100::100:200",
        "fd00:a9fe:a9fe::1",
        "fd00:42::42",
        "::ffff:168.63.129.16",
        "64:ff9b::6464:64c8",
    ],
)
def test_cloud_metadata_addresses_count_as_link_local(text):
    address = parse_address(text)
    for policy in (NetworkPolicy(), NetworkPolicy(("0.0.0.0/0", "::/0"))):
        assert policy(address).endswith("does not include this link-local address")
    assert NetworkPolicy(("link-local",))(address) is None
    assert "link-local" in redirect_from(PUBLIC, address)


def redirect_from(first, address):
    guard = PublicRedirectGuard()
    assert guard(parse_address(str(first))) is None
    return guard(address)


# The letters a to d stand for the bytes of the IPv4 address.
EMBEDDINGS = {
    "mapped": "::ffff:{a}{b}:{c}{d}",
    "compatible": "::{a}{b}:{c}{d}",
    "translated": "::ffff:0:{a}{b}:{c}{d}",
    "NAT64": "64:ff9b::{a}{b}:{c}{d}",
    "local NAT64 /48": "64:ff9b:1:{a}{b}:{c}:{d}00::",
    "local NAT64 /56": "64:ff9b:1:{a}:{b}:{c}{d}::",
    "local NAT64 /64": "64:ff9b:1:0:{a}:{b}{c}:{d}00:0",
    "local NAT64 /96": "64:ff9b:1::{a}{b}:{c}{d}",
    "local NAT64 /48 with a suffix": "64:ff9b:1:{a}{b}:{c}:{d}00:b00:1",
    "6to4": "2002:{a}{b}:{c}{d}::1",
    "Teredo server": "2001:0:{a}{b}:{c}{d}::f4ff:fffe",
    "ISATAP": "2600::5efe:{a}{b}:{c}{d}",
    "ISATAP with the universal bit": "2600::200:5efe:{a}{b}:{c}{d}",
    "ISATAP under 6to4": "2002:b00:1::5efe:{a}{b}:{c}{d}",
}


def embed(template, ipv4):
    a, b, c, d = (f"{byte:02x}" for byte in IPv4Address(ipv4).packed)
    return IPv6Address(template.format(a=a, b=b, c=c, d=d))


@pytest.mark.parametrize("template", EMBEDDINGS.values(), ids=EMBEDDINGS)
@pytest.mark.parametrize(
    ("ipv4", "address_class"),
    [("127.0.0.1", "loopback"), ("169.254.1.1", "link-local"), ("100.100.100.200", "link-local")],
)
def test_embedded_loopback_or_link_local_address_is_forbidden(template, ipv4, address_class):
    address = embed(template, ipv4)
    for policy in (NetworkPolicy(), NetworkPolicy(("0.0.0.0/0", "::/0"))):
        assert policy(address).endswith(f"does not include this {address_class} address")
    assert NetworkPolicy(("public", "private", address_class))(address) is None
    assert redirect_from(PUBLIC, address) is not None


@pytest.mark.parametrize("template", EMBEDDINGS.values(), ids=EMBEDDINGS)
def test_embedded_public_and_private_addresses_keep_their_class(template):
    public, private = embed(template, "11.12.13.14"), embed(template, "10.1.2.3")
    assert is_public(public)
    assert NetworkPolicy(("public",))(public) is None
    assert NetworkPolicy(("public",))(private).endswith("this private address")
    assert NetworkPolicy()(private) is None
    assert redirect_from(public, parse_address("127.0.0.1")) is not None


@pytest.mark.parametrize(
    ("setting", "address", "is_allowed"),
    [
        ("public, private", "2001:0:b00:1::80ff:fffe", False),  # the Teredo client 127.0.0.1
        ("public, private", "2002:e000:1::1", False),  # multicast
        ("public, private", "64:ff9b:1::", False),
        ("public, private", "64:ff9b:1::e000:1", False),
        ("public, private", "fe80::5efe:b00:1", False),
        ("public, private", "64:ff9b:1:fffe::b00:1", True),
        ("public, private", "64:ff9b:1:be0:e0:100::", True),  # 11.224.224.1 under a /48
        ("public, private", "fd00:ec3::254", True),
        ("public", "fec0::1", False),
        ("10.0.0.0/8", "64:ff9b:1::a01:203", True),
        ("64:ff9b:1::/48", "64:ff9b:1::a01:203", True),
        ("64:ff9b:1::/48", "64:ff9b:1::7f00:1", False),
        ("2002:b00:1::/48", "2002:b00:1::5", True),
    ],
)
def test_special_ipv6_addresses(setting, address, is_allowed):
    policy = NetworkPolicy(tuple(setting.split(", ")))
    assert (policy(parse_address(address)) is None) == is_allowed


def test_invalid_network_is_rejected():
    with pytest.raises(SettingsError, match="expected public, private, loopback, link-local, a"):
        allowed_by("lan")


@pytest.mark.parametrize(
    "template",
    [
        "64:ff9b:1:{a}{b}:{c}:{d}00::",  # 64:ff9b:1::/48
        "64:ff9b:1:{a}:{b}:{c}{d}::",  # 64:ff9b:1::/56
        "64:ff9b:1:b{a}:{b}:{c}{d}::",  # 64:ff9b:1:b00::/56
        "64:ff9b:1:0:{a}:{b}{c}:{d}00:0",  # 64:ff9b:1::/64
        "64:ff9b:1:1:{a}:{b}{c}:{d}00:0",  # 64:ff9b:1:1::/64
        "64:ff9b:1::{a}{b}:{c}{d}",  # 64:ff9b:1::/96
        "64:ff9b:1:abcd::{a}{b}:{c}{d}",  # 64:ff9b:1:abcd::/96
        "64:ff9b:1:fffe::{a}{b}:{c}{d}",  # 64:ff9b:1:fffe::/96
    ],
)
def test_local_nat64_address_is_public_only_if_its_ipv4_address_is(template):
    for ipv4 in ("11.12.13.14", "11.10.127.1", "11.12.13.0"):
        assert is_public(embed(template, ipv4)), ipv4
    for ipv4 in ("10.1.2.3", "192.168.1.5", "127.0.0.1"):
        assert not is_public(embed(template, ipv4)), ipv4


def test_public_local_nat64_address_with_a_short_suffix_is_public():
    assert is_public(embed("64:ff9b:1:{a}{b}:{c}:{d}00:0:1", "11.12.13.14"))
