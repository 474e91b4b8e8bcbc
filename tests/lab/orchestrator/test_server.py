"""The orchestrator's pages and API: answers for people and for programs, refusals, and events for
any number of readers.
"""

from __future__ import annotations

import asyncio
import json
from collections.abc import Callable, Iterator, MutableMapping, Sequence
from contextlib import contextmanager
from pathlib import Path
from threading import Event
from typing import Any
from urllib.parse import urlencode

import pytest

from priomon_core.identity import Address
from priomon_lab.orchestrator.agents import LogLine, Member
from priomon_lab.orchestrator.runs import RunManager
from priomon_lab.orchestrator.server import STATIC, create_app, publish_progress
from priomon_node.network.tokens import Permission, Tokens
from priomon_node.web.access import COOKIE_PREFIX, CROSS_SITE_ERROR, cookie_value
from priomon_node.web.server import App, serve
from priomon_node.web.streams import EventSource
from priomon_sim.runner.experiment import InterruptedRunError
from priomon_sim.scenario.document import Scenario
from tests.until import PATIENCE

TOKEN = "s3cret"
BROWSER = {"accept": "text/html,application/xhtml+xml"}
SCENARIO = "nodes: 3\nduration: 2 s\ndescription: Three <nodes>.\nworkload: none\n"


@contextmanager
def never(scenario: Scenario, say: LogLine, stop: Event) -> Iterator[Sequence[Member]]:
    """Agents that do not come, until somebody stops to wait for them."""
    stop.wait()
    raise InterruptedRunError("stopped while waiting for agents")
    yield []


class Site:
    """An application over folders of its own, and one request to it without a socket."""

    def __init__(self, folder: Path, token: str | None = None) -> None:
        self.scenarios, self.results = folder / "scenarios", folder / "results"
        self.scenarios.mkdir()
        (self.scenarios / "three.yaml").write_text(SCENARIO)
        (self.scenarios / "broken.yaml").write_text("nodes: 3\nduratoin: 2 s\n")
        (self.scenarios / "old.yaml").write_text(SCENARIO + "gossip: {strategy: demon}\n")
        self.runs = RunManager(self.results, never)
        self.events = EventSource()
        tokens = Tokens()
        if token is not None:
            tokens.permissions, tokens.trusts_localhost = {token: Permission.COMMAND}, False
        self.app = create_app(self.runs, self.scenarios, self.results, self.events, tokens)

    def ask(
        self, path: str, method: str = "GET", body: bytes = b"", **headers: str
    ) -> tuple[int, dict[str, str], str]:
        sent: list[MutableMapping[str, Any]] = []
        raw = [
            (name.replace("_", "-").encode(), content.encode())
            for name, content in {"host": "localhost:4000", **headers}.items()
        ]
        scope = {
            "type": "http",
            "method": method,
            "path": path,
            "root_path": "",
            "query_string": b"",
            "headers": raw,
        }

        asked = [{"type": "http.request", "body": body, "more_body": False}]

        async def receive() -> MutableMapping[str, Any]:
            # It stays connected.
            return asked.pop() if asked else await asyncio.get_running_loop().create_future()

        async def send(message: MutableMapping[str, Any]) -> None:
            sent.append(message)

        asyncio.run(self.app(scope, receive, send))
        start, *rest = sent
        answered = {name.decode(): content.decode() for name, content in start["headers"]}
        return start["status"], answered, b"".join(message["body"] for message in rest).decode()

    def error(
        self, path: str, method: str = "GET", body: bytes = b"", **headers: str
    ) -> tuple[int, str]:
        status, _, text = self.ask(path, method, body, **headers)
        return status, json.loads(text)["error"]

    def start(self, **fields: str) -> tuple[int, dict[str, str], str]:
        return self.ask("/start", "POST", urlencode(fields).encode())


@pytest.fixture
def site(tmp_path: Path) -> Iterator[Site]:
    made = Site(tmp_path)
    yield made
    made.runs.close()


@pytest.fixture
def guarded(tmp_path: Path) -> Iterator[Site]:
    made = Site(tmp_path, TOKEN)
    yield made
    made.runs.close()


