"""Tests the status page of whole agents, in virtual time."""

import gzip
import re
import time
from typing import NamedTuple
from xml.etree import ElementTree

import pytest

from priomon_core.config import SECOND
from priomon_monitor.alerts.maintenance import parse_plan, put_plans
from priomon_monitor.alerts.silences import Silence, start_silence
from priomon_monitor.settings.definitions import change_cluster_settings
from priomon_monitor.status import middleware
from priomon_monitor.status.report import build_report
from priomon_node.probes.result import Cause
from tests.monitor.checks.checking import CheckingCluster
from tests.support.app_client import send_request

NOON = 1_780_315_200  # 1 June 2026, UTC
BADGE = "/status/badges/online-shop.svg"
UPTIME_BADGE = "/status/badges/online-shop/uptime.svg"


class Answer(NamedTuple):
    status: int
    headers: dict[str, str]
    body: bytes

    @property
    def text(self):
        """The text that a visitor sees."""
        return " ".join(
            re.sub(r"<style>.*</style>|<[^>]*>", " ", self.body.decode(), flags=re.S).split()
        )


class Site(CheckingCluster):
    """A cluster whose first machine gets the requests."""

    start_time = NOON

    @property
    def agent(self):
        return self.running[0].agent

    def get(self, path="/status", method="GET", headers=None):
        host, headers = self.running[0], {"host": "status.example", **(headers or {})}
        return Answer(*host.run(send_request(host.app, method, path, headers=headers)))

    def badge(self, path=BADGE):
        return ElementTree.fromstring(self.get(path).body).get("aria-label")

    def silence(self, pattern, seconds, reason):
        self.call(
            start_silence, self.agent.node, Silence(pattern, seconds, reason), self.agent.now_ns()
        )

    def plan(self, **fields):
        plan = parse_plan({"for": "2h", **fields}, time.time())
        self.call(
            put_plans, self.agent.node.stores.config, [plan], self.agent.now_ns(), time.time()
        )


@pytest.fixture
def site():
    with Site() as site:
        site.start("n0", "n1", "n2")
        yield site


@pytest.mark.verify
def test_page_is_on_only_while_a_check_has_a_display_name(site):
    for public, status in [("", 404), ("Online shop", 200), ("", 404)]:
        site.add_check("shop", public=public or None)
        site.wait(20)
        assert [site.get(path).status for path in ("/status", BADGE, UPTIME_BADGE)] == [status] * 3


@pytest.mark.verify
def test_outage_is_shown_and_then_listed_as_an_incident(site):
    shop = site.add_check("shop", public="Online shop")
    site.wait(60)
    assert "All services are operational" in site.get().text
    assert site.badge(UPTIME_BADGE) == "Online shop uptime: 100%"
    shop.failure = Cause.STATUS
    site.wait(220)
    assert "Online shop has been down for 3 min" in site.get().text
    assert site.badge() == "Online shop: down"
    shop.failure = None
    site.wait(60)
    assert "Online shop was down for 4 min 1 Jun 2026, 12:01 to 12:04 UTC" in site.get().text
    assert site.badge() == "Online shop: operational"


@pytest.mark.verify
def test_maintenance_of_a_check_or_its_machine_is_announced_and_is_no_incident(site):
    shop = site.add_check("shop", public="Online shop", depends=["n2"])
    site.plan(nodes="n2", at="12:02")
    site.plan(nodes="shop", cron="0 3 * * sat")
    site.plan(nodes="shop", at="20:00", rule="check_slow")
    site.plan(nodes="n1", at="21:00")
    site.wait(15)
    assert (
        "Maintenance Online shop In 2 min 1 Jun 2026, 12:02 to 14:02 UTC "
        "Online shop In 5 days 6 Jun 2026, 03:00 to 05:00 UTC Services"
    ) in site.get().text
    site.wait(115)
    shop.failure = Cause.STATUS
    site.wait(120)
    assert site.badge() == "Online shop: maintenance"
    assert "In progress Until 1 Jun 2026, 14:02 UTC" in site.get().text
    assert "No incidents" in site.get().text


