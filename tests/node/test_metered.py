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
@pytest.mark.parametrize(
    "options",
    ["--agents 8 --data 1GB/month", "--agents 3 --crash-loop"],
    ids=["calm", "crash loop"],
)
def test_agents_on_metered_links_stay_within_their_data_budget(options: str) -> None:
    command = [sys.executable, "-m", "tests.support.metered", "--minutes", "3", *options.split()]
    done = subprocess.run(command, cwd=ROOT, capture_output=True, text=True)
    assert done.returncode == 0, done.stdout + done.stderr
