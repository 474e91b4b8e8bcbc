"""Runs the same small programs with two releases, and lists the answers that differ.

    python -m tests.answers.compare OLD_COMMIT [NEW_COMMIT]

Without NEW_COMMIT, the checkout is compared. A commit runs as plain Python, with the libraries of
this environment. A key that only the newer answer has is an addition, and no difference.
"""

from __future__ import annotations

import json
import math
import os
import signal
import subprocess
import sys
from collections.abc import Iterator
from contextlib import suppress
from pathlib import Path
from tempfile import TemporaryDirectory
from typing import Any, NamedTuple

import click

from tests.released.make import ROOT, unpack
from tests.support.agent_process import UNCOMMON

HERE = Path(__file__).parent
PROGRAMS = ("simulations", "fleets", "explanations", "agents")
TIMEOUT_SECONDS = 900
MISSING = "(missing)"


class Difference(NamedTuple):
    """An answer that has changed. `path` is its question, followed by the keys that lead to it."""

    path: str
    old: Any
    new: Any

    def __str__(self) -> str:
        return f"{self.path}: {self.old!r:.200} -> {self.new!r:.200}"


def collect_answers(program: str, commit: str | None) -> tuple[dict[str, Any], dict[str, str]]:
    """Run a program with a commit or the checkout. Return its answers and failures by question."""
    with TemporaryDirectory() as name:
        folder = Path(name).resolve()
        source = ROOT if commit is None else folder / "source"
        if commit is not None:
            unpack(commit, source)
        _run(program, source, folder)
        lines = [json.loads(line) for line in (folder / "answers.jsonl").read_text().splitlines()]
    assert {line["source"] for line in lines} == {str(source)}, "another installation answered"
    answers, failures = (
        {line["question"]: line[key] for line in lines if key in line}
        for key in ("answer", "failure")
    )
    return answers, failures


def _run(program: str, source: Path, folder: Path) -> None:
    command = [sys.executable, HERE / "programs" / f"{program}.py"]
    environment = UNCOMMON | {"PYTHONPATH": str(source), "no_proxy": "*"}
    if source != ROOT:
        environment["PRIOMON_PURE"] = "1"
    with subprocess.Popen(command, cwd=folder, env=environment, process_group=0) as process:
        try:
            assert process.wait(TIMEOUT_SECONDS) == 0, f"{program}.py failed with {source}"
        finally:
            with suppress(ProcessLookupError):
                os.killpg(process.pid, signal.SIGKILL)


def find_differences(old: Any, new: Any, path: tuple[str, ...] = ()) -> Iterator[Difference]:
    """Yield the parts of the JSON value `old` that `new` lacks or has changed."""
    if isinstance(old, dict) and isinstance(new, dict):
        for key, value in old.items():
            yield from find_differences(value, new.get(key, MISSING), (*path, key))
    elif isinstance(old, list) and isinstance(new, list) and len(old) == len(new):
        for index, value in enumerate(old):
            yield from find_differences(value, new[index], (*path, str(index)))
    elif not _is_same(old, new):
        yield Difference(".".join(path), old, new)


def _is_same(old: Any, new: Any) -> bool:
    if isinstance(old, float) and isinstance(new, float):  # the order of a sum may change
        return math.isclose(old, new, abs_tol=1e-12) or (math.isnan(old) and math.isnan(new))
    return bool(old == new)


@click.command()
@click.argument("old_commit")
@click.argument("new_commit", required=False)
def main(old_commit: str, new_commit: str | None) -> None:
    """Print the answers that differ between two commits, or a commit and the checkout."""
    for program in PROGRAMS:
        old, unanswered = collect_answers(program, old_commit)
        new, _ = collect_answers(program, new_commit)
        for question, failure in unanswered.items():
            click.echo(f"{question}: not compared: {failure.strip().splitlines()[-1]}")
        for difference in find_differences(old, new):
            click.echo(difference)


if __name__ == "__main__":
    main()