def test_maintenance_is_shown_in_the_time_zone_of_its_plan(site):
    site.add_check("shop", public="Online shop")
    for start in ("2026-06-01 13:30", "2026-06-02 01:00", "2026-10-25 01:30"):
        site.plan(nodes="shop", at=start, timezone="Europe/Berlin")
    site.wait(15)
    text = site.get().text
    assert "Until 1 Jun 2026, 15:30 CEST" in text
    assert "2 Jun 2026, 01:00 to 03:00 CEST" in text
    assert "25 Oct 2026, 01:30 CEST to 02:30 CET" in text


def test_slow_service_is_degraded(site):
    site.add_check("shop", public="Online shop", slow="1s").seconds = 3
    site.wait(120)
    assert "Online shop is degraded" in site.get().text


def test_paused_check_is_unknown(site):
    site.add_check("shop", public="Online shop", paused=True)
    site.add_check("blog", public="Blog")
    site.wait(20)
    assert "The status of Online shop is unknown" in site.get().text
    assert (site.badge(), site.badge(UPTIME_BADGE)) == (
        "Online shop: unknown",
        "Online shop uptime: no data",
    )


@pytest.mark.verify
def test_agent_that_is_starting_or_cut_off_claims_nothing(site):
    def assert_unknown():
        page = site.get()
        assert (page.status, site.badge()) == (503, "Online shop: unknown")
        assert "The current status is unknown" in page.text
        assert "operational" not in page.text.lower()

    site.add_check("shop", public="Online shop")
    site.wait(3)
    assert site.row("shop")["state"] == "up"
    assert_unknown()
    site.wait(30)
    assert site.get().status == 200
    site.isolate("n0")
    site.wait(90)
    assert_unknown()
    site.isolate()
    site.wait(90)
    assert site.badge() == "Online shop: operational"


def test_check_that_cannot_be_read_keeps_the_page_from_saying_that_all_is_well(site):
    site.add_check("shop", public="Online shop")
    config = site.agent.node.stores.config
    site.call(config.put_long, "check 0123", "{damaged", site.agent.now_ns(), None)
    site.wait(20)
    assert "Some services may be missing" in site.get().text


def test_texts_of_the_admin_stay_text(site):
    markup = '<img src=x>"&'
    site.add_check("shop", public=f"a{markup}", group=f"b{markup}")
    settings = {"status_title": f"c{markup}", "status_notice": f"d{markup}"}
    site.call(change_cluster_settings, site.agent.node.stores.config, settings, site.agent.now_ns())
    site.wait(20)
    html = site.get().body.decode()
    assert "<img" not in html
    assert all(f"{letter}&lt;img src=x&gt;&#34;&amp;" in html for letter in "abcd")
    assert site.badge("/status/badges/a-img-src-x.svg") == f"a{markup}: operational"


def test_visitors_share_one_rendering_until_it_expires(site, monkeypatch):
    reports = []
    render = middleware.render_documents
    monkeypatch.setattr(
        middleware, "render_documents", lambda report: reports.append(report) or render(report)
    )
    site.add_check("shop", public="Online shop")
    site.wait(20)
    compressed = site.get("/status?random=1", headers={"accept-encoding": "br, gzip"})
    assert gzip.decompress(compressed.body) == site.get().body
    assert site.get("/status", headers={"accept-encoding": "gzip;q=0, br"}).body == site.get().body
    assert site.get("/status", headers={"accept-encoding": "gzip;q=0.5"}).body == compressed.body
    assert (site.get(BADGE).status, len(reports)) == (200, 1)
    site.wait(middleware.CACHE_SECONDS + 1)
    site.get()
    assert len(reports) == 2


def test_each_service_has_its_own_badge(site):
    services = [("API", "Europe"), ("API", "America"), ("C++", "Docs"), ("C#", "Docs")]
    for number, (name, group) in enumerate(services):
        site.add_check(f"check{number}", public=name, group=group)
    paths = re.findall(r'href="(status/badges/[^/"]+)">status', site.get().body.decode())
    assert len(set(paths)) == len(services)
    assert {"status/badges/europe.api.svg", "status/badges/america.api.svg"} <= set(paths)
    titles = [site.badge(f"/{path}").partition(":")[0] for path in paths]
    assert sorted(titles) == sorted(name for name, _ in services)


def test_other_sites_may_embed_a_badge_and_the_api_stays_closed(site):
    site.add_check("shop", public="Online shop")
    image = {"sec-fetch-site": "cross-site", "sec-fetch-mode": "no-cors", "sec-fetch-dest": "image"}
    badge = site.get(BADGE, headers=image)
    assert (badge.status, badge.headers["cross-origin-resource-policy"]) == (200, "cross-origin")
    assert [site.get(path).status for path in ("/v1/status", "/statuses", "/")] == [401] * 3


