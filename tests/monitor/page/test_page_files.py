"""The static files of the agent's and the orchestrator's pages."""

from __future__ import annotations

import re
from configparser import ConfigParser
from functools import cache
from hashlib import sha256
from pathlib import Path

import pytest

from priomon_monitor.page.routes import _preload_links

ROOT = Path(__file__).parents[3]
PAGES = {
    "priomon_node.web": ROOT / "priomon_node/web",
    "priomon_monitor.page": ROOT / "priomon_monitor/page",
    "priomon_lab.orchestrator": ROOT / "priomon_lab/orchestrator/page",
}
LICENCE_PHRASES = {
    "MIT": "Permission is hereby granted, free of charge",
    "Apache-2.0": "Licensed under the Apache License, Version 2.0",
}
COMMON, OURS, _ = PAGES.values()
VENDORED = [
    (page / "static/vendor" / line.split()[0], *line.split()[1:])
    for page in (COMMON, OURS)
    for line in (page / "static/vendor/VENDOR").read_text("utf-8").splitlines()
    if not line.startswith("#")
]


def named(path: Path) -> str:
    return str(path.relative_to(ROOT)) if isinstance(path, Path) else ""


@pytest.mark.parametrize(
    ("path", "digest"), [(path, digest) for path, *_, digest in VENDORED], ids=named
)
def test_vendored_files_are_unmodified(path: Path, digest: str) -> None:
    original = path.read_bytes().replace(b'from"./preact.mjs"', b'from"preact"')  # see VENDOR
    assert sha256(original).hexdigest() == digest


def test_vendored_files_are_listed_with_their_licence() -> None:
    there = {
        path
        for page in PAGES.values()
        for path in page.glob("static/vendor/*")
        if path.name != "VENDOR" and not path.name.endswith(".d.mts")
    }
    assert {path for path, *_ in VENDORED} == there
    for path, _, version, licence, _ in VENDORED:
        assert re.fullmatch(r"\d+\.\d+\.\d+", version)
        assert LICENCE_PHRASES[licence] in (
            path.parent / f"{path.name.partition('.')[0]}.LICENSE"
        ).read_text("utf-8")


@pytest.mark.parametrize(
    "path", [path for page in PAGES.values() for path in sorted(page.glob("*.html"))], ids=named
)
def test_html_has_no_inline_scripts_or_styles(path: Path) -> None:
    text = path.read_text("utf-8")
    assert not re.search(r"<script(?![^>]*\bsrc=)|<style|\sstyle=|\son\w+=|javascript:", text)
    for reference in re.findall(r'(?:src|href)="(?:/|{root})(static/[^"]+)"', text):
        assert (path.parent / reference).is_file() or (COMMON / reference).is_file(), reference


@pytest.mark.parametrize(
    "path",
    [path for page in PAGES.values() for path in sorted(page.glob("static/**/*.js"))],
    ids=named,
)
def test_imported_modules_exist(path: Path) -> None:
    text = path.read_text("utf-8")
    imported = re.findall(r'^import [^;]* from "([^"]+)";$', text, re.MULTILINE)
    assert len(imported) == len(re.findall(r"^import\b", text, re.MULTILINE))
    for name in set(imported) - {"./replay.js"}:  # the orchestrator generates this one
        assert (path.parent / name).is_file(), name


@cache
def imported_by(path: Path) -> set[Path]:
    """Return a module and all that it imports, except on demand."""
    names = re.findall(r'from ?"(\.[^"]+)"', path.read_text("utf-8"))
    return {path}.union(*(imported_by((path.parent / name).resolve()) for name in names))


def test_page_preloads_exactly_the_modules_that_it_imports() -> None:
    """Without preloading, a browser finds each module only after loading its importer."""
    preloaded = {OURS / name for name in re.findall(r'{root}([^"]+)', _preload_links())}
    entry = OURS / "static/page.js"
    assert preloaded == imported_by(entry) - {entry}


@pytest.mark.parametrize(("package", "page"), PAGES.items())
def test_package_data_includes_all_files(package: str, page: Path) -> None:
    config = ConfigParser()
    config.read(ROOT / "setup.cfg")
    patterns = config["options.package_data"][package].split(", ")
    folder = ROOT / package.replace(".", "/")
    brought = {path for pattern in patterns for path in folder.glob(pattern) if path.is_file()}
    files = {path for path in page.rglob("*") if path.is_file()}
    assert brought >= {path for path in files if not {".py", ".pyc"} & {*path.suffixes}}
