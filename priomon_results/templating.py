"""Renders the HTML templates in `templates/`."""

from __future__ import annotations

from pathlib import Path
from typing import Any

TEMPLATES = Path(__file__).parent / "templates"


def render_template(name: str, **context: Any) -> str:
    """Render a template. Values are HTML-escaped, and an undefined variable is an error."""
    # Imported here, so that the workers of a sweep, which write no HTML, start faster.
    from jinja2 import Environment, FileSystemLoader, StrictUndefined

    environment = Environment(
        loader=FileSystemLoader(TEMPLATES),
        autoescape=True,
        undefined=StrictUndefined,
        trim_blocks=True,
    )
    return environment.get_template(name).render(**context)
