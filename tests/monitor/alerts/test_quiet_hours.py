"""Quiet hours: how they are written, and what a channel gets during and after them."""

from datetime import datetime

import pytest

from priomon_core.errors import FieldError
from priomon_node.settings.quiet_hours import parse_quiet_hours
from tests.support.played import playing


@pytest.mark.parametrize(
    ("typed", "stored"),
    [
        ("22-7 europe/berlin", "22:00-07:00 Europe/Berlin"),
        (" 9:30 to 24:00, UTC", "09:30-00:00 UTC"),
        ("22:00\N{EN DASH}07:00 America/New York", "22:00-07:00 America/New_York"),
        ("Off", "None"),
    ],
)
def test_hours_are_accepted_as_people_type_them(typed, stored):
    assert str(parse_quiet_hours(typed)) == stored


@pytest.mark.parametrize(
    "typed", ["22-7", "25-7 UTC", "7-7 UTC", "10pm-7am UTC", "22-7 Berlin", 22]
)
def test_mistake_names_the_field(typed):
    with pytest.raises(FieldError, match=r"^quiet_hours: "):
        parse_quiet_hours(typed)


@pytest.mark.parametrize(
    ("hours", "start", "end"),
    [
        ("22-7", "2027-03-27T21:00Z", "2027-03-28T05:00Z"),  # the night is an hour shorter
        ("22-7", "2027-10-30T20:00Z", "2027-10-31T06:00Z"),
        ("12-14", "2027-01-05T11:00Z", "2027-01-05T13:00Z"),
    ],
)
def test_hours_follow_the_local_time(hours, start, end):
    contains = parse_quiet_hours(f"{hours} Europe/Berlin").contains
    start, end = (datetime.fromisoformat(each).timestamp() for each in (start, end))
    assert list(map(contains, (start - 1, start, end - 1, end))) == [False, True, True, False]


def rules_by_message(player):
    return [[part["rule"] for part in each["alerts"]] for each in player.messages["pager"]]


@pytest.mark.verify
def test_warnings_of_the_night_survive_a_restart_and_arrive_as_one_message():
    with playing("a1") as player:
        player.run(("quiet", "a1", 5), ("memory", "a1", 99), ("container", "a1", "failing"))
        player.run(("backup", "a1", "failure"), ("wait", 60), ("memory", "a1", 40), ("wait", 100))
        player.run(("crash", "a1"), ("start", "a1"), ("wait", 110))
        assert rules_by_message(player) == [["heartbeat_failed"]]
        player.run(("wait", 40))
    assert rules_by_message(player)[1:] == [["container_failing", "memory_full"]]


@pytest.mark.verify
def test_reminder_at_night_does_not_replace_the_one_about_warnings():
    with playing("a1") as player:
        host = player.cluster["a1"]
        host.expect("POST", "/v1/alerts/rules", {"rule": "reminder", "for": "4m"})
        player.run(("memory", "a1", 99), ("backup", "a1", "failure"), ("wait", 30))
        player.messages.clear()
        player.cluster.administer(("quiet", "a1", 6))
        player.run(("wait", 330))
    assert rules_by_message(player) == [["heartbeat_failed"], ["heartbeat_failed", "memory_full"]]


@pytest.mark.verify
def test_named_channel_keeps_its_hours_and_receipts():
    with playing("a1 a2") as player:

        def change(channel, **fields):
            host = player.cluster["a1"]
            return host.request("POST", "/v1/alerts/channels", {"set": channel, **fields})

        player.run(("quiet", "a1", 5), ("backup", "a1", "failure"), ("wait", 10))
        change("http pager.invalid", name="phone", address="http://:new@pager.invalid/message")
        player.run(("wait", 15))
        channels = change("phone", filter={})[1]["channels"]
        assert [(each["name"], each["quiet_hours"]) for each in channels][1:] == [
            (None, None),
            ("phone", "16:00-17:05 Asia/Tokyo"),
        ]
        assert "another channel has" in change("http chat.invalid", name="phone")[1]["error"]
        assert change("phone", quiet_hours="off")[1]["channels"][2]["quiet_hours"] is None
    assert len(player.messages["pager"]) == 1
