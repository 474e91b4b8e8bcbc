"""Access control: tokens, cookies, tickets, local clients and cross-site requests."""

from __future__ import annotations

import asyncio
from collections.abc import Callable

import pytest
from hypothesis import given
from hypothesis import strategies as st
from starlette.requests import Request
from starlette.responses import Response
from starlette.types import Receive, Scope, Send

from priomon_node.network.keys import Key
from priomon_node.network.tokens import TICKET_TTL_SECONDS, Permission, Tokens, sign_ticket
from priomon_node.web.access import (
    COOKIE_PREFIX,
    CROSS_SITE_ERROR,
    MAX_CONCURRENT_REQUESTS,
    AccessMiddleware,
    cookie_value,
    set_login_cookie,
)
from tests.support.http_access import (
    ADMIN,
    LOCAL,
    READER,
    ask,
    middleware,
    ok_app,
    pass_through,
    render_error,
    with_token_files,
)

PLAIN_HTTP: dict[str, str] = {}
OWN_PAGE = {"sec-fetch-site": "same-origin", "sec-fetch-mode": "cors", "sec-fetch-dest": "empty"}


@pytest.mark.parametrize(
    ("credentials", "reads", "commands"),
    [
        (READER, 200, 403),
        (ADMIN, 200, 200),
        ({"authorization": "bearer  commander "}, 200, 200),
        ({"cookie": f"{COOKIE_PREFIX}={cookie_value('reader')}"}, 200, 403),
        ({"cookie": f"{COOKIE_PREFIX}={cookie_value('commander')}"}, 200, 200),
        (
            {
                "cookie": (
                    f"other=1; {COOKIE_PREFIX}-80={cookie_value('commander')}; "
                    f"{COOKIE_PREFIX}-81={cookie_value('stranger')}"
                )
            },
            200,
            200,
        ),
        # A proxy may add its own Basic authentication.
        (
            {
                "cookie": f"{COOKIE_PREFIX}={cookie_value('commander')}",
                "authorization": "Basic cHJveHk=",
            },
            200,
            200,
        ),
        ({"cookie": f"{COOKIE_PREFIX}=commander"}, 401, 401),
        ({"authorization": "Bearer former"}, 401, 401),
        ({"authorization": "commander"}, 401, 401),
        ({}, 401, 401),
    ],
)
def test_credentials_grant_read_or_admin_access(
    credentials: dict[str, str], reads: int, commands: int
) -> None:
    for method, path in (("GET", "/v1/nodes"), ("HEAD", "/metrics"), ("GET", "/nothing")):
        assert ask(with_token_files(), method, path, **credentials)[0] == reads
    for method, path in (("POST", "/v1/leave"), ("PUT", "/v1/more"), ("POST", "/nothing")):
        assert ask(with_token_files(), method, path, **credentials)[0] == commands


@given(st.text(st.characters(max_codepoint=255, exclude_characters="\r\n")))
def test_unknown_token_is_rejected(token: str) -> None:
    status, _ = ask(with_token_files(), authorization=f"Bearer {token}")
    assert (status == 200) == (token.strip() in ("reader", "commander"))


def test_rejection_names_the_missing_token() -> None:
    assert ask(with_token_files()) == (
        401,
        "a valid token is required: send it as `Authorization: Bearer TOKEN`",
    )
    _, reason = ask(with_token_files(), "POST", "/v1/leave", **READER)
    assert reason is not None and reason.startswith(
        "this needs an admin token; run `priomon` as root"
    )


@pytest.mark.parametrize("host", [LOCAL, "localhost", "LOCALHOST:1", "[::1]:7947", "127.8.9.1"])
def test_local_client_needs_no_token(host: str) -> None:
    assert ask(middleware(), host=host)[0] == 200
    assert ask(middleware(), "POST", host=host)[0] == 403
    assert ask(middleware(local=Permission.COMMAND), "POST", host=host)[0] == 200
    # This is how a container sees a port that is published on its host.
    assert ask(middleware(), host=host, client="172.17.0.1")[0] == 200


@pytest.mark.parametrize(
    "host",
    [
        "",
        "10.0.0.1:7947",
        "evil.example",
        "localhost.evil.example",
        "127.0.0.1.evil.example",
        "[::1",
        "[::2]",
        "x/healthz?",
    ],
)
def test_tokenless_server_rejects_non_loopback_host_header(host: str) -> None:
    status, reason = ask(middleware(local=Permission.COMMAND), host=host)
    assert status == 403
    assert reason is not None and "only programs on this machine have access" in reason
    assert ask(middleware(), path="/static/page.css", host=host)[0] == 200  # for the error page
    assert ask(with_token_files(), host=host)[0] == 401


def test_every_client_needs_the_cluster_password() -> None:
    app = middleware(reader=Permission.READ)
    app._tokens.are_derived = True
    assert ask(app)[0] == 401
    assert ask(app, client="10.0.0.9")[0] == 401  # whatever name it used
    assert ask(app, host="10.0.0.1:7947")[0] == 401
    assert ask(app, client="10.0.0.9", host="10.0.0.1:7947", **READER)[0] == 200
    assert ask(app, host="web-1:7947", origin="http://evil.example", **READER)[0] == 403


