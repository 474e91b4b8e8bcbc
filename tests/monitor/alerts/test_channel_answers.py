"""Tests who sees the answers of notification channels, and how a partial delivery is shown."""

import json

import pytest

from priomon_monitor.alerts import ChannelError
from priomon_monitor.alerts.delivery.answer import Answer
from tests.support.programs import ALERTS, Cluster


@pytest.fixture
def send_test():
    """Yield a function that lets a channel have an outcome, and returns a client and the log."""

    def send_test(outcome):
        async def send(*_):
            if isinstance(outcome, ChannelError):
                raise outcome
            return outcome

        def request(token, path, method="GET"):
            status, body = cluster["n0"].request(method, path, token=token)
            assert status == 200
            return body

        cluster.transport.send = send
        cluster.logged.clear()
        request("admin", "/v1/alerts/test", "POST")
        return request, cluster.logged

    with Cluster(ALERTS, notify="http://localhost/hook") as cluster:
        cluster.start("n0")
        yield send_test


@pytest.mark.parametrize(
    ("outcome", "summary"),
    [
        (Answer("200 OK PRIVATE", "200 OK"), "200 OK"),
        (ChannelError("answered 500 PRIVATE", summary="answered 500"), "answered 500"),
        ("PRIVATE", "sent"),
    ],
)
def test_only_admins_see_what_the_server_answered(send_test, outcome, summary):
    request, log = send_test(outcome)
    for path in ("/v1/alerts", "/v1/status"):
        assert request("admin", path)["channels"][0]["answer"] == str(outcome)
        assert request("reader", path)["channels"][0]["answer"] == summary
    for path in ("/v1/alerts", "/v1/status", "/v1/overview"):
        assert "PRIVATE" not in json.dumps(request("reader", path))
    assert log
    assert "PRIVATE" not in str(log)


def test_partial_delivery_counts_as_sent_and_is_shown_as_a_warning(send_test):
    request, log = send_test(Answer("refused bob: PRIVATE", "refused bob", "refused bob"))
    (channel,) = request("reader", "/v1/alerts")["channels"]
    assert (channel["arrived"], channel["warning"]) == (True, "refused bob")
    notices = [notice["text"] for notice in request("reader", "/v1/overview")["notices"]]
    assert "Notifications through http localhost arrive only in part: refused bob." in notices
    assert "'reason': 'refused bob'" in str(log)
