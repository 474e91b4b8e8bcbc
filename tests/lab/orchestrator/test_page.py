"""Tests that the orchestrator's HTML and JavaScript files are consistent."""

import re

from priomon_lab.orchestrator.server import STATIC


def test_scripts_only_use_existing_element_ids():
    ids = set(re.findall(r'\bid="([\w-]+)"', (STATIC.parent / "live.html").read_text("utf-8")))
    scripts = "".join(file.read_text("utf-8") for file in STATIC.glob("*.js"))
    used = set(re.findall(r'(?:byId|setText)\(\s*"([\w-]+)"', scripts))
    assert {"coverage", "tree", "log"} <= used <= ids