@pytest.mark.parametrize(
    "header", ["x_forwarded_for", "x_forwarded_host", "x_real_ip", "forwarded", "via"]
)
def test_proxied_request_is_not_local(header: str) -> None:
    app = middleware(reader=Permission.READ)
    app._tokens.are_derived = True
    assert ask(app, **{header: "10.0.0.9"})[0] == 401
    assert ask(app, **{header: "10.0.0.9"}, **READER)[0] == 200
    status, reason = ask(middleware(local=Permission.COMMAND), **{header: "10.0.0.9"})
    assert (status, "this request came through a proxy" in str(reason)) == (403, True)


def test_ticket_is_read_only_and_expires(monkeypatch: pytest.MonkeyPatch) -> None:
    at = lambda seconds: monkeypatch.setattr("time.time", lambda: 1e9 + seconds)  # noqa: E731
    app, key = middleware(commander=Permission.COMMAND), Key(bytes(32))
    app._tokens.keys = (Key(bytes(31) + b"1"), key)
    at(0)
    bearer = {"authorization": f"Bearer {sign_ticket(key)}"}
    for seconds, reads, commands in (
        (0, 200, 403),
        (TICKET_TTL_SECONDS, 200, 403),
        (-TICKET_TTL_SECONDS, 200, 403),
        (TICKET_TTL_SECONDS + 1, 401, 401),
        (-TICKET_TTL_SECONDS - 1, 401, 401),
    ):
        at(seconds)
        assert (ask(app, **bearer)[0], ask(app, "POST", "/v1/leave", **bearer)[0]) == (
            reads,
            commands,
        )
    at(0)
    app._tokens.keys = ()
    assert ask(app, **bearer)[0] == 401


@pytest.mark.parametrize("path", ["/healthz", "/readyz"])
def test_health_endpoints_need_no_credentials(path: str) -> None:
    assert (
        ask(with_token_files(), path=path, host="10.0.0.1", origin="http://evil.example")[0] == 200
    )


def test_login_paths_need_no_token() -> None:
    for path in ("/login", "/static/style.css"):
        assert ask(with_token_files(), path=path)[0] == 200
        assert (
            ask(
                with_token_files(), "POST", path, host="agent.example", origin="http://evil.example"
            )[0]
            == 403
        )


@pytest.mark.parametrize(
    "open_to", [middleware(), with_token_files()], ids=["without a token", "with a cookie"]
)
@pytest.mark.parametrize(
    ("method", "headers"),
    [
        (
            "GET",
            {
                "sec_fetch_site": "cross-site",
                "sec_fetch_mode": "no-cors",
                "sec_fetch_dest": "image",
            },
        ),  # <img src="http://localhost:7947/...">
        (
            "GET",
            {"sec_fetch_site": "same-site", "sec_fetch_mode": "no-cors", "sec_fetch_dest": "image"},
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
                "sec_fetch_mode": "navigate",
                "sec_fetch_dest": "document",
            },
        ),
        (
            "POST",
            {
                "sec_fetch_site": "cross-site",
                "sec_fetch_mode": "navigate",
                "sec_fetch_dest": "document",
            },
        ),
        ("GET", {"origin": "http://evil.example", "host": "agent.example"}),
        ("GET", {"origin": "http://[::1", "host": "agent.example"}),
        ("GET", {"origin": "null", "host": "agent.example"}),
    ],
)
def test_cross_site_request_is_rejected(
    open_to: AccessMiddleware, method: str, headers: dict[str, str]
) -> None:
    given_cookie = f"{COOKIE_PREFIX}={cookie_value('commander')}"
    assert ask(open_to, method, "/v1/query/web-3", cookie=given_cookie, **headers)[0] == 403


def test_cross_site_link_reaches_pages_but_not_the_api() -> None:
    link = {
        "sec_fetch_site": "cross-site",
        "sec_fetch_mode": "navigate",
        "sec_fetch_dest": "document",
    }
    assert ask(middleware(), path="/", **link)[0] == 200
    assert ask(middleware(), path="/metrics", **link)[0] == 200
    assert ask(middleware(), path="/v1/query/web-3", **link)[0] == 403


@pytest.mark.parametrize(
    "host", [LOCAL, "localhost:7947", "monitor.example", "monitor.example:8443"]
)
@pytest.mark.parametrize("site", [PLAIN_HTTP, OWN_PAGE], ids=["plain HTTP", "TLS"])
def test_proxied_page_works_only_with_a_token(host: str, site: dict[str, str]) -> None:
    """A minimal nginx configuration replaces the Host header with its own address.

    Other proxies keep the header, although some drop the port.
    """
    page = {
        "host": host,
        "origin": "https://monitor.example:8443",
        "content_type": "application/json",
        **site,
    }
    assert ask(with_token_files(), "POST", **page)[0] == 401
    assert (
        ask(
            with_token_files(),
            "POST",
            cookie=f"{COOKIE_PREFIX}={cookie_value('commander')}",
            **page,
        )[0]
        == 200
    )
    assert ask(middleware(local=Permission.COMMAND), "POST", **page)[0] == 403


