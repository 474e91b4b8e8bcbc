"""The process of a run does not outlive its sweep."""

import subprocess
import sys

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
