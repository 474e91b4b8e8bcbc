"""Who may do what over HTTP: tokens and cookies, and without them this machine's programs; never a
page of another site.
"""

from __future__ import annotations

import asyncio
import json
from collections.abc import Callable, MutableMapping
from typing import Any

import pytest
from hypothesis import given
from hypothesis import strategies as st
from starlette.exceptions import HTTPException
from starlette.requests import Request
from starlette.responses import JSONResponse, Response
from starlette.types import ASGIApp, Receive, Scope, Send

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

LOCAL = "127.0.0.1:7947"
READER, COMMANDER = {"authorization": "Bearer reader"}, {"authorization": "Bearer commander"}
PLAIN_HTTP: dict[str, str] = {}
OWN_PAGE = {"sec-fetch-site": "same-origin", "sec-fetch-mode": "cors", "sec-fetch-dest": "empty"}


async def welcome(scope: Scope, receive: Receive, send: Send) -> None:
    await JSONResponse({"error": None})(scope, receive, send)


def answer(request: Request, error: Exception) -> Response:
    assert isinstance(error, HTTPException)
    return JSONResponse({"error": error.detail}, error.status_code)


def gate(
    app: ASGIApp = welcome, local: Permission = Permission.READ, **rights: Permission
) -> AccessMiddleware:
    """A gate that knows these tokens."""
    tokens = Tokens()
    tokens.permissions, tokens.trusts_localhost = rights, not rights
    return AccessMiddleware(app, tokens, local, answer)


def guarded(app: ASGIApp = welcome) -> AccessMiddleware:
    return gate(app, reader=Permission.READ, commander=Permission.COMMAND)


async def pass_through(
    gate: AccessMiddleware,
    method: str = "GET",
    path: str = "/v1/nodes",
    client: str = "127.0.0.1",
    **headers: str,
) -> tuple[int, str | None]:
    """Status of an answer, and the reason where there is one."""
    sent: list[MutableMapping[str, Any]] = []

    async def receive() -> MutableMapping[str, Any]:
        return {"type": "http.request", "body": b"", "more_body": False}

    async def send(message: MutableMapping[str, Any]) -> None:
        sent.append(message)

    raw = [
        (name.replace("_", "-").encode(), content.encode("latin-1"))
        for name, content in {"host": LOCAL, **headers}.items()
    ]
    scope = {
        "type": "http",
        "method": method,
        "path": path,
        "query_string": b"",
        "headers": raw,
        "client": (client, 5),
    }
    await gate(scope, receive, send)
    return sent[0]["status"], json.loads(sent[1]["body"])["error"]


def ask(
    gate: AccessMiddleware, method: str = "GET", path: str = "/v1/nodes", **headers: str
) -> tuple[int, str | None]:
    return asyncio.run(pass_through(gate, method, path, **headers))


