"""Renders the HTML templates in `templates/`."""

from __future__ import annotations

from functools import cache
from pathlib import Path
from typing import TYPE_CHECKING, Any

if TYPE_CHECKING:
    from jinja2 import Environment

TEMPLATES = Path(__file__).parent / "templates"


def render_template(name: str, **context: Any) -> str:
    """Render a template. Values are HTML-escaped, and an undefined variable is an error."""
    return _load_environment().get_template(name).render(**context)


@cache  # the environment keeps the compiled templates
def _load_environment() -> Environment:
    # Imported here, so that the workers of a sweep, which write no HTML, start faster.
    from jinja2 import Environment, FileSystemLoader, StrictUndefined

    return Environment(
        loader=FileSystemLoader(TEMPLATES),
        autoescape=True,
        undefined=StrictUndefined,
        trim_blocks=True,
    )
