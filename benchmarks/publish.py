"""Regenerate the simulated figures in docs/ and results/: pictures, tables and notebooks.

    python benchmarks/publish.py                     everything; about 20 minutes on one core
    python benchmarks/publish.py tournament sweeps   only these parts

Runs are kept in results/published, so an interrupted command resumes. Each table in
results/bandwidth.md is written between two HTML comments. The parts `saving` and `growth` need a
data set that is not in this repository (see scenarios/traces/README.md), and are skipped without
it.
"""

from __future__ import annotations

import re
import shlex
import subprocess
import sys
from collections.abc import Callable, Mapping, Sequence
from datetime import UTC, datetime
from pathlib import Path
from shutil import copy
from textwrap import fill

from priomon_results.formatting import Findings, Section
from priomon_results.measure.saving import load_saving_runs, saving_findings
from priomon_results.store import Store
from priomon_results.sweep.table import read_table
from priomon_results.sweep.tournament import rank_strategies
from priomon_sim.runner.experiment import code_version
from priomon_sim.scenario.document import load
from priomon_sim.sweeps.plan import load_plan

ROOT = Path(__file__).parents[1]
FOLDER = ROOT / "results/published"

PICTURES = ROOT / "docs/pictures"
TABLES = ROOT / "results/bandwidth.md"
EXAMPLE = re.compile(
    r"^```(yaml|python) run\n(?:# (\S+\.(?:yaml|py))\n)?(.*?)^```$", re.MULTILINE | re.DOTALL
)
NEZHA = "scenarios/traces/nezha.yaml"
LARGE_CLUSTER_SWEEP = (
    "{seeds: 1, goal: lag_p99 <= 8 s, grid: {gossip.strategy: [tree, scuttlebutt], nodes: [100, "
    "300, 1000, 2000]}}"
)
MAX_COLUMNS = 9
LINE_WIDTH = 140


def simulate(*arguments: str | Path, folder: Path = ROOT, show: bool = False) -> None:
    """Run a simulator command, and print its output only if `show` is set."""
    print("priomon sim", *arguments, flush=True)
    subprocess.run(
        [sys.executable, "-m", "priomon_sim", *arguments],
        cwd=folder,
        check=True,
        stdout=None if show else subprocess.DEVNULL,
    )


def examples() -> None:
    """Draw the pictures of the simulator's introductory pages from their examples."""
    folder = FOLDER / "examples"
    folder.mkdir(parents=True, exist_ok=True)
    if not (folder / "scenarios").exists():
        (folder / "scenarios").symlink_to(ROOT / "scenarios")
    for page in ("docs/getting-started/simulator.md", "docs/guides/your-own.md"):
        for _, name, text in EXAMPLE.findall((ROOT / page).read_text("utf-8")):
            if name:
                (folder / name).write_text(text, "utf-8")
    for scenario in ("scenarios/quick.yaml", "site.yaml", "bad-day.yaml"):
        simulate(scenario, folder=folder)
    (folder / "results/both/quick.db").unlink(missing_ok=True)
    for setting in ("gossip.period=1s", "gossip.period=2s"):
        simulate(
            "scenarios/quick.yaml",
            "--seeds",
            "1..6",
            "--set",
            setting,
            "-o",
            "results/both",
            folder=folder,
        )
    subprocess.run(
        [sys.executable, "-m", "priomon_sim", "compare", "results/both/quick.db"],
        cwd=folder,
        stdout=subprocess.DEVNULL,
    )
    subprocess.run([sys.executable, "compare.py"], cwd=folder, check=True)
    for name, plot in {
        "quick-spread": "results/quick/plots/spread.svg",
        "site-alarms": "results/site/plots/alarms.svg",
        "bad-day-alive": "results/bad-day/plots/alive.svg",
        "both-lag": "results/both/compare/lag.svg",
        "mine-lag": "lag.svg",
    }.items():
        copy(folder / plot, PICTURES / f"{name}.svg")


def sweeps() -> None:
    """Draw the pictures in docs/guides/sweeps.md."""
    for name in ("fanout-loss", "period-nodes", "strategy-nodes", "bounds-saving"):
        simulate("sweep", f"scenarios/{name}.yaml", "-o", FOLDER / name)
        copy(FOLDER / name / "plots/sweep.png", PICTURES / f"sweep-{name}.png")


def tuning() -> None:
    """Draw the picture in docs/guides/tuning.md, and print the table that the page quotes."""
    folder = FOLDER / "tuning"
    folder.mkdir(parents=True, exist_ok=True)
    page = (ROOT / "docs/guides/tuning.md").read_text("utf-8")
    (folder / "site.yaml").write_text(EXAMPLE.findall(page)[0][2], "utf-8")
    command = next(
        line for line in page.splitlines() if line.startswith("$ python -m priomon_sim tune")
    )
    subprocess.run([sys.executable, *shlex.split(command)[2:]], cwd=folder, check=True)
    copy(folder / "results/site/plots/frontier.png", PICTURES / "tuning.png")


