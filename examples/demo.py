"""Runs scenarios/demo.yaml, and reads three results from its JSON summary. See `make demo`."""

import json
import subprocess
import sys
from typing import Any

COMMAND = [sys.executable, "-m", "priomon_sim", "scenarios/demo.yaml", "--measure-filter", "--json"]
EXIT_INTERRUPTED = 130


def describe_cut(cut: dict[str, Any]) -> str:
    """Return by how much the filter cuts the traffic, and what that costs in accuracy."""
    if cut["factor"] is None:
        return f"not measured: {cut['reason']}"
    own, without = cut["with_filter"]["accuracy"], cut["without_filter"]["accuracy"]
    return f"""{cut["factor"]:.1f} times; values are within their bound
                                 {own:.0%} of the time, and {without:.0%} without the filter"""


def print_results(summary: dict[str, Any]) -> None:
    """Print the speed of alarms, the saving and cost of the filter, and the time to detection."""
    truth = summary["truth"]
    alarms = truth["alarms"]["reaction_seconds"]["p50"]
    others = truth["priorities"]["medium"]["reaction_seconds"]["p50"]
    detection = summary["detection"]["seconds"]["t100"]["max"]
    print(f"""
Simulated {summary["nodes"]} nodes with 20% packet loss for {summary["virtual_seconds"]:g} s.

  Alarms arrive first            after {alarms:.2f} s, against {others:.2f} s at medium priority
                                 (medians, from the true change to another node)
  The filter cuts the traffic    {describe_cut(summary["traffic_cut"])}
  A crash is detected            by every node, within {detection:.1f} s

report: {summary["report"]}""")


if __name__ == "__main__":
    try:
        print_results(json.loads(subprocess.check_output(COMMAND)))
    except subprocess.CalledProcessError as error:  # the command has said why
        sys.exit(error.returncode)
    except KeyboardInterrupt:
        sys.exit(EXIT_INTERRUPTED)
