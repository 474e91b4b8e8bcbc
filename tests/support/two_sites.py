"""Runs two sites of real agents that share one slow line: `python -m tests.support.two_sites`.

The agents are processes in network namespaces, so this needs root, `ip` and `tc`. Once a minute, it
prints the traffic on the line and the number of suspicions and deaths. It then kills one agent, and
prints how soon the other site knows.
"""

from __future__ import annotations

import argparse
import json
import subprocess
import time
from collections.abc import Iterator
from contextlib import contextmanager
from dataclasses import dataclass
from pathlib import Path
from tempfile import TemporaryDirectory

from tests.support.namespaces import Machine, namespaces, run_as_root
from tests.support.waiting import until

SHAPER = "tbf rate 64kbit burst 1600 limit 256000"
STEP = 60  # seconds


@dataclass
class TwoSites:
    """Running agents. The first half of `machines` is one site, and the rest is the other."""

    folder: Path
    switches: str  # the namespace of the switches and the line
    machines: list[Machine]

    def log_lines(self, text: str) -> list[str]:
        """Return the lines of all agents' logs that contain `text`."""
        logs = self.folder.glob("*.log")
        return [line for log in logs for line in log.read_text().splitlines() if text in line]

    def line_statistics(self) -> list[dict[str, int]]:
        """Return the counters of the line's two directions, such as `bytes` and `backlog`."""
        words = ["tc", "-n", self.switches, "-s", "-j", "qdisc", "show"]
        queues = json.loads(subprocess.run(words, check=True, capture_output=True).stdout)
        return [queue for queue in queues if queue["kind"] == "tbf"]

    def crash_last_machine(self) -> None:
        """Cut a machine off without any notice, and wait until the other site declares it dead."""
        observer, victim = self.machines[0], self.machines[-1]
        victim.ip("link set eth0 down")
        victim.stop()
        until(lambda: "node died" in (self.folder / f"{observer.name}.log").read_text())


@contextmanager
def two_sites(folder: Path, size: int) -> Iterator[TwoSites]:
    """Yield two sites of `size` agents each, once both have learned of all agents."""
    with namespaces(folder) as network:
        switches = network.add_namespace()
        network.ip(switches, "link add east-line type veth peer name west-line")
        machines = []
        for site in ("east", "west"):
            network.add_switch(switches, site)
            network.ip(switches, f"link set {site}-line master {site} up")
            run_as_root(*f"tc -n {switches} qdisc add dev {site}-line root {SHAPER}".split())
            for number in range(1, size + 1):
                space = network.add_namespace()
                network.link(space, switches, f"10.0.0.{len(machines) + 1}/24", site)
                machines.append(network.add_machine(space, f"{site}-{number}"))
        machines[0].run(f"priomon keygen {folder}/key")
        options = "--seeds 10.0.0.1 --log-format text"
        for number, machine in enumerate(machines, start=1):
            machine.environment["PRIOMON_KEY_FILE"] = f"{folder}/key"
            log = f"{folder}/{machine.name}.log"
            machine.start(f"priomon run {options} --bind 10.0.0.{number}:7946 2>{log}")
        all_alive = {machine.name: "alive" for machine in machines}
        until(lambda: machines[0].node_states() == all_alive)
        until(lambda: machines[-1].node_states() == all_alive)
        yield TwoSites(folder, switches, machines)


def main() -> None:
    parser = argparse.ArgumentParser(description="Watch two sites that share 64 kbit/s.")
    parser.add_argument("--minutes", type=int, default=5)
    parser.add_argument("--size", type=int, default=10, help="agents per site")
    arguments = parser.parse_args()
    with TemporaryDirectory() as scratch, two_sites(Path(scratch), arguments.size) as sites:
        before = sites.line_statistics()
        for minute in range(1, arguments.minutes + 1):
            time.sleep(STEP)
            now = sites.line_statistics()
            rates = [(b["bytes"] - a["bytes"]) // STEP for a, b in zip(before, now, strict=True)]
            before = now
            print(
                f"{minute} min: {rates} B/s on the line, {[each['backlog'] for each in now]} B "
                f"queued; {len(sites.log_lines('node suspected'))} suspicions and "
                f"{len(sites.log_lines('node died'))} deaths logged so far",
                flush=True,
            )
        crashed_at = time.monotonic()
        sites.crash_last_machine()
        print(f"the other site knew of a crash after {time.monotonic() - crashed_at:.1f} s")


if __name__ == "__main__":
    main()
