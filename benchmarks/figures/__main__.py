"""Regenerate the tables and pictures in docs/ and results/.

Name groups or single parts. The default is every group except `peers`, which needs root and the
other tools. `screenshots` needs Chromium, `disk-writes` needs root on Linux, and the group `live`
also needs tc and nftables. The groups `live`, `costs` and `peers` need an idle machine, and so do
`experiment` and `orchestrator`. Each part leaves its runs in results/figures.
"""

from __future__ import annotations

import argparse
import re
import shlex
import shutil
import sys
import time
import traceback
from collections.abc import Callable, Sequence
from pathlib import Path

from benchmarks.figures import (
    delays,
    filter_range,
    filters,
    guides,
    live,
    questions,
    readme,
    simulations,
)
from benchmarks.figures.commands import run_python
from benchmarks.figures.pages import ROOT, publish_text

# A part works in an empty folder, and returns the text for its place in a page, if it has one.
Part = Callable[[Path], str | None]
RUNS = ROOT / "results/figures"


def table_from(benchmark: str, **variables: str) -> Part:
    """Return a part that publishes what a benchmark prints, given these environment variables."""
    return lambda _: run_python(f"-m benchmarks.{benchmark}", variables=variables)


def transcript(arguments: str, omit: str) -> Part:
    """Return a part that publishes a command of the simulator, with what it prints.

    Lines that start with `omit` are left out.
    """
    command = f"-m priomon_sim {arguments}"
    prompt = f"$ python {command}"

    def publish(folder: Path) -> str:
        output = run_python(command, folder)
        output = re.sub(f"(?m)(^{re.escape(omit)}.*\n)+", "...\n", output)
        return f"```console\n{prompt}\n{output}```"

    return publish


def script(module: str) -> Part:
    """Return a part that runs a module which writes its files itself."""
    return lambda _: print(run_python(f"-m {module}"), end="")


def peers(folder: Path) -> None:
    """Compare other tools with an agent that is installed as users install it: not compiled."""
    run_python("-m venv agent", folder)
    source = shlex.quote(str(ROOT / "deploy/agent"))
    run_python(f"-m pip --python agent install --quiet {source}", folder)
    run_python("-m benchmarks.peers --priomon agent/bin/priomon --write", folder)


GROUPS: dict[str, dict[str, Part]] = {
    "questions": {
        "readme": readme.first_screen,
        "convergence-by-size": questions.convergence,
        "query-success": questions.query_success,
        "filter-factor": questions.filter_factor,
    },
    "gossip": {
        "accuracy": table_from("gossip.accuracy"),
        "cluster-size": table_from("gossip.cluster_size"),
        "busy-fleet": table_from("gossip.busy_fleet"),
        "filters": filters.workstation,
        "filter-period": filters.with_periods,
        "jumps": filters.jumps,
        "filter-silence": filter_range.long_silence,
        "filter-fleet": filter_range.nezha,
        "priorities": simulations.priorities,
        "period": simulations.period,
        "critical": table_from("gossip.critical_under_loss"),
        "rumours": table_from("gossip.rumours"),
        "tournament": simulations.tournament,
        "detectors": simulations.detectors,
        "crash-times": table_from("failures.crash_times --seeds 701..703"),
        "crash-shares": table_from("failures.crash_shares --seeds 701..702"),
        "sick-root": table_from("failures.sick_root --seeds 911..913"),
        "incidents": transcript("incidents --seeds 1..10", omit="seed "),
    },
    "guides": {
        "examples": guides.examples,
        "values": guides.values,
        "why-alarm": delays.slowest_alarm,
        "explain-loss": guides.explain_loss,
        "sweeps": guides.sweeps,
        "tuning": guides.tuning,
        "notebooks": guides.notebooks,
        "drift": script("tools.draw_drift"),
        "architecture": script("tools.draw_architecture"),
    },
    "library": {
        "protocols": guides.protocols,
        "rumour-scaling": guides.rumour_scaling,
        "experiment": guides.experiment,
    },
    "live": {
        "live-alarms": live.alarms,
        "live-sweep": live.sweep,
        "live-verdict": table_from("live.live_verdict"),
        "live-scale": live.scale,
        "live-priorities": live.priorities,
    },
    "costs": {
        "large-runs": table_from("large_runs"),
        "plain-python": table_from("simulator.plain_python"),
        "agent-size": table_from("agent.agent_size"),
        "large-agent": table_from("agent.large_agent"),
    },
    "screenshots": {
        "page": script("tools.draw_page"),
        "status-page": script("tools.draw_status_page"),
        "top": script("tools.draw_top"),
        "replay": script("tools.draw_play"),
        "orchestrator": script("tools.draw_orchestrator"),
    },
    "disk": {"disk-writes": table_from("agent.disk_writes")},
    "peers": {"peers": peers},
}
PARTS = {name: part for group in GROUPS.values() for name, part in group.items()}


def regenerate(name: str) -> None:
    """Run a part from scratch, and publish its text."""
    folder = RUNS / name
    shutil.rmtree(folder, ignore_errors=True)
    folder.mkdir(parents=True)
    (folder / "scenarios").symlink_to(ROOT / "scenarios")
    started = time.monotonic()
    text = PARTS[name](folder)
    if text is not None:
        publish_text(name, text)
    print(f"{name}: done, in {time.monotonic() - started:.0f} s", flush=True)


def main(arguments: Sequence[str]) -> int:
    """Run the chosen parts, even after one has failed. Return the exit status."""
    parser = argparse.ArgumentParser(
        prog="python -m benchmarks.figures",
        description=__doc__,
        epilog="\n".join(f"{group}: {' '.join(parts)}" for group, parts in GROUPS.items()),
        formatter_class=argparse.RawDescriptionHelpFormatter,
    )
    parser.add_argument("names", nargs="*", default=[name for name in GROUPS if name != "peers"])
    names = [
        part for name in parser.parse_args(arguments).names for part in GROUPS.get(name, [name])
    ]
    if unknown := [name for name in names if name not in PARTS]:
        parser.error(f"there is no part {unknown[0]!r}; choose from\n{parser.epilog}")
    failed = []
    for name in names:
        try:
            regenerate(name)
        except Exception:
            traceback.print_exc()
            failed.append(name)
    if failed:
        print(f"failed: {' '.join(failed)}", file=sys.stderr)
    return 1 if failed else 0


if __name__ == "__main__":
    sys.exit(main(sys.argv[1:]))
