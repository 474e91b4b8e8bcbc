"""The page of an agent, for people: all machines, live, with nothing but files.

    GET  /                     the page; its script follows /v1/live. Programs such as curl get the text
    GET  /text                 all machines as text, for browsers without JavaScript
    GET  /login                the form for the password; POST /login logs in or out. A ticket of another agent also logs in
    GET  /static/...           style, scripts and pictures

When the agent dies, the page goes on at another one, so it may ask others for their health.

A proxy may serve all this below a path of its own. So the page and its redirects name paths from
where they are.
"""

from __future__ import annotations

from collections.abc import Callable
from pathlib import Path
from urllib.parse import parse_qs
from zlib import crc32

from starlette.exceptions import HTTPException
from starlette.requests import Request
from starlette.responses import (
    HTMLResponse,
    JSONResponse,
    PlainTextResponse,
    RedirectResponse,
    Response,
)
from starlette.routing import BaseRoute, Mount, Route

from priomon_node.machines import Json
from priomon_node.network.tokens import Tokens
from priomon_node.web.access import (
    SECURITY_HEADERS,
    clear_cookies,
    set_login_cookie,
    set_ticket_cookie,
)
from priomon_node.web.server import read_body

PAGE_FOLDER = Path(__file__).parent / "page"
PAGE_SECURITY_POLICY = SECURITY_HEADERS["content-security-policy"].replace(
    "connect-src 'self'", "connect-src 'self' http: https:"
)
TEXT_REFRESH_SECONDS = 5  # seconds until a browser asks for the text again
MAX_FORM_BYTES = 4 << 10  # bytes
# `html.escape` takes 0.3 MB.
HTML_ESCAPES = str.maketrans({"&": "&amp;", "<": "&lt;", ">": "&gt;", '"': "&quot;", "'": "&#x27;"})
PASSWORD_HINT = (
    "Enter the read-only password, or the admin password to make changes."
    " To see them, run <code>priomon up</code> in a terminal on any machine of the cluster."
)
TOKEN_HINT = (
    "This machine uses token files. Enter a read token, or a command token to make changes."
)
# Else text, which browsers do not run.
MEDIA_TYPES = {".css": "text/css", ".js": "text/javascript", ".mjs": "text/javascript"}


def static_files(*more: Path) -> Mount:
    """The files of the page and those in `more` folders, which browsers keep as long as they are
    the same.

    `StaticFiles` would load a library for threads and start one, which takes 1.7 MB in every agent.
    """
    known = {
        str(path.relative_to(folder)): path
        for folder in (PAGE_FOLDER / "static", *more)
        for path in folder.rglob("*.*")
    }

    async def answer(request: Request) -> Response:
        if (path := known.get(request.path_params["name"])) is None:
            raise HTTPException(404)
        content = path.read_bytes()
        headers = {"cache-control": "no-cache", "etag": f'"{crc32(content):08x}"'}
        if headers["etag"] in request.headers.get("if-none-match", ""):
            return Response(None, 304, headers)
        return Response(
            content, headers=headers, media_type=MEDIA_TYPES.get(path.suffix, "text/plain")
        )

    return Mount("/static", routes=[Route("/{name:path}", answer)])


class Pages:
    """The `routes` of the page. `look` gives the overview."""

    def __init__(self, look: Callable[[], Json], tokens: Tokens) -> None:
        self._look = look
        self._tokens = tokens
        self.routes: list[BaseRoute] = [
            Route("/", self.page),
            Route("/text", self.text),
            Route("/login", self.login_form),
            Route("/login", self.login, methods=["POST"]),
            static_files(),
        ]

    async def text(self, request: Request) -> Response:
        from priomon_node.display.table import render_page
        from priomon_node.display.text import plain_text

        text = "".join(f"{plain_text(line)}\n" for line in render_page(self._look()))
        return PlainTextResponse(text, headers={"refresh": f"{TEXT_REFRESH_SECONDS}"})

    async def page(self, request: Request) -> Response:
        if not accepts_html(request):
            return await self.text(request)
        return HTMLResponse(
            _read(request, "index"), headers={"content-security-policy": PAGE_SECURITY_POLICY}
        )

    async def login_form(self, request: Request) -> Response:
        if self._tokens.ticket_login_time(ticket := request.query_params.get("ticket", "")) is None:
            return HTMLResponse(_read(request, "login"))
        answer = RedirectResponse(_root(request), 303)
        set_ticket_cookie(request, answer.headers, ticket)
        return answer

    async def login(self, request: Request) -> Response:
        form = parse_qs((await read_body(request, MAX_FORM_BYTES)).decode(errors="replace"))
        if "logout" in form:
            leaving = RedirectResponse(_root(request), 303)
            clear_cookies(request, leaving)
            return leaving
        given = form.get("password", [""])[0].strip()
        if self._tokens.permission_of(given) is None:
            return HTMLResponse(
                _read(request, "login").replace('role="alert" hidden', 'role="alert"'), 401
            )
        answer = RedirectResponse(_root(request), 303)
        set_login_cookie(request, answer, given)
        return answer


def accepts_html(request: Request) -> bool:
    """Whether a browser shows the answer to somebody."""
    return "text/html" in request.headers.get("accept", "")


def error_response(request: Request, status: int, reason: str) -> Response:
    """An error as a page, or as {"error": reason} for programs."""
    headers = {"www-authenticate": "Bearer"} if status == 401 else None
    if not accepts_html(request):
        return JSONResponse({"error": reason}, status, headers)
    # Only the second has room for the reason.
    page = _read(request, "login" if status == 401 else "message")
    return HTMLResponse(
        page.replace("{reason}", f"{reason[:1].upper()}{reason[1:]}.".translate(HTML_ESCAPES)),
        status,
        headers,
    )


def _read(request: Request, name: str) -> str:
    hint = TOKEN_HINT if request.scope.get("has_token_files") else PASSWORD_HINT
    return (
        (PAGE_FOLDER / f"{name}.html")
        .read_text("utf-8")
        .replace("{hint}", hint)
        .replace("{root}", _root(request).translate(HTML_ESCAPES))
    )


def _root(request: Request) -> str:
    """The way from a path to the page: the one that a proxy names, else up as many steps as there
    are below it.
    """
    if prefix := request.headers.get("x-forwarded-prefix"):
        return f"{prefix.rstrip('/')}/"
    return "../" * (request.scope.get("raw_path", b"/").count(b"/") - 1) or "./"
