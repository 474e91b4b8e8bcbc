"""The monitor's own lasting problems reach the channels that work."""

import errno

import pytest

from priomon_node.state import directory
from tests.support.played import playing

pytestmark = pytest.mark.verify


def test_damaged_file_is_an_incident_on_all_agents_until_it_is_deleted():
    with playing("a1 a2") as player:
        player.run(("stop", "a2"), ("damage", "a2", "store-config.json"), ("start", "a2"))
        player.run(("wait", 330))
        (alert,) = player.cluster["a1"].expect("GET", "/v1/alerts")["alerts"]
        assert "store-config.json was damaged" in alert["text"]
        for file in player.cluster.folder.rglob("*.damaged"):
            file.unlink()
        player.run(("wait", 90))
    assert player.titles() == [
        "PrioMon on a2 has a problem with its state files",
        "Resolved: PrioMon on a2 no longer has a problem with its state files",
    ]


def test_disk_that_refuses_only_one_file_is_reported(monkeypatch):
    replace_file = directory.replace_file

    def refuse_pings(file, *arguments, **options):
        if file.name == "store-pings.json":
            raise OSError(errno.ENOSPC, "No space left on device")
        replace_file(file, *arguments, **options)

    with playing("a1") as player:
        monkeypatch.setattr(directory, "replace_file", refuse_pings)
        player.run(("wait", 360))
    (message,) = player.messages["chat"]
    assert "No space left on device" in message["text"]


def channel_alerts(player, channel):
    alerts = [part for message in player.messages[channel] for part in message["alerts"]]
    return [part for part in alerts if part["rule"] == "channel_failing"]


def test_dead_pager_is_one_incident_on_the_other_channels():
    with playing("a1 a2") as player:
        player.run(("break", "pager", "denies"), ("backup", "a1", "failure"), ("wait", 80))
        (alert,) = channel_alerts(player, "chat")
        assert "pager.invalid answered 401" in alert["text"]
        player.run(("mend", "pager"), ("wait", 120))
    assert [part["state"] for part in channel_alerts(player, "chat")] == ["firing", "resolved"]
    assert not channel_alerts(player, "pager")


def test_channel_that_another_agent_can_reach_raises_no_alert():
    with playing("a1 a2") as player:
        player.run(("break", "pager", "refuses", "a1"), ("break", "mail", "refuses", "a2"))
        player.run(("backup", "a1", "failure"), ("wait", 100))
    assert player.titles() == player.titles("pager") == player.titles("mail")
    assert len(player.titles()) == 1


@pytest.mark.parametrize(("broken", "count"), [(["pager"], 0), (["pager", "mail"], 2)])
def test_filter_is_overruled_only_if_no_working_channel_would_get_a_failure(broken, count):
    with playing("a1") as player:
        player.run(("filter", "a1", "chat", "critical"))
        player.run(*[("break", channel, "denies") for channel in broken])
        player.run(("memory", "a1", 99), ("wait", 100))
    assert len(channel_alerts(player, "chat")) == count
