"""Access control for the HTTP servers of agents and of the orchestrator.

Clients need a token (see network/tokens.py), even on this machine: a proxy or a tunnel makes anyone
look local. Programs send it as a bearer token. A person types it once, and the browser keeps a
cookie that names the login, signed with the token.

A server with neither a key nor token files serves only this machine. It recognizes a proxy by the
headers that proxies add, and an unconfigured nginx by its use of HTTP/1.0.

Other websites run in browsers that hold the cookie. Their requests are recognized by headers that
browsers set and scripts cannot change. Requests without a token must also have a loopback name in
the Host header, which defeats DNS rebinding.

The paths that need no password are all listed here, even the monitor's, so that they can be
reviewed in one place. Only the status page is middleware in front of that list.
"""

from __future__ import annotations

import asyncio
import re
from collections.abc import Callable, Iterator, Mapping
from functools import partial
from hashlib import sha256
from hmac import new as hmac
from typing import Any
from urllib.parse import urlsplit

from starlette.datastructures import MutableHeaders
from starlette.exceptions import HTTPException
from starlette.requests import Request
from starlette.responses import Response
from starlette.types import ASGIApp, Message, Receive, Scope, Send

from priomon_node.client.headers import LOCAL_TOKEN_HEADER
from priomon_node.network.address import is_on_internet
from priomon_node.network.keys import KeyringError
from priomon_node.network.tokens import (
    LOGIN_SECONDS,
    TICKET_TTL_SECONDS,
    Holder,
    Login,
    Permission,
    Tokens,
)
from priomon_node.settings.values import is_loopback

LIVENESS_PATHS = ("/healthz", "/readyz")  # their clients send no token, and they reveal no secrets
STATIC_PREFIX = "/static/"  # error pages need the style sheet too
PING_PREFIX = "/ping/"  # the rest of the path is a heartbeat's token, which its handler checks
INSTALL_PREFIX = "/install/"  # likewise, with the download token of an invitation
LOGIN_PATH = "/login"
PUBLIC_PREFIXES = (STATIC_PREFIX, PING_PREFIX, INSTALL_PREFIX)
API_PREFIXES = ("/v1/", "/api/")  # cross-site navigation to these paths is rejected
RELOAD_PATH = "/v1/reload"
MAX_CONCURRENT_REQUESTS = 64  # event streams have their own limit, in streams.py
LOGOUT_POLL_SECONDS = 0.1
ADMIN_RESERVE = 16  # further requests, so that readers cannot keep admins out

# The browser's port is appended, because cookies are shared between all ports of a host. So is an
# "s" for HTTPS, because plain HTTP cannot replace a secure cookie.
COOKIE_PREFIX = "priomon"
# Match this against single cookies: searching a whole header takes quadratic time.
COOKIE_PATTERN = re.compile(rf"\b({COOKIE_PREFIX}[\w-]*)=([\w-]+)")
MAX_COOKIES = 32  # checked per request; each costs one hash per token
PROXY_HEADER_PATTERN = re.compile("forwarded|via|x-(forwarded|real|client)-.*")

CROSS_SITE_ERROR = (
    "this request came from another site; if you use a proxy, make it pass on the browser's Host "
    "header"
)
PLAIN_HTTP_ERROR = (
    "passwords are not accepted over plain HTTP from the internet; use an SSH tunnel, a VPN, or "
    "HTTPS with a certificate or a proxy"
)
ADMIN_REQUIRED_ERROR = (
    "this needs an admin token; run `priomon` as root or as the user who started the agent, "
    "or pass the cluster's key (--key-file) or an admin token (--token-file)"
)
READ_ONLY_ERROR = (
    "this agent accepts no changes over HTTP, because it has no admin token "
    "(http_command_token_file); pass the cluster's key (--key-file) on the agent's machine, "
    "or use Ctrl-C or `kill` if you want to stop it"
)
SECURITY_HEADERS = {
    "content-security-policy": (
        "default-src 'none'; script-src 'self'; style-src 'self'; img-src 'self' data:; "
        "connect-src 'self'; form-action 'self'; base-uri 'none'; frame-ancestors 'none'"
    ),
    "cross-origin-resource-policy": "same-origin",
    # With no-referrer, our own forms would send `Origin: null`, just as an attacker's can.
    "referrer-policy": "same-origin",
    "x-content-type-options": "nosniff",
    "cache-control": "no-store",
}


