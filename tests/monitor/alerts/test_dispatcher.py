"""Tests which agent sends a notification and how often, in virtual time with failing channels."""

import pytest

from priomon_monitor.alerts import ChannelError
from priomon_monitor.alerts.delivery.providers.web import alertmanager
from priomon_monitor.alerts.silences import Silence, active_silences, start_silence
from priomon_node.runtime.logs import NO_AGENT
from tests.support.programs import (
    ALERTS,
    Cluster,
    FakeChannel,
)


@pytest.fixture
def phone():
    return FakeChannel()


@pytest.fixture
def start_cluster():
    """Yield a function that starts a cluster and waits until its agents may send."""

    def start(size, *channels):
        cluster.channels[:] = channels
        cluster.start(*(f"n{number}" for number in range(size)))
        cluster.wait(15)
        return cluster

    with Cluster(ALERTS) as cluster:
        yield start


@pytest.fixture
def cluster(start_cluster, phone):
    return start_cluster(4, phone)


def titles_without_duration(channel):
    return [title.partition(" after")[0] for title in channel.titles]


def test_machine_crash_and_recovery_each_send_one_notification(cluster, phone):
    cluster.crash("n2")
    assert cluster.until(lambda: phone.messages, 15) < 15
    cluster.wait(60)
    cluster.start("n2")
    cluster.until(lambda: len(phone.messages) > 1, 100)
    cluster.wait(100)
    down, back = phone.titles
    assert down == "n2 is down"
    assert back.startswith("Resolved: n2 is back after")


@pytest.mark.verify
def test_agent_down_alert_escalates_to_critical_when_the_machine_also_goes_down(cluster, phone):
    cluster.kill("n2")
    cluster.wait(300)
    assert phone.titles == [f"n2 {NO_AGENT}"]
    cluster.closed.clear()
    cluster.wait(300)
    assert phone.titles[1:] == ["n2 is down"]
    assert phone.last_alerts[0]["severity"] == "critical"
    cluster.start("n2")
    cluster.wait(200)
    assert len(phone.titles) == 3


def test_another_agent_takes_over_when_the_senders_channels_fail(cluster, phone):
    phone.failing_senders = {"n0", "n1"}
    cluster.crash("n2")
    cluster.wait(60)
    assert (phone.senders, phone.titles) == (["n3"], ["n2 is down"])


def test_silence_applies_on_all_agents_until_any_agent_ends_it(cluster, phone):
    first, last = cluster.agents["n0"], cluster.agents["n3"]
    start_silence(first.node, Silence("n[12]", 3600, "upgrade"), first.now_ns())
    first.flush()
    cluster.wait(1)
    (silence,) = active_silences(last.node, last.now_ns())
    assert (silence.nodes, silence.reason) == ("n[12]", "upgrade")
    cluster.crash("n2")
    cluster.wait(60)
    assert phone.titles == []
    last.node.stores.config.remove([silence.key], last.now_ns())
    last.flush()
    cluster.until(lambda: phone.messages, 15)
    assert phone.titles == ["n2 is down"]


def test_failed_channel_retries_without_repeating_the_others(start_cluster, phone):
    other = FakeChannel("other")
    other.failing_senders = {"n0", "n1"}
    cluster = start_cluster(3, phone, other)
    cluster.crash("n2")
    cluster.until(lambda: phone.messages, 15)
    other.failing_senders = set()
    cluster.until(lambda: other.messages, 15)
    cluster.wait(100)
    assert phone.titles == other.titles == ["n2 is down"]


@pytest.mark.verify
def test_recovered_channel_does_not_send_an_alert_that_has_since_resolved(start_cluster, phone):
    other = FakeChannel("other")
    other.failing_senders = {"n0", "n1", "n2"}
    cluster = start_cluster(4, phone, other)
    cluster.crash("n3")
    cluster.wait(85)
    cluster.start("n3")
    cluster.wait(5)  # until its peers see it, a retry would rightly report it as down
    other.failing_senders = set()
    cluster.wait(800)
    assert titles_without_duration(phone) == [
        "n3 is down",
        "Notifications through ntfy other.invalid are failing",
        "Resolved: n3 is back",
        "Resolved: Notifications through ntfy other.invalid are no longer held up",
    ]
    assert other.titles == ["Missed: n3 is down"]


