"""Tests that the orchestrator's HTML, CSS and JavaScript files are consistent."""

from __future__ import annotations

import re
from pathlib import Path

ROOT = Path(__file__).parents[3]
PAGE = ROOT / "priomon_lab/orchestrator/page"
STATIC = PAGE / "static"
VENDOR = STATIC / "vendor"


def test_script_only_uses_existing_element_ids() -> None:
    ids = set(re.findall(r'\bid="([\w-]+)"', (PAGE / "live.html").read_text("utf-8")))
    used = set(re.findall(r'(?:byId|setText)\("([\w-]+)"', (STATIC / "page.js").read_text("utf-8")))
    assert {"coverage", "topology", "log"} <= used
    assert used <= ids


def test_table_headers_match_the_script() -> None:
    headers = re.findall(r'\("(\w+)", "[A-Z][\w ]+"\)', (PAGE / "live.html").read_text("utf-8"))
    assert headers == re.findall(
        r'^  \["(\w+)", ', (STATIC / "table.js").read_text("utf-8"), re.MULTILINE
    )


def test_page_provides_the_cytoscape_style() -> None:
    """The content security policy blocks Cytoscape's style element, so the page provides it."""
    added = re.search(
        r'"(_+cytoscape_stylesheet)",\w="(_+cytoscape_container)"',
        (VENDOR / "cytoscape.esm.min.mjs").read_text("utf-8"),
    )
    assert added
    assert f'id="{added[1]}"' in (PAGE / "base.html").read_text("utf-8")
    assert f".{added[2]} {{ position: relative; }}" in (STATIC / "style.css").read_text("utf-8")
