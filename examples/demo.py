"""Runs scenarios/demo.yaml, and reads three results from its JSON summary. See `make demo`."""

import json
import subprocess
import sys
from typing import Any

COMMAND = [sys.executable, "-m", "priomon_sim", "scenarios/demo.yaml", "--json"]
EXIT_INTERRUPTED = 130


def print_results(summary: dict[str, Any]) -> None:
    """Print the speed of alarms, the saving and cost of the filter, and the time to detection."""
    truth = summary["truth"]
    alarms = truth["alarms"]["reaction_seconds"]["p50"]
    others = truth["priorities"]["medium"]["reaction_seconds"]["p50"]
    skipped = sum(summary["filtered"].values())
    samples = skipped + sum(summary["published"].values())
    detection = summary["detection"]["seconds"]["t100"]["max"]
    print(f"""
Simulated {summary["nodes"]} nodes with 20% packet loss for {summary["virtual_seconds"]:g} s.

  Alarms arrive first            after {alarms:.2f} s, against {others:.2f} s at medium priority
                                 (medians, from the true change to another node)
  Redundant samples are skipped  {skipped / samples:.0%} of {samples:,}, while the nodes' views
                                 were within bounds {truth["accuracy"]:.0%} of the time
  A crash is detected            by every node, within {detection:.1f} s

report: {summary["report"]}""")


if __name__ == "__main__":
    try:
        print_results(json.loads(subprocess.check_output(COMMAND)))
    except subprocess.CalledProcessError as error:  # the command has said why
        sys.exit(error.returncode)
    except KeyboardInterrupt:
        sys.exit(EXIT_INTERRUPTED)
