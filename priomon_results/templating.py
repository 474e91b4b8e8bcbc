"""Renders the HTML templates in `templates/`."""

import html
import re
from functools import cache
from pathlib import Path
from typing import Any

lazy from jinja2 import Environment, FileSystemLoader, StrictUndefined

TEMPLATES = Path(__file__).parent / "templates"


def render_template(name: str, **context: Any) -> str:
    """Render a template. Values are HTML-escaped, and an undefined variable is an error."""
    return _load_environment().get_template(name).render(**context)


@cache  # the environment keeps the compiled templates
def _load_environment() -> Environment:
    environment = Environment(
        loader=FileSystemLoader(TEMPLATES),
        autoescape=True,
        undefined=StrictUndefined,
        trim_blocks=True,
    )
    environment.filters["to_html"] = _to_html
    return environment


def _to_html(text: object) -> str:
    """Return a sentence for the terminal as escaped HTML, with its `commands` shown as code."""
    return re.sub(r"`([^`]+)`", r"<code>\1</code>", html.escape(str(text)))
