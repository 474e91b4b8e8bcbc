"""Renders HTML pages and error responses from the templates in `page/`."""

from http import HTTPStatus
from typing import Any

from jinja2 import Environment, PackageLoader, StrictUndefined
from starlette.requests import Request
from starlette.responses import HTMLResponse, Response

from priomon_node.web.responses import accepts_html, json_error
from priomon_sim.host.provenance import code_version

WANTED_COOKIE, WANTED_SECONDS = "orchestrator-page", 600  # the page to open after the login
TEMPLATES = Environment(
    loader=PackageLoader("priomon_lab.orchestrator", "page"),
    autoescape=True,
    undefined=StrictUndefined,
    trim_blocks=True,
    lstrip_blocks=True,
)
TEMPLATES.globals["version"] = code_version()


def render_page(name: str, status: int = 200, **content: Any) -> Response:
    """Render the template `name` with `content`."""
    return HTMLResponse(TEMPLATES.get_template(f"{name}.html").render(here=name, **content), status)


def render_error(request: Request, status: int, reason: str) -> Response:
    """Return an error page to a browser, and {"error": reason} to other clients."""
    if not accepts_html(request):
        return json_error(request, status, reason)
    if status == 401:
        response = render_page("login", 401, problem=None)
        if request.method == "GET" and request.url.path != "/":
            wanted = f"{request.url.path}?{request.url.query}".rstrip("?")
            response.set_cookie(WANTED_COOKIE, wanted, WANTED_SECONDS, httponly=True)
        return response
    title = HTTPStatus(status).phrase.capitalize()
    return render_page("message", status, title=title, reason=reason)
