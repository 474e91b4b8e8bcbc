"""Tests for revoking credentials, and for the local token when token files are configured."""

import asyncio
import json
import time
from unittest.mock import AsyncMock, MagicMock

import pytest
from starlette.requests import Request

from priomon_node.client.headers import LOCAL_TOKEN_HEADER
from priomon_node.network.keys import Key, Keyring
from priomon_node.network.tokens import (
    Holder,
    Login,
    Permission,
    Tokens,
    derive_local_token,
    derive_token,
)
from priomon_node.web import access
from priomon_node.web.access import AccessMiddleware
from priomon_node.web.invitations import InvitationsApi
from priomon_node.web.streams import Stream
from tests.support.http_access import ask, ok_app, render_error, with_token_files
from tests.support.secret_files import write_secret

OLD, NEW = Key(bytes(32)), Key(bytes(31) + b"1")


def follow_stream(tokens, bearer, between_events):
    """Return the events that a remote client receives, and its request's scope.

    One function runs after each event.
    """
    received = []

    async def texts():
        yield "0"
        for number, action in enumerate(between_events, 1):
            action()
            yield str(number)

    async def send(message):
        if message.get("body"):
            received.append(message["body"].decode())

    async def app(scope, receive, send):
        await Stream(texts(), asyncio.Event())(scope, receive, send)

    headers = [(b"host", b"web-1"), (b"authorization", f"Bearer {bearer}".encode())]
    scope = {
        "type": "http",
        "method": "GET",
        "path": "/v1/live",
        "query_string": b"",
        "headers": headers,
        "client": ("10.0.0.9", 5),
    }
    asyncio.run(
        AccessMiddleware(app, tokens, Permission.READ, render_error)(scope, asyncio.Future, send)
    )
    return received, scope


def test_removing_a_cluster_key_ends_the_streams_and_tickets_derived_from_it():
    keys = [NEW, OLD]
    tokens = Tokens(load_keys=lambda: Keyring(tuple(keys)))
    _, scope = follow_stream(tokens, derive_token(OLD, Permission.READ), [])
    ticket = tokens.issue_ticket(scope["holder"])
    assert tokens.read_ticket(ticket) is not None

    received, _ = follow_stream(
        tokens, derive_token(OLD, Permission.READ), [tokens.load, keys.pop, tokens.load]
    )
    assert received == ["0", "1", "2"]
    assert tokens.read_ticket(ticket) is None


@pytest.mark.parametrize(("bearer", "expected"), [("removed", ["0"]), ("kept", ["0", "1"])])
def test_removing_a_token_ends_only_its_streams(tmp_path, bearer, expected):
    tokens = Tokens(write_secret(tmp_path, "removed\nkept"), load_keys=lambda: Keyring((NEW,)))
    ticket = tokens.issue_ticket(Holder(Permission.READ))
    write_secret(tmp_path, "kept")
    assert follow_stream(tokens, bearer, [tokens.load])[0] == expected
    assert tokens.read_ticket(ticket) is None


def test_local_token_is_accepted_only_from_this_machine_when_token_files_are_configured(tmp_path):
    app = AccessMiddleware(
        ok_app,
        Tokens(write_secret(tmp_path, "reader"), load_keys=lambda: Keyring((NEW,))),
        Permission.READ,
        render_error,
    )
    local = {LOCAL_TOKEN_HEADER: derive_local_token(NEW)}
    assert ask(app, "POST", **local)[0] == 200
    assert ask(app, client="10.0.0.9", **local)[0] == 401
    assert ask(app, x_forwarded_for="10.0.0.9", **local)[0] == 401
    assert ask(app, **{LOCAL_TOKEN_HEADER: derive_local_token(OLD)})[0] == 401
    for right in Permission:  # the cluster's passwords gain nothing
        assert ask(app, authorization=f"Bearer {derive_token(NEW, right)}")[0] == 401
        assert ask(app, **{LOCAL_TOKEN_HEADER: derive_token(NEW, right)})[0] == 401


def test_number_of_checked_cookies_is_limited(monkeypatch):
    hashed = []
    cookie = f"priomon-1={access.cookie_value('stranger')}; "
    monkeypatch.setattr(access, "cookie_value", lambda token, **_: hashed.append(token) or "other")
    assert ask(with_token_files(), cookie=cookie * 1000)[0] == 401
    assert len(hashed) == 2 * access.MAX_COOKIES


@pytest.mark.parametrize(("days", "status"), [(29.9, 200), (30.1, 401), (-0.1, 200), (-365, 401)])
def test_login_expires_on_the_server_and_cannot_be_extended(days, status):
    now = int(time.time())
    cookie = access.cookie_value("commander", Login(now - int(days * 86_400), "a"))
    assert ask(with_token_files(), cookie=f"priomon={cookie}")[0] == status
    assert (
        ask(with_token_files(), cookie=f"priomon={now - 1}_a-{cookie.partition('-')[2]}")[0] == 401
    )


@pytest.mark.parametrize(("password", "status"), [(None, 403), ("reader", 403), ("commander", 200)])
def test_invitation_needs_more_than_a_cookie(password, status):
    invitations = MagicMock()
    body = json.dumps({"seconds": 60, "uses": 1, "password": password}).encode()

    async def read_body():
        return {"type": "http.request", "body": body}

    async def app(scope, receive, send):
        api = InvitationsApi(None, invitations, AsyncMock(), None, AsyncMock())
        await api.create_invitation(Request(scope, read_body))
        await ok_app(scope, receive, send)

    cookie = f"priomon={access.cookie_value('commander')}"
    assert ask(with_token_files(app), "POST", cookie=cookie)[0] == status
    assert invitations.invite.called == (status == 200)
    assert ask(with_token_files(app), "POST", authorization="Bearer commander")[0] == 200


@pytest.mark.parametrize(
    ("headers", "is_admin"),
    [
        ({LOCAL_TOKEN_HEADER: derive_local_token(NEW)}, True),
        ({"authorization": f"Bearer {derive_token(NEW, Permission.COMMAND)}"}, True),
        ({"authorization": f"Bearer {derive_token(NEW, Permission.READ)}"}, False),
        ({LOCAL_TOKEN_HEADER: "guess"}, False),
        ({}, False),
    ],
)
def test_key_that_is_not_loaded_yet_allows_only_a_local_reload(headers, is_admin):
    keys = [OLD]
    tokens = Tokens(load_keys=lambda: Keyring(tuple(keys)))
    app = AccessMiddleware(ok_app, tokens, Permission.READ, render_error)
    keys[0] = NEW
    assert ask(app, "POST", "/v1/reload", **headers)[0] == (200 if is_admin else 401)
    assert ask(app, "POST", "/v1/leave", **headers)[0] == 401
    assert ask(app, "POST", "/v1/reload", client="10.0.0.9", **headers)[0] == 401
    assert ask(app, "POST", "/v1/reload", x_forwarded_for="10.0.0.9", **headers)[0] == 401
