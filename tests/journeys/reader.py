"""Follows the commands on a page of the documentation, and reads their output."""

import re
import subprocess
from contextlib import contextmanager
from pathlib import Path

from priomon_core import ROOT
from tests.support.doc_examples import command_lines, examples
from tests.support.waiting import WAIT_SECONDS

# CI itself runs `make`, and tests/deploy covers the installations and Compose.
INSTALLATION = r"(make|pipx?|docker[ -]compose|python3\.15 -m venv|\.) "
# Whether a few seconds on a busy machine are within the tolerances is a matter of chance.
ANY_VERDICT = (0, 1, 3)


@contextmanager
def following(page):
    """Yield the commands of a page, and fail if the journey leaves one out."""
    commands = Commands(page)
    commands.leave_out(INSTALLATION)
    yield commands
    assert not commands.remaining, f"{page} has commands that its journey does not follow"


class Commands:
    """The command lines of a page that have not been typed yet."""

    def __init__(self, page):
        self.remaining = command_lines(examples(ROOT / page, "console"))

    def take(self, words):
        """Remove and return the first command that contains `words`."""
        matches = [line for line in self.remaining if words in line]
        assert matches, f"no command has {words!r}: {self.remaining}"
        self.remaining.remove(matches[0])
        return matches[0]

    def leave_out(self, pattern):
        """Remove the commands that begin with `pattern`, which another test covers."""
        self.remaining = [line for line in self.remaining if not re.match(pattern, line)]


def run(line, exit_codes=(0,)):
    """Type a line into a shell, and return what it prints, with single spaces between words."""
    done = subprocess.run(line, shell=True, capture_output=True, text=True, timeout=WAIT_SECONDS)
    output = done.stderr + done.stdout
    print(f"$ {line}\n{output}")
    assert done.returncode in exit_codes
    assert "Traceback" not in output
    return " ".join(output.split())


def read_report(output):
    """Return the report that the output of a command refers to, which must have plots."""
    match = re.search(r"report: (\S+)", output)
    assert match, output
    report = Path(match[1]).read_text("utf-8")
    assert "<svg" in report
    return report


def assert_compared(output, scenario):
    """Check the verdict, the plots and the report of a run on real agents."""
    assert re.search(r"(within their|outside the|over the) tolerance", output), output
    assert re.search(r"checkers, seed \d+: ok", output), output
    assert Path("results", scenario, "compare", "traffic.svg").is_file()
    assert scenario in read_report(output)
