"""Tests heartbeats in a virtual cluster, from the ping to the notification."""

from errno import ENOSPC
from unittest.mock import Mock

import pytest
from starlette.requests import Request

from priomon_core.errors import SettingError
from priomon_core.shared.store import StoreFullError
from priomon_monitor.checks.definitions import parse_definition
from priomon_monitor.heartbeats import service as service_module
from priomon_monitor.heartbeats.commands.run import PING_URL
from priomon_monitor.heartbeats.definitions import MAX_HEARTBEATS
from priomon_monitor.heartbeats.ping_requests import read_output
from priomon_monitor.heartbeats.service import PING_BURST
from priomon_node.state import directory
from tests.monitor.alerts.site import NAMES, Site
from tests.support.editing import put_check, put_heartbeat
from tests.support.programs import HEARTBEATS

SHOP = parse_definition({"target": "shop.test:443"}, "shop")
FAILED = "job failed with exit code 3"


class HeartbeatSite(Site):
    def __init__(self):
        super().__init__(HEARTBEATS)

    def add(self, every="1h", grace="5s"):
        self.job = put_heartbeat(
            self["n0"].heartbeats, {"name": "job", "every": every, "grace": grace}
        )
        self.wait(1)

    def request(self, method, path, body=None, token=None, node="n0", headers=None):
        return self[node].request(method, path, body, token, headers=headers)

    def ping(self, suffix="", node="n0"):
        status, _ = self.request("GET", f"/ping/{self.job.token}{suffix}", node=node)
        return status

    def post(self, node, every="2h"):
        body = {"name": "job", "every": every}
        return self.request("POST", "/v1/heartbeats", body, "admin", node)

    def pause(self, paused):
        assert (
            self.request("POST", "/v1/heartbeats/job/pause", {"paused": paused}, "admin")[0] == 200
        )

    @property
    def job_titles(self):
        parts = self.channel.alerts
        return [part["title"] for part in parts if part["subject"]["kind"] == "heartbeat"]


@pytest.fixture
def site():
    with HeartbeatSite() as site:
        site.start(*NAMES)
        site.wait(12)
        yield site


@pytest.mark.verify
def test_job_that_never_reports_is_late_once_and_recovers_once(site):
    site.add(every="100s")
    site.wait(110)
    assert site.titles == []
    site.wait(15)
    assert site.titles == ["job is late"]
    assert site.job_titles == ["job is late: it has never reported"]
    site.power_cycle()
    site.wait(15)
    assert site.ping(node="n2") == 200
    site.wait(90)
    assert site.titles[1:] == ["Resolved: job is no longer late"]


def test_job_failure_is_notified_even_if_the_agent_that_received_the_ping_dies(site):
    site.add()
    assert site.ping("/3", node="n1") == 200
    site.crash("n1")
    site.wait(20)
    assert site.job_titles == [FAILED]
    site.ping("/start")  # a new run is no recovery yet
    site.wait(2)
    assert site["n2"].heartbeats.rows()[0]["state"] == "down"
    site.ping("/0")
    site.wait(70)
    assert site.job_titles == [FAILED, "Resolved: job has run successfully"]


def test_agent_that_missed_the_ping_fetches_it_before_it_alerts(site):
    site.add(every="60s")
    site.wait(55)
    # Lose the push and every comparison until the job is late for the other agents.
    deliver = site.agents["n0"].node.stores.replicator
    deliver.receive, deliver.round = lambda *_: None, lambda now: None
    site.isolate("n0")
    site.ping()
    site.isolate()
    site.wait(11)
    assert site["n1"].heartbeats.rows()[0]["state"] == "down"
    del deliver.receive
    site.wait(25)
    assert (site["n1"].heartbeats.rows()[0]["state"], site.titles) == ("up", [])


def test_isolated_agent_raises_no_alert_and_tells_the_job_to_ping_another(site):
    site.add(every="30s")
    site.isolate("n2")
    for _ in range(3):
        site.ping()
        site.wait(20)
    assert site["n2"].heartbeats.rows()[0]["state"] == "unknown"
    response = site.request("GET", f"/ping/{site.job.token}", node="n2")
    assert response == (200, {"ok": True, "is_cut_off": True})
    site.ping()
    site.isolate()
    site.wait(30)
    assert site.job_titles == []