@pytest.mark.verify
def test_isolation_alert_goes_only_to_channels_that_the_isolated_machine_can_reach(
    start_cluster, phone
):
    siren = FakeChannel("siren")  # works without a network
    cluster = start_cluster(4, phone, siren)
    phone.failing_senders = {"n3"}
    cluster.isolate("n3")
    cluster.wait(60)
    cluster.isolate()
    phone.failing_senders = set()
    cluster.wait(300)
    assert titles_without_duration(phone) == ["n3 is down", "Resolved: n3 is back"]
    assert "n3 cannot reach n0, n1 and n2" in siren.titles


@pytest.mark.verify
def test_channel_is_not_retried_before_retry_after_has_passed(start_cluster, phone):
    busy = FakeChannel("busy")
    busy.failing_senders = {"n0", "n1", "n2"}
    busy.error = ChannelError("429 Too Many Requests", seconds=300)
    cluster = start_cluster(3, phone, busy)
    cluster.crash("n2")
    cluster.wait(290)
    assert len(busy.attempt_times) == 1  # the pause binds both agents
    busy.failing_senders = set()
    cluster.wait(60)
    assert len(busy.attempt_times) == 2
    assert busy.titles == ["n2 is down"]


@pytest.mark.verify
def test_alertmanager_gets_repeats_and_a_resolution_with_the_same_labels(start_cluster):
    manager = FakeChannel(kind="alertmanager")
    cluster = start_cluster(4, manager)
    cluster.crash("n3")
    cluster.wait(200)
    assert manager.titles == 4 * ["n3 is down"]
    (first_alert,) = manager.last_alerts

    # When the sender dies, another agent continues the repeats.
    sender = manager.senders[-1]
    cluster.crash(sender)
    cluster.wait(200)
    assert {part["node"] for part in manager.last_alerts} == {"n3", sender}

    # After a rolling restart, no running agent has seen n3 die.
    for name in ("n0", "n1", "n2"):
        if name in cluster.agents:
            cluster.crash(name)
        cluster.start(name)
        cluster.wait(20)
    cluster.start("n3")

    def resolutions():
        parts = manager.last_alerts
        return [part for part in parts if (part["node"], part["state"]) == ("n3", "resolved")]

    cluster.until(resolutions, 300)
    for label in ("rule", "node", "severity"):
        assert resolutions()[0][label] == first_alert[label]


def test_channel_failure_is_cleared_once_the_server_is_reachable_again(start_cluster, phone):
    cluster = start_cluster(1, phone)
    phone.failing_senders = {"n0"}
    phone.error = ChannelError("10.0.0.9: No route to host", is_silent=True)
    dispatcher = cluster["n0"].dispatcher
    cluster["n0"].expect("POST", "/v1/alerts/test")
    (status,) = dispatcher.status(dispatcher.channels)
    assert (status["arrived"], status["answer"]) == (False, "10.0.0.9: No route to host")
    cluster.wait(60)
    assert dispatcher.status(dispatcher.channels)[0]["arrived"] is False
    phone.failing_senders = set()
    cluster.wait(700)
    assert dispatcher.status(dispatcher.channels)[0]["arrived"] is None


def test_all_machines_know_when_a_shared_channel_was_last_used(start_cluster, phone):
    cluster = start_cluster(3)
    cluster.share(phone)
    cluster.wait(15)
    (shared,) = cluster["n0"].dispatcher.channels
    assert cluster["n0"].dispatcher.seconds_since_delivery(shared) is None
    cluster.crash("n2")
    cluster.until(lambda: phone.messages, 60)
    cluster.wait(20)
    ages = [cluster[name].dispatcher.seconds_since_delivery(shared) for name in ("n0", "n1")]
    assert ages == pytest.approx([20, 20], abs=2)


