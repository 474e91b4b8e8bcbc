"""Access control for the HTTP interfaces of agents and of the orchestrator.

Clients need a token (see network/tokens.py). Programs send it as a bearer token. A person types it
once, and the browser keeps a cookie derived from it. Programs on this machine need no token unless
there are token files.

Requests that a local proxy forwards do not count as local. The gate recognizes them by the headers
that proxies add, and recognizes an unconfigured nginx by its use of HTTP/1.0.

Other websites run in browsers that hold the cookie. The gate refuses their requests by looking at
headers that browsers set and scripts cannot change. Where no token is needed, it also requires a
loopback name in the Host header, which defeats DNS rebinding.
"""

from __future__ import annotations

import re
from collections.abc import Callable, Mapping, Sequence
from hashlib import sha256
from hmac import new as hmac
from typing import Any
from urllib.parse import urlsplit

from starlette.datastructures import MutableHeaders
from starlette.exceptions import HTTPException
from starlette.requests import Request
from starlette.responses import Response
from starlette.types import ASGIApp, Message, Receive, Scope, Send

from priomon_node.network.tokens import LOCAL_TOKEN_HEADER, TICKET_TTL_SECONDS, Permission, Tokens
from priomon_node.settings.values import is_loopback

# Always answered: health checks have no token and learn no secret.
HEALTH_PATHS = ("/healthz", "/readyz")
STATIC_PREFIX = "/static/"  # of the pages, also of those that refuse
PUBLIC_PREFIXES = ("/login", STATIC_PREFIX)  # needed to type the token
API_PREFIXES = ("/v1/", "/api/")  # no link on another site may lead here
# Served at one time, without streams, which have a limit of their own in streams.py.
MAX_CONCURRENT_REQUESTS = 64
# And the server's port, because browsers have the same cookies for all ports of a host.
COOKIE_PREFIX = "priomon"
# Match single cookies: searching a whole header takes quadratic time.
COOKIE_PATTERN = re.compile(rf"\b{COOKIE_PREFIX}[\w-]*=([\w-]+)")
MAX_COOKIES = 32  # of ours that are checked per request; each costs a hash per token
# Headers of proxies.
PROXY_HEADER_PATTERN = re.compile("forwarded|via|x-(forwarded|real|client)-.*")
CROSS_SITE_ERROR = (
    "a page of another site made this request; if you use a proxy, "
    "make it pass on the browser's Host header"
)
ADMIN_REQUIRED_ERROR = (
    "this needs a command token; run `priomon` as root or as the user who started the agent, "
    "and it makes one from the cluster's key;"
    " or name a file with the key (--key-file) or the token (--token-file)"
)
READ_ONLY_ERROR = (
    "this agent takes no commands over HTTP, because it has no command token "
    "(http_command_token_file); Ctrl-C or `kill` ends it"
)
SECURITY_HEADERS = {
    # The one style that is not ours alone, cytoscape's, is in our style sheet; so nothing inline is
    # needed.
    "content-security-policy": "default-src 'none'; script-src 'self'; style-src 'self'; img-src 'self' data:; "
    "connect-src 'self';"
    " form-action 'self'; base-uri 'none'; frame-ancestors 'none'",
    "cross-origin-resource-policy": "same-origin",
    # With no-referrer, forms would have the Origin `null`, as those of strangers may.
    "referrer-policy": "same-origin",
    "x-content-type-options": "nosniff",
    "cache-control": "no-store",
}


