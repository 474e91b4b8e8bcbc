"""Tests for the busiest processes, in alerts and on request."""

import asyncio

import pytest

from priomon_core.errors import PriomonError
from priomon_monitor.health.inspection.usage import Usage
from tests.monitor.alerts.site import NAMES

USAGES = [
    Usage("process", "postgres", 2.0, 9 * 10**9),
    Usage("container", "web", 71.0, 3 * 10**9),
    Usage("process", "java", 20.0, 2 * 10**9),
    Usage("process", "sshd", 0.5, 10**7),
]


@pytest.fixture
def busy_site(site):
    """Return a cluster in which n1 has a root service that reports `USAGES`."""
    site.report("n1")
    site["n1"].hardware.busiest = USAGES
    site.settings["alerts"] = {"memory_full": {"for": "30s"}}
    site.start(*NAMES)
    site.wait(12)
    return site


def ask(site, agent, machine):
    return site[agent].run(site[agent].inventory.busiest.describe(machine))


def names(entries):
    return [entry["name"] for entry in entries]


@pytest.mark.verify
def test_memory_alert_names_the_top_three_in_the_message_and_the_history(busy_site):
    site = busy_site
    events = []
    site["n0"].program.log.listeners.append(lambda event, **fields: events.append(fields))
    site["n0"].program.peer_client.find_obstacle = lambda peer: f"{peer.name} is behind NAT"
    assert site.node("n1")["busiest"] is None

    site.set_memory(97.0)
    top_three = "postgres (9 GB), container web (3 GB) and java (2 GB)"
    assert f"Top consumers: {top_three}." in site.wait_for_message()["text"]
    assert events[0]["summary"].endswith(f"full; top consumers: {top_three}")
    answer = ask(site, "n0", "n1")
    assert names(answer["memory"]) == ["postgres", "web", "java"]
    assert "Recorded during" in answer["note"] and "behind NAT" in answer["note"]

    site.set_memory(40.0)
    assert "consumers" not in site.wait_for_message()["text"]
    assert site.node("n1")["busiest"] is None


def test_disabled_process_list_is_neither_served_nor_published(busy_site):
    site = busy_site
    site["n1"].reload(disable_health="process")
    site.set_memory(97.0)
    site.wait(10)
    assert site.node("n1")["busiest"] is None
    assert ask(site, "n1", "n1")["cpu"] == []


def test_simultaneous_requests_for_another_machine_share_one_fetch(busy_site):
    site = busy_site
    own = ask(site, "n1", "n1")
    assert names(own["cpu"]) == ["web", "java", "postgres", "sshd"]
    fetched = []

    def get(url, path, field):
        fetched.append(url + path)
        return {"node": "n1", "busiest": own}

    site["n0"].program.peer_client.get = get

    async def ask_twice():
        return await asyncio.gather(*(site["n0"].inventory.busiest.describe("n1") for _ in "12"))

    assert site.loop.run_until_complete(ask_twice()) == [own, own]
    assert fetched == ["http://10.0.0.1:7947/v1/busiest"]


@pytest.mark.parametrize(
    ("response", "cause"),
    [
        (PriomonError("the connection was refused"), "the connection was refused"),
        (
            {"node": "n2", "busiest": {}},
            "the agent at http://10.0.0.1:7947 belongs to a machine other than n1",
        ),
        ({"node": "n1", "busiest": {"cpu": [{"name": 7}]}}, "its answer was not understood"),
    ],
)
def test_failed_fetch_is_explained(busy_site, response, cause):
    def get(*_):
        if isinstance(response, Exception):
            raise response
        return response

    busy_site["n0"].program.peer_client.get = get
    note = f"The current processes of n1 are not available: {cause}."
    assert ask(busy_site, "n0", "n1") == {"cpu": [], "memory": [], "note": note}
