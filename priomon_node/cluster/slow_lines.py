"""Reports which machines have a network link that is too slow for their gossip traffic.

Congestion control gossips the state of every slow link, so each agent can show the slow links of
the whole cluster.

A line between sites is reported only by the two machines whose tree link crosses it.
"""

from __future__ import annotations

from collections.abc import Callable

from priomon_core.config import SECOND
from priomon_core.helpers.formatting import format_duration
from priomon_node.agent import Agent
from priomon_node.runtime.types import Json

RULE = "slow_line"  # identifies the notices of this module


def slow_lines(agent: Agent) -> list[Json]:
    """Return the link status of each live machine that a slow link throttles, sorted by name."""
    departed = () if agent.detection is None else agent.detection.membership.departed
    lines = []
    for key, line in agent.node.congestion.slow_lines(agent.now_ns()).items():
        slot = agent.replica.known(key)
        if slot is not None and key not in departed:
            lines.append(
                {
                    "node": agent.replica.latest.identity(slot).name,
                    "rate_bytes_per_second": line.rate,
                    "bottleneck": line.is_bottleneck,
                    "overloaded": line.is_overloaded,
                    "behind_seconds": line.behind / SECOND,
                }
            )
    return sorted(lines, key=lambda line: line["node"])


def describe_slow_line(line: Json) -> str:
    """Describe a slow network link in one sentence, given its entry from `slow_lines`."""
    kilobits = round(line["rate_bytes_per_second"] * 8 / 1000, 1)
    subject = f"{line['node']} has a slow line ({kilobits:g} kbit/s)"
    behind = format_duration(line["behind_seconds"])
    if line["overloaded"]:
        return f"{subject}: even critical updates are delayed."
    if line["behind_seconds"] < 1:
        return f"{subject}: low-priority updates have to wait."
    return f"{subject}: low-priority values are {behind} behind."


class SlowLineNotices:
    """Turns congested network links into warnings for the web page and `priomon top`.

    `agent` returns the running agent.
    """

    def __init__(self, agent: Callable[[], Agent]) -> None:
        self._agent = agent
        # For each machine: the time at which its link became congested (ns), and the link's state.
        self._bottlenecks: dict[str, tuple[int, Json]] = {}

    def update(self) -> None:
        """Refresh the list of congested network links. Call this once a second."""
        agent = self._agent()
        previous, self._bottlenecks = self._bottlenecks, {}
        for line in slow_lines(agent):
            if line["bottleneck"]:
                since, _ = previous.get(line["node"], (agent.now_ns(), line))
                self._bottlenecks[line["node"]] = since, line

    def notices(self) -> list[Json]:
        """Return one warning for each congested link, in the same format as alert notices."""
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
