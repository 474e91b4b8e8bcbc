"""MkDocs hooks that build the site from pages that are written to be read in the repository.

The pages link to files outside docs/, such as the changelog, scenarios and examples. Each such
file becomes a page under `repository/`, so the site is complete without a copy of the repository.
"""

from __future__ import annotations

import json
import posixpath
import re
from pathlib import Path

from mkdocs.config.defaults import MkDocsConfig
from mkdocs.structure.files import File, Files, InclusionLevel
from mkdocs.structure.pages import Page

ROOT = Path(__file__).resolve().parents[1]
DOCS = ROOT / "docs"
OUTSIDE = "repository"
LINK_PATH = re.compile(r"(?<=\]\()(?!https?:)[^)#\s]+")
TABLE_ROW = re.compile(r"^\|.*", re.MULTILINE)
CODE_SPAN = re.compile(r"`[^`]*`")
LANGUAGES = {".py": "python", ".yaml": "yaml", ".yml": "yaml", ".json": "json", "": "text"}
HIDDEN_FROM_SEARCH = "---\nsearch:\n  exclude: true\n---\n"


def on_files(files: Files, config: MkDocsConfig) -> Files:
    """Add the files outside docs/ that the pages link to, directly or through each other."""
    unread = list(files.documentation_pages())
    while unread:
        page = unread.pop()
        source = _source_path(page)
        text = page.content_string
        for link in LINK_PATH.findall(text):
            target = (source.parent / link).resolve()
            if target.is_file() and _site_path(target) not in files.src_uris:
                file = _generate_file(target, config)
                files.append(file)
                if file.is_documentation_page():
                    unread.append(file)
    return files


def on_page_markdown(markdown: str, page: Page, **_: object) -> str:
    """Make links relative to the site, and adapt the syntax that only GitHub understands."""
    source, folder = _source_path(page.file), posixpath.dirname(page.file.src_uri) or "."

    def convert_link(link: re.Match[str]) -> str:
        target = (source.parent / link[0]).resolve()
        return posixpath.relpath(_site_path(target), folder) if target.is_file() else link[0]

    def unescape_pipes(row: re.Match[str]) -> str:
        return CODE_SPAN.sub(lambda span: span[0].replace("\\|", "|"), row[0])

    markdown = re.sub(r"^(```\w+) (?:run|output)$", r"\1", markdown, flags=re.MULTILINE)
    return LINK_PATH.sub(convert_link, TABLE_ROW.sub(unescape_pipes, markdown))


def _site_path(path: Path) -> str:
    """Return the name by which MkDocs knows a file of the repository."""
    if path.is_relative_to(DOCS):
        return path.relative_to(DOCS).as_posix()
    is_listing = path.suffix in (*LANGUAGES, ".ipynb")
    return f"{OUTSIDE}/{path.relative_to(ROOT).as_posix()}{'.md' if is_listing else ''}"


def _source_path(file: File) -> Path:
    """Return the path from which a page's links start."""
    if file.src_uri.startswith(f"{OUTSIDE}/"):
        return ROOT / file.src_uri.removeprefix(f"{OUTSIDE}/")
    return DOCS / file.src_uri


def _generate_file(path: Path, config: MkDocsConfig) -> File:
    """Return a notebook or source file as a page, and any other file unchanged."""
    content: str | bytes = path.read_bytes()
    if path.suffix == ".ipynb":
        content = "\n\n".join(map(_format_cell, json.loads(content)["cells"]))
    elif path.suffix in LANGUAGES:
        listing = _format_code(path.read_text("utf-8"), LANGUAGES[path.suffix])
        content = f"{HIDDEN_FROM_SEARCH}# `{path.relative_to(ROOT).as_posix()}`\n\n{listing}"
    return File.generated(
        config, _site_path(path), content=content, inclusion=InclusionLevel.NOT_IN_NAV
    )


def _format_cell(cell: dict[str, str]) -> str:
    text = "".join(cell["source"])
    return _format_code(text, "python") if cell["cell_type"] == "code" else text


def _format_code(text: str, language: str) -> str:
    return f"````{language}\n{text.rstrip()}\n````\n"
