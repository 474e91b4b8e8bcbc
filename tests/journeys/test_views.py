"""A user changes three settings, and finds the same figures in every view."""

import re
import sqlite3
from contextlib import closing
from pathlib import Path

import pytest

from tests.journeys.reader import read_report, run

pytestmark = pytest.mark.journeys

# With more loss, the advice on a late alarm can take the place of the summary's table of metrics.
SCENARIO = "scenarios/live-alarms.yaml --set network.loss=10%"
CHANGES = {"nodes": "12", "gossip.period": "1 s", "metrics.cpu.priority": "low"}
# Where a summary shows each figure.
SUMMARY = {
    "convergence time": r"Convergence time ([\d.]+) s",
    "delivery rate": r"Delivery rate ([\d.]+)%",
    "cpu: reaction time": r"cpu low ([\d.]+) s",
    "cpu: accuracy": r"cpu low [^%]* ([\d.]+)%",
    "alarm reaction time": r"alarms critical ([\d.]+) s",
    "alarm accuracy": r"alarms critical [^%]* ([\d.]+)%",
    "traffic": r"Traffic ([\d.]+) B/s",
    "detection time": r"Detection time ([\d.]+) s",
}


def read_summary(text):
    words = " ".join(re.sub(r"<[^>]*>", " ", text).split())
    return {name: float(re.search(pattern, words)[1]) for name, pattern in SUMMARY.items()}


def test_every_view_has_the_same_figures(empty_folder):
    run(f"priomon sim {SCENARIO} -o . --set gossip.period=250ms")
    options = " ".join(f"--set '{path}={value}'" for path, value in CHANGES.items())
    summary = run(f"priomon sim {SCENARIO} -o . {options}")
    with closing(sqlite3.connect("live-alarms.db")) as database:
        stored = dict(database.execute("SELECT measure, value FROM headlines WHERE run = 2"))
        settings = database.execute("SELECT setting, value FROM changed_settings WHERE run = 2")
        assert {path: str(value) for path, value in settings} == CHANGES
    figures = pytest.approx({name: stored[name] for name in SUMMARY}, rel=0.005)

    assert read_summary(summary) == figures
    assert read_summary(read_report(summary)) == figures

    trade = run("priomon sim compare live-alarms.db", exit_codes=[2])  # the sizes differ
    for path, value in CHANGES.items():
        assert re.search(f"{path} from [^;]* to {value}", trade)
    after = {name: re.search(rf"│ {name}[^│]*│[^│]*│ ([\d.]+)", trade)[1] for name in SUMMARY}
    assert {name: float(text) for name, text in after.items()} == figures
    assert re.search(r"Better: [^.]*traffic.* Worse: [^.]*cpu: reaction time", trade)

    grid = ", ".join(f"{path}: [{value}]" for path, value in CHANGES.items())
    sweep = f"--set sweep=none --set 'sweep={{seeds: 1, grid: {{{grid}}}}}'"
    run(f"priomon sim sweep {SCENARIO} -o . --on serial {sweep}")
    html = Path("sweep.html").read_text("utf-8")
    cells = dict(re.findall(r'data-head="([^"]*) \([^"]*">([\d.]+)', html))
    assert {name: float(cells[name]) for name in SUMMARY} == figures
