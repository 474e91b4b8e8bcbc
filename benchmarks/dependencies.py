"""Counts the notifications when a machine with ten sites and two jobs dies, in virtual time.

It also measures how much later a site's alert arrives because the site depends on that machine.
"""

import sys
import time
from collections import Counter
from collections.abc import Iterator
from contextlib import closing, contextmanager
from pathlib import Path
from unittest.mock import patch

sys.path.insert(0, str(Path(__file__).parent.parent))

from priomon_node.probes.result import Cause
from tests.support.hosting_cluster import HOST, HostingCluster
from tests.support.virtual_cluster import VirtualLoop

START_TIME = 1_800_000_000
PHASE_SECONDS = 240


@contextmanager
def hosting_cluster() -> Iterator[HostingCluster]:
    """Yield a running cluster whose wall clock is virtual too."""
    with closing(VirtualLoop()) as loop, patch.object(time, "time", lambda: START_TIME + loop.now):
        cluster = HostingCluster(loop)
        cluster.set_up(site_count=10, job_count=2)
        yield cluster


def count_messages(in_maintenance: bool) -> str:
    """Let the machine die and return, and describe the notifications."""
    with hosting_cluster() as cluster:
        if in_maintenance:
            cluster.plan(nodes=HOST, at="in 5s", **{"for": 2 * PHASE_SECONDS})
        cluster.wait(10)
        cluster.crash_host()
        cluster.wait(PHASE_SECONDS)
        cluster.boot_host()
        cluster.wait(2 * PHASE_SECONDS)
    states = Counter(message["state"] for message in cluster.channel.messages)
    return f"{states['firing']} firing, {states['resolved']} resolved"


def time_alert(has_dependency: bool) -> float:
    """Return the seconds from a site's failure to its notification."""
    with hosting_cluster() as cluster:
        if not has_dependency:
            cluster.sites[0].address = "10.9.9.9"
        cluster.wait(60)
        assert bool(cluster.row("site0")["depends_on"]) == has_dependency
        cluster.sites[0].failure = Cause.STATUS
        return cluster.until(lambda: bool(cluster.channel.messages), PHASE_SECONDS)


def main() -> None:
    """Print the three figures."""
    print("The machine dies and returns:", count_messages(in_maintenance=False))
    print("The same during maintenance:", count_messages(in_maintenance=True))
    delay = time_alert(has_dependency=True) - time_alert(has_dependency=False)
    print(f"Delay of an alert whose cause is healthy: {delay:.1f} s")


if __name__ == "__main__":
    main()
