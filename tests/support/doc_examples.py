"""Reads the code blocks of a page of the documentation."""

import re
from pathlib import Path

import click

from priomon.command import main
from priomon_core import ROOT
from priomon_lab.cli.main import main as lab_cli
from priomon_node.cli import main as node_cli
from priomon_sim.cli.main import main as sim_cli

FOLDERS = (
    ".",
    "docs/**",
    "results",
    "results/reference",
    "scenarios/traces",
    "benchmarks",
    "tests",
)
PAGES = sorted(page for folder in FOLDERS for page in ROOT.glob(f"{folder}/*.md"))
CLIS: dict[str, click.Group] = {
    "priomon": main,
    "priomon_sim": sim_cli,
    "priomon_node": node_cli,
    "priomon_lab": lab_cli,
}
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


def find_programs(words: list[str]) -> list[int]:
    """Return the positions at which a command line runs PrioMon, as opposed to naming an image."""
    return [
        i
        for i, word in enumerate(words)
        if word in CLIS and (i == 0 or words[i - 1] in ("-m", "sudo"))
    ]


def write_example_files(page: Path, folder: Path) -> None:
    """Save the runnable blocks that name a file in their first line."""
    for text in examples(page, "yaml", only_run=True) + examples(page, "python", only_run=True):
        if name := FILE_NAME.match(text):
            (folder / name[1]).write_text(text, "utf-8")
