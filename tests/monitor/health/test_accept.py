"""Tests for `priomon accept` and its endpoints."""

import json

import pytest

from priomon_core.shared.health import Counts, HealthItem, State, publish_health
from tests.support.agent_server import run

ITEMS = [
    HealthItem("md", "md0", State.WARNING, "is degraded: 1 of 2 disks", 1),
    HealthItem("unit", "backup.service", State.FAILING, "has failed"),
    HealthItem("container", "data", State.FAILING, "is unhealthy"),
    HealthItem("zfs", "data", State.WARNING, "is degraded"),
]


@pytest.fixture
def accept(site):
    site.start("me")
    site.direct_commands_to("me")
    counts = {item.kind: Counts(**{item.state: 1}) for item in ITEMS}
    publish_health(site["me"].agent.node.stores.status, counts, ITEMS, 0)
    return lambda *words: run("accept", *words)


def test_accept_command_accepts_lists_and_withdraws_a_problem(accept):
    assert accept("me", "md0").output == (
        "Accepted on me: md0 is degraded: 1 of 2 disks. It alerts again if it gets worse.\n"
    )
    assert accept().output.splitlines() == [
        "MACHINE  KIND  ACCEPTED AS",
        "me       md    md0 is degraded: 1 of 2 disks.",
    ]
    assert json.loads(accept("other", "--json").output)["accepted"] == []
    assert accept("me", "md0", "--undo").output == "md0 on me is no longer accepted\n"
    assert accept().output.startswith("no problem is accepted")


@pytest.mark.parametrize(
    ("words", "name"), [(["backup"], "backup.service"), (["data", "--kind", "zfs"], "data")]
)
def test_item_is_found_without_its_suffix_or_by_its_kind(accept, words, name):
    assert json.loads(accept("me", *words, "--json").output)["item"]["name"] == name
    assert accept("me", *words, "--undo").exit_code == 0


@pytest.mark.parametrize(
    ("words", "error"),
    [
        (["mee", "md0"], "unknown node 'mee'; did you mean 'me'?"),
        (["me", "md1"], "me reports no problem with 'md1', only "),
        (["me", "data"], "several items are called 'data'; give the kind, container or zfs"),
        (["me", "md0", "--undo"], "me has no accepted item called 'md0'"),
        (["me", "--undo"], "name a machine and an item"),
    ],
)
def test_mistakes_are_explained(accept, words, error):
    result = accept(*words)
    assert result.exit_code != 0 and error in result.output


@pytest.mark.parametrize(
    "body", [{}, {"node": "me", "name": 0}, {"node": "me", "name": "md0", "undo": "no"}]
)
def test_malformed_request_is_refused(site, body):
    site.start("me")
    assert site["me"].request("POST", "/v1/accepted", body)[0] == 400
