"""Run the examples in the docs, and replace the outputs that the pages show with the real ones.

python -m tools.update_outputs            all pages that show an output
python -m tools.update_outputs PAGE...    only these pages

A page shows an output in one of two ways:

- In a ```console block, below a command of the simulator. Such a block is run, even without `run`.
- In a ```text output block that follows a ```python run block.

A line of three dots stands for any number of lines, and must replace those that depend on the host.
The blocks of a page run in order and in one folder, which holds the scenarios and the blocks that
name a file in their first line. Blocks that `make figures` writes are too slow, and are left out.
"""

from __future__ import annotations

import contextlib
import io
import re
import shlex
import sys
from collections.abc import Iterator, Sequence
from difflib import SequenceMatcher
from pathlib import Path
from tempfile import TemporaryDirectory
from types import ModuleType
from unittest.mock import patch

from click.testing import CliRunner

from benchmarks.figures.commands import VERDICTS
from benchmarks.figures.pages import PLACE, ROOT
from tests.support.doc_examples import CLIS, PAGES, find_programs, write_example_files

BLOCK = re.compile(r"^```(?P<kind>[\w ]+)\n(?P<text>.*?)^```$", re.MULTILINE | re.DOTALL)
COMMAND = re.compile(r"^\$ (?P<line>.*)\n(?P<output>(?:(?!\$ ).*\n)*)", re.MULTILINE)
SIMULATOR = ("python -m priomon_sim ", "priomon sim ")
GAP = "..."


class ExampleError(Exception):
    """An example failed."""


def find_runnable_blocks(text: str) -> Iterator[re.Match[str]]:
    """Yield the blocks of a page that are run, and those that hold the output of Python."""
    measured = [range(*place.span()) for place in PLACE.finditer(text)]
    for block in BLOCK.finditer(text):
        is_marked = block["kind"] in ("console run", "python run", "text output")
        if (is_marked or shows_output(block)) and not any(block.start() in at for at in measured):
            yield block


def shows_output(block: re.Match[str]) -> bool:
    """Return whether a block holds an output that is compared with the real one."""
    return block["kind"] == "text output" or any(
        command["line"].startswith(SIMULATOR) and command["output"].strip()
        for command in COMMAND.finditer(block["text"])
    )


def run_page(page: Path) -> str:
    """Run the examples of a page, and return its text with their real outputs."""
    text, printed = page.read_text("utf-8"), ""
    pieces, done = [], 0
    with _enter_example_folder(page):
        for block in find_runnable_blocks(text):
            if block["kind"] == "python run":
                printed = _run_python(block["text"], page)
                continue
            if block["kind"] == "text output":
                fresh = renew_excerpt(block["text"], printed)
            else:
                fresh = COMMAND.sub(_renew_command, block["text"])
            pieces += [text[done : block.start("text")], fresh]
            done = block.end("text")
    return "".join([*pieces, text[done:]])


@contextlib.contextmanager
def _enter_example_folder(page: Path) -> Iterator[None]:
    with (
        TemporaryDirectory() as folder,
        contextlib.chdir(folder),
        patch("sys.path", [folder, *sys.path]),  # as with `python -m`
        patch(  # drawing would take most of the time
            "priomon_results.plots.render._save_with_matplotlib", lambda _, path, *__: path.touch()
        ),
    ):
        Path("scenarios").symlink_to(ROOT / "scenarios")
        write_example_files(page, Path(folder))
        yield


def _run_python(code: str, page: Path) -> str:
    sys.modules["example"] = module = ModuleType("example")
    with contextlib.redirect_stdout(io.StringIO()) as printed:
        exec(compile(code, str(page), "exec"), vars(module))
    return printed.getvalue()


def _renew_command(command: re.Match[str]) -> str:
    """Run a command, and return its line with the real output, if the page shows any."""
    words = shlex.split(command["line"], comments=True)
    (program,) = find_programs(words)
    with patch("sys.argv", words[program:]):  # the report quotes the command line
        done = CliRunner().invoke(
            CLIS[words[program]], words[program + 1 :], catch_exceptions=False
        )
    is_shown = command["line"].startswith(SIMULATOR) and command["output"].strip()
    if done.exit_code not in (VERDICTS if is_shown else (0,)):
        raise ExampleError(f"{command['line']} exited with {done.exit_code}:\n{done.output}")
    if not is_shown:
        return command[0]
    return f"$ {command['line']}\n{renew_excerpt(command['output'], done.stdout)}"


def renew_excerpt(shown: str, printed: str) -> str:
    """Return the parts of `printed` that correspond to the parts of `shown` between its gaps."""
    remaining = [line.rstrip() for line in printed.strip("\n").splitlines()]
    parts = [part.splitlines() for part in re.split(rf"(?m)^{re.escape(GAP)}\n", shown)]
    lines = []
    for number, part in enumerate(parts):
        is_first, is_last = number == 0, number == len(parts) - 1
        if part:
            start = 0 if is_first else _find_line(remaining, part, 0)
            remaining = remaining[start:]
            length = len(remaining) if is_last else _find_line(remaining, part, len(part) - 1) + 1
            lines += remaining[:length]
            remaining = remaining[length:]
        if not is_last:
            lines.append(GAP)
    return "".join(f"{line}\n" for line in lines)


def _find_line(lines: Sequence[str], part: Sequence[str], index: int) -> int:
    """Return the position in `lines` of the one that is most like `part[index]`.

    Words count before figures, which are what changes. Of equal lines, the nearest to `index` wins.
    """

    def rank(position: int) -> tuple[float, bool, int]:
        words = [re.findall(r"[^\W\d]+|[^\w\s.,]", line) for line in (lines[position], part[index])]
        likeness = SequenceMatcher(None, words[0], words[1]).ratio()
        return likeness, lines[position] == part[index], -abs(position - index)

    if not lines:
        raise ExampleError(f"the output has ended before the line {part[index]!r}")
    return max(range(len(lines)), key=rank)


def main(arguments: Sequence[str]) -> None:
    """Update the given pages, or all that show an output."""
    for page in [Path(name).resolve() for name in arguments] or PAGES:
        text = page.read_text("utf-8")
        if any(map(shows_output, find_runnable_blocks(text))):
            fresh = run_page(page)
            if fresh != text:
                page.write_text(fresh, "utf-8")
            print(f"{page.relative_to(ROOT)}: {'unchanged' if fresh == text else 'updated'}")


if __name__ == "__main__":
    main(sys.argv[1:])
