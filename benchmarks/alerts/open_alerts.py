"""Measures the CPU time of an agent with many open alerts that do not change.

python -m benchmarks.alerts.open_alerts 500 15000

A whole agent runs in virtual time, with its state files and three channels, but without history.
Each alert is one rule on one of 50 file systems. The result is CPU time per simulated second.
"""

from __future__ import annotations

import argparse
import time
from tempfile import TemporaryDirectory, mkdtemp
from unittest.mock import patch

from benchmarks.tables import format_table
from tests.histories.cluster import HistoryCluster
from tests.histories.truth import Truth

FILESYSTEMS = 50
WARM_UP_SECONDS = 45
MEASURED_SECONDS = 120  # whole cycles of the work that an agent does once a minute


def measure(count: int, mount_points: list[str]) -> list[str]:
    """Return the number of open alerts, and the share of a core before and after they fire."""
    truth = Truth(["a1"])
    disks = truth.machines["a1"].values
    disks |= dict.fromkeys(mount_points, 10)
    rule = {"metric": "storage", "subjects": "*", "above": "30", "for": "1s"}
    rules = {f"rule{number}": rule for number in range(count // len(mount_points))}
    with (
        patch("tests.histories.cluster.MOUNT_POINTS", mount_points),
        HistoryCluster(truth, lambda *_: None, lambda _: None) as cluster,
    ):
        cluster.set_up()
        host = cluster.hosts["a1"]
        host.expect("DELETE", "/v1/checks/cron")
        host.expect("POST", "/v1/configuration", {"configuration": {"rules": rules}})
        results = []
        for percent in (10, 50):
            disks |= dict.fromkeys(mount_points, percent)
            host.refresh()
            cluster.wait(WARM_UP_SECONDS)
            start = time.process_time()
            cluster.wait(MEASURED_SECONDS)
            share = (time.process_time() - start) / MEASURED_SECONDS
            results.append(f"{share:.2%}")
        firing = len(host.expect("GET", "/v1/alerts")["alerts"])
    return [f"{firing:,}", *results]


def main() -> None:
    """Print one line for each number of alerts."""
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("counts", type=int, nargs="*", default=[500, 15_000], metavar="ALERTS")
    with TemporaryDirectory() as folder:
        mount_points = ["/", *(mkdtemp(dir=folder) for _ in range(FILESYSTEMS - 1))]
        rows = [measure(count, mount_points) for count in parser.parse_args().counts]
    print(format_table(("Alerts", "Share of a core before they fire", "While they are open"), rows))


if __name__ == "__main__":
    main()