def test_pages_for_people(site: Site) -> None:
    for path, told in [
        ("/", "Nothing has run yet"),
        ("/start", "Three &lt;nodes&gt;."),
        ("/runs", "There are no results yet"),
    ]:
        status, headers, text = site.ask(path, **BROWSER)
        assert (status, headers["content-type"]) == (200, "text/html; charset=utf-8")
        assert told in text


def test_the_form_offers_what_agents_can_run_and_says_why_not(site: Site) -> None:
    text = site.ask("/start", **BROWSER)[2]
    assert 'value="three"' in text
    assert 'value="old"' not in text and 'value="broken"' not in text
    assert "which agents do not support; expected another, such as tree" in text
    assert "broken.yaml:2:1: duratoin: " in text
    listed = {choice["name"]: choice for choice in json.loads(site.ask("/start")[2])["scenarios"]}
    assert (listed["three"]["nodes"], listed["three"]["problem"]) == (3, None)
    assert set(listed) == {"three", "old", "broken"}


def test_a_form_starts_a_run_and_leads_to_it(site: Site) -> None:
    body = urlencode(
        {"scenario": "three", "seed": "7", "set": "nodes=5\r\n\r\n duration = 4 s "}
    ).encode()
    status, headers, _ = site.ask(
        "/start",
        "POST",
        body,
        origin="http://localhost:4000",
        sec_fetch_site="same-origin",
        **BROWSER,
    )
    assert (status, headers["location"]) == (303, "/")
    progress = site.runs.progress
    assert (progress.scenario, progress.seed, progress.node_count, progress.duration_seconds) == (
        "three",
        7,
        5,
        4.0,
    )


def test_repeated_set_fields_all_apply(site):
    site.ask("/start", "POST", b"scenario=three&set=nodes=5&set=duration=4s")
    assert (site.runs.progress.node_count, site.runs.progress.duration_seconds) == (5, 4.0)


def test_a_program_starts_a_run_and_stops_it(site: Site) -> None:
    body = json.dumps({"scenario": "three", "seed": 3, "set": ["nodes=4"]}).encode()
    status, _, text = site.ask("/start", "POST", body, content_type="application/json")
    begun = json.loads(text)
    assert (status, begun["phase"], begun["seed"], begun["node_count"]) == (202, "gathering", 3, 4)
    assert json.loads(site.ask("/api/state")[2])["running"]
    assert site.ask("/stop", "POST")[0] == 202
    site.runs.close()
    assert json.loads(site.ask("/api/state")[2])["phase"] == "interrupted"
    assert site.error("/stop", "POST") == (409, "nothing is running")


def test_start_pressed_twice(site: Site) -> None:
    assert site.start(scenario="three")[0] == 202
    status, _, text = site.start(scenario="three")
    assert (status, json.loads(text)["error"]) == (
        409,
        "three is already running; stop it, or wait for it to finish",
    )
    status, _, page = site.ask("/start", "POST", b"scenario=three", **BROWSER)
    assert status == 409 and "Conflict" in page and "three is already running" in page
    assert site.runs.progress.number == 1


@pytest.mark.parametrize(
    ("fields", "status", "told"),
    [
        ({}, 400, "scenario: expected a scenario name"),
        ({"scenario": "thre"}, 404, "there is no scenario 'thre' in "),
        ({"scenario": "thre"}, 404, "did you mean 'three'?"),
        ({"scenario": "../secret"}, 404, "there is no scenario '../secret'"),
        ({"scenario": "broken"}, 400, "broken.yaml:2:1: duratoin: "),
        ({"scenario": "old"}, 400, "which agents do not support; expected another, such as tree"),
        (
            {"scenario": "three", "set": "nodes"},
            400,
            "set: expected PATH=VALUE, such as network.loss=20%, found 'nodes'",
        ),
        ({"scenario": "three", "set": "nodes=none"}, 400, "--set nodes"),
        ({"scenario": "three", "seed": "-1"}, 400, "--set seed"),
        (
            {"scenario": "three", "sed": "1"},
            400,
            "sed: unknown field; expected scenario, seed, set",
        ),
    ],
)
def test_orders_that_cannot_be_carried_out(
    site: Site, fields: dict[str, str], status: int, told: str
) -> None:
    answered, _, text = site.start(**fields)
    assert answered == status
    assert told in json.loads(text)["error"]
    assert site.runs.progress.number == 0