def test_x_forwarded_host_replaces_host_in_origin_check() -> None:
    """Apache passes the original host name in X-Forwarded-Host."""
    page = {
        "host": "10.0.0.9:7947",
        "origin": "http://monitor.example",
        "content_type": "application/json",
    }
    assert ask(with_token_files(), "POST", **page, **ADMIN) == (403, CROSS_SITE_ERROR)
    assert (
        ask(with_token_files(), "POST", **page, **ADMIN, x_forwarded_host="monitor.example, proxy")[
            0
        ]
        == 200
    )


@pytest.mark.parametrize("form", ["text/plain", "application/x-www-form-urlencoded", ""])
def test_form_post_from_another_port_is_rejected(form: str) -> None:
    """Over plain HTTP, a page on another port looks like the agent's page behind a proxy.

    The difference is that a cross-origin page cannot post JSON.
    """
    page = {
        "host": "web-1:7947",
        "origin": "http://web-1:3000",
        "cookie": f"{COOKIE_PREFIX}={cookie_value('commander')}",
        "content_type": form,
    }
    assert ask(with_token_files(), "POST", "/v1/silences", **page) == (403, CROSS_SITE_ERROR)
    assert (
        ask(with_token_files(), "POST", "/v1/silences", **page | {"origin": "http://web-1:7947"})[0]
        == 200
    )


@pytest.mark.parametrize(
    ("origin", "secure"), [("https://monitor.example", True), ("http://localhost:4000", False)]
)
def test_login_cookie_hides_token_and_is_http_only(origin: str, secure: bool) -> None:
    answer = Response()
    set_login_cookie(
        Request(
            {
                "type": "http",
                "headers": [(b"origin", origin.encode()), (b"host", b"[::1]:8001")],
                "server": ("10.0.0.1", 7947),
            }
        ),
        answer,
        "s3cret",
    )
    given_cookie, *marks = answer.headers["set-cookie"].split("; ")
    # Browsers send the cookies of all ports of a host.
    assert given_cookie.startswith(f"{COOKIE_PREFIX}-8001{'s' * secure}=")
    assert ask(middleware(s3cret=Permission.COMMAND), "POST", cookie=given_cookie)[0] == 200
    assert "s3cret" not in given_cookie
    assert {"HttpOnly", "SameSite=lax"} <= set(marks)
    assert ("Secure" in marks) == secure


def test_slow_visitors_hold_no_places() -> None:
    async def scenario() -> None:
        over = asyncio.Event()

        async def read_form(scope: Scope, receive: Receive, send: Send) -> None:
            if scope["path"] == "/login":
                await over.wait()
            await ok_app(scope, receive, send)

        busy = with_token_files(read_form)
        forms = asyncio.gather(*(pass_through(busy, path="/login") for _ in range(100)))
        await asyncio.sleep(0)
        assert (await pass_through(busy, **READER))[0] == 200
        over.set()
        await forms

    asyncio.run(scenario())


def test_health_check_is_served_at_the_request_limit() -> None:
    async def scenario() -> None:
        over = asyncio.Event()

        async def stream(scope: Scope, receive: Receive, send: Send) -> None:
            if scope["path"] == "/v1/events":
                await over.wait()
            await ok_app(scope, receive, send)

        busy = with_token_files(stream)
        streams = [
            asyncio.ensure_future(pass_through(busy, path="/v1/events", **READER))
            for _ in range(MAX_CONCURRENT_REQUESTS)
        ]
        await asyncio.sleep(0)
        assert await pass_through(busy, **READER) == (
            503,
            "64 requests are in progress; try again later",
        )
        assert (await pass_through(busy))[0] == 401
        assert (await pass_through(busy, authorization="Bearer commander"))[0] == 200
        assert (await pass_through(busy, path="/ping/token"))[0] == 200
        assert (await pass_through(busy, path="/healthz"))[0] == 200
        over.set()
        assert [status for status, _ in await asyncio.gather(*streams)] == [
            200
        ] * MAX_CONCURRENT_REQUESTS
        assert (await pass_through(busy, **READER))[0] == 200

    asyncio.run(scenario())


def test_changed_tokens_take_effect_immediately() -> None:
    tokens = Tokens()
    tokens.permissions, tokens.are_derived = {"reader": Permission.READ}, False
    opened: Callable[[], int] = lambda: ask(  # noqa: E731
        AccessMiddleware(ok_app, tokens, Permission.READ, render_error), **READER
    )[0]
    assert opened() == 200
    tokens.permissions = {"other": Permission.READ}
    assert opened() == 401
