"""The detection experiments that release 0.2.0 documented still run."""

import subprocess
import sys

import pytest

from tests.released.make import ROOT


def run_python(*arguments):
    return subprocess.run([sys.executable, *arguments], cwd=ROOT, capture_output=True, text=True)


@pytest.mark.verify
def test_detection_script_offers_its_modes_at_the_old_path():
    done = run_python("docs/measure_detection.py")
    assert done.returncode == 2
    for mode in ("loss", "blocked", "split", "churn", "detectors"):
        assert f"`{mode}`" in done.stderr


@pytest.mark.verify
def test_small_detection_experiments_run():
    """tests/truth/test_swim.py runs the mode `blocked`."""
    program = (
        "from benchmarks.failures import detection as it; it.loss(5); it.split(6, 40); it.churn(20)"
    )
    done = run_python("-c", program)
    assert done.returncode == 0, done.stderr
    for result in ("seed 2:", "healed", "20 events"):
        assert result in done.stdout
