"""A short run of the soak test. `python -m tests.support.soak` runs longer."""

import shutil
import subprocess
import sys
from pathlib import Path

import pytest

NEEDED = ("unshare", "ip", "nft")


@pytest.mark.verify
@pytest.mark.skipif(
    not all(map(shutil.which, NEEDED)),
    reason=f"needs {', '.join(NEEDED)}; Debian: apt install iproute2 nftables",
)
def test_agents_under_faults_keep_working_or_report_unhealthy() -> None:
    soak = Path(__file__).parents[1] / "support/soak.py"
    done = subprocess.run(
        [sys.executable, soak, "--minutes", "3", "--agents", "12"], capture_output=True, text=True
    )
    assert done.returncode == 0, done.stdout + done.stderr
