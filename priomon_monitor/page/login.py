"""The routes with which a browser logs in and out.

GET  /login           the form. ?code= from a link, or ?ticket= from another agent, skips it
POST /login           logs in or out
POST /v1/login-links  creates a link that logs in once
"""

from __future__ import annotations

from collections.abc import Callable
from urllib.parse import parse_qs

from starlette.exceptions import HTTPException
from starlette.requests import Request
from starlette.responses import HTMLResponse, RedirectResponse, Response
from starlette.routing import Route

from priomon_core.shared.store import StoreFullError
from priomon_monitor.page.routes import error_response, render_login_form, root_path
from priomon_node.cluster.logins import LINK_SECONDS, Logins
from priomon_node.cluster.shared_state import SharedState
from priomon_node.network.tokens import Permission, Tokens
from priomon_node.runtime.types import Json
from priomon_node.web import access
from priomon_node.web.endpoints import endpoint
from priomon_node.web.registry import Registry
from priomon_node.web.server import read_body

MAX_FORM_BYTES = 4 << 10
USED_LINK = "This link has been used, or has expired. <code>priomon login</code> prints a new one."


class LoginPages:
    """The request handlers. `page_url` returns the URL at which other machines open the page."""

    def __init__(
        self, tokens: Tokens, logins: Logins, shared_state: SharedState, page_url: Callable[[], str]
    ) -> None:
        self._tokens = tokens
        self._logins = logins
        self._shared_state = shared_state
        self._page_url = page_url

    def register(self, registry: Registry) -> None:
        """Add the routes."""
        registry.endpoints.append(self)
        registry.routes += [
            Route(access.LOGIN_PATH, self.show_form),
            Route(access.LOGIN_PATH, self.submit_form, methods=["POST"]),
        ]

    @endpoint("POST /v1/login-links")
    def create_link(self, request: Request) -> Json:
        """Return the path of a link that logs in once, as a reader."""
        if self._find_read_token() is None:
            raise HTTPException(409, "this agent has no read token; set http_token_file")
        path = self._logins.create_link()
        return {"path": path, "seconds": LINK_SECONDS, "page_url": self._page_url()}

    def _find_read_token(self) -> str | None:
        tokens = self._tokens.permissions
        return next((token for token in tokens if tokens[token] is Permission.READ), None)

    def _show(self, request: Request, problem: str = "") -> Response:
        has_access = access.is_logged_in(request, self._tokens)
        page = render_login_form(request, problem, has_access)
        return HTMLResponse(page, 401 if problem else 200)

    async def show_form(self, request: Request) -> Response:
        redirect = RedirectResponse(root_path(request), 303)
        ticket, code = (request.query_params.get(name, "") for name in ("ticket", "code"))
        if self._tokens.read_ticket(ticket):
            access.set_ticket_cookie(request, redirect.headers, ticket)
            return redirect
        if not code or request.method == "HEAD":
            return self._show(request)
        is_valid, token = self._logins.use_link(code), self._find_read_token()
        if access.is_logged_in(request, self._tokens):  # a link must not lower the role
            return redirect
        if not (is_valid and token):
            return self._show(request, USED_LINK)
        access.set_login_cookie(request, redirect, token)
        return redirect

    async def submit_form(self, request: Request) -> Response:
        form = parse_qs((await read_body(request, MAX_FORM_BYTES)).decode(errors="replace"))
        password = form.get("password", [""])[0].strip()
        is_logout = "logout" in form
        if not is_logout and self._tokens.permission_of(password) is None:
            return self._show(request, "Wrong password.")

        # A new login replaces the earlier ones, which the browser could otherwise not end any more.
        failure = await self._end_logins(request, is_logout)
        response: Response = RedirectResponse(root_path(request), 303)
        if not is_logout:
            access.set_login_cookie(request, response, password, remember="remember" in form)
            return response
        if failure:
            problem = f"this browser is logged out, but a copy of its cookie may work: {failure}"
            response = error_response(request, 507, problem)
        access.clear_cookies(request, response)
        return response

    async def _end_logins(self, request: Request, any_scheme: bool) -> str | None:
        """End a browser's logins everywhere. Return None once that is on disk, or else why not."""
        holders = access.list_logins(request, self._tokens, any_scheme)
        logins = {(each.login, each.role) for each in holders if each.login}
        try:
            for login, role in logins:
                self._logins.end(login, role)
        except StoreFullError as error:
            return str(error)
        return await self._shared_state.commit() if logins else None
