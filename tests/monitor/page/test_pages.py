"""The page's routes: login, tickets, proxies, error pages and caching."""

from __future__ import annotations

import asyncio
import re
from collections.abc import Callable, MutableMapping
from typing import Any
from urllib.parse import unquote, urlencode

import pytest

from priomon_core.state.identity import Address, Identity
from priomon_node.network.keys import Key
from priomon_node.network.tokens import TICKET_TTL_SECONDS, Holder, Permission, Tokens
from priomon_node.web.server import App
from tests.support.fake_agent import fake_app, fake_program

New = Callable[..., Any]
BROWSER = {"accept": "text/html,*/*;q=0.8", "host": "web-1:7947"}


def known(**rights: Permission) -> Tokens:
    tokens = Tokens()
    tokens.permissions = rights
    return tokens


@pytest.fixture
def site(still_agent: New) -> Callable[[Tokens], App]:
    """Return a factory for the application of an agent that knows one other machine."""
    agent = still_agent()
    agent.add_node(Identity("web", 1, Address("10.0.0.9", 7946)), 1, ((0, 10),))
    program = fake_program(agent)
    program.http = Address("0.0.0.0", 7947)
    return lambda tokens: fake_app(program, tokens)


def ask(app: App, path: str, body: str = "", **headers: str) -> tuple[int, dict[str, str], str]:
    """Send a remote browser's GET, or a POST of `body`. Return the status, headers and body."""
    sent: list[MutableMapping[str, Any]] = []
    received = [{"type": "http.request", "body": body.encode(), "more_body": False}]

    async def receive() -> MutableMapping[str, Any]:
        return received.pop() if received else await asyncio.Future()

    async def send(message: MutableMapping[str, Any]) -> None:
        sent.append(message)

    path, _, query = path.partition("?")
    raw = [(name.encode(), content.encode()) for name, content in (BROWSER | headers).items()]
    scope = {
        "type": "http",
        "method": "POST" if body else "GET",
        "path": path,
        "query_string": query.encode(),
        "headers": raw,
    }
    scope |= {"path": unquote(path), "raw_path": path.encode()}
    asyncio.run(
        app(
            scope | {"client": ("10.0.0.5", 999), "server": ("10.0.0.1", 7947), "scheme": "http"},
            receive,
            send,
        )
    )
    answered = {name.decode(): content.decode() for name, content in sent[0]["headers"]}
    return sent[0]["status"], answered, b"".join(message["body"] for message in sent[1:]).decode()


def test_correct_password_sets_the_login_cookie(site: Callable[[Tokens], App]) -> None:
    app = site(known(reader=Permission.READ))
    status, _, page = ask(app, "/")
    assert (status, re.findall(r'type="password"', page)) == (401, ['type="password"'])
    status, headers, page = ask(app, "/login", urlencode({"password": "guess"}))
    assert (status, 'role="alert">Wrong password' in page, "set-cookie" in headers) == (
        401,
        True,
        False,
    )
    status, headers, _ = ask(app, "/login", urlencode({"password": " reader "}))
    assert (status, headers["location"]) == (303, "./")
    assert ask(app, "/", cookie=headers["set-cookie"].partition(";")[0])[0] == 200


def test_login_outlasts_the_browser_only_if_the_box_is_ticked(
    site: Callable[[Tokens], App],
) -> None:
    app = site(known(reader=Permission.READ))
    (name,) = re.findall(
        r'name="(\w+)" type="checkbox"> Stay logged in for 30 days', ask(app, "/")[2]
    )
    assert "Max-Age" not in ask(app, "/login", "password=reader")[1]["set-cookie"]
    assert "Max-Age=2592000" in ask(app, "/login", f"password=reader&{name}=on")[1]["set-cookie"]


def test_ticket_grants_temporary_read_access(
    site: Callable[[Tokens], App], monkeypatch: pytest.MonkeyPatch
) -> None:
    at = lambda seconds: monkeypatch.setattr("time.time", lambda: 1e9 + seconds)  # noqa: E731
    key, tokens = Key(bytes(32)), known(commander=Permission.COMMAND)
    tokens.keys = (key,)
    at(0)
    given, other = tokens.issue_ticket(Holder(Permission.COMMAND)), site(tokens)
    status, headers, _ = ask(other, f"/login?ticket={given}")
    assert (status, headers["location"], "Max-Age" not in headers["set-cookie"]) == (
        303,
        "./",
        True,
    )
    kept = headers["set-cookie"].partition(";")[0]
    at(TICKET_TTL_SECONDS)
    status, headers, _ = ask(other, "/", cookie=kept)
    assert status == 200
    assert ask(other, "/v1/leave", "{}", cookie=kept)[0] == 403
    at(TICKET_TTL_SECONDS + 1)
    assert ask(other, "/", cookie=kept)[0] == 401
    # An open page has received a fresh ticket meanwhile.
    assert ask(other, "/", cookie=headers["set-cookie"].partition(";")[0])[0] == 200
    for damaged in (
        "",
        "-",
        "--",
        given[:-1],
        given.replace("1000000000", "1000000301"),
        "²-x",
        "9" * 5000,
    ):
        assert "set-cookie" not in ask(other, f"/login?{urlencode({'ticket': damaged})}")[1]