@pytest.mark.parametrize(
    ("credentials", "reads", "commands"),
    [
        (READER, 200, 403),
        (COMMANDER, 200, 200),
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
        # Which a proxy asked for.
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
def test_reading_and_commanding_are_two_rights(
    credentials: dict[str, str], reads: int, commands: int
) -> None:
    for method, path in (("GET", "/v1/nodes"), ("HEAD", "/metrics"), ("GET", "/nothing")):
        assert ask(guarded(), method, path, **credentials)[0] == reads
    for method, path in (("POST", "/v1/leave"), ("PUT", "/v1/more"), ("POST", "/nothing")):
        assert ask(guarded(), method, path, **credentials)[0] == commands


@given(st.text(st.characters(max_codepoint=255, exclude_characters="\r\n")))
def test_no_other_token_opens(token: str) -> None:
    status, _ = ask(guarded(), authorization=f"Bearer {token}")
    assert (status == 200) == (token.strip() in ("reader", "commander"))


def test_what_is_missing_is_said() -> None:
    assert ask(guarded()) == (
        401,
        "a valid token is needed: send it as `Authorization: Bearer TOKEN`",
    )
    _, reason = ask(guarded(), "POST", "/v1/leave", **READER)
    assert reason is not None and reason.startswith(
        "this needs a command token; run `priomon` as root"
    )


@pytest.mark.parametrize("host", [LOCAL, "localhost", "LOCALHOST:1", "[::1]:7947", "127.8.9.1"])
def test_without_a_token_this_machine_may_ask(host: str) -> None:
    assert ask(gate(), host=host)[0] == 200
    assert ask(gate(), "POST", host=host)[0] == 403
    assert ask(gate(local=Permission.COMMAND), "POST", host=host)[0] == 200
    # Through a container's port that is published on this machine.
    assert ask(gate(), host=host, client="172.17.0.1")[0] == 200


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
def test_without_a_token_a_foreign_name_is_refused(host: str) -> None:
    status, reason = ask(gate(local=Permission.COMMAND), host=host)
    assert status == 403
    assert reason is not None and "only programs on this machine may ask" in reason
    assert ask(gate(), path="/static/page.css", host=host)[0] == 200  # the reason is told on a page
    assert ask(guarded(), host=host)[0] == 401


def test_with_the_clusters_password_others_may_ask_too() -> None:
    door = gate(reader=Permission.READ)
    door._tokens.trusts_localhost = True
    assert ask(door)[0] == 200
    assert ask(door, client="10.0.0.9")[0] == 401  # whatever name it used
    assert ask(door, host="10.0.0.1:7947")[0] == 401
    assert ask(door, client="10.0.0.9", host="10.0.0.1:7947", **READER)[0] == 200
    assert ask(door, origin="http://evil.example")[0] == 403


@pytest.mark.parametrize(
    "header", ["x_forwarded_for", "x_forwarded_host", "x_real_ip", "forwarded", "via"]
)
def test_what_a_proxy_passes_on_is_not_from_this_machine(header: str) -> None:
    door = gate(reader=Permission.READ)
    door._tokens.trusts_localhost = True
    assert ask(door, **{header: "10.0.0.9"})[0] == 401
    assert ask(door, **{header: "10.0.0.9"}, **READER)[0] == 200
    status, reason = ask(gate(local=Permission.COMMAND), **{header: "10.0.0.9"})
    assert (status, "this request came through a proxy" in str(reason)) == (403, True)


def test_a_ticket_only_reads_and_ends_after_minutes(monkeypatch: pytest.MonkeyPatch) -> None:
    at = lambda seconds: monkeypatch.setattr("time.time", lambda: 1e9 + seconds)  # noqa: E731
    door, key = gate(commander=Permission.COMMAND), Key(bytes(32))
    door._tokens.keys = (Key(bytes(31) + b"1"), key)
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
        assert (ask(door, **bearer)[0], ask(door, "POST", "/v1/leave", **bearer)[0]) == (
            reads,
            commands,
        )
    at(0)
    door._tokens.keys = ()
    assert ask(door, **bearer)[0] == 401


@pytest.mark.parametrize("path", ["/healthz", "/readyz"])
def test_whoever_looks_after_the_process_always_gets_an_answer(path: str) -> None:
    assert ask(guarded(), path=path, host="10.0.0.1", origin="http://evil.example")[0] == 200


def test_a_person_can_type_the_token() -> None:
    for path in ("/login", "/static/style.css"):
        assert ask(guarded(), path=path)[0] == 200
        assert (
            ask(guarded(), "POST", path, host="agent.example", origin="http://evil.example")[0]
            == 403
        )


@pytest.mark.parametrize("open_to", [gate(), guarded()], ids=["without a token", "with a cookie"])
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
def test_a_page_of_another_site_cannot_ask(
    open_to: AccessMiddleware, method: str, headers: dict[str, str]
) -> None:
    given_cookie = f"{COOKIE_PREFIX}={cookie_value('commander')}"
    assert ask(open_to, method, "/v1/query/web-3", cookie=given_cookie, **headers)[0] == 403


def test_a_link_on_another_site_leads_to_pages_only() -> None:
    link = {
        "sec_fetch_site": "cross-site",
        "sec_fetch_mode": "navigate",
        "sec_fetch_dest": "document",
    }
    assert ask(gate(), path="/", **link)[0] == 200
    assert ask(gate(), path="/metrics", **link)[0] == 200
    assert ask(gate(), path="/v1/query/web-3", **link)[0] == 403


@pytest.mark.parametrize(
    "host", [LOCAL, "localhost:7947", "monitor.example", "monitor.example:8443"]
)
@pytest.mark.parametrize("site", [PLAIN_HTTP, OWN_PAGE], ids=["plain HTTP", "TLS"])
def test_behind_a_proxy_the_token_guards(host: str, site: dict[str, str]) -> None:
    """nginx with nothing but proxy_pass sends its own address as Host; others pass it on, some
    without its port.
    """
    page = {
        "host": host,
        "origin": "https://monitor.example:8443",
        "content_type": "application/json",
        **site,
    }
    assert ask(guarded(), "POST", **page)[0] == 401
    assert (
        ask(guarded(), "POST", cookie=f"{COOKIE_PREFIX}={cookie_value('commander')}", **page)[0]
        == 200
    )
    assert ask(gate(local=Permission.COMMAND), "POST", **page)[0] == 403


def test_a_proxy_may_change_the_host_if_it_says_so() -> None:
    """As Apache does."""
    page = {
        "host": "10.0.0.9:7947",
        "origin": "http://monitor.example",
        "content_type": "application/json",
    }
    assert ask(guarded(), "POST", **page, **COMMANDER) == (403, CROSS_SITE_ERROR)
    assert (
        ask(guarded(), "POST", **page, **COMMANDER, x_forwarded_host="monitor.example, proxy")[0]
        == 200
    )


@pytest.mark.parametrize("form", ["text/plain", "application/x-www-form-urlencoded", ""])
def test_a_page_at_another_port_of_this_host_cannot_command(form: str) -> None:
    """Over plain HTTP it looks like ours behind a proxy, and the browser sends it the cookie too.

    It may post forms, but no JSON.
    """
    page = {
        "host": "web-1:7947",
        "origin": "http://web-1:3000",
        "cookie": f"{COOKIE_PREFIX}={cookie_value('commander')}",
        "content_type": form,
    }
    assert ask(guarded(), "POST", "/v1/silences", **page) == (403, CROSS_SITE_ERROR)
    assert (
        ask(guarded(), "POST", "/v1/silences", **page | {"origin": "http://web-1:7947"})[0] == 200
    )


@pytest.mark.parametrize(
    ("origin", "secure"), [("https://monitor.example", True), ("http://localhost:4000", False)]
)
def test_the_cookie_is_for_our_pages_alone(origin: str, secure: bool) -> None:
    answer = Response()
    set_login_cookie(
        Request(
            {
                "type": "http",
                "headers": [(b"origin", origin.encode())],
                "server": ("10.0.0.1", 7947),
            }
        ),
        answer,
        "s3cret",
    )
    given_cookie, *marks = answer.headers["set-cookie"].split("; ")
    # Browsers send the cookies of all ports of a host.
    assert given_cookie == f"{COOKIE_PREFIX}-7947={cookie_value('s3cret')}"
    assert "s3cret" not in given_cookie
    assert {"HttpOnly", "SameSite=lax"} <= set(marks)
    assert ("Secure" in marks) == secure


def test_however_many_requests_are_under_way_health_is_told() -> None:
    async def story() -> None:
        over = asyncio.Event()

        async def stream(scope: Scope, receive: Receive, send: Send) -> None:
            if scope["path"] == "/v1/events":
                await over.wait()
            await welcome(scope, receive, send)

        busy = guarded(stream)
        streams = [
            asyncio.ensure_future(pass_through(busy, path="/v1/events", **READER))
            for _ in range(MAX_CONCURRENT_REQUESTS)
        ]
        await asyncio.sleep(0)
        assert await pass_through(busy, **READER) == (
            503,
            "64 requests are under way; try again later",
        )
        assert (await pass_through(busy))[0] == 401
        assert (await pass_through(busy, path="/healthz"))[0] == 200
        over.set()
        assert [status for status, _ in await asyncio.gather(*streams)] == [
            200
        ] * MAX_CONCURRENT_REQUESTS
        assert (await pass_through(busy, **READER))[0] == 200

    asyncio.run(story())


def test_new_tokens_count_at_once() -> None:
    tokens = Tokens()
    tokens.permissions, tokens.trusts_localhost = {"reader": Permission.READ}, False
    opened: Callable[[], int] = lambda: ask(  # noqa: E731
        AccessMiddleware(welcome, tokens, Permission.READ, answer), **READER
    )[0]
    assert opened() == 200
    tokens.permissions = {"other": Permission.READ}
    assert opened() == 401
