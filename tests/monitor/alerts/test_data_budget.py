"""Whole agents, of which one overspends its data budget."""

import pytest

from priomon_core.budget.account import REPAIR
from priomon_core.config import NEVER, SECOND
from priomon_node.client.peers import REQUEST_BYTES
from tests.monitor.heartbeats.test_service import HeartbeatSite
from tests.support.app_client import send_request

pytestmark = pytest.mark.verify

DAY_BYTES = 100_000_000 // 31
FIRING = "PrioMon on boat uses its data budget too fast"


@pytest.fixture
def site():
    with HeartbeatSite() as site:
        site.start("n0", "n1")
        site.start("boat", data="100MB/month")
        site.wait(40)
        yield site


def overspend(site, days):
    site["boat"].agent.count_http(round(days * DAY_BYTES))


def read_reason(site):
    return site["boat"].expect("GET", "/v1/status")["data"]["saving"]


def test_alert_gives_the_cause_and_the_price_until_the_reserve_recovers(site):
    for _ in range(6):
        site.crash("n1")
        site.start("n1")
        site.wait(15)
    overspend(site, 0.6)
    site.wait(40)
    assert site.titles == [FIRING]
    assert read_reason(site) == (
        "The largest part went to requests for other machines' pages. The machine n1 keeps "
        "restarting or failing to answer. It saves data, so its values are older, and its crash "
        "is noticed within about 66 s instead of 33 s."
    )
    assert read_reason(site) in str(site.channel.alerts)
    overspend(site, -0.6)
    site.wait(120)
    assert site.titles[1:] == ["Resolved: PrioMon on boat is within its data budget again"]


def test_beside_a_minimal_client_it_keeps_its_pace_and_names_that_client(site):
    site["n1"].claim_release("")
    site.wait(30)
    overspend(site, 0.9)
    site.wait(200)
    assert read_reason(site).endswith("only without n1.")
    assert not any(agent.replica.levels for agent in site.agents.values())
    assert site.titles == [FIRING]


@pytest.mark.parametrize("node", ["n0", "boat"])
def test_saving_makes_no_punctual_job_late(site, node):
    site.add(every="10s", grace="5s")
    overspend(site, 0.9)
    for _ in range(35):
        site.ping(node=node)
        site.wait(9)
    assert site["n0"].agent.replica.levels
    assert site.titles == [FIRING]


def test_job_is_not_late_while_its_ping_may_wait_at_a_saving_relay():
    with HeartbeatSite() as site:
        site.start("n0")
        budgets = site["n0"].agent.detection.budgets
        budgets.sleep, budgets._sleep_until = 100 * SECOND, NEVER
        site.add(every="10s", grace="5s")
        site.ping()
        site.wait(200)
        assert site.titles == []
        site.until(lambda: site.titles, 100)


@pytest.mark.parametrize("victim", ["n0", "boat"])
def test_agent_that_keeps_crashing_joins_only_as_often_as_the_budget_allows(victim):
    with HeartbeatSite() as site:
        site.start("n0")
        site.start("boat", data="20MB/month")
        site.wait(40)
        overspend(site, 0.16)
        site.wait(30)
        joins = 0
        for _ in range(10):
            site.crash(victim)
            site.start(victim)
            site.wait(10)
            joins += site[victim].agent.replica.roster_size == 2
        assert joins <= 3
        site.until(lambda: site[victim].agent.replica.roster_size == 2, 40)


@pytest.mark.parametrize("edited", ["n0", "boat"])
def test_agent_that_its_user_restarts_five_times_joins_each_time(edited):
    with HeartbeatSite() as site:
        site.start("n0")
        site.start("boat", data="20MB/month")
        site.wait(40)
        overspend(site, 0.14)
        for _ in range(5):
            site.wait(70)
            site.stop(edited)
            site.start(edited)
            site.until(lambda: site["n0"].agent.node.strategy._core_list_neighbours(), 10)


def test_saving_machine_answers_a_greeting_even_without_tokens():
    with HeartbeatSite() as site:
        site.start("n0")
        site.start("boat", data="20MB/month")
        site.wait(40)
        overspend(site, 0.16)
        site.wait(70)
        boat = site["boat"].agent
        boat.node.account._take(boat.replica.key, REPAIR, 100, -100, boat.now_ns())
        site.crash("n0")
        site.start("n0")
        site.until(lambda: site["n0"].agent.replica.roster_size == 2, 5)


def test_machine_that_only_alerts_beside_a_minimal_client_is_never_held_back():
    with HeartbeatSite() as site:
        site.start("n0", "boat", data="100MB/month")
        site["n0"].claim_release("")
        overspend(site, 0.95)
        for _ in range(6):
            site.wait(15)
            site.crash("boat")
            site.start("boat")
            site.until(lambda: site["boat"].agent.replica.roster_size == 2, 5)


def test_servers_that_have_lost_the_report_in_a_power_cut_do_not_resolve_the_alert(site):
    overspend(site, 0.9)
    site.wait(120)
    site.crash("n0", "n1")
    site.wait(60)
    site.start("n0", "n1")
    site.wait(100)
    assert site.titles == [FIRING]


@pytest.mark.parametrize("data", ["1GB/month", "off"])
def test_larger_budget_ends_the_wait_after_a_crash_loop(site, data):
    overspend(site, 0.95)
    for _ in range(6):
        site.wait(10)
        site.crash("boat")
        site.start("boat")
    site.wait(5)
    assert site["boat"].agent.replica.roster_size == 1
    site.stop("boat")
    site.start("boat", data=data)
    site.until(lambda: site["boat"].agent.replica.roster_size == 3, 8)


def test_requests_of_other_agents_count_but_those_of_a_browser_do_not(site):
    boat = site["boat"]

    def measure(client):
        async def app(scope, receive, send):
            await boat.app(scope | {"client": (client, 50000)}, receive, send)

        before = boat.agent.interface_bytes
        _, _, body = boat.run(send_request(app, "GET", "/v1/nodes"))
        return boat.agent.interface_bytes - before - len(body)

    assert measure(site["n0"].agent.identity.address.host) == REQUEST_BYTES
    assert measure("192.0.2.77") < 0


@pytest.mark.parametrize(("victim", "origin"), [("n0", "n0"), ("n0", "boat"), ("boat", "boat")])
def test_new_alarm_ends_the_hold_of_a_crashing_agent(victim, origin, tmp_path):
    (file := tmp_path / "queue").write_text("5")
    metrics = {"queue": {"unit": "jobs", "bound": 5, "alarm": 100, "file": str(file)}}
    settings = {"n0": {}, "boat": {"data": "20MB/month"}}
    settings[origin]["metrics"] = metrics

    def restart_until_held():
        for seconds in (10, 10, 10, 10, 50, 15):  # a long life makes the next hold long
            site.crash(victim)
            site.start(victim)
            site.wait(seconds)
        assert site[victim].agent.replica.roster_size == 1

    with HeartbeatSite() as site:
        for name in settings:
            site.start(name, **settings[name])
        site.wait(40)
        overspend(site, 0.16)
        site.wait(30)
        restart_until_held()
        file.write_text("500")
        site.until(lambda: site[victim].agent.replica.roster_size == 2, 12)
        restart_until_held()  # the same alarm does not end each hold