def restart_without_the_agent_that_has_the_last_ping(site):
    site.add(every="120s")
    site.wait(10)
    site.crash("n0", "n1")
    site.wait(80)
    assert site.ping(node="n2") == 200
    site.crash("n2")
    site.start("n0", "n1")
    site.wait(70)
    assert site["n1"].heartbeats.rows()[0]["state"] == "down"


def test_job_is_not_late_while_the_agent_with_its_last_ping_may_be_booting(site):
    restart_without_the_agent_that_has_the_last_ping(site)
    site.start("n2")
    site.wait(30)
    assert (site["n1"].heartbeats.rows()[0]["state"], site.job_titles) == ("up", [])


@pytest.mark.verify
def test_job_is_late_if_the_absent_agent_does_not_return(site):
    restart_without_the_agent_that_has_the_last_ping(site)
    site.wait(140)
    assert site.job_titles == ["job is late: it has never reported"]


def test_restarted_agent_with_old_pings_raises_no_alert(site):
    site.add()
    site.ping("/fail")
    site.wait(0.1)
    site.crash("n2")
    site.ping()
    site.start("n2")
    site.wait(30)
    assert site.job_titles == []


@pytest.mark.parametrize(
    ("method", "path", "title"),
    [
        ("POST", "/v1/heartbeats/job/pause", "Resolved: job was paused"),
        ("DELETE", "/v1/heartbeats/job", "Resolved: job was removed"),
    ],
)
def test_pausing_or_removing_resolves_the_alert(site, method, path, title):
    site.add()
    site.ping("/3")
    site.wait(8)
    assert site.request(method, path, {}, "admin")[0] == 200
    site.wait(70)
    assert site.titles == [FAILED, title]


def test_unreadable_heartbeat_definition_does_not_count_as_removed(site):
    site.add()
    site.ping("/3")
    site.wait(8)
    site.lose_key()
    site.wait(40)
    states = site["n1"].evaluator.verdicts
    assert states["heartbeat_failed:heartbeat:job"] is None


def test_resuming_forgets_failed_and_missed_runs(site):
    site.add(every="10s")
    service = site["n0"].heartbeats
    site.pause(True)
    site.ping("/fail")
    site.wait(20)
    site.pause(False)
    site.wait(5)
    assert (service.rows()[0]["reason"], site.titles) == ("resumed, and waiting for a ping", [])


def test_resuming_resolves_a_failure_even_if_no_agent_saw_the_pause(site):
    site.add()
    site.ping("/3")
    site.wait(8)
    site.pause(True)
    site.pause(False)
    site.wait(70)
    assert site.titles == [FAILED, "Resolved: job was paused"]


@pytest.mark.parametrize("changes_schedule", [False, True])
def test_removing_and_adding_again_resolves_a_failure(site, changes_schedule):
    site.add()
    site.ping("/3")
    site.wait(8)
    site["n0"].heartbeats.remove("job")
    site.add()
    if changes_schedule:
        site.add(every="2h")
    site.wait(70)
    assert site.titles == [FAILED, "Resolved: job was removed"]
    site.ping("/3")
    site.wait(8)
    assert site.titles[2:] == [FAILED]


def test_lost_pings_do_not_resolve_a_failure(site, monkeypatch):
    monkeypatch.setattr(service_module, "LOST_PINGS_NS", 5 * 10**9)
    site.add()
    site.ping("/3")
    site.wait(8)
    agent = site.agents["n0"]
    agent.node.stores.pings.remove([f"reset {site.job.id}", f"end {site.job.id}"], agent.now_ns())
    site.wait(100)
    assert site.titles == [FAILED]


def test_quick_job_that_pings_two_agents_is_not_left_running(site):
    site.add()
    site.ping("/0", node="n1")
    site.ping("/start", node="n2")  # it arrives late, or gets a later time from its agent's clock
    site.wait(8)
    assert site["n0"].heartbeats.rows()[0]["state"] == "up"


