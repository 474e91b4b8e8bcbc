"""A short run of real agents with data budgets. `python -m tests.support.metered` runs longer."""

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
def test_agents_on_metered_links_stay_within_their_data_budget() -> None:
    command = [sys.executable, "-m", "tests.support.metered"]
    command += ["--minutes", "3", "--agents", "8", "--data", "1GB/month"]
    done = subprocess.run(command, cwd=ROOT, capture_output=True, text=True)
    assert done.returncode == 0, done.stdout + done.stderr
