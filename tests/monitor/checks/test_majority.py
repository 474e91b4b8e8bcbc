"""Tests which machines send alerts when not all are reachable, as in docs/design/alerting.md."""

import pytest

from priomon_node.probes.result import Cause


def start(cluster, server_count, guest_count):
    """Start servers and guests that check a site. Return the site and both lists of names."""
    names = [f"n{number}" for number in range(server_count + guest_count)]
    servers, guests = names[:server_count], names[server_count:]
    cluster.start(*servers)
    cluster.start(*guests, tags=["guest=yes"])
    cluster.wait(5)
    site = cluster.add_check("shop")
    cluster.wait(20)
    return site, servers, guests


def notifications(cluster, senders):
    """Return the alerts that these machines sent, as sorted pairs of rule and subject."""
    return sorted(
        (alert["rule"], alert["subject"]["name"])
        for message in cluster.channel.messages
        if message["sender"] in senders
        for alert in message["alerts"]
        if alert["state"] == "firing"
    )


def rules_sent(cluster, senders):
    """Return the sorted rule names of the alerts that these machines sent."""
    return [rule for rule, _ in notifications(cluster, senders)]


def test_guests_that_stop_together_do_not_cost_the_majority(cluster):
    site, servers, guests = start(cluster, 1, 2)
    for name in guests:
        cluster.stop(name)
    site.failure = Cause.STATUS
    cluster.wait(90)
    assert rules_sent(cluster, servers) == ["check_down"]


@pytest.mark.verify
@pytest.mark.parametrize(("server_count", "guest_count"), [(0, 3), (1, 2), (2, 3)])
def test_guest_that_is_cut_off_reports_no_other_alerts(cluster, server_count, guest_count):
    site, servers, guests = start(cluster, server_count, guest_count)
    laptop = guests.pop()
    cluster.isolate(laptop)
    site.failure = Cause.STATUS
    cluster.wait(90)
    assert rules_sent(cluster, [laptop]) == ["cut-off"]
    assert notifications(cluster, servers + guests) == [("check_down", "shop"), ("down", laptop)]


def test_guests_that_die_together_do_not_mute_the_server(cluster):
    site, servers, guests = start(cluster, 1, 2)
    for name in guests:
        cluster.crash(name)
    site.failure = Cause.STATUS
    cluster.wait(90)
    outages = [("down", name) for name in guests]
    assert notifications(cluster, servers) == [("check_down", "shop"), *outages]


def test_guests_that_lose_their_server_send_one_alert_and_claim_no_absence(cluster):
    site, _, guests = start(cluster, 1, 2)
    cluster.crash("n0")
    site.failure = Cause.STATUS
    cluster.wait(90)
    assert rules_sent(cluster, guests) == ["cut-off"]


def test_guest_that_wakes_up_away_from_home_sends_nothing(cluster):
    _, _, guests = start(cluster, 1, 1)
    cluster.isolate(*guests)
    cluster.wait(1)
    cluster.loop.now += 600
    cluster.wait(90)
    assert rules_sent(cluster, guests) == []


@pytest.mark.verify
@pytest.mark.parametrize("cause", [Cause.STATUS, Cause.TIMEOUT])
def test_minority_reports_a_failing_check_as_its_own_view_after_ten_minutes(cluster, cause):
    site, servers, _ = start(cluster, 5, 0)
    for name in servers[2:]:
        cluster.crash(name)
    site.failure = cause
    cluster.wait(590)
    assert rules_sent(cluster, servers) == ["cut-off"]
    cluster.wait(60)
    assert rules_sent(cluster, servers) == ["check_down", "cut-off"]
    (alert,) = cluster.channel.last_alerts
    assert alert["is_own_view"] and "This is only the view of n" in alert["text"]


@pytest.mark.verify
def test_guests_give_a_server_that_was_stopped_time_to_come_back(cluster):
    site, _, guests = start(cluster, 1, 2)
    cluster.stop("n0")
    site.failure = Cause.STATUS
    cluster.wait(590)
    assert rules_sent(cluster, guests) == []
    cluster.wait(40)
    assert cluster.channel.titles in (["n1 cannot reach n0"], ["n2 cannot reach n0"])
