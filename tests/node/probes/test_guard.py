"""Tests for the address guard as a pure function. Nothing here opens a connection."""

import pytest

from priomon_node.probes.guard import PublicRedirectGuard, parse_address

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