@pytest.mark.parametrize(
    "body",
    [b"{", b"[" * 100_000, b"[]", b'{"scenario": 3}', b'{"scenario": "three", "set": 3}', b"\xff"],
)
def test_a_body_that_is_no_order(site: Site, body: bytes) -> None:
    status, _ = site.error("/start", "POST", body, content_type="application/json")
    assert status in (400, 413)
    assert site.runs.progress.number == 0


def test_a_body_that_is_too_large(site: Site) -> None:
    assert site.error("/start", "POST", b"x" * 70_000) == (413, "expected at most 64 KiB")


def test_results_that_cannot_be_kept(site: Site) -> None:
    site.results.write_text("a file where the folder should be")
    status, _, text = site.start(scenario="three")
    assert status == 503
    assert "cannot write results" in json.loads(text)["error"]


def test_what_is_not_there(site: Site) -> None:
    assert site.error("/nothing")[0] == 404
    assert site.error("/nothing")[1].startswith(
        "not found: /nothing; available: /, /start, /stop, /runs, "
    )
    assert site.error("/start", "DELETE")[1].startswith("DELETE /start: use ")
    assert site.error("/runs/four") == (404, "there are no results called 'four'; see /runs")
    status, _, page = site.ask("/runs/four", **BROWSER)
    assert status == 404 and "Not found" in page


@pytest.mark.parametrize(
    "path",
    [
        "/runs/../../secret.html",
        "/runs/three/../../secret.html",
        "/runs//etc/hostname",
        "/static/../live.html",
    ],
)
def test_paths_that_lead_out(site: Site, path: str) -> None:
    (site.results / "three").mkdir(parents=True)
    (site.results.parent / "secret.html").write_text("secret")
    status, _, text = site.ask(path)
    assert status == 404
    assert "secret<" not in text and text != "secret"


def test_a_report_is_served_and_may_run_no_script(site: Site) -> None:
    (site.results / "three").mkdir(parents=True)
    (site.results / "three" / "report.html").write_text("<p>report</p>")
    status, headers, text = site.ask("/runs/three/report.html")
    assert (status, text, headers["content-type"]) == (
        200,
        "<p>report</p>",
        "text/html; charset=utf-8",
    )
    assert headers["content-security-policy"].startswith(
        "default-src 'none'; style-src 'unsafe-inline'"
    )


def test_browsers_run_the_scripts(site: Site) -> None:
    scripts = [str(path.relative_to(STATIC)) for path in STATIC.rglob("*.*js")]
    assert {site.ask(f"/static/{name}")[1]["content-type"] for name in scripts} == {
        "text/javascript; charset=utf-8"
    }


def test_every_answer_makes_browsers_careful(site: Site) -> None:
    for path in ("/", "/nothing", "/healthz", "/static/page.js"):
        _, headers, _ = site.ask(path)
        assert "script-src 'self'" in headers["content-security-policy"]
        assert "unsafe" not in headers["content-security-policy"]
        assert headers["x-content-type-options"] == "nosniff"


@pytest.mark.parametrize(
    ("method", "headers"),
    [
        ("POST", {"origin": "http://evil.example"}),
        ("POST", {"origin": "null"}),
        ("POST", {"origin": "http://localhost:8000"}),
        ("POST", {"origin": "http://[::1"}),
        (
            "POST",
            {
                "sec_fetch_site": "cross-site",
                "sec_fetch_mode": "navigate",
                "sec_fetch_dest": "document",
            },
        ),
        (
            "GET",
            {
                "sec_fetch_site": "cross-site",
                "sec_fetch_mode": "navigate",
                "sec_fetch_dest": "iframe",
            },
        ),
        (
            "GET",
            {
                "sec_fetch_site": "cross-site",
                "sec_fetch_mode": "no-cors",
                "sec_fetch_dest": "image",
            },
        ),
        ("GET", {"sec_fetch_site": "same-site", "sec_fetch_mode": "cors"}),
        ("GET", {"origin": "http://evil.example"}),
    ],
)
def test_pages_of_other_sites_are_refused(
    site: Site, guarded_headers: dict[str, str], method: str, headers: dict[str, str]
) -> None:
    status, told = site.error("/start", method, b"scenario=three", **headers, **guarded_headers)
    assert (status, told) == (403, CROSS_SITE_ERROR)
    assert site.runs.progress.number == 0