class AccessMiddleware:
    """Rejects unauthorized requests before they reach a route, and adds security headers.

    `local` is the permission of programs on this machine if there are no `tokens`. `render_error`
    turns rejections and the exceptions of handlers into responses. Handlers find the client's
    permission in `request.auth`, and its `Holder` under "holder" in the scope.
    """

    def __init__(
        self,
        app: ASGIApp,
        tokens: Tokens,
        local: Permission,
        render_error: Callable[[Request, Exception], Response],
    ) -> None:
        self._app = app
        self._tokens = tokens
        self._local_permission = local
        self._render_error = render_error
        self._active_requests: set[Request] = set()

    async def __call__(self, scope: Scope, receive: Receive, send: Send) -> None:
        if scope["type"] != "http":
            await self._app(scope, receive, send)
            return

        request = Request(scope)
        response_started = False
        # Makes Starlette's router raise its 404 and 405 instead of sending them.
        scope["app"] = self
        scope["has_token_files"] = not self._tokens.are_derived  # for the login form's hint

        async def send_with_headers(message: Message) -> None:
            nonlocal response_started
            if message["type"] == "http.response.start":
                response_started = True
                headers = MutableHeaders(scope=message)
                for name, value in SECURITY_HEADERS.items():
                    headers.setdefault(name, value)
                if ticket := scope.get("ticket"):
                    set_ticket_cookie(request, headers, ticket)
                if headers.get("content-type", "").startswith("text/event-stream"):
                    self._active_requests.discard(request)
            await send(message)

        if scope["path"] not in LIVENESS_PATHS:
            rejection = self._authorize(request)
            # A prompt refusal would send everybody to the login form after each restart.
            while rejection is None and self._tokens.is_in_doubt(scope.get("holder")):
                await asyncio.sleep(LOGOUT_POLL_SECONDS)
                rejection = self._authorize(request)
            if rejection is None and "auth" in scope:  # a visitor holds only its connection
                rejection = self._take_place(request)
            if rejection is not None:
                await self._render_error(request, rejection)(scope, receive, send_with_headers)
                return
            scope["is_revoked"] = self._revocation_check(request)
        try:
            await self._app(scope, receive, send_with_headers)
        except Exception as error:
            if response_started:
                raise
            response = self._render_error(request, error)
            await response(scope, receive, send_with_headers)
            if response.status_code == 500:
                raise  # so that the server logs it
        finally:
            self._active_requests.discard(request)

    def _take_place(self, request: Request) -> HTTPException | None:
        limit = MAX_CONCURRENT_REQUESTS + ADMIN_RESERVE * (request.auth is Permission.COMMAND)
        if len(self._active_requests) >= limit:
            return HTTPException(503, f"{limit} requests are in progress; try again later")
        self._active_requests.add(request)
        return None

    def _authorize(self, request: Request) -> HTTPException | None:
        """Store the client's permission in the request, or return the reason for rejecting it."""
        path = request.scope["path"]
        has_tokens = bool(self._tokens.permissions)
        is_local = not has_tokens and _is_local(request)
        if not (is_local or has_tokens or path.startswith(STATIC_PREFIX)):
            return HTTPException(403, _explain_local_only(request))
        if is_cross_site(request.method, path, request.headers, needs_token=not is_local):
            return HTTPException(403, CROSS_SITE_ERROR)
        if path.startswith(PUBLIC_PREFIXES):
            return None
        is_program = not self._tokens.are_derived and path != LOGIN_PATH and _bearer_token(request)
        if has_tokens and not is_program and is_plain_from_internet(request):
            return HTTPException(403, PLAIN_HTTP_ERROR)
        if path == LOGIN_PATH:
            return None

        permission = self._local_permission if is_local else self._authenticate(request)
        if permission is None:
            reason = "a valid token is required: send it as `Authorization: Bearer TOKEN`"
            return HTTPException(401, reason)
        if permission is Permission.READ and request.method not in ("GET", "HEAD"):
            has_admin_token = Permission.COMMAND in self._tokens.permissions.values()
            return HTTPException(403, ADMIN_REQUIRED_ERROR if has_admin_token else READ_ONLY_ERROR)
        request.scope["auth"] = permission
        return None

    def _authenticate(self, request: Request) -> Permission | None:
        """Return what the credentials in a request allow, or None if it has no valid ones."""
        tokens, scope = self._tokens, request.scope
        if _has_local_token(request, tokens) or self._may_load_new_credentials(request):
            return Permission.COMMAND
        bearer = _bearer_token(request)
        if bearer is None:
            holder = max(
                list_logins(request, tokens),
                key=lambda each: (not tokens.is_in_doubt(each), each.since is None, each.role),
                default=None,
            )
        elif permission := tokens.permission_of(bearer):
            holder = Holder(permission, tokens.key_of_token(bearer))
        else:
            holder = tokens.read_ticket(bearer)
        if holder is None or (tokens.is_in_doubt(holder) and not tokens.is_catching_up()):
            return None

        scope["holder"] = holder
        if holder.since is not None:
            # A page gets a fresh ticket with every response. Its stream ends early enough for it to
            # reconnect with that ticket.
            scope["ticket"] = tokens.issue_ticket(holder)
            scope["max_stream_seconds"] = TICKET_TTL_SECONDS / 2
            return Permission.READ
        if holder.login:
            scope["check_password"] = tokens.permission_of
        return holder.role

    def _may_load_new_credentials(self, request: Request) -> bool:
        """Return whether a local admin asks for a reload, with credentials that it will load.

        Once the key file or a token file has been replaced, commands have no other credentials.
        """
        if request.scope["path"] != RELOAD_PATH or not _is_same_host(request):
            return False
        try:
            pending = self._tokens.read_pending()
        except KeyringError:
            return False
        permission = pending.permission_of(_bearer_token(request) or "")
        return permission is Permission.COMMAND or _has_local_token(request, pending)

    def _revocation_check(self, request: Request) -> Callable[[], bool]:
        """Return a function with which a stream checks whether its credentials were revoked."""
        checked_revocations = self._tokens.revocations

        def is_revoked() -> bool:
            nonlocal checked_revocations
            holder = request.scope.get("holder")
            if holder and holder.login and not self._tokens.is_current(holder.login, holder.role):
                return True
            if checked_revocations == self._tokens.revocations:
                return False
            if self._authorize(request) is not None:
                return True
            checked_revocations = self._tokens.revocations
            return False

        return is_revoked