def test_url_survives_a_new_schedule_and_a_key_rotation(site):
    site.add()
    assert (
        put_heartbeat(site["n1"].heartbeats, {"name": "job", "cron": "@daily"}).token
        == site.job.token
    )
    site.keys = [site.create_key()]
    site.reload()
    site.wait(2)
    assert [site.ping(node=name) for name in NAMES] == [200] * 3


UUID = "5bf66975-d4c7-4bf5-bcc8-b8d8a82ea278"


def post_job(site, **fields):
    body = {"name": "job", "every": "1h", **fields}
    return site.request("POST", "/v1/heartbeats", body, "admin")


@pytest.mark.parametrize("token", [UUID, UUID.upper(), UUID.replace("-", "")])
def test_given_token_replaces_the_url_and_survives_an_edit(site, token):
    site.add()
    assert post_job(site, token=token)[1]["heartbeat"]["ping_path"] == f"/ping/{token.lower()}"
    assert post_job(site, every="2h")[0] == 200
    site.wait(1)
    assert site["n1"].heartbeats.rows()[0]["reason"] == "waiting for the first ping"
    assert site.request("GET", f"/ping/{token}", node="n1")[0] == 200
    assert site.ping() == 404


def test_row_has_the_fields_for_editing_a_heartbeat(site):
    post_job(site, every=None, cron="@daily", timezone="Asia/Tokyo", depends="n1, n2,n1")
    site.wait(1)
    [row] = site.request("GET", "/v1/heartbeats", token="reader", node="n1")[1]["heartbeats"]
    fields = [row[key] for key in ("every_seconds", "cron", "timezone", "depends")]
    assert fields == [None, "@daily", "Asia/Tokyo", ["n1", "n2"]]
    assert post_job(site)[1]["heartbeat"]["depends"] == []


@pytest.mark.parametrize(
    ("fields", "key"),
    [
        ({"name": "a b"}, "name"),
        ({"name": "shop"}, "name"),
        ({"every": None}, "every"),
        ({"every": None, "cron": "61 * * * *"}, "cron"),
        ({"every": None, "cron": "@daily", "timezone": "Mars"}, "timezone"),
        ({"grace": "soon"}, "grace"),
        ({"depends": "job"}, "depends"),
        ({"depends": [["n1"]]}, "depends"),
        ({"token": "secret"}, "token"),
        ({"token": UUID}, "token"),
    ],
)
def test_error_starts_with_the_field(site, fields, key):
    put_check(site["n0"].checks.catalog, SHOP)
    post_job(site, name="other", token=UUID)
    _, response = post_job(site, **fields)
    assert response["error"].startswith(f"{key}: ")
    assert list(site["n0"].heartbeats.heartbeats) == ["other"]


def assert_adding_keeps_the_url(site, node):
    status, response = site.post(node)
    assert (status, response["is_new"]) == (200, False)
    site.wait(2)
    assert site.ping() == 200


def test_adding_on_an_agent_that_has_just_started_keeps_the_url(site):
    site.add()
    site.start("n3")
    assert_adding_keeps_the_url(site, "n3")


def test_adding_on_an_agent_that_has_just_found_its_peers_keeps_the_url(site):
    site.add()
    site.start("n3")
    site.isolate("n3")
    site.wait(12)
    site.isolate()
    while not site.agents["n3"].node.stores.peers.groups.current:
        site.wait(0.01)
    assert not site["n3"].heartbeats.heartbeats
    assert_adding_keeps_the_url(site, "n3")


def test_adding_is_refused_during_a_partition_and_keeps_the_url_after_it(site):
    site.isolate("n2")
    site.add()
    site.wait(20)
    status, response = site.post("n2")
    assert status == 503
    assert "cannot reach most of the cluster" in response["error"]
    assert not site["n2"].heartbeats.heartbeats
    assert site.ping(node="n2") == 503
    site.isolate()
    assert_adding_keeps_the_url(site, "n2")


