"""Runs real agents with data budgets: `python -m tests.support.metered --minutes 60`.

Twenty agents run on this machine, and periodically one of their values crosses its alarm threshold.
The run fails if:

- an agent exceeds its share of the budget for the time after all have joined,
- an alarm does not reach all agents within a minute, or
- the agents' byte counts differ from those of the network interface.

With `--crash-loop`, only the last agent has a budget. It has used most of its reserve, and the
second agent keeps crashing. The run fails if the kernel counts more than the rest of the reserve.

It uses its own network namespace, so it needs Linux with `unshare`, `ip` and `nft`, but not root.
"""

from __future__ import annotations

import argparse
import json
import os
import subprocess
import sys
import time
from collections.abc import Callable
from pathlib import Path
from random import Random
from tempfile import TemporaryDirectory
from typing import Any
from urllib.request import Request, urlopen

from priomon_core.budget.data_budget import ETHERNET_HEADER_BYTES, RESERVE_SHARE
from priomon_node.network.keys import Key, write_key
from priomon_node.settings.agent import load
from tests.support.passwords import reader_headers

GOSSIP, HTTP = 7946, 7947
INSIDE = "METERED_INSIDE"
MONTH = 31 * 86_400
WARM = 60.0  # seconds until all have joined and know each other
EVERY = 900.0  # seconds between two alarms
ALARM_TIMEOUT_SECONDS = 60.0  # for an alarm to reach all agents
SPENT_RESERVE = 0.88  # at the start of a crash loop
LIFE = 10.0  # seconds between two crashes
SETTINGS = """
metrics:
  queue: {{unit: jobs, bound: 10, alarm: 100, file: {file}}}
"""


class Fleet:
    """The agent processes, whose files are in `folder`. `budgets` has each one's `--data`."""

    def __init__(self, budgets: list[str], folder: Path) -> None:
        agents, self.folder = len(budgets), folder
        self.hosts = [f"127.0.1.{number + 1}" for number in range(agents)]
        self.queues = [folder / f"queue{number}" for number in range(agents)]
        key = folder / "cluster.key"
        write_key(key, Key.generate())
        self._headers = reader_headers(key)
        self.commands = []
        for number, host in enumerate(self.hosts):
            self.queues[number].write_text("5")
            settings = folder / f"{number}.yaml"
            settings.write_text(SETTINGS.format(file=self.queues[number]))
            command = [
                sys.executable,
                "-m",
                "priomon_node",
                "run",
                "--disable-health=all",
                "--config",
                str(settings),
                "--name",
                f"n{number:02}",
                "--data",
                budgets[number],
            ]
            command += [
                "--bind",
                f"{host}:{GOSSIP}",
                "--http",
                f"{host}:{HTTP}",
                "--key-file",
                str(key),
                "--seeds",
                self.hosts[0],
            ]
            command += ["--state-dir", str(folder / f"state{number}"), "--history", "off"]
            self.commands.append(command)
        self.processes: dict[int, subprocess.Popen[bytes]] = {}

    def start(self, number: int) -> None:
        """Start an agent. If it is running, kill it first."""
        if number in self.processes:
            self.processes[number].kill()
            self.processes[number].wait()
        with (self.folder / f"n{number:02}.log").open("ab") as log:
            self.processes[number] = subprocess.Popen(
                self.commands[number], stdin=subprocess.DEVNULL, stdout=log, stderr=log
            )

    def has_joined(self, number: int) -> bool:
        """Return whether an agent runs, and knows all others."""
        try:
            return bool(self.ask(number, "/v1/status")["nodes"] == len(self.hosts))
        except OSError:
            return False

    def ask(self, number: int, path: str) -> Any:
        """Return an agent's response to an HTTP request."""
        request = Request(f"http://{self.hosts[number]}:{HTTP}{path}", headers=self._headers)
        with urlopen(request, timeout=10) as answer:
            return json.load(answer)

    def spent(self) -> list[int]:
        """Return the bytes that each agent has counted."""
        return [
            self.ask(number, "/v1/status")["data"]["spent_bytes"]
            for number in range(len(self.hosts))
        ]

    def knows(self, number: int, name: str, jobs: float) -> bool:
        """Return whether an agent sees a node's queue on the same side of the alarm as `jobs`."""
        (node,) = self.ask(number, f"/v1/nodes/{name}")["nodes"]
        value = node["metrics"]["queue"]["value"]
        return value is not None and (value >= 100) == (jobs >= 100)

    def alarm(self, number: int) -> float | None:
        """Move an agent's queue metric across its alarm threshold.

        Return the seconds until all agents see the change, or None after a timeout.
        """
        jobs = 5 if self.queues[number].read_text() == "500" else 500
        self.queues[number].write_text(str(jobs))
        others = [*range(len(self.hosts))]
        return until(
            lambda: all(self.knows(other, f"n{number:02}", jobs) for other in others),
            ALARM_TIMEOUT_SECONDS,
        )

    def close(self) -> None:
        """Stop all agents."""
        for process in self.processes.values():
            process.terminate()
        for process in self.processes.values():
            process.wait()


def until(condition: Callable[[], bool], timeout: float) -> float | None:
    """Wait for a condition. Return the seconds that it took, or None after a timeout."""
    began = time.monotonic()
    while not condition():
        if time.monotonic() - began > timeout:
            return None
        time.sleep(0.5)
    return time.monotonic() - began


