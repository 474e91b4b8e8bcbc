"""Answers for people: HTML from the templates in `page/`, where a program gets JSON."""

from __future__ import annotations

import math
from typing import Any

from jinja2 import Environment, PackageLoader, StrictUndefined
from starlette.requests import Request
from starlette.responses import HTMLResponse, JSONResponse, Response

from priomon_node.web.pages import accepts_html
from priomon_results.formatting import PLACEHOLDER, format_number, format_seconds
from priomon_sim.runner.experiment import code_version

ERROR_TITLES = {
    400: "That cannot be done",
    401: "A token is needed",
    403: "Refused",
    404: "Nothing here",
    405: "Not this way",
    409: "Not now",
}


def format_figure(value: float | None) -> str:
    """A number to three digits; infinity stands for what never happened."""
    return "never" if value == math.inf else format_number(value)


def format_share(value: float | None, sign: str = "") -> str:
    """A share, such as 99.7%; with `sign` "+" a difference."""
    return PLACEHOLDER if value is None else f"{value * 100:{sign}.4g}%"


TEMPLATES = Environment(
    loader=PackageLoader("priomon_lab.orchestrator", "page"),
    autoescape=True,
    undefined=StrictUndefined,
    trim_blocks=True,
    lstrip_blocks=True,
)
TEMPLATES.globals["version"] = code_version()
TEMPLATES.filters |= {"seconds": format_seconds, "figure": format_figure, "percent": format_share}


def render_page(name: str, status: int = 200, **content: Any) -> Response:
    """The page that a template makes of `content`."""
    return HTMLResponse(TEMPLATES.get_template(f"{name}.html").render(here=name, **content), status)


def render_error(request: Request, status: int, reason: str) -> Response:
    """An error as a page, or as {"error": reason}."""
    challenge = {"www-authenticate": "Bearer"} if status == 401 else None
    if not accepts_html(request):
        return JSONResponse({"error": reason}, status, challenge)
    if status == 401:
        return render_page("login", 401, problem=None)
    return render_page(
        "message", status, title=ERROR_TITLES.get(status, "That did not work"), reason=reason
    )
