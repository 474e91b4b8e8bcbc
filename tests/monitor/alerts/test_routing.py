"""Tests the filters of channels: which alerts pass, and what channels get in virtual time."""

import pytest

from priomon_core.errors import SettingError
from priomon_monitor.alerts import ChannelError
from priomon_monitor.alerts.delivery.routing import AlertLabels
from priomon_node.settings.channels import read_channels
from priomon_node.settings.filters import AlertFilter
from tests.monitor.alerts.site import NAMES, QUICK, Site, raw_value
from tests.support.programs import ALERTS, Cluster, FakeChannel

DISK = AlertLabels("critical", "disk_full", ("db-1", "role=db", "/srv"))


@pytest.mark.parametrize(
    ("fields", "alert", "rejected_by"),
    [
        ({}, DISK, []),
        (
            {"severity": "Critical", "rules": "down, disk_*", "subjects": ["web", "role=db"]},
            DISK,
            [],
        ),
        ({"severity": "warning", "rules": "down", "subjects": "db"}, DISK, [*AlertFilter._fields]),
        ({"subjects": "/srv/"}, DISK, []),
        ({"rules": "down"}, AlertLabels("warning", "away", ("db-1",)), []),
        ({"rules": "away"}, AlertLabels("critical", "down", ("db-1",)), ["rules"]),
        ({"rules": "alarm"}, AlertLabels("warning", "swap_alarm", ("db-1",)), []),
        ({"rules": "down", "subjects": "db-1"}, AlertLabels("critical", "cut-off", ("web",)), []),
    ],
)
def test_alert_must_match_one_item_of_each_field(fields, alert, rejected_by):
    assert alert.rejected_by(AlertFilter.from_json(fields)) == rejected_by


def test_settings_file_mixes_channels_with_and_without_filters():
    plain, filtered = read_channels(
        raw_value(["ntfy:a", {"channel": "ntfy:b", "severity": "critical", "rules": ["down"]}])
    )
    assert (plain.line, str(plain.filter)) == ("ntfy:a", "all alerts")
    assert (filtered.line, str(filtered.filter)) == ("ntfy:b", "critical alerts of down")


@pytest.mark.parametrize(
    ("notify", "problem"),
    [
        ({"severity": "critical"}, "expected a channel, as in"),
        (
            {"channel": "ntfy:a", "rule": "down"},
            "rule: a filter has no such key; did you mean rules",
        ),
        ({"channel": "ntfy:a", "severity": "high"}, "severity: expected critical or warning"),
        ({"channel": "ntfy:a", "subjects": {"role": "db"}}, "subjects: expected text, or a list"),
        (
            ["ntfy:a", {"channel": "ntfy:a", "rules": "down"}],
            "listed twice, with different filters",
        ),
    ],
)
def test_mistake_in_a_filter_is_an_error(notify, problem):
    with pytest.raises(SettingError, match=problem):
        read_channels(raw_value(notify))


class RoutedSite(Site):
    """A site whose channel `chat` gets all alerts, and `pager` only the critical ones."""

    def set_up(self, kind="ntfy"):
        self.chat, self.pager = FakeChannel("chat"), FakeChannel("pager", kind, severity="critical")
        self.channels[:] = self.chat, self.pager
        self.start(*NAMES, alerts=QUICK | {"reminder": {"for": "2m"}})
        self.wait(180)  # reminders wait for machines that may be booting

    def set_filter(self, **fields):
        self.pager.options = fields
        self.reload()


def received(channel):
    """Return the rule of each alert that a channel got, and "firing", "reminder" or the like."""
    return [
        (
            each["rule"],
            next((key for key in ("is_reminder", "was_missed") if key in each), each["state"]),
        )
        for message in channel.messages
        for each in message["alerts"]
    ]


@pytest.fixture
def site():
    with RoutedSite() as site:
        site.set_up()
        yield site


@pytest.mark.verify
def test_notifications_and_reminders_obey_the_filter(site):
    site.set_memory(99, "n2")
    site.set_disks(srv=99)
    site.wait(150)
    assert received(site.pager) == [("disk_full", "firing"), ("disk_full", "is_reminder")]
    assert ("memory_full", "is_reminder") in received(site.chat)