def on_line(rules: slice) -> int:
    """Return the bytes that some of the firewall's rules have counted so far."""
    listed = json.loads(
        subprocess.run(["nft", "--json", "list", "ruleset"], capture_output=True, check=True).stdout
    )
    found = [each["rule"] for each in listed["nftables"] if "rule" in each][rules]
    counters = [each["counter"] for rule in found for each in rule["expr"] if "counter" in each]
    return sum(each["bytes"] + ETHERNET_HEADER_BYTES * each["packets"] for each in counters)


def run_crash_loop(fleet: Fleet, minutes: float, data: str) -> list[str]:
    """Let an agent keep crashing beside a metered one, and return the failures."""
    budget = load({"data": data}, {"PRIOMON_NAME": "x"})[0].data or 0
    spent, metered = int(SPENT_RESERVE * budget * RESERVE_SHARE), len(fleet.hosts) - 1
    state = fleet.folder / f"state{metered}"
    state.mkdir(mode=0o700)
    month = {"month": time.strftime("%Y-%m"), "since": time.time(), "spent_bytes": spent}
    (state / "data.json").write_text(json.dumps(month))
    began = time.monotonic()
    for number in range(metered + 1):
        fleet.start(number)
    if until(lambda: fleet.has_joined(0), 10 * ALARM_TIMEOUT_SECONDS) is None:
        return ["not all agents have joined"]
    time.sleep(WARM)
    for _ in range(round(60 * minutes / LIFE)):
        fleet.start(1)
        time.sleep(LIFE)
        ahead = spent + on_line(slice(1, None)) - budget * (time.monotonic() - began) / MONTH
        print(f"{ahead:,.0f} B ahead, of a reserve of {budget * RESERVE_SHARE:,.0f} B", flush=True)
        if ahead > budget * RESERVE_SHARE:
            return ["the metered agent has spent more than its reserve"]
    if not fleet.ask(metered, "/v1/status")["data"]["saving"]:
        return ["the metered agent does not say that it saves"]
    (node,) = fleet.ask(0, f"/v1/nodes/n{metered:02}")["nodes"]
    return [] if node["state"] == "alive" else [f"the metered agent seems {node['state']}"]


def run(fleet: Fleet, minutes: float, data: str) -> list[str]:
    """Observe the agents for a while, and return the failures."""
    faults, random, alarms = [], Random(1), []
    budget = load({"data": data}, {"PRIOMON_NAME": "x"})[0].data or 0
    size = len(fleet.hosts)

    for number in range(size):
        fleet.start(number)
    if until(lambda: all(map(fleet.has_joined, range(size))), 10 * ALARM_TIMEOUT_SECONDS) is None:
        return ["not all agents have joined"]
    time.sleep(WARM)
    before, began = fleet.spent(), time.monotonic()
    print(
        f"all {size} know each other; each has spent {min(before):,} to {max(before):,} B",
        flush=True,
    )
    while time.monotonic() - began < 60 * minutes:
        time.sleep(min(EVERY, 60 * minutes / 3))
        number = random.randrange(size)
        alarms.append(fleet.alarm(number))
        if alarms[-1] is None:
            faults.append(
                f"n{number:02}'s alarm did not reach all within {ALARM_TIMEOUT_SECONDS:.0f} s"
            )
        passed = time.monotonic() - began
        spent = [now - then for now, then in zip(fleet.spent(), before, strict=True)]
        share = budget * passed / MONTH
        times = ", ".join("never" if each is None else f"{each:.1f} s" for each in alarms)
        print(
            (
                f"{passed / 60:5.1f} min: {min(spent):,} to {max(spent):,} of {share:,.0f} B; "
                f"alarms known after {times}"
            ),
            flush=True,
        )
    if max(spent) > share:
        faults.append(f"an agent has spent {max(spent):,} B, more than its share of {share:,.0f} B")
    counted, real = sum(fleet.spent()), 2 * on_line(slice(1))  # sender and receiver
    print(f"the agents have counted {counted:,} B, the interface {real:,} B")
    if abs(counted - real) > 0.01 * real:
        faults.append("the agents count wrongly")
    return faults


def main() -> None:
    """Run in a new network namespace, and exit with 1 on any failure."""
    parser = argparse.ArgumentParser(description=(__doc__ or "").split("\n\n")[0])
    parser.add_argument("--minutes", type=float, default=60.0)
    parser.add_argument("--agents", type=int, default=20)
    parser.add_argument("--data", default="10MB/month")
    parser.add_argument("--crash-loop", action="store_true")
    options = parser.parse_args()
    if INSIDE not in os.environ:
        rootless = ["--user", "--map-root-user"] if os.geteuid() else []
        command = [
            "unshare",
            "--net",
            "--pid",
            "--fork",
            "--mount-proc",
            *rootless,
            sys.executable,
            *sys.orig_argv[1:],
        ]
        os.execvpe("unshare", command, {**os.environ, INSIDE: "1"})
    rules = [
        "add table ip metered",
        "add chain ip metered in { type filter hook input priority 0; }",
    ]
    rules += [f"add rule ip metered in udp dport {GOSSIP} counter"]
    last = f"127.0.1.{options.agents}"
    rules += [f"add rule ip metered in ip {end} {last} counter" for end in ("saddr", "daddr")]
    subprocess.run(["ip", "link", "set", "lo", "up"], check=True)
    subprocess.run(["nft", "; ".join(rules)], check=True)
    with TemporaryDirectory() as folder:
        others = "off" if options.crash_loop else options.data
        fleet = Fleet([others] * (options.agents - 1) + [options.data], Path(folder))
        try:
            observe = run_crash_loop if options.crash_loop else run
            faults = observe(fleet, options.minutes, options.data)
        finally:
            fleet.close()
    print("\n".join(faults) or "no fault")
    sys.exit(bool(faults))


if __name__ == "__main__":
    main()