def test_agent_that_resumes_from_a_suspend_is_not_in_sync(site, monkeypatch):
    site.wait(15)
    assert site["n0"].heartbeats.is_in_sync()
    an_hour_later = site.agents["n0"].now_ns() + 3600 * 10**9
    monkeypatch.setattr(site.agents["n0"], "now_ns", lambda: an_hour_later)
    assert not site["n0"].heartbeats.is_in_sync()


def test_agent_without_peers_accepts_a_heartbeat():
    with HeartbeatSite() as site:
        site.start("n0")
        assert site.post("n0", every="1s")[0] == 400
        assert not site["n0"].heartbeats.is_in_sync()  # the mistake was reported without waiting
        assert site.post("n0")[0] == 200


def test_unreadable_heartbeat_is_replaced_only_after_it_was_removed(site):
    site.add()
    site.lose_key()
    service, fields = site["n1"].heartbeats, {"name": "job", "every": "1d"}
    with pytest.raises(SettingError, match="the heartbeat job exists"):
        put_heartbeat(service, fields)
    assert site.request("DELETE", "/v1/heartbeats/job", token="admin", node="n1")[0] == 200
    assert put_heartbeat(service, fields).token != site.job.token


@pytest.mark.parametrize("has_started", [False, True])
def test_job_whose_pings_were_lost_can_still_become_late(site, monkeypatch, has_started):
    monkeypatch.setattr(service_module, "LOST_PINGS_NS", 5 * 10**9)
    site.add(every="10s")
    agent = site.agents["n0"]
    agent.node.stores.pings.remove([f"reset {site.job.id}"], agent.now_ns())
    if has_started:
        site.ping("/start")
    site.wait(60)
    [title] = site.titles
    assert title.startswith("job is late")


def test_ping_token_is_shown_only_to_admins_and_authorizes_only_pings(site):
    site.add()
    token = site.job.token
    _, as_admin = site.request("GET", "/v1/heartbeats", token="admin")
    assert as_admin["heartbeats"][0]["ping_url"] == f"http://10.0.0.1:7947/ping/{token}"
    assert token not in str(site.request("GET", "/v1/heartbeats", token="reader"))
    assert token not in str(site.agents["n1"].node.stores.snapshot(site.agents["n1"].now_ns()))
    assert site.request("GET", "/v1/heartbeats", token=token)[0] == 401
    assert site.request("POST", "/v1/heartbeats/job/ping", {}, "reader")[0] == 403
    assert site.request("GET", f"/ping/{token}") == (200, {"ok": True})


def runs_on(site, node="n0"):
    return site.request("GET", "/v1/heartbeats/job/runs", token="reader", node=node)[1]["runs"]


def test_every_agent_lists_runs_with_their_machine_and_duration(site):
    site.add(grace="1m")
    headers = {"x-forwarded-for": site.agents["n2"].identity.address.host}
    site.request("POST", f"/ping/{site.job.token}/start?rid=1", headers=headers)
    site.ping("/start/?rid=2")
    site.wait(12)
    site.ping("/3?rid=1", node="n1")
    site.wait(1)
    fields = ("result", "exit_code", "machine", "duration_seconds")
    for node in NAMES:
        assert [[run[field] for field in fields] for run in runs_on(site, node)] == [
            ["failed", 3, "n2", pytest.approx(12, abs=1)],
            ["running", None, None, None],
        ]


