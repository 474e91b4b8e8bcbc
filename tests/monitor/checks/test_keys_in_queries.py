"""A plain export hides the query of a check, and `apply` puts it back."""

import pytest

from tests.support.programs import Cluster

SITE = "https://me:hunter2@shop.example/api?apikey=k7f3"


@pytest.fixture
def host():
    with Cluster() as cluster:
        cluster.start("n0")
        cluster["n0"].expect(
            "POST", "/v1/check-definitions", {"checks": {"shop": {"target": SITE}}}
        )
        yield cluster["n0"]


def apply(host, target):
    status, _ = host.request(
        "POST", "/v1/check-definitions", {"checks": {"shop": {"target": target}}}
    )
    return status, host.checks.catalog.definitions["shop"].target.url


def test_exports_hide_the_query(host):
    for path in ("/v1/configuration", "/v1/check-definitions"):
        exported = str(host.expect("GET", path))
        assert "https://me:***@shop.example/api?***" in exported and "k7f3" not in exported


@pytest.mark.parametrize(
    ("target", "stored"),
    [
        ("https://me:***@shop.example/api?***", SITE),
        ("https://me:***@shop.example/api?apikey=k7f3", SITE),  # an export of 0.13.0
        ("https://me:new@shop.example/api?***", SITE.replace("hunter2", "new")),
    ],
)
def test_hidden_parts_are_restored(host, target, stored):
    assert apply(host, target) == (200, stored)


@pytest.mark.parametrize(
    "target", ["https://other.example/api?***", "https://shop.example/echo?***"]
)
def test_query_is_not_sent_to_another_place(host, target):
    assert apply(host, target) == (400, SITE)