def test_security_policy_allows_health_checks_but_no_foreign_scripts(
    site: Callable[[Tokens], App],
) -> None:
    status, headers, _ = ask(
        site(known(reader=Permission.READ)), "/", authorization="Bearer reader"
    )
    assert status == 200
    policy = dict(
        part.strip().split(" ", 1) for part in headers["content-security-policy"].split(";")
    )
    assert (policy["connect-src"], policy["default-src"], policy["script-src"]) == (
        "'self' http: https:",
        "'none'",
        "'self'",
    )
    assert (
        ask(site(known(reader=Permission.READ)), "/healthz")[1]["access-control-allow-origin"]
        == "*"
    )


def test_page_cannot_fail_over_across_the_internet(site: Callable[[Tokens], App]) -> None:
    visitor = {"x-forwarded-proto": "http", "x-forwarded-for": "192.88.99.1"}
    status, headers, _ = ask(site(known(reader=Permission.READ)), "/healthz", **visitor)
    assert status == 200 and "access-control-allow-origin" not in headers


@pytest.mark.parametrize(
    ("path", "prefix", "root"),
    [
        ("/", "", "./"),
        ("/login", "", "./"),
        ("/v1/nodes/a%2Fb", "", "../../"),
        ("/", "/monitor", "/monitor/"),
        ("/", '/"<b>', "/&quot;&lt;b&gt;/"),
    ],
)
def test_links_work_under_a_proxy_prefix(
    site: Callable[[Tokens], App], path: str, prefix: str, root: str
) -> None:
    page = ask(
        site(known(reader=Permission.READ)),
        path,
        **({"x-forwarded-prefix": prefix} if prefix else {}),
    )[2]
    assert f'href="{root}static/page.css"' in page and f'action="{root}login"' in page


def test_browsers_get_errors_as_html(site: Callable[[Tokens], App]) -> None:
    app = site(known(reader=Permission.READ))
    status, headers, page = ask(app, "/v1/why/<b>", authorization="Bearer reader")
    assert (status, headers["content-type"]) == (409, "text/html; charset=utf-8")
    assert "Failure detection is off" in page
    status, _, page = ask(app, "/<b>", authorization="Bearer reader")
    assert status == 404
    assert "Not found: /&lt;b&gt;" in page
    assert ask(app, "/", accept="*/*")[1]["content-type"] == "application/json"


def test_error_page_adds_no_full_stop_to_a_question(site: Callable[[Tokens], App]) -> None:
    app = site(known(reader=Permission.READ))
    _, _, page = ask(app, "/v1/nodes/webb", authorization="Bearer reader")
    assert "did you mean &#x27;web&#x27;?</p>" in page


def test_non_browser_clients_get_the_machine_table_as_plain_text(
    site: Callable[[Tokens], App],
) -> None:
    app = site(known(reader=Permission.READ))
    for path in ("/", "/text"):
        status, headers, text = ask(app, path, accept="*/*", authorization="Bearer reader")
        assert (status, headers["content-type"]) == (200, "text/plain; charset=utf-8")
        assert text.startswith(" Both machines are fine")
        assert "\n   web " in text


def test_static_files_are_cached_by_etag(site: Callable[[Tokens], App]) -> None:
    app = site(known(reader=Permission.READ))
    status, headers, style = ask(app, "/static/page.css")
    assert (status, headers["cache-control"]) == (200, "no-cache")
    assert "@import" in style
    assert ask(app, "/static/page.css", **{"if-none-match": headers["etag"]})[0] == 304


def test_only_a_reader_is_offered_the_way_back(site: Callable[[Tokens], App]) -> None:
    app = site(known(reader=Permission.READ))
    cookie = ask(app, "/login", "password=reader")[1]["set-cookie"].partition(";")[0]
    assert 'id="way-back" hidden' in ask(app, "/login")[2]
    assert 'id="way-back">' in ask(app, "/login", cookie=cookie)[2]