@pytest.fixture(
    params=[{}, {"cookie": f"{COOKIE_PREFIX}={cookie_value(TOKEN)}"}],
    ids=["without a cookie", "with a cookie"],
)
def guarded_headers(request: pytest.FixtureRequest) -> dict[str, str]:
    found: dict[str, str] = request.param
    return found


def test_a_link_from_another_site_may_be_followed(site: Site) -> None:
    link = {
        "sec_fetch_site": "cross-site",
        "sec_fetch_mode": "navigate",
        "sec_fetch_dest": "document",
    }
    assert site.ask("/", **link, **BROWSER)[0] == 200
    assert site.ask("/api/state", **link, **BROWSER)[0] == 403


@pytest.mark.parametrize(
    "host", ["127.0.0.1:4000", "localhost:4000", "monitor.example", "monitor.example:8443"]
)
@pytest.mark.parametrize("site", [{}, {"sec_fetch_site": "same-origin"}], ids=["plain HTTP", "TLS"])
def test_behind_a_proxy_the_token_guards(guarded: Site, host: str, site: dict[str, str]) -> None:
    """nginx with nothing but proxy_pass sends its own address as Host; others pass it on, or pass
    it on without its port.
    """
    browser = {"host": host, "origin": "https://monitor.example:8443", **site, **BROWSER}
    assert guarded.ask("/start", "POST", b"scenario=three", **browser)[0] == 401
    given = guarded.ask("/login", "POST", f"token={TOKEN}".encode(), **browser)[1][
        "set-cookie"
    ].partition(";")[0]
    assert guarded.ask("/start", "POST", b"scenario=three", cookie=given, **browser)[0] == 303
    elsewhere = browser | {"origin": "https://evil.example", "sec_fetch_site": "cross-site"}
    assert guarded.ask("/stop", "POST", cookie=given, **elsewhere)[0] == 403


def test_without_a_token_no_proxy_passes_orders_on(site: Site) -> None:
    headers = {
        "host": "127.0.0.1:4000",
        "origin": "https://monitor.example",
        "sec_fetch_site": "same-origin",
    }
    assert site.ask("/start", "POST", b"scenario=three", **headers)[0] == 403
    assert site.runs.progress.number == 0


def test_a_request_names_no_file(site: Site) -> None:
    (site.scenarios / "token").write_text("8c0a63ba")
    status, _, text = site.start(scenario="three", set="workload={kind: trace, path: token}")
    assert (status, "a file can be named in the scenario file only" in text) == (400, True)
    assert site.runs.progress.number == 0


def test_a_name_that_somebody_else_pointed_here_is_refused(site: Site) -> None:
    status, told = site.error("/api/state", host="evil.example:4000")
    assert status == 403 and "'evil.example:4000' is not a loopback address" in told


@pytest.mark.parametrize(
    "path",
    ["/", "/start", "/runs", "/runs/three/report.html", "/api/state", "/api/events", "/nothing"],
)
def test_without_the_token_nothing_is_told(guarded: Site, path: str) -> None:
    status, headers, text = guarded.ask(path)
    assert (status, headers["www-authenticate"]) == (401, "Bearer")
    assert json.loads(text)["error"].startswith("a valid token is needed")
    assert guarded.ask(path, authorization="Bearer wrong")[0] == 401
    # The cookie is not the token itself.
    assert guarded.ask(path, cookie=f"{COOKIE_PREFIX}={TOKEN}")[0] == 401
    status, _, page = guarded.ask(path, **BROWSER)
    assert status == 401 and "Token required" in page


def test_without_the_token_nothing_starts(guarded: Site) -> None:
    assert guarded.start(scenario="three")[0] == 401
    assert guarded.ask("/stop", "POST")[0] == 401
    assert guarded.runs.progress.number == 0


def test_a_program_sends_the_token(guarded: Site) -> None:
    assert (
        guarded.ask("/api/state", host="10.0.0.1:4000", authorization=f"Bearer {TOKEN}")[0] == 200
    )


