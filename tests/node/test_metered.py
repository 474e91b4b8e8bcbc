"""A short run of real agents with data budgets. `python -m tests.support.metered` runs longer."""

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
def test_agents_on_metered_links_stay_within_their_data_budget() -> None:
    script = Path(__file__).parents[1] / "support/metered.py"
    done = subprocess.run(
        [sys.executable, script, "--minutes", "3", "--agents", "8", "--data", "1GB/month"],
        capture_output=True,
        text=True,
    )
    assert done.returncode == 0, done.stdout + done.stderr
