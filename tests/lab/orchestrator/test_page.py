"""What the files of the orchestrator's pages agree on."""

from __future__ import annotations

import re
from pathlib import Path

ROOT = Path(__file__).parents[3]
PAGE = ROOT / "priomon_lab/orchestrator/page"
STATIC = PAGE / "static"
VENDOR = STATIC / "vendor"


def test_the_script_speaks_of_elements_that_are_there() -> None:
    ids = set(re.findall(r'\bid="([\w-]+)"', (PAGE / "live.html").read_text("utf-8")))
    asked = set(
        re.findall(r'(?:byId|setText)\("([\w-]+)"', (STATIC / "page.js").read_text("utf-8"))
    )
    assert {"coverage", "topology", "log"} <= asked
    assert asked <= ids


def test_columns_of_the_table_are_those_of_the_script() -> None:
    heads = re.findall(r'\("(\w+)", "[A-Z][\w ]+"\)', (PAGE / "live.html").read_text("utf-8"))
    assert heads == re.findall(
        r'^  \["(\w+)", ', (STATIC / "table.js").read_text("utf-8"), re.MULTILINE
    )


def test_the_style_that_cytoscape_would_add_is_in_ours() -> None:
    """Its own style element would be refused, so the page has one under the same id."""
    added = re.search(
        r'"(_+cytoscape_stylesheet)",\w="(_+cytoscape_container)"',
        (VENDOR / "cytoscape.esm.min.mjs").read_text("utf-8"),
    )
    assert added
    assert f'id="{added[1]}"' in (PAGE / "base.html").read_text("utf-8")
    assert f".{added[2]} {{ position: relative; }}" in (STATIC / "style.css").read_text("utf-8")
