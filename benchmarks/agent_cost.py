"""Measure the memory, CPU time and traffic of running agents.

    python benchmarks/agent_cost.py COUNT SECONDS

The agents must serve HTTP on consecutive ports from 127.0.0.1:22001.
"""

from __future__ import annotations

import json
import sys
import time
from collections.abc import Sequence
from typing import Any
from urllib.request import urlopen

import psutil

from priomon_results.stats.quantiles import median

FIRST_PORT = 22001
HEADERS = 28  # bytes of UDP and IPv4 headers per datagram, which the agent does not count
ETHERNET = 14  # bytes of the Ethernet header
METRICS = ("cpu", "memory", "network", "storage")
TRAFFIC = {"samples", "bytes_sent", "bytes_received", "datagrams_sent", "datagrams_received"}


def main(count: int, seconds: float) -> None:
    """Watch `count` agents for `seconds`, and print the results."""
    ports = [f"127.0.0.1:{FIRST_PORT + i}" for i in range(count)]
    agents = [
        process
        for process in psutil.process_iter(["cmdline"])
        if _is_agent(process.info["cmdline"] or [], ports)
    ]
    if len(agents) != count:
        raise SystemExit(
            f"expected {count} agents with HTTP at {ports[0]} and up, found {len(agents)}"
        )

    def get_all(path: str) -> list[Any]:
        return [json.load(urlopen(f"http://{port}{path}")) for port in ports]

    def snapshot() -> tuple[float, list[float], list[float], list[int], list[int]]:
        counters = [status["counters"] for status in get_all("/v1/status")]
        sent = [counted["bytes_sent"] + HEADERS * counted["datagrams_sent"] for counted in counters]
        received = [
            counted["bytes_received"] + HEADERS * counted["datagrams_received"]
            for counted in counters
        ]
        datagrams = [
            counted["datagrams_sent"] + counted["datagrams_received"] for counted in counters
        ]
        both = [
            out + back + ETHERNET * count
            for out, back, count in zip(sent, received, datagrams, strict=True)
        ]
        cpu = [sum(agent.cpu_times()[:2]) for agent in agents]
        return (
            time.monotonic(),
            cpu,
            [agent.memory_info().rss / 2**20 for agent in agents],
            sent,
            both,
        )

    started, cpu, rss, sent, both = snapshot()
    time.sleep(seconds)
    end, cpu_after, rss_after, sent_after, both_after = snapshot()
    elapsed = end - started
    _print_spread("resident at the start, MiB", rss)
    _print_spread("resident at the end, MiB", rss_after)
    _print_spread("growth, MiB", _differences(rss, rss_after))
    _print_spread(
        f"cpu over {elapsed:.0f} s, % of one core",
        [100 * used / elapsed for used in _differences(cpu, cpu_after)],
    )
    _print_spread("sent, B/s", [increase / elapsed for increase in _differences(sent, sent_after)])
    _print_spread(
        "sent and received, with Ethernet headers, B/s",
        [increase / elapsed for increase in _differences(both, both_after)],
    )
    states = [answer["nodes"] for answer in get_all("/v1/nodes")]
    print("nodes known by each agent:", sorted({len(state) for state in states}))
    values = [node["metrics"].get(name) for state in states for node in state for name in METRICS]
    print("values:", len(values), "missing:", values.count(None))
    _print_spread(
        "age of others' values, s",
        [node["age_seconds"] for state in states for node in state if not node["self"]],
    )
    print(
        "other counters:",
        sorted({key for status in get_all("/v1/status") for key in status["counters"]} - TRAFFIC),
    )


def _is_agent(command: list[str], ports: list[str]) -> bool:
    return "run" in command and bool(set(ports) & set(command))


def _differences(before: Sequence[float], after: Sequence[float]) -> list[float]:
    return [later - earlier for earlier, later in zip(before, after, strict=True)]


def _print_spread(label: str, numbers: Sequence[float]) -> None:
    print(f"{label}: median {median(numbers):.2f}, max {max(numbers):.2f}")


if __name__ == "__main__":
    main(int(sys.argv[1]), float(sys.argv[2]))
