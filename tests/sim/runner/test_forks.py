"""The process of a run does not outlive its sweep."""

import subprocess
import sys
from importlib import import_module

import pytest

from priomon_sim.runner.forks import Fork
from tests.support.waiting import WAIT_SECONDS

SWEEP = f"""
import os, signal, time
from priomon_sim.runner.forks import Fork

def work(sweep):
    os.kill(sweep, signal.SIGKILL)
    time.sleep({WAIT_SECONDS})
    os.write(2, b"the run went on")
    os._exit(0)

Fork(lambda: work(os.getppid())).wait()
"""


def test_busy_child_exits_when_its_parent_is_killed():
    # The child inherits the pipes, so this waits for both processes.
    result = subprocess.run([sys.executable, "-c", SWEEP], capture_output=True, text=True)
    assert (result.returncode, result.stderr) == (-9, "")


@pytest.mark.parametrize("has_thread", [False, True])
def test_parent_adopts_a_library_unless_it_starts_a_thread(user_folder, monkeypatch, has_thread):
    start = "from threading import *; Thread(target=Event().wait, daemon=True).start()"
    user_folder.write("site-packages/library.py", start if has_thread else "")
    monkeypatch.syspath_prepend("site-packages")
    assert Fork(lambda: import_module("library").__name__).wait() == "library"
    assert (sys.modules.pop("library", None) is None) == has_thread
