"""Shows which machines' network connections limit their gossip.

Congestion control (priomon_core/congestion.py) gossips the state of every slow line, so each agent
can show it for the whole cluster.
"""

from __future__ import annotations

from collections.abc import Callable
from typing import TYPE_CHECKING, Any

from priomon_core.config import SECOND
from priomon_core.formatting import format_duration

if TYPE_CHECKING:
    from priomon_node.agent import Agent

Json = dict[str, Any]
RULE = "slow_line"  # identifies the notices of this module


def slow_lines(agent: Agent) -> list[Json]:
    """Return {node, rate_bytes_per_second, bottleneck, overloaded, behind_seconds} for each live
    machine that limits its rate.
    """
    departed = () if agent.watch is None else agent.watch.membership.departed
    found = []
    for key, line in agent.node.congestion.slow_lines(agent.now_ns()).items():
        slot = agent.replica.known(key)
        if slot is not None and key not in departed:
            found.append(
                {
                    "node": agent.replica.latest.identity(slot).name,
                    "rate_bytes_per_second": line.rate,
                    "bottleneck": line.is_bottleneck,
                    "overloaded": line.is_overloaded,
                    "behind_seconds": line.behind / SECOND,
                }
            )
    return sorted(found, key=lambda line: line["node"])


def describe_slow_line(line: Json) -> str:
    """Return a sentence about a line of `slow_lines` that is a bottleneck."""
    kilobits = round(line["rate_bytes_per_second"] * 8 / 1000, 1)
    subject = f"{line['node']} has a slow line ({kilobits:g} kbit/s)"
    behind = format_duration(line["behind_seconds"])
    if line["overloaded"]:
        return f"{subject}: even critical updates are delayed."
    if line["behind_seconds"] < 1:
        return f"{subject}: low-priority updates have to wait."
    return f"{subject}: low-priority values are {behind} behind."


class SlowLineNotices:
    """Turns bottlenecks into notices for the page and `priomon top`.

    `agent` returns the running agent.
    """

    def __init__(self, agent: Callable[[], Agent]) -> None:
        self._agent = agent
        # By name: when it began (ns), and the line.
        self._bottlenecks: dict[str, tuple[int, Json]] = {}

    def update(self) -> None:
        """Read the state of all lines. Call this once a second."""
        agent = self._agent()
        previous, self._bottlenecks = self._bottlenecks, {}
        for line in slow_lines(agent):
            if line["bottleneck"]:
                since, _ = previous.get(line["node"], (agent.now_ns(), line))
                self._bottlenecks[line["node"]] = since, line

    def notices(self) -> list[Json]:
        """Return one warning for each bottleneck, in the format of `Alerts.notices`."""
        now = self._agent().now_ns()
        return [
            {
                "node": name,
                "severity": "warn",
                "text": describe_slow_line(line),
                "since_seconds": (now - since) / SECOND,
                "rule": RULE,
                "metric": "",
                "state": "firing",
            }
            for name, (since, line) in self._bottlenecks.items()
        ]