@pytest.mark.verify
def test_responses_reveal_nothing_about_machines_or_other_checks():
    """Two clusters that differ in everything but their public facts answer identically."""
    paths = ["/status", "/status/", BADGE, UPTIME_BADGE, "/status/../v1/nodes", "/status/x\ny"]
    paths += [f"/status/badges/{word}-{part}.svg" for word in ("red", "blue") for part in "ap"]
    headers = [{}, {"accept": "text/html"}, {"authorization": "Bearer admin"}]

    def collect_answers(word, machines, private_checks, failure):
        with Site() as site:
            site.start(*[f"{word[0]}{number}" for number in range(machines)])
            checks = [site.add_check(f"{word}-a", public="Online shop", group="Web", every="10s")]
            site.add_check(f"{word}-b", public="Blog", group="Web")
            site.add_check(f"{word}-c", public="Wiki", group="Web")
            for name in private_checks:
                checks.append(site.add_check(name, group=f"{word} group"))
                site.silence(name, 900, f"{word} secret")
                site.plan(nodes=name, at="22:00")
            for check in checks:
                check.failure = failure
            site.silence(f"{word}-b", 3600, f"{word} reason")
            site.plan(nodes=f"{word}-c", at="23:00", reason=f"{word} plan")
            site.wait(200)
            return [
                site.get(path, method, each)
                for path in paths
                for method in ("GET", "POST")
                for each in headers
            ]

    answers = collect_answers("red", 1, [], Cause.STATUS)
    assert "Online shop is down" in answers[0].text
    assert answers == collect_answers("blue", 3, ["blue-p", "blue-q"], Cause.REFUSED)
    for answer in answers:
        assert not re.search(r"\d+\.\d+\.\d+\.\d+|\.example|set-cookie", repr(answer))


SITUATIONS = {
    "silenced": lambda site: site.silence("shop", 600, ""),
    "other silenced": lambda site: site.silence("blog", 600, ""),
    "planned": lambda site: site.plan(nodes="shop", at="20:00"),
    "stopping": lambda site: setattr(site.agent, "last_round", None),
    "stuck": lambda site: setattr(site.agent, "last_round", site.agent.last_round - 600 * SECOND),
    "cut off": lambda site: site["n0"].evaluator.freshness.set_majority(False, site.agent.now_ns()),
}


@pytest.mark.parametrize(
    ("fails", "situations", "state"),
    [
        (False, [], "operational"),
        (False, ["silenced"], "operational"),
        (False, ["stopping"], "unknown"),
        (False, ["stuck"], "unknown"),
        (False, ["cut off"], "unknown"),
        (True, [], "down"),
        (True, ["silenced"], "maintenance"),
        (True, ["other silenced"], "down"),
        (True, ["planned"], "down"),
        (True, ["silenced", "stuck"], "unknown"),
    ],
)
def test_state_in_the_report(fails, situations, state):
    with Site() as site:
        site.start("n0")
        site.add_check("shop", public="Online shop").failure = Cause.STATUS if fails else None
        site.wait(60)
        for situation in situations:
            SITUATIONS[situation](site)
        report = build_report(site.agent, site["n0"].evaluator, site["n0"].checks, time.time())
        assert (report.services[0].state, report.is_current) == (state, state != "unknown")


def test_outage_of_the_cluster_is_listed_once_as_not_observed(site):
    site.add_check("shop", public="Online shop")
    records = {f"outage:{NOON - 600 + second}": str(NOON) for second in (0, 1)}  # by two agents
    site.agent.node.stores.incidents.put(records, site.agent.now_ns(), None)
    site.wait(20)
    assert site.get().text.count("not observed for 10 min 1 Jun 2026, 11:50 to 12:00 UTC") == 1


@pytest.mark.verify
def test_services_with_one_name_have_their_own_badges(site):
    site.add_check("shop", public="Online shop")
    site.add_check("shop2", public="Online shop").failure = Cause.STATUS
    site.wait(60)
    assert site.badge() == "Online shop: operational"
    assert site.badge("/status/badges/online-shop-2.svg") == "Online shop (2): down"