def list_logins(request: Request, tokens: Tokens, any_scheme: bool = True) -> Iterator[Holder]:
    """Yield the holder of each valid login or ticket in a browser's cookies, even if in doubt.

    Without `any_scheme`, a request over HTTPS leaves out those that were set over plain HTTP.
    """
    for name, cookie in _priomon_cookies(request):
        if not (any_scheme or name.endswith("s") == _is_secure(request)):
            continue
        login = Login.parse(cookie.partition("-")[0])
        if login is None:
            if holder := tokens.read_ticket(cookie):
                yield holder
            continue
        encode = partial(cookie_value, login=login)
        if (role := tokens.permission_of(cookie, encode)) and tokens.is_current(login, role):
            yield Holder(role, tokens.key_of_token(cookie, encode), login)


def is_logged_in(request: Request, tokens: Tokens) -> bool:
    """Return whether a browser's cookies give it access now."""
    return not all(map(tokens.is_in_doubt, list_logins(request, tokens)))


def confirm_admin(request: Request, password: object) -> None:
    """Raise a 403 if a client has only a login cookie, and `password` is not an admin's.

    Call this before handing out access that would outlast the login.
    """
    check_password = request.scope.get("check_password")
    if check_password and check_password(str(password or "").strip()) is not Permission.COMMAND:
        problem = "that is not the admin password" if password else "a login is not enough for this"
        raise HTTPException(403, f"{problem}; enter the admin password again")


def _bearer_token(request: Request) -> str | None:
    scheme, _, token = request.headers.get("authorization", "").partition(" ")
    return token.strip() if scheme.lower() == "bearer" else None


def _has_local_token(request: Request, tokens: Tokens) -> bool:
    token = request.headers.get(LOCAL_TOKEN_HEADER)
    return token is not None and _is_same_host(request) and tokens.is_local_token(token)


def _explain_local_only(request: Request) -> str:
    cause = f"{request.headers.get('host', '')!r} is not a loopback address"
    if _is_forwarded(request):
        cause = "this request came through a proxy"
    return (
        f"without a password, only programs on this machine have access, and {cause}; "
        "give this agent a key or a token file"
    )


def _priomon_cookies(request: Request) -> list[tuple[str, str]]:
    """Return the names and values of PrioMon's cookies, also those of the host's other ports."""
    pairs = request.headers.get("cookie", "").split(";")
    cookies = [(it[1], it[2]) for pair in pairs if (it := COOKIE_PATTERN.fullmatch(pair.strip()))]
    return cookies[-MAX_COOKIES:]  # browsers list the newest last


def cookie_value(token: str, login: Login | None = None) -> str:
    """Derive the value that a browser stores instead of the token, by default for a new login."""
    login = login or Login.start()
    signature = hmac(token.encode(), f"pages of PrioMon {login}".encode(), sha256)
    return f"{login}-{signature.hexdigest()}"


def set_login_cookie(
    request: Request, response: Response, token: str, remember: bool = False
) -> None:
    """Log the browser in until it is closed, or with `remember` for `LOGIN_SECONDS`."""
    max_age = LOGIN_SECONDS if remember else None
    # Without a path, the cookie applies to the login page's folder, even under a proxy's prefix.
    _set_cookie(request, response.headers, "", cookie_value(token), path=None, max_age=max_age)


