"""A short run of the soak test. `python -m tests.support.soak` runs longer."""

import shutil
import subprocess
import sys

import pytest

from priomon_core import ROOT

NEEDED = ("unshare", "ip", "nft")


@pytest.mark.verify
@pytest.mark.skipif(
    not all(map(shutil.which, NEEDED)),
    reason=f"needs {', '.join(NEEDED)}; Debian: apt install iproute2 nftables",
)
def test_agents_under_faults_keep_working_or_report_unhealthy() -> None:
    command = [sys.executable, "-m", "tests.support.soak"]
    command += ["--minutes", "3", "--agents", "12"]
    done = subprocess.run(command, cwd=ROOT, capture_output=True, text=True)
    assert done.returncode == 0, done.stdout + done.stderr
