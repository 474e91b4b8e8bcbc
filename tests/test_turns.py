"""Timed commands take turns."""

import os
import subprocess
import sys

import pytest

from benchmarks import turns

pytestmark = pytest.mark.linux

# Ends when the other command has started too. It fails if the other one is running meanwhile.
MEET = """
import os, pathlib, sys, time
own, other = map(pathlib.Path, sys.argv[1:])
own.symlink_to(f"/proc/{os.getpid()}/stat")
deadline = time.monotonic() + 60
while not other.is_symlink():
    assert time.monotonic() < deadline
try:
    assert other.read_text().split()[2] == "T"
except FileNotFoundError:  # it has ended
    pass
"""


@pytest.fixture(autouse=True)
def short_turns(monkeypatch):
    monkeypatch.setattr(turns, "TURN_SECONDS", 0.002)


def test_commands_alternate_and_never_run_together(tmp_path):
    commands = [([sys.executable, "-S", "-c", MEET, *names], tmp_path) for names in ("ab", "ba")]
    assert [each.ru_maxrss > 0 for each in turns.run_in_turns(commands)] == [True, True]


def test_failed_command_ends_the_other_one(tmp_path):
    endless = ["sh", "-c", "echo $$ > new; mv new pid; exec sleep 600"]
    failing = ["sh", "-c", "until [ -e pid ]; do :; done; exit 3"]
    with pytest.raises(subprocess.CalledProcessError, match="status 3"):
        turns.run_in_turns([(endless, tmp_path), (failing, tmp_path)])
    with pytest.raises(ProcessLookupError):
        os.kill(int((tmp_path / "pid").read_text()), 0)
