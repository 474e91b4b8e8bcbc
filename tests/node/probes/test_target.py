"""Tests for parsing targets."""

import pytest

from priomon_core.errors import SettingError
from priomon_node.probes.target import parse_target


@pytest.mark.parametrize(
    ("text", "kind", "shown"),
    [
        ("https://me:secret@shop.test/a?b", "http", "shop.test:443"),
        ("HTTP://[::1]:81", "http", "[::1]:81"),
        ("db-1:5432", "tcp", "db-1:5432"),
        ("[2001:db8::1]:22", "tcp", "[2001:db8::1]:22"),
        ("ping:80", "tcp", "ping:80"),
        ("192.0.2.1", "ping", "192.0.2.1"),
        ("2001:db8::1:22", "ping", "2001:db8::1:22"),
        ("ping:router.test", "ping", "router.test"),
    ],
)
def test_valid_probe_target_is_recognized(text, kind, shown):
    target = parse_target(text)
    assert (target.kind, str(target)) == (kind, shown)
    assert "secret" not in repr(target)


@pytest.mark.parametrize("text", ["true", "check.sh", "/opt/check:80", "db:main", "1.2.3"])
def test_command_line_is_not_parsed_as_a_probe_target(text):
    assert parse_target(text) is None


@pytest.mark.parametrize(
    "text", ["db:0", "db:70000", "[nope]:1", "ping:", "ftp://a", "http://", "http://me:secret@a:b/"]
)
def test_malformed_target_is_rejected(text):
    with pytest.raises(SettingError, match="expected") as caught:
        parse_target(text)
    assert "secret" not in str(caught.value)