class AccessMiddleware:
    """Refuses requests before they reach a route, and adds the headers that make browsers careful.

    `local` is what programs on this machine may do if `tokens` trusts them. Handlers find the right
    of who asks in `request.auth`. `answer` makes a response of what they raise, and of refusals.
    """

    def __init__(
        self,
        app: ASGIApp,
        tokens: Tokens,
        local: Permission,
        answer: Callable[[Request, Exception], Response],
    ) -> None:
        self._app = app
        self._tokens = tokens
        self._local = local
        self._answer = answer
        self._under_way: set[Request] = set()

    async def __call__(self, scope: Scope, receive: Receive, send: Send) -> None:
        if scope["type"] != "http":
            await self._app(scope, receive, send)
            return

        request, has_begun = Request(scope), False
        scope["app"] = self  # so that routes raise what they refuse
        # For the hint on the login form.
        scope["has_token_files"] = not self._tokens.trusts_localhost

        async def send_carefully(message: Message) -> None:
            nonlocal has_begun
            if message["type"] == "http.response.start":
                has_begun = True
                headers = MutableHeaders(scope=message)
                for name, content in SECURITY_HEADERS.items():
                    headers.setdefault(name, content)
                if ticket := scope.get("ticket"):
                    set_ticket_cookie(request, headers, ticket)
                if headers.get("content-type", "").startswith("text/event-stream"):
                    self._under_way.discard(request)
            await send(message)

        if scope["path"] not in HEALTH_PATHS:
            refused = self._refusal(request)
            if refused is None and len(self._under_way) >= MAX_CONCURRENT_REQUESTS:
                refused = 503, f"{MAX_CONCURRENT_REQUESTS} requests are under way; try again later"
            if refused is not None:
                await self._answer(request, HTTPException(*refused))(scope, receive, send_carefully)
                return
            self._under_way.add(request)
            scope["is_revoked"] = self._revocation_check(request)
        try:
            await self._app(scope, receive, send_carefully)
        except Exception as error:
            if has_begun:
                raise
            answer = self._answer(request, error)
            await answer(scope, receive, send_carefully)
            if answer.status_code == 500:
                raise  # for the log
        finally:
            self._under_way.discard(request)

    def _refusal(self, request: Request) -> tuple[int, str] | None:
        """HTTP status and reason, None if the request may pass."""
        method, path, headers = request.method, request.scope["path"], request.headers
        near = self._tokens.trusts_localhost and _is_near(
            request, listens_here=not self._tokens.permissions
        )
        if not (near or self._tokens.permissions or path.startswith(STATIC_PREFIX)):
            why = (
                "this request came through a proxy"
                if _is_forwarded(request)
                else f"{headers.get('host', '')!r} is not a loopback address"
            )
            return (
                403,
                (
                    f"without a password only programs on this machine may ask, and {why}; "
                    "give this agent a key or a token file"
                ),
            )
        if is_cross_site(method, path, headers, guarded=not near):
            return 403, CROSS_SITE_ERROR
        if path.startswith(PUBLIC_PREFIXES):
            return None
        right = max(
            filter(None, (self._right(request), self._local if near else None)), default=None
        )
        if right is None:
            return 401, "a valid token is needed: send it as `Authorization: Bearer TOKEN`"
        if right is Permission.READ and method not in ("GET", "HEAD"):
            return (
                403,
                ADMIN_REQUIRED_ERROR
                if Permission.COMMAND in self._tokens.permissions.values()
                else READ_ONLY_ERROR,
            )
        request.scope["auth"] = right
        return None

    def _right(self, request: Request) -> Permission | None:
        """Return what the credentials in a request allow, or None if it has no valid ones."""
        local_token = request.headers.get(LOCAL_TOKEN_HEADER)
        if (
            local_token
            and _is_from_this_machine(request)
            and self._tokens.is_local_token(local_token)
        ):
            return Permission.COMMAND
        scheme, _, bearer = request.headers.get("authorization", "").partition(" ")
        if scheme.lower() == "bearer":
            return self._best_right(request, [bearer.strip()], str)
        return self._best_right(request, _our_cookies(request), cookie_value)

    def _best_right(
        self, request: Request, credentials: Sequence[str], encode: Callable[[str], str]
    ) -> Permission | None:
        """Return the highest right among `credentials`, each of which may be a token encoded by
        `encode` or a ticket.
        """
        rights = {
            right: given
            for given in credentials
            if (right := self._tokens.permission_of(given, encode))
        }
        if rights:
            best = max(rights)
            request.scope["key"] = self._tokens.key_of_token(rights[best], encode)
            return best
        for ticket in credentials:
            since = self._tokens.ticket_login_time(ticket)
            if since is not None:
                # A page gets a fresh ticket with every response. Its stream ends early enough for
                # it to reconnect with that ticket.
                key = self._tokens.ticket_signer(ticket)
                request.scope.update(
                    key=key,
                    since=since,
                    ticket=self._tokens.issue_ticket(since, key),
                    most_seconds=TICKET_TTL_SECONDS / 2,
                )
                return Permission.READ
        return None

    def _revocation_check(self, request: Request) -> Callable[[], bool]:
        """Return a function that tells a long-running response whether the credentials of its
        request have been revoked.
        """
        checked = self._tokens.revocations

        def is_revoked() -> bool:
            nonlocal checked
            if checked == self._tokens.revocations:
                return False
            if self._refusal(request) is not None:
                return True
            checked = self._tokens.revocations
            return False

        return is_revoked


