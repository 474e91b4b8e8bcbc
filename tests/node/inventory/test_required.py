"""Containers and services that a user requires to run."""

import pytest

from priomon_core.cluster.requirements import Requirement, add_requirement
from priomon_core.config import SECOND
from priomon_core.errors import SettingError
from priomon_node.inventory.required import RequiredItems, parse_requirement
from tests.support.alerting_site import NAMES
from tests.support.inspected_site import container, item

WEB = ("container", "web")


@pytest.mark.parametrize(
    ("kind", "name", "expected"),
    [
        ("", "web", WEB),
        ("", "nginx.service", ("unit", "nginx.service")),
        ("unit", "nginx", ("unit", "nginx.service")),
    ],
)
def test_kind_follows_from_the_name(kind, name, expected):
    assert parse_requirement("nas", kind, name) == ("nas", *expected)


@pytest.mark.parametrize(
    ("kind", "name"), [("", "a.timer"), ("", "a\tb"), ("", "web*"), ("md", "md0")]
)
def test_item_that_cannot_be_checked_is_refused(kind, name):
    with pytest.raises(SettingError):
        parse_requirement("nas", kind, name)


@pytest.mark.parametrize(
    ("found", "read_kinds", "states", "reason"),
    [
        ([container("web")], ["container"], ["ok", "ok"], "is running"),
        ([container("web", "stopped")], ["container"], ["warning", "failing"], "but is stopped"),
        ([container("web", "paused")], ["container"], ["warning", "failing"], "but is paused"),
        ([], ["container"], ["warning", "failing"], "but does not exist"),
        ([], [], ["unknown", "unknown"], "cannot check"),
    ],
)
def test_required_item_fails_after_a_minute_without_running(found, read_kinds, states, reason):
    required = RequiredItems()
    results = [required.apply(found, [WEB], read_kinds, seconds * SECOND)[0] for seconds in (0, 60)]
    assert [each.state for each in results] == states
    assert reason in results[-1].reason


@pytest.mark.verify
def test_required_items_alert_from_the_first_check_until_they_run(site):
    site.report("n1", container("web", "stopped"), item("unit", "ssh.service"))
    site.start(*NAMES)
    agent = site.agents["n2"]
    for key in (WEB, ("unit", "nginx.service")):
        add_requirement(agent.node.stores.config, Requirement("n1", *key), agent.now_ns())
    agent.flush()
    site.wait(120)
    messages = site.channels[0].messages
    assert {alert["title"] for message in messages for alert in message["alerts"]} == {
        "container web on n1 is required, but is stopped",
        "nginx.service on n1 is required, but is not running",
    }
    site.report("n1", container("web"))
    site.wait(240)
    assert site.titles[-1] == "Resolved: container web on n1 is running"