def test_a_person_types_the_token_once(guarded: Site) -> None:
    status, headers, page = guarded.ask("/login", "POST", b"token=wrong", **BROWSER)
    assert status == 401 and "Incorrect token." in page and "set-cookie" not in headers
    status, headers, _ = guarded.ask(
        "/login", "POST", f"token={TOKEN}".encode(), origin="http://localhost:4000", **BROWSER
    )
    assert (status, headers["location"]) == (303, "/")
    given, *marks = headers["set-cookie"].split("; ")
    assert {"HttpOnly", "SameSite=lax"} <= set(marks)
    assert TOKEN not in given
    assert guarded.ask("/", cookie=given, **BROWSER)[0] == 200
    assert guarded.ask("/start", "POST", b"scenario=three", cookie=given, **BROWSER)[0] == 303


def test_whoever_looks_after_the_process_needs_no_token(guarded: Site) -> None:
    assert json.loads(guarded.ask("/healthz", host="10.0.0.1")[2]) == {"healthy": True}
    assert guarded.ask("/static/style.css")[0] == 200


def test_a_fault_is_told_as_one(site: Site, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(site.runs, "stop", lambda: 1 / 0)
    with pytest.raises(ZeroDivisionError):  # for the server's log
        site.ask("/stop", "POST")


def served(app: App, talk: Callable[[Address, asyncio.Event, asyncio.Future[None]], Any]) -> None:
    """Serve `app` on a free port while `talk(address, stop, serving)` runs, and see that the end
    comes in good time.
    """

    async def run() -> None:
        stop = asyncio.Event()
        place: asyncio.Future[Address] = asyncio.get_running_loop().create_future()
        async with asyncio.timeout(PATIENCE):
            serving = asyncio.ensure_future(serve(app, "127.0.0.1", 0, stop, place.set_result))
            await talk(await place, stop, serving)
            stop.set()
            await serving

    asyncio.run(run())


def test_fifty_readers_hear_of_a_change_once(site: Site) -> None:
    async def talk(address: Address, stop: asyncio.Event, serving: asyncio.Future[None]) -> None:
        streams = []
        for _ in range(50):
            reader, writer = await asyncio.open_connection(*address)
            streams.append((reader, writer))
            writer.write(b"GET /api/events HTTP/1.1\r\nHost: localhost\r\n\r\n")
            await reader.readuntil(b": connected\n\n")
        telling = asyncio.ensure_future(publish_progress(site.runs, site.events, 0.01))
        await asyncio.sleep(0)  # it has looked at the run before it changes
        node = {"name": "node0", "bytes_sent": 500}
        site.runs.progress = site.runs.progress.with_phase("live", "live run started")
        site.runs.progress = type(site.runs.progress)(number=1, phase="live").with_probe(
            1.0, 1.0, [node]
        )
        for reader, _ in streams:
            text = await reader.readuntil(b"}\n\n")
            assert b"id: 1\nevent: state\n" in text
            news = json.loads(text.partition(b"data: ")[2])
            assert (news["coverage"], news["nodes"][0]["bytes_per_second"]) == (1.0, 500.0)
        telling.cancel()
        for _, writer in streams:
            writer.close()

    served(site.app, talk)


def test_readers_that_never_read_hold_up_neither_the_end_nor_the_run(site: Site) -> None:
    async def talk(address: Address, stop: asyncio.Event, serving: asyncio.Future[None]) -> None:
        # What is not read is soon not taken from the socket either.
        _, writer = await asyncio.open_connection(*address, limit=1)
        writer.write(b"GET /api/events HTTP/1.1\r\nHost: localhost\r\n\r\n")
        while not site.events._listeners:
            await asyncio.sleep(0)
        site.runs.start(site.scenarios / "three.yaml")
        while site.events._listeners:  # until the reader is dropped
            site.events.publish("state", log="x" * 100_000)
            await asyncio.sleep(0)
        site.runs.stop()
        await asyncio.to_thread(site.runs.close)
        assert site.runs.progress.phase == "interrupted"
        stop.set()
        await serving
        writer.close()

    served(site.app, talk)