@pytest.mark.parametrize(
    ("method", "suffix", "headers", "status", "results"),
    [
        ("POST", "/log", {}, 200, []),
        ("GET", "", {"user-agent": "Slackbot-LinkExpanding 1.0"}, 403, []),
        ("GET", "/fail", {"user-agent": "TelegramBot (like TwitterBot)"}, 403, []),
        ("GET", "", {"upgrade-insecure-requests": "1"}, 403, []),
        ("GET", "", {"sec-fetch-dest": "document"}, 403, []),
        ("GET", "", {"accept": "image/avif,image/webp,*/*"}, 403, []),
        ("GET", "", {"sec-fetch-mode": "cors", "accept": "text/html, */*"}, 200, ["succeeded"]),
        ("GET", "", {"sec-purpose": "prefetch"}, 403, []),
        ("GET", "", {"user-agent": "Mozilla/5.0 (KHTML, like Gecko) Chrome/120.0"}, 403, []),
        ("GET", "", {"user-agent": "Mozilla/4.0 (compatible; ms-office; MSOffice 16)"}, 403, []),
        (
            "GET",
            "",
            {"user-agent": "Gecko/20100101", "sec-fetch-dest": "empty"},
            200,
            ["succeeded"],
        ),
        ("GET", "", {"user-agent": "Mozilla/5.0 WindowsPowerShell/5.1"}, 200, ["succeeded"]),
        ("GET", "", {"user-agent": "curl/8.5.0", "accept": "*/*"}, 200, ["succeeded"]),
        ("POST", "", {"user-agent": "preview-builder"}, 200, ["succeeded"]),
        ("GET", "", {"user-agent": "certbot/2.1"}, 200, ["succeeded"]),
        ("GET", "", {"user-agent": "mastodon-backup"}, 200, ["succeeded"]),
        ("GET", "", {"user-agent": "deploy-preview-cleanup/1.0"}, 200, ["succeeded"]),
        ("GET", "", {"user-agent": "my-discordbot/1.0"}, 200, ["succeeded"]),
        ("GET", "", {"user-agent": "http.rb/5.1 (Mastodon/4.2; +https://a.example/)"}, 403, []),
        *[("GET", f"?status={each}", {}, 200, ["succeeded"]) for each in ("OK", "success", 0, 204)],
        *[("GET", f"?status={each}", {}, 200, ["failed"]) for each in ("error", 1, 20, 500, "nok")],
        ("GET", "?status=up&msg=OK&ping=", {}, 200, ["succeeded"]),
        ("GET", "?status=up&ping=nan", {}, 200, ["succeeded"]),
        ("GET", "?status=up&msg=start", {}, 200, ["running"]),
        ("GET", "?status=down&msg=no+disk", {}, 200, ["failed"]),
    ],
)
def test_request_counts_as_what_its_client_means(site, method, suffix, headers, status, results):
    site.add()
    assert site.request(method, f"/ping/{site.job.token}{suffix}", headers=headers)[0] == status
    assert [run["result"] for run in runs_on(site)] == results


@pytest.mark.parametrize(
    ("token", "path", "answer"),
    [
        ("Zq7" * 10 + "xY", "/api/push/{}?status=down&msg=OK&ping=", b'{"ok":true}'),
        ("0f8fad5b-d9cb-469f-a165-70867728950e", "/{}/fail", b"OK"),
    ],
)
def test_job_keeps_its_path_from_another_service(site, token, path, answer):
    site.add()
    put_heartbeat(site["n0"].heartbeats, {"name": "job", "every": "1d", "token": token})
    site.wait(1)
    assert site["n0"].request("GET", path.format(token), token=None, parse=bytes) == (200, answer)
    assert [run["result"] for run in runs_on(site)] == ["failed"]
    assert PING_URL.fullmatch(f"http://n0/ping/{token}")  # `heartbeat run` accepts it too


@pytest.mark.parametrize(
    ("charset", "content_type"), [("latin-1", "text/plain; charset=ISO-8859-1"), ("utf-16", "")]
)
def test_output_is_decoded_as_it_declares_itself(site, charset, content_type):
    body = ("x" * 9000 + "Gerät fehlt").encode(charset)

    async def receive():
        return {"type": "http.request", "body": body}

    request = Request(
        {"type": "http", "headers": [(b"content-type", content_type.encode())]}, receive
    )
    assert site.loop.run_until_complete(read_output(request)).decode().endswith("xGerät fehlt")


def fail_with_output(site, node="n1"):
    """Report a failure, and return the path of its output."""
    body = b"x" * 100_000 + b"\n\x1b[31mpassword hunter2\x1b[0m\r\nis wrong\xff\n"
    assert site.request("POST", f"/ping/{site.job.token}/3", body, node=node)[0] == 200
    site.wait(1)
    return f"/v1/heartbeats/job/runs/{runs_on(site)[0]['id']}/output"