def _our_cookies(request: Request) -> list[str]:
    """Return the values of PrioMon's cookies.

    Browsers send those of every port of a host, so there may be several.
    """
    values = []
    for pair in request.headers.get("cookie", "").split(";"):
        if ours := COOKIE_PATTERN.fullmatch(pair.strip()):
            values.append(ours[1])
    return values[-MAX_COOKIES:]  # browsers list the newest last


def cookie_value(token: str) -> str:
    """What a browser keeps instead of the token; valid as long as the token."""
    return hmac(token.encode(), b"pages of PrioMon", sha256).hexdigest()


def set_login_cookie(request: Request, answer: Response, token: str) -> None:
    """Set the cookie, which the browser forgets when it is closed."""
    # That of the login page, also below a path of a proxy.
    _set_cookie(request, answer.headers, "", cookie_value(token), path=None)


def clear_cookies(request: Request, answer: Response) -> None:
    """Delete the cookies that `set_login_cookie` and `set_ticket_cookie` set."""
    _set_cookie(request, answer.headers, "", "", path=None, max_age=0)
    _set_cookie(request, answer.headers, "-ticket", "", max_age=0)


def set_ticket_cookie(request: Request, headers: MutableHeaders, ticket: str) -> None:
    """Let the browser read as long as a ticket is valid.

    If it also has the cookie of a token, that stays.
    """
    _set_cookie(request, headers, "-ticket", ticket, max_age=TICKET_TTL_SECONDS)


def _set_cookie(
    request: Request, headers: MutableHeaders, kind: str, content: str, **more: Any
) -> None:
    _, port = request.scope.get("server") or ("", "")
    asked = (
        request.scope.get("scheme"),
        request.headers.get("x-forwarded-proto"),
        request.headers.get("origin", "").partition(":")[0],
    )
    secure = "https" in asked  # a proxy may speak TLS where we do not
    made = Response()
    made.set_cookie(
        f"{COOKIE_PREFIX}{kind}-{port}",
        content,
        httponly=True,
        samesite="lax",
        secure=secure,
        **more,
    )
    headers.append("set-cookie", made.headers["set-cookie"])


def is_cross_site(method: str, path: str, headers: Mapping[str, str], guarded: bool) -> bool:
    """Whether another site's page made a request. Its links may lead to our pages, but not to the
    API.

    With a token (`guarded`) there may be a proxy, which often sends a Host of its own. Browsers
    still tell who asks with `Sec-Fetch-Site`, except over plain HTTP. There a page at another port
    of this host looks like ours behind a proxy, but browsers do not let it post JSON.
    """
    origin, site = headers.get("origin"), headers.get("sec-fetch-site")
    if site in ("cross-site", "same-site"):
        follows_a_link = (method, headers.get("sec-fetch-mode"), headers.get("sec-fetch-dest")) == (
            "GET",
            "navigate",
            "document",
        )
        return not follows_a_link or path.startswith(API_PREFIXES)
    if origin is None or (guarded and site is not None):
        return False
    _, _, ours = origin.lower().partition("://")
    host = headers.get("x-forwarded-host", headers.get("host", "")).partition(",")[0].lower()
    if ours == host:
        return False
    is_careful = (
        method != "POST"
        or not path.startswith(API_PREFIXES)
        or headers.get("content-type") == "application/json"
    )
    return not (guarded and is_careful and (_name(ours) == _name(host) or is_loopback(_name(host))))


def _is_near(request: Request, listens_here: bool) -> bool:
    """Whether a program on this machine asks, by a name that only this machine has, and not a proxy
    for somebody else.

    A server without tokens listens to this machine only (`listens_here`). In a container it then
    sees the address of a gateway.
    """
    by_name = is_loopback(_name(request.headers.get("host", ""))) and not _is_forwarded(request)
    return by_name and (listens_here or request.client is None or is_loopback(request.client.host))


def _is_from_this_machine(request: Request) -> bool:
    """Return whether the client runs on this machine.

    It may connect to any of the machine's addresses, such as that of a VPN.
    """
    if request.client is None or _is_forwarded(request):
        return False
    server_host, _ = request.scope.get("server") or ("", 0)
    return is_loopback(request.client.host) or request.client.host == server_host


def _is_forwarded(request: Request) -> bool:
    return request.scope.get("http_version") == "1.0" or any(
        map(PROXY_HEADER_PATTERN.fullmatch, request.headers)
    )


def _name(host: str) -> str:
    """A Host without its port; empty if it is invalid."""
    try:
        return urlsplit(f"//{host}").hostname or ""
    except ValueError:
        return ""