def test_local_and_cluster_channels_each_get_one_notification(start_cluster, phone):
    siren = FakeChannel("siren")
    cluster = start_cluster(4)
    cluster.share(phone)
    cluster["n1"].reload(notify=[siren, phone])
    cluster.wait(15)
    cluster.crash("n3")
    cluster.wait(60)
    assert phone.titles == ["n3 is down"]
    assert (siren.senders, siren.titles) == (["n1"], ["n3 is down"])


def test_reload_applies_the_channels_in_the_settings_file(cluster, phone):
    cluster.reload(notify=[pager := FakeChannel("pager")])
    cluster.crash("n2")
    cluster.wait(30)
    assert (phone.titles, pager.titles) == ([], ["n2 is down"])


def test_agent_whose_sending_crashes_leaves_the_message_to_the_others(cluster, phone):
    phone.failing_senders = {"n0", "n1"}
    phone.error = RuntimeError("a bug")
    cluster.crash("n2")
    cluster.wait(25)
    assert cluster.errors and all("a bug" in error for error in cluster.errors)
    cluster.errors.clear()
    phone.error = ChannelError("connection refused")
    cluster.wait(40)
    assert phone.titles == ["n2 is down"]


@pytest.mark.verify
def test_receipt_is_gossiped_as_soon_as_the_message_is_delivered(cluster, phone):
    class Messages(list):
        def append(self, message):
            super().append(message)
            cluster.loop.call_soon(cluster.isolate, message["sender"])

    phone.messages = Messages()
    cluster.crash("n2")
    cluster.until(lambda: phone.messages, 15)
    cluster.crash(*phone.senders)
    phone.messages = list(phone.messages)
    cluster.start("n4", "n5")  # so that a majority is left
    cluster.wait(60)
    assert [title for title in phone.titles if "n2" in title] == ["n2 is down"]


@pytest.mark.verify
def test_alertmanager_keeps_a_warning_until_the_critical_alert_ends(start_cluster, hook):
    manager = FakeChannel(kind="alertmanager")
    cluster = start_cluster(3, manager)
    cluster.kill("n2")
    cluster.until(lambda: manager.messages, 60)
    cluster.closed.clear()
    cluster.until(lambda: manager.last_alerts[0]["severity"] == "critical", 300)
    del manager.messages[:-1]
    cluster.wait(70)
    cluster.start("n2")
    cluster.until(lambda: manager.messages[-1]["state"] == "resolved", 200)
    for message in manager.messages:
        alertmanager(f"http://{hook.address}", message)
    severities = [[alert["labels"]["severity"] for alert in body] for body in hook.bodies]
    assert len(severities) >= 3
    assert all(each == ["critical", "warning"] for each in severities)


@pytest.mark.parametrize("is_shared", [True, False])
def test_failure_ends_when_a_peer_delivers_to_the_same_address(start_cluster, phone, is_shared):
    cluster = start_cluster(3) if is_shared else start_cluster(3, phone)
    if is_shared:
        cluster.share(phone)
    cluster.wait(5)
    phone.failing_senders = {"n0"}
    dispatcher = cluster["n0"].dispatcher

    def shows_failure():
        is_failed = dispatcher.status(dispatcher.channels)[0]["arrived"] is False
        assert ("are failing" in str(cluster["n0"].expect("GET", "/v1/overview"))) == is_failed
        return is_failed

    cluster["n0"].expect("POST", "/v1/alerts/test")
    cluster.wait(5)
    assert shows_failure()
    cluster.crash("n2")
    cluster.until(lambda: phone.messages, 60)
    cluster.wait(3)
    assert shows_failure() != is_shared  # a machine's own channel may have a wrong address

    cluster["n0"].expect("POST", "/v1/alerts/test")
    cluster.wait(5)
    assert shows_failure()
