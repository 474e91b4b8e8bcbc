"""The routes of an agent's web page, which consists of static files.

    GET  /              the page, whose script follows /v1/live; clients such as curl get the text
    GET  /text          all machines as text, for browsers without JavaScript
    GET  /static/...    scripts and style sheets

A proxy may serve all this under a prefix, so the page and its redirects use relative paths.
"""

from __future__ import annotations

from collections.abc import Callable
from functools import cache
from pathlib import Path

from starlette.requests import Request
from starlette.responses import HTMLResponse, PlainTextResponse, Response
from starlette.routing import Route

from priomon_node.runtime.types import Json
from priomon_node.web.access import SECURITY_HEADERS
from priomon_node.web.registry import Registry
from priomon_node.web.responses import accepts_html, challenge_headers, json_error, static_files

PAGE_FOLDER = Path(__file__).parent
# The page checks the health of other agents, so that it can fail over to one of them.
PAGE_SECURITY_POLICY = SECURITY_HEADERS["content-security-policy"].replace(
    "connect-src 'self'", "connect-src 'self' http: https:"
)
TEXT_REFRESH_SECONDS = 5
# Importing `html.escape` would cost 0.3 MB.
HTML_ESCAPES = str.maketrans({"&": "&amp;", "<": "&lt;", ">": "&gt;", '"': "&quot;", "'": "&#x27;"})
PASSWORD_HINT = (
    "Enter the read password, or the admin password to make changes. "
    "To see them, run <code>priomon up</code> in a terminal on any machine of the cluster, with "
    "<code>sudo</code> for a service."
)
TOKEN_HINT = "This machine uses token files. Enter a read token, or an admin token to make changes."
# The folders of the modules that the page needs at once. It loads those in admin/ on first use.
PRELOADED_FOLDERS = ("vendor", "lib", "components", "frame", "dialogs", "views")


class Pages:
    """The request handlers of the web page."""

    def __init__(self, get_overview: Callable[[], Json]) -> None:
        self._get_overview = get_overview

    def register(self, registry: Registry) -> None:
        """Add the page, and show errors as pages to browsers."""
        registry.render_error = error_response
        registry.routes += [
            Route("/", self.show_page),
            Route("/text", self.show_text),
            static_files(PAGE_FOLDER / "static"),
        ]

    async def show_text(self, request: Request) -> Response:
        from priomon_monitor.overview.table import render_page  # rarely needed, and costs memory
        from priomon_node.display.text import plain_text

        text = "".join(f"{plain_text(line)}\n" for line in render_page(self._get_overview()))
        return PlainTextResponse(text, headers={"refresh": f"{TEXT_REFRESH_SECONDS}"})

    async def show_page(self, request: Request) -> Response:
        if not accepts_html(request):
            return await self.show_text(request)
        headers = {"content-security-policy": PAGE_SECURITY_POLICY}
        return HTMLResponse(_render(request, "index"), headers=headers)


def error_response(request: Request, status: int, reason: str) -> Response:
    """Return an error as a page for browsers, or as {"error": reason} for programs."""
    if not accepts_html(request):
        return json_error(request, status, reason)
    if status == 401:
        return HTMLResponse(render_login_form(request), status, challenge_headers(status))
    sentence = reason[:1].upper() + reason[1:]
    if not sentence.endswith((".", "?")):
        sentence += "."
    page = _render(request, "message").replace("{reason}", sentence.translate(HTML_ESCAPES))
    return HTMLResponse(page, status)


def render_login_form(request: Request, problem: str = "", has_access: bool = False) -> str:
    """Return the login form, with a sentence about what went wrong, and a reader's way back."""
    page = _render(request, "login").replace("{problem}", problem)
    page = page.replace('id="way-back" hidden', 'id="way-back"') if has_access else page
    return page.replace('role="alert" hidden', 'role="alert"') if problem else page


def _render(request: Request, name: str) -> str:
    """Return an HTML file with its {hint}, {preloads} and {root} placeholders filled in."""
    hint = TOKEN_HINT if request.scope.get("has_token_files") else PASSWORD_HINT
    template = (PAGE_FOLDER / f"{name}.html").read_text("utf-8")
    root = root_path(request).translate(HTML_ESCAPES)
    page = template.replace("{hint}", hint).replace("{preloads}", _preload_links())
    return page.replace("{root}", root)


@cache
def _preload_links() -> str:
    """Return a link for each module, which a browser would otherwise find only via its importer."""
    paths = sorted(
        path.relative_to(PAGE_FOLDER).as_posix()
        for folder in PRELOADED_FOLDERS
        for path in (PAGE_FOLDER / "static" / folder).rglob("*.*js")
    )
    return "\n".join(f'<link rel="modulepreload" href="{{root}}{path}">' for path in paths)


def root_path(request: Request) -> str:
    """Return the page's location: the prefix that a proxy reports, or else a relative path."""
    if prefix := request.headers.get("x-forwarded-prefix"):
        return f"{prefix.rstrip('/')}/"
    depth = request.scope.get("raw_path", b"/").count(b"/") - 1
    return "../" * depth or "./"