def test_output_is_not_gossiped_and_only_admins_get_it_on_any_agent(site):
    site.add()
    path = fail_with_output(site)
    site.wait(15)
    assert site.titles == [FAILED]
    encrypted = f"/v1/job-output/{site['n1'].heartbeats.runs(site.job)[0].output_id}"
    public = [
        site.channel.messages,
        site.agents["n1"].node.stores.snapshot(site.agents["n1"].now_ns()),
        site.request("GET", encrypted, token="reader", node="n1")[1]["encrypted"],
        runs_on(site, "n1"),
    ]
    assert "hunter2" not in str(public)
    assert site.request("GET", path, token="reader", node="n1")[0] == 403
    for node in NAMES:
        first, *rest = site.request("GET", path, token="admin", node=node)[1]["output"]
        assert rest == ["password hunter2", "is wrong\N{REPLACEMENT CHARACTER}"]
        assert 4000 < len(first) < 4096


def test_output_on_a_dead_agent_is_reported_as_missing(site):
    site.add()
    path = fail_with_output(site)
    site.crash("n1")
    site.wait(20)
    error = "the output is on n1, which is stopped or cannot be reached"
    assert site.request("GET", path, token="admin") == (503, {"error": error})


def test_every_agent_has_the_output_for_its_alert_if_the_heartbeat_asks(site):
    site.job = put_heartbeat(
        site["n0"].heartbeats, {"name": "job", "every": "1h", "notify_output": True}
    )
    site.wait(1)
    fail_with_output(site)
    site.wait(15)
    assert "hunter2 | is wrong" in site.channel.messages[0]["text"]
    for host in site.running:
        assert "hunter2 | is wrong" in host.heartbeats.describe_failure(site.job)


def test_alert_about_a_failure_says_where_and_how_long_the_job_ran(site):
    site.add()
    site.ping()
    site.wait(3)
    site.request("GET", f"/ping/{site.job.token}/3?ping=4000", headers={"x-forwarded-for": "::9"})
    site.wait(15)
    assert "It ran on ::9 for 4 s. It last succeeded" in site.channel.messages[0]["text"]


def test_alert_about_a_cron_job_gives_the_time_that_it_missed(site):
    fields = {"name": "job", "cron": "1 17 * * *", "timezone": "Asia/Tokyo", "grace": "1s"}
    put_heartbeat(site["n0"].heartbeats, fields)
    site.wait(80)
    assert "It was due at 17:01 on 15 January (Asia/Tokyo)." in site.channel.messages[0]["text"]


def test_output_is_dropped_with_its_heartbeat(site):
    site.add()
    fail_with_output(site)
    outputs, exchange = site["n1"].heartbeats.outputs, site["n1"].job_output
    exchange._clean_up()
    assert len(outputs) == 1
    site["n1"].heartbeats.remove("job")
    exchange._clean_up()
    assert not outputs


def test_adding_names_other_agents_as_fallbacks(site):
    assert site.post("n0")[1]["fallbacks"] == [site["n1"].url, site["n2"].url]


def test_no_url_is_offered_that_would_cross_the_internet_in_clear_text(site, monkeypatch):
    program, public = site["n0"].program, "http://192.88.99.2:7947"
    monkeypatch.setattr(program.peer_client, "url_of", lambda peer: public)
    assert site.post("n0")[1]["fallbacks"] == []
    monkeypatch.setattr(program, "_announced_url", lambda: public)
    assert site.post("n0")[1]["heartbeat"]["ping_url"] is None
    assert program.page_url() == ""  # so notifications link to another machine
    monkeypatch.setattr(program, "_announced_url", lambda: public.replace("http", "https"))
    assert site.post("n0")[1]["heartbeat"]["ping_url"].startswith("https:")


