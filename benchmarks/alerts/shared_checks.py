"""Measure how soon a shared check reports an outage.

    python -m benchmarks.alerts.shared_checks

Whole agents probe simulated sites in virtual time, so the figures do not depend on the hardware.
"""

from __future__ import annotations

from benchmarks.tables import format_table
from priomon_node.probes.result import Cause
from tests.monitor.checks.checking import CheckingCluster

INTERVAL_SECONDS = 30
PACKET_LOSS = 0.05
OUTAGES = 10  # of each kind, spread evenly over one interval
CAUSES = {Cause.STATUS: "answers with an error", Cause.TIMEOUT: "stops answering"}


def measure_delay(cause: Cause) -> str:
    """Return the time from the start of an outage to its notification, with five agents."""
    delays = []
    with CheckingCluster() as cluster:
        cluster.start(*(f"n{number}" for number in range(5)))
        cluster.wait(20)
        cluster.loss = lambda source, target: PACKET_LOSS
        for number in range(OUTAGES):
            site = cluster.add_check(f"site{number}", every=f"{INTERVAL_SECONDS}s")
            cluster.wait(15 + INTERVAL_SECONDS * number / OUTAGES)
            site.failure = cause
            delays.append(
                cluster.until(lambda count=number: len(cluster.check_alerts) > count, 120)
            )
    return f"{min(delays):.0f} to {max(delays):.0f} s"


if __name__ == "__main__":
    rows = [(text, measure_delay(cause)) for cause, text in CAUSES.items()]
    print(format_table(("The site", "Notification after"), rows))