def tournament(
    name: str = "tournament",
    scenario: str = "scenarios/tournament.yaml",
    settings: Mapping[str, str] = {},
    plots: Sequence[str] = ("frontier", "growth"),
) -> None:
    """Run a tournament, and publish its pictures and tables."""
    changes = [word for path, value in settings.items() for word in ("--set", f"{path}={value}")]
    simulate("tournament", scenario, *changes, "-o", FOLDER / name)
    planned = load_plan(ROOT / scenario, [*settings.items()])
    with Store(FOLDER / name / f"{planned.scenario.name}-sweep.db", readonly=True) as store:
        verdict = rank_strategies(read_table(store), planned.goals)
    for plot in plots:
        copy(FOLDER / name / f"plots/{plot}.png", PICTURES / f"{name}-{plot}.png")
    publish(name, ["tournament", scenario, *changes], verdict.findings())


def growth() -> None:
    """Measure the traffic of clusters of up to 2,000 nodes."""
    if has_nezha():
        tournament(
            "pods",
            NEZHA,
            {"name": "growth", "duration": "30 s", "sweep": LARGE_CLUSTER_SWEEP},
            ["growth"],
        )


def saving() -> None:
    """Measure how much each mechanism saves among 1,000 nodes."""
    if has_nezha():
        simulate("saving", NEZHA, "-o", FOLDER / "saving")
        scenario = load(ROOT / NEZHA)
        with Store(FOLDER / "saving/nezha.db", readonly=True) as store:
            findings = saving_findings(
                scenario.gossip.strategy,
                load_saving_runs(store, scenario.hash, code_version(), scenario.seed),
            )
        assert findings is not None
        publish("saving", ["saving", NEZHA], findings)


def slow_lines() -> None:
    """Draw the picture in docs/design/bandwidth.md, and print the figures that the page quotes."""
    simulate("scenarios/priorities.yaml", "-o", FOLDER / "priorities", show=True)
    cases = ["1000", "32", "8", "minority", "crash-1000", "crash-8"]
    subprocess.run([sys.executable, "benchmarks/slow_lines.py", *cases], cwd=ROOT, check=True)
    simulate("sweep", "scenarios/line-speed.yaml", "-o", FOLDER / "line-speed")
    database = FOLDER / "line-speed/line-speed-sweep.db"
    subprocess.run([sys.executable, "tools/draw_line_speed.py", database], cwd=ROOT, check=True)


def has_nezha() -> bool:
    """Return whether the Nezha data set has been downloaded."""
    return (ROOT / NEZHA).with_name("nezha-2023-01-29.csv.gz").exists()


def notebooks() -> None:
    """Run the notebooks and store their output."""
    for notebook in sorted((ROOT / "examples").glob("*.ipynb")):
        print(notebook.name, flush=True)
        subprocess.run(
            [sys.executable, ROOT / "tools/run_notebook.py", notebook],
            cwd=notebook.parent,
            check=True,
        )


def publish(name: str, command: list[str], findings: Findings) -> None:
    """Replace the section `name` of results/bandwidth.md with `findings`."""
    heading = (
        f"{datetime.now(UTC):%Y-%m-%d}, PrioMon {code_version()}:\n\n"
        f"    python -m priomon_sim {shlex.join(command)}"
    )
    notes = " ".join(section.note for section in findings.sections)
    summary = wrap(" ".join(sentence for sentence in findings.sentences if sentence not in notes))
    text = "\n\n".join(filter(None, [heading, summary, *map(table, findings.sections)]))
    page, count = re.subn(
        rf"(<!-- {name} -->\n).*?(\n<!-- end -->)",
        lambda found: found[1] + text + found[2],
        TABLES.read_text("utf-8"),
        flags=re.DOTALL,
    )
    assert count == 1, f"{TABLES} has no comment {name}"
    TABLES.write_text(page, "utf-8")


def table(section: Section) -> str:
    """Format a section as a Markdown table, without its empty columns."""
    columns = [
        i
        for i in range(len(section.headings))
        if any(row[i] not in ("", "-") for row in section.rows)
    ][:MAX_COLUMNS]
    rows = [section.headings, ["---"] * len(section.headings), *section.rows]
    lines = ["| " + " | ".join(row[i] for i in columns) + " |" for row in rows]
    # The note may describe columns that were left out.
    note = section.note if len(columns) == len(section.headings) else ""
    return "\n".join([wrap(f"**{section.title}.** {note}".strip()), "", *lines])


def wrap(paragraph: str) -> str:
    """Wrap a paragraph at spaces only, because Markdown renders a line break as a space."""
    return fill(paragraph, LINE_WIDTH, break_on_hyphens=False)


PARTS: dict[str, Callable[[], None]] = {
    part.__name__: part
    for part in (examples, tournament, saving, growth, sweeps, tuning, slow_lines, notebooks)
}


if __name__ == "__main__":
    for part in sys.argv[1:] or PARTS:
        PARTS[part]()