def test_ping_errors_have_their_own_status(site, monkeypatch):
    site.add()
    assert site.request("GET", "/ping/wrong")[0] == 404
    assert site.ping("/256") == 400
    with monkeypatch.context() as patch:
        patch.setattr(directory, "replace_file", Mock(side_effect=OSError(ENOSPC, "No space left")))
        assert site.ping() == 507
    assert [site.ping() for _ in range(PING_BURST)] == [200] * (PING_BURST - 1) + [429]
    site.wait(4)
    assert site.ping() == 200
    site.start("n3")
    assert site.request("GET", "/ping/wrong", node="n3")[0] == 503


def test_heartbeat_commands_refuse_the_name_of_a_check_and_unknown_names(site):
    site.add()
    put_check(site["n0"].checks.catalog, SHOP)
    body = {"name": "shop", "every": "1d"}
    assert site.request("POST", "/v1/heartbeats", body, "admin")[0] == 409
    status, response = site.request("DELETE", "/v1/heartbeats/jobs", token="admin")
    assert (status, response["error"].endswith("did you mean job?")) == (404, True)


@pytest.mark.verify
def test_number_of_heartbeats_is_limited(site):
    for number in range(MAX_HEARTBEATS):
        put_heartbeat(site["n0"].heartbeats, {"name": f"job-{number}", "every": "1d"})
    with pytest.raises(StoreFullError, match="at most 100 heartbeats"):
        site.add()


def test_editing_a_paused_heartbeat_keeps_it_paused(site):
    site.add()
    site.pause(True)
    assert site.post("n0")[1]["heartbeat"]["paused"]


def test_new_url_keeps_the_runs_the_output_and_the_alert(site):
    site.add()
    site.ping()
    site.wait(5)
    site.ping("/3?msg=oops")
    site.wait(10)
    before = runs_on(site, "n2")
    changed = site["n1"].expect("PATCH", "/v1/heartbeats/job", {"token": UUID})
    assert changed["heartbeat"]["grace_seconds"] == 5
    assert site.ping(node="n1") == 404
    site.wait(90)
    assert site.job_titles == [FAILED]
    after = runs_on(site, "n2")
    assert [(run["id"], run["result"]) for run in after] == [(r["id"], r["result"]) for r in before]
    assert after[0]["ended"] == pytest.approx(before[0]["ended"], abs=2)
    site["n0"].call(site["n0"].job_output._clean_up)
    output = site["n2"].expect("GET", f"/v1/heartbeats/job/runs/{after[0]['id']}/output")
    assert output == {"output": ["oops"]}


@pytest.mark.parametrize("method", ["PATCH", "DELETE"])
def test_urls_of_simultaneous_additions_all_work_until_they_are_ended(site, method):
    site.isolate("n1")
    paths = [site.post(node)[1]["heartbeat"]["ping_path"] for node in ("n0", "n1")]
    site.isolate()
    site.wait(15)
    assert [site.request("GET", path, node="n2")[0] for path in paths] == [200, 200]
    assert len(runs_on(site, "n2")) == 2
    site["n2"].expect(method, "/v1/heartbeats/job", {"token": UUID})
    site.post("n2")
    assert [site.request("GET", path, node="n2")[0] for path in paths] == [404, 404]


@pytest.mark.parametrize(("grace", "expected"), [(None, 3600), ("5m", 300)])
def test_edit_keeps_the_other_fields_and_a_default_grace_follows_it(site, grace, expected):
    post_job(site, every="10m", grace=grace, depends=["n1"])
    site.pause(True)
    assert post_job(site, replace=False)[1]["existing"] == "job"
    job = site["n0"].expect("PATCH", "/v1/heartbeats/job", {"cron": "@daily"})["heartbeat"]
    assert (job["grace_seconds"], job["depends"], job["paused"]) == (expected, ["n1"], True)
    assert site["n0"].request("PATCH", "/v1/heartbeats/gone", {"every": "1h"})[0] == 404


@pytest.mark.parametrize(("claimed", "machine"), [("n2", "n2"), ("stranger", "203.0.113.9")])
def test_job_behind_nat_names_its_machine(site, claimed, machine):
    site.add()
    path = f"/ping/{site.job.token}?machine={claimed}"
    site.request("GET", path, headers={"x-forwarded-for": "203.0.113.9"})
    assert runs_on(site)[0]["machine"] == machine