@pytest.mark.verify
def test_channel_gets_the_resolution_but_no_reminder_after_its_filter_was_narrowed(site):
    site.set_disks(srv=99)
    site.wait(20)
    site.set_filter(subjects="n2")
    site.wait(140)
    site.set_disks(srv=50)
    site.wait(80)
    assert ("disk_full", "is_reminder") in received(site.chat)
    assert received(site.pager) == [("disk_full", "firing"), ("disk_full", "resolved")]


@pytest.mark.verify
def test_wider_filter_brings_firing_alerts_but_no_history_even_after_a_restart(site):
    site.set_memory(99, "n0")
    site.set_memory(99, "n2")
    site.wait(20)
    site.set_memory(40, "n0")
    site.wait(80)
    assert (received(site.chat)[-1], received(site.pager)) == (("memory_full", "resolved"), [])
    site.power_cycle()
    site.set_filter()
    site.wait(40)
    assert received(site.pager) == [("memory_full", "firing")]
    assert site.pager.last_alerts[0]["node"] == "n2"


@pytest.mark.verify
def test_summary_obeys_the_filter_and_survives_its_change(site):
    site.pager.failing_senders = set(NAMES)
    site.set_memory(99, "n2")
    site.set_disks(srv=99)
    site.wait(20)
    site.set_memory(40, "n2")
    site.set_disks(srv=50)
    site.wait(80)
    site.set_filter(subjects="n*")
    site.pager.failing_senders = set()
    site.wait(130)
    assert received(site.pager) == [("disk_full", "was_missed")]


@pytest.mark.verify
def test_alertmanager_is_kept_alive_after_its_filter_was_narrowed():
    with RoutedSite() as site:
        site.set_up("alertmanager")
        site.set_disks(srv=99)
        site.wait(20)
        site.set_filter(rules="down")
        site.wait(70)
        assert received(site.pager) == [("disk_full", "firing")] * 2


@pytest.mark.verify
def test_new_address_gets_what_the_old_one_has_missed(site):
    old, new = FakeChannel("old"), FakeChannel("new")
    old.failing_senders = set(NAMES)
    old.error = ChannelError("too many requests", 3600)
    site.share(old)
    site.set_disks(srv=99)
    site.wait(20)
    site.set_disks(srv=50)
    site.wait(80)
    site.transport.channels[new.address] = new
    site["n0"].expect("POST", "/v1/alerts/channels", {"set": old.address, "address": new.address})
    site.wait(10)  # the old server's pause no longer applies
    assert received(new) == [("disk_full", "was_missed")]
    assert "message lost" not in str(site.logged)


def test_edited_channel_keeps_its_id_filter_and_receipts_on_all_agents():
    with Cluster(ALERTS) as cluster:
        cluster.start("n0", "n1")
        cluster.wait(5)
        critical = AlertFilter(("critical",))
        first = cluster["n0"].shared.set_channel("https://:old@pager.example/", critical)
        (key,) = cluster["n0"].shared.channels
        cluster["n0"].shared.set_channel(key, address="https://:new@pager.example/")
        cluster["n0"].shared.add_channel("https://:new@pager.example/")
        cluster["n0"].shared.add_channel(first.line)
        cluster.wait(3)
        channels = dict(cluster["n1"].shared.channels)
        edited, (added_again,) = channels.pop(key), channels.values()
        assert (edited.line, edited.filter) == ("https://:new@pager.example/", critical)
        assert edited.receipt_name == first.receipt_name != added_again.receipt_name
        with pytest.raises(SettingError, match="another channel has this address"):
            cluster["n1"].shared.set_channel(key, address=first.line)


def test_address_that_an_older_agent_adds_again_gets_receipts_of_its_own():
    with Cluster(ALERTS) as cluster:
        cluster.start("n0")
        shared = cluster["n0"].shared
        shared.add_channel("ntfy:old")
        moved = shared.set_channel("ntfy:old", address="ntfy:new")
        shared.entries.write("alerting 00000000", '{"channel": "ntfy:old"}')
        shared.apply()
        names = {each.line: each.receipt_name for each in cluster["n0"].dispatcher.channels}
        assert names["ntfy:new"] == moved.receipt_name != names["ntfy:old"]