def set_ticket_cookie(request: Request, headers: MutableHeaders, ticket: str) -> None:
    """Give the browser read access until the ticket expires or the browser is closed."""
    _set_cookie(request, headers, "-ticket", ticket)


def clear_cookies(request: Request, response: Response) -> None:
    """Delete the browser's login and ticket cookies."""
    _set_cookie(request, response.headers, "", "", path=None, max_age=0)
    _set_cookie(request, response.headers, "-ticket", "", max_age=0)


def _set_cookie(
    request: Request, headers: MutableHeaders, suffix: str, value: str, **options: Any
) -> None:
    host, is_secure = request.headers.get("host", ""), _is_secure(request)
    port = re.sub(r"\D", "", host.rpartition("]")[2].partition(":")[2], flags=re.ASCII)
    name = f"{COOKIE_PREFIX}{suffix}-{port}{'s' * is_secure}"
    scratch = Response()
    scratch.set_cookie(name, value, httponly=True, samesite="lax", secure=is_secure, **options)
    headers.append("set-cookie", scratch.headers["set-cookie"])


def _is_secure(request: Request) -> bool:
    """Return whether the browser uses HTTPS. A proxy may terminate that."""
    return "https" in (
        request.scope.get("scheme"),
        request.headers.get("x-forwarded-proto"),
        request.headers.get("origin", "").partition(":")[0],
    )


def is_cross_site(method: str, path: str, headers: Mapping[str, str], needs_token: bool) -> bool:
    """Return whether a request comes from another site's page and must be rejected.

    Links on other sites may lead to our pages, but not to the API.
    """
    origin = headers.get("origin")
    site = headers.get("sec-fetch-site")
    if site in ("cross-site", "same-site"):
        navigation = (method, headers.get("sec-fetch-mode"), headers.get("sec-fetch-dest"))
        follows_link = navigation == ("GET", "navigate", "document")
        return not follows_link or path.startswith(API_PREFIXES)
    # With tokens there may be a proxy that rewrites Host, so trust Sec-Fetch-Site whenever the
    # browser sends it.
    if origin is None or (needs_token and site is not None):
        return False

    _, _, origin_host = origin.lower().partition("://")
    host = headers.get("x-forwarded-host", headers.get("host", "")).partition(",")[0].lower()
    if origin_host == host:
        return False

    # Browsers omit Sec-Fetch-Site over plain HTTP. Our own page behind a proxy then looks like a
    # page on another port of this host. That is safe to allow if an API change is sent as JSON,
    # which browsers do not let another origin do.
    hostname, page = _hostname(host), _hostname(origin_host)
    if not page or is_loopback(page):  # for these, our own page would have sent Sec-Fetch-Site
        return True
    may_be_proxied = needs_token and (page == hostname or is_loopback(hostname))
    is_api_post = method == "POST" and path.startswith(API_PREFIXES)
    is_forgeable = is_api_post and headers.get("content-type") != "application/json"
    return is_forgeable or not may_be_proxied


def _is_local(request: Request) -> bool:
    """Return whether a request was sent directly, to a loopback name.

    A server without tokens accepts only local connections. The client's address is not checked,
    because inside a container it is the gateway's address.
    """
    return not _is_forwarded(request) and is_loopback(_hostname(request.headers.get("host", "")))


def is_plain_from_internet(request: Request) -> bool:
    """Return whether a request has crossed the internet unencrypted, perhaps to reach a proxy."""
    headers = request.headers
    if headers.get("x-forwarded-proto") == "http":
        visitor = headers.get("x-forwarded-for", "").rpartition(",")[2].strip()
        if is_on_internet(visitor):
            return True
    if request.client is None or request.scope.get("is_encrypted"):
        return False
    return is_on_internet(request.client.host)


def _is_same_host(request: Request) -> bool:
    """Return whether the client runs on this machine, whichever address it connected to."""
    if request.client is None or _is_forwarded(request):
        return False
    server_host, _ = request.scope.get("server") or ("", 0)
    return is_loopback(request.client.host) or request.client.host == server_host


def _is_forwarded(request: Request) -> bool:
    if request.scope.get("http_version") == "1.0":
        return True
    return any(PROXY_HEADER_PATTERN.fullmatch(name) for name in request.headers)


def _hostname(host: str) -> str:
    """Return a Host header without its port, or "" if it is invalid."""
    try:
        return urlsplit(f"//{host}").hostname or ""
    except ValueError:
        return ""
