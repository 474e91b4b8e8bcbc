"""Reads the code blocks of a page of the documentation."""

import re
from pathlib import Path

BLOCK = re.compile(r"^```(console|python|yaml)( run)?\n(.*?)^```$", re.MULTILINE | re.DOTALL)
FILE_NAME = re.compile(r"# (\S+\.(?:yaml|py))\n")


def examples(page: Path, language: str, *, only_run: bool = False) -> list[str]:
    return [
        text
        for kind, run, text in BLOCK.findall(page.read_text("utf-8"))
        if kind == language and (run or not only_run)
    ]


def command_lines(blocks: list[str]) -> list[str]:
    return [line[2:] for text in blocks for line in text.splitlines() if line.startswith("$ ")]


def write_example_files(page: Path, folder: Path) -> None:
    """Save the runnable blocks that name a file in their first line."""
    for text in examples(page, "yaml", only_run=True) + examples(page, "python", only_run=True):
        if name := FILE_NAME.match(text):
            (folder / name[1]).write_text(text, "utf-8")
