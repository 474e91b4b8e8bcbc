"""Tests for parsing and formatting the definitions of shared checks."""

import pytest

from priomon_monitor.checks.definitions import parse_definition
from priomon_node.settings.http_options import HttpOptions
from priomon_node.settings.values import SettingsError

URL = "https://shop.test/"


def test_all_fields_survive_a_round_trip():
    fields = {
        "target": "https://me:secret@shop.test/?a=b",
        "every": "2m",
        "timeout": "30s",
        "slow": "1500ms",
        "status": [200, 401],
        "contains": "Warenkorb für Sie",
        "follow_redirects": False,
        "verify_tls": False,
        "nodes": ["web-*", "location=office"],
        "probes": 5,
        "paused": True,
    }
    check = parse_definition(fields, "shop")
    assert (check.every_seconds, check.timeout_seconds, check.slow_seconds) == (120, 30, 1.5)
    assert check.options == HttpOptions(
        status=(200, 401), contains="Warenkorb für Sie", follow_redirects=False, verify_tls=False
    )
    assert check.to_fields() == fields
    assert "secret" not in repr(check)


def test_defaults_are_left_out():
    check = parse_definition({"target": URL, "every": 60, "slow": None, "verify_tls": True})
    assert check.to_fields() == {"target": URL}


@pytest.mark.parametrize(
    ("target", "name"),
    [
        ("https://me:secret@shop.test/a", "shop.test"),
        ("http://nas:5000", "nas-5000"),
        ("db:443", "db-443"),
        ("2001:db8::1", "2001-db8-1"),
        ("::", "ipv6"),
        ("tls:mail.test:993", "tls-mail.test-993"),
        ("dns:shop.test?type=MX", "dns-shop.test-mx"),
        (f"https://{'ü' * 40}.test", "ü" * 31),
    ],
)
def test_check_without_a_name_is_named_after_its_target(target, name):
    assert parse_definition({"target": target}).name == name


@pytest.mark.parametrize(
    ("fields", "problem"),
    [
        ({"target": None}, "expected a target"),
        ({"target": "nas"}, "say how to check nas: https://nas, nas:PORT, ping:nas"),
        ({"target": "systemctl is-active nginx"}, "shared checks never run commands"),
        ({"target": ["sh", "-c", "true"]}, "expected one value"),
        ({"target": "file:///etc/passwd"}, "expected an address"),
        ({"target": "dns:shop.test?type=AXFR"}, "expected one of the record types A, AAAA"),
        ({"every": "9s"}, "every: expected 10s to 1d, found 9s"),
        ({"every": "often"}, "every: expected a time such as"),
        ({"every": "9" * 400}, "every: expected a time such as"),
        ({"timeout": "61s"}, "timeout: expected 100ms to 1m"),
        ({"every": "10s", "timeout": "20s"}, "at most the interval of 10s, found 20s"),
        ({"slow": "10s"}, "slow: expected less than the timeout of 10s"),
        ({"probes": 6}, "probes: expected 1 to 5 machines"),
        ({"contains": "a\nb"}, "contains: expected one line of visible text"),
        ({"contains": "5\xa0km"}, r"found U\+00A0 NO-BREAK SPACE"),
        ({"nodes": {"a": "b"}}, "nodes: expected one value"),
        ({"target": "db:5432", "status": 200}, "status: can be used only with a URL"),
        ({"contain": "a"}, "did you mean contains"),
        ({"command": "true"}, "there is no such key; expected one of target, every"),
    ],
)
def test_invalid_definition_is_rejected(fields, problem):
    with pytest.raises(SettingsError, match=problem):
        parse_definition({"target": URL} | fields)


@pytest.mark.parametrize(
    "target",
    [
        "https://me:/secret@nas.test/",
        "https://me:12#secret@nas.test/",
        "https://me:secret with/slash@nas.test/",
        "ftp://me:my secret@nas.test/",
        "me:secret@nas.test/page",
    ],
)
def test_malformed_login_is_rejected_without_showing_the_password(target):
    with pytest.raises(SettingsError) as caught:
        parse_definition({"target": target})
    assert "secret" not in str(caught.value)


@pytest.mark.parametrize("target", ["http://nas:3000/@me", "https://a.test:8443/?to=me@a.test"])
def test_path_and_query_may_contain_an_at_sign(target):
    assert parse_definition({"target": target}).target.url == target


@pytest.mark.parametrize("name", ["", "my shop", "a/b", "-a", "a*", "a" * 64])
def test_invalid_name_is_rejected(name):
    with pytest.raises(SettingsError, match="name: expected up to 63 bytes"):
        parse_definition({"target": URL}, name)


@pytest.mark.parametrize(
    ("typed", "name", "stored"),
    [
        ({"target": "www.a.test/health"}, "www.a.test", {"target": "https://www.a.test/health"}),
        ({"target": "tcp://db-1:5432"}, "db-1-5432", {"target": "db-1:5432"}),
        ({"target": "http://[::1]"}, "ipv6-1", {}),
        ({"target": "http://a.test", "status": "200,301"}, "a.test", {"status": [200, 301]}),
    ],
)
def test_usual_spellings_are_accepted(typed, name, stored):
    definition = parse_definition(typed)
    assert (definition.name, definition.to_fields()) == (name, typed | stored)


@pytest.mark.parametrize(
    ("target", "headers", "problem"),
    [
        ("https://a.test/", "Bearer s3cret", "expected a name and a value"),
        ("https://a.test/", "Bearer s3cret:1", "expected a name of letters"),
        ("https://a.test/", {"X-Key": "s3cret\r\nHost: b"}, "expected one line"),
        ("https://a.test/", ["X-Key: s3cret", "x-key: s3cret"], "found x-key twice"),
        ("https://a.test/", {"X-HTTP-Method-Override": "PUT"}, "only plain GET requests"),
        ("https://me:s3cret@a.test/", {"Authorization": "s3cret"}, "either Authorization or"),
        ("a.test:80", {"X-Key": "s3cret"}, "only with a URL"),
    ],
)
def test_invalid_header_is_rejected_without_showing_its_value(target, headers, problem):
    with pytest.raises(SettingsError, match=f"^headers: .*{problem}") as caught:
        parse_definition({"target": target, "headers": headers})
    assert "s3cret" not in str(caught.value)
