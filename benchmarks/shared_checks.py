"""Measure how soon a shared check reports an outage, and the gossip that steady checks cause.

    python -m benchmarks.shared_checks

Whole agents probe simulated sites in virtual time, so the figures do not depend on the hardware.
Sizes include the headers of Ethernet, IPv4 and UDP, and the encryption.
"""

from __future__ import annotations

from collections.abc import Iterator
from contextlib import closing, contextmanager
from random import Random
from unittest.mock import patch

from benchmarks.shared_state import START, Traffic
from priomon_node.probes.result import Cause
from tests.support.checking_cluster import CheckingCluster
from tests.support.virtual_cluster import VirtualLoop

INTERVAL_SECONDS = 30
PACKET_LOSS = 0.05
OUTAGES = 10  # of each kind, spread evenly over one interval
# Response times are log-normal: 90% of the probes take from 0.66 to 1.5 times the site's median.
RESPONSE_TIME_SIGMA = 0.25


@contextmanager
def running_cluster(count: int) -> Iterator[CheckingCluster]:
    """Start agents whose wall clock follows the virtual time."""
    with closing(VirtualLoop()) as loop, patch("time.time", lambda: START + loop.now):
        cluster = CheckingCluster(loop)
        cluster.start(*(f"n{number}" for number in range(count)))
        cluster.wait(20)
        yield cluster


def measure_delay(cause: Cause) -> None:
    """Print the time from the start of an outage to its notification, with five agents."""
    random = Random(1)
    delays = []
    with running_cluster(5) as cluster:
        cluster.cut = lambda source, target: random.random() < PACKET_LOSS
        for number in range(OUTAGES):
            site = cluster.add_check(f"site{number}", every=f"{INTERVAL_SECONDS}s")
            cluster.wait(15 + INTERVAL_SECONDS * number / OUTAGES)
            site.failure = cause
            delays.append(
                cluster.until(lambda count=number: len(cluster.check_alerts) > count, 120)
            )
    print(
        f"{cause.value}: notified after {min(delays):.0f} to {max(delays):.0f} s, "
        f"{sum(delays) / OUTAGES:.0f} s on average"
    )


def measure_gossip(checks: int) -> float:
    """Return the bytes per second that each of 20 agents sends for shared state."""
    random = Random(1)
    seconds = 600
    with running_cluster(20) as cluster:
        sites = [cluster.add_check(f"site{number}", every="60s") for number in range(checks)]
        medians = [random.uniform(0.02, 0.5) for _ in sites]

        def run(duration: int) -> None:
            for _ in range(duration):
                for site, median in zip(sites, medians, strict=True):
                    site.seconds = median * random.lognormvariate(0, RESPONSE_TIME_SIGMA)
                cluster.wait(1)

        run(600)  # until the medians have settled
        traffic = Traffic(cluster)
        run(seconds)
    return traffic.shared_state.total() / 20 / seconds


if __name__ == "__main__":
    measure_delay(Cause.STATUS)
    measure_delay(Cause.TIMEOUT)
    print(f"20 agents with 20 checks: each sends {measure_gossip(20):.1f} B/s for shared state")
