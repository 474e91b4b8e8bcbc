"""Compare the alerts of whole agents with a reference that sees the raw samples.

    python -m benchmarks.alerts.threshold_alerts [--against OTHER_CHECKOUT]

Each trace has a random rule, bound and priority, and runs on one of three agents in virtual time.
The delays are those of the alerts that all checkouts have sent in time. Another checkout needs its
own .venv.
"""

import json
import os
import subprocess
import sys
from pathlib import Path
from statistics import fmean
from typing import Any

import click

from benchmarks.tables import format_table

ROOT = Path(__file__).parents[2]
PLAYER = ROOT / "tests/support/threshold_traces.py"
FLAWS = {"false": "False", "missed": "Missed or late", "wrong": "Wrong value or end"}


def play(python: str, checkout: Path, seeds: range) -> dict[int, Any]:
    """Return the outcome of each seed with the code of a checkout."""
    command = [python, "-B", "-P", str(PLAYER), str(seeds[0]), str(seeds[-1])]
    environment = os.environ | {"PYTHONPATH": str(checkout)}
    with subprocess.Popen(command, env=environment, stdout=subprocess.PIPE) as process:
        assert process.stdout is not None
        with click.progressbar(process.stdout, len(seeds), checkout.name, file=sys.stderr) as lines:
            return dict(zip(seeds, map(json.loads, lines), strict=True))


@click.command(help=__doc__)
@click.option("--against", type=click.Path(exists=True, resolve_path=True, path_type=Path))
@click.option("--first-seed", default=1000, show_default=True)
@click.option("--traces", type=click.IntRange(min=1), default=200, show_default=True)
def main(against: Path | None, first_seed: int, traces: int) -> None:
    """Play the traces, and print a table."""
    seeds = range(first_seed, first_seed + traces)
    own = play(sys.executable, ROOT, seeds)
    for seed, outcome in own.items():
        if any(outcome[flaw] for flaw in FLAWS):
            print(f"seed {seed}: {outcome}", file=sys.stderr)
    results = {"this checkout": own}
    if against is not None:
        results["other checkout"] = play(str(against / ".venv/bin/python"), against, seeds)
    common = [
        (seed, start)
        for seed in seeds
        for start in own[seed]["delays"]
        if all(start in outcomes[seed]["delays"] for outcomes in results.values())
    ]
    rows = []
    for name, outcomes in results.items():
        counts = [sum(len(each[key]) for each in outcomes.values()) for key in ("delays", *FLAWS)]
        delays = [outcomes[seed]["delays"][start] for seed, start in common]
        times = [f"{statistic(delays):.2f} s" if delays else "-" for statistic in (fmean, max)]
        rows.append([name, *map(str, counts), *times])
    print(format_table(["Code", "Correct", *FLAWS.values(), "Mean delay", "Longest delay"], rows))
    if common and (other := results.get("other checkout")):
        added = max(own[seed]["delays"][at] - other[seed]["delays"][at] for seed, at in common)
        print(f"\nNo notification was more than {added:.2f} s later than in the other checkout.")


if __name__ == "__main__":
    main()
