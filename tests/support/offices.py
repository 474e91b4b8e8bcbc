"""Runs two offices behind NAT and a public server: `python -m tests.support.offices --minutes 60`.

The agents are real processes in network namespaces, so this needs root, `ip` and `nft`. It prints
how soon all machines know each other. Then, every five minutes, it prints each machine's traffic
and the number of suspicions and deaths.
"""

from __future__ import annotations

import argparse
import subprocess
import time
from collections.abc import Iterator, Sequence
from contextlib import contextmanager
from pathlib import Path
from tempfile import TemporaryDirectory

from tests.support.namespaces import Machine, behind_routers
from tests.support.waiting import until

OFFICES = [[f"{office}-{i}" for i in range(1, 6)] for office in ("east", "west")]
NAMES = ["server", *OFFICES[0], *OFFICES[1]]
STEP = 300  # seconds


@contextmanager
def offices(folder: Path) -> Iterator[list[Machine]]:
    """Yield the machines, server first, once all know each other. Their logs are in `folder`."""
    with behind_routers(folder, "server", OFFICES) as machines:
        server = machines[0]
        server.start(f"priomon up --log-format text 2> {folder}/server.log")
        until(server.node_states)
        line = server.run("priomon invite").strip()
        began = time.monotonic()
        for machine in machines[1:]:
            machine.start(f"{line} --log-format text 2> {folder}/{machine.name}.log")
        until(
            lambda: all(
                machine.node_states() == dict.fromkeys(NAMES, "alive") for machine in machines
            )
        )
        print(f"all knew all after {time.monotonic() - began:.1f} s", flush=True)
        yield machines


def accusations(folder: Path) -> list[str]:
    """Return the log lines about suspected or dead nodes."""
    lines = (line for log in folder.glob("*.log") for line in log.read_text().splitlines())
    return [line for line in lines if "node died" in line or "node suspected" in line]


def _traffic(machines: Sequence[Machine]) -> dict[str, list[int]]:
    counters = "cat /sys/class/net/eth0/statistics/tx_bytes /sys/class/net/eth0/statistics/rx_bytes"
    return {
        machine.name: [*map(int, machine.run(f"sh -c '{counters}'").split())]
        for machine in machines
    }


def main() -> None:
    parser = argparse.ArgumentParser(description="Watch machines that can only call out.")
    parser.add_argument("--minutes", type=float, default=60)
    wanted = parser.parse_args().minutes * 60
    with TemporaryDirectory() as scratch, offices(folder := Path(scratch)) as machines:
        print(machines[0].run("priomon nodes"))
        before, began = _traffic(machines), time.monotonic()
        while (passed := time.monotonic() - began) < wanted:
            time.sleep(min(STEP, wanted - passed))
            passed, now = time.monotonic() - began, _traffic(machines)
            rates = {
                name: [
                    round((b - a) / passed) for a, b in zip(before[name], now[name], strict=True)
                ]
                for name in NAMES
            }
            print(
                (
                    f"{passed:.0f} s: {len(accusations(folder))} accusations; "
                    f"B/s sent and received: {rates}"
                ),
                flush=True,
            )


if __name__ == "__main__":
    try:
        main()
    except subprocess.CalledProcessError as error:
        print(error.stderr)
        raise
