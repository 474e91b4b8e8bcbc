"""A sweep on real agents is interrupted, resumed, exported and plotted."""

import csv
import shlex
import signal
import subprocess
from pathlib import Path

import pytest

from priomon_results.store import Store
from tests.journeys.reader import ANY_VERDICT, Commands, read_report, run
from tests.support.orchestrator_process import read_until
from tests.support.waiting import WAIT_SECONDS

pytestmark = pytest.mark.journeys

SMALL = (
    " --set duration=4s --set measure.after=1s --set 'plots={}'"
    " --set 'sweep.grid={}' --set 'sweep.grid={nodes: [2, 3]}'"
)
FOLDER = Path("results/live-grid")


def test_interrupt_resume_and_plot(empty_folder):
    commands = Commands("docs/guides/live-validation.md")
    line = commands.take("priomon_lab sweep") + SMALL
    with subprocess.Popen(shlex.split(line), stderr=subprocess.PIPE, text=True) as process:
        read_until(process, "live run 2 of 2")
        process.send_signal(signal.SIGINT)
        assert "repeat the command to resume" in process.communicate(timeout=WAIT_SECONDS)[1]
    assert process.returncode == 130

    output = run(line, ANY_VERDICT)
    assert "live run 1 of 1: nodes=3" in output
    assert "runs: 2 completed, 2 reused" in output
    assert "of 2 live runs" in read_report(output)

    run(f"priomon sim points {FOLDER}/live-grid-lab-sweep.db --format csv -o points.csv")
    exported = [
        (int(row["nodes"]), pytest.approx(float(row["median"])))
        for row in csv.DictReader(Path("points.csv").read_text().splitlines())
        if (row["mode"], row["measure"]) == ("live", "bytes per node")
    ]
    query = "SELECT nodes, bytes_per_node_per_second FROM runs WHERE (mode, status) = (?, ?)"
    with Store(FOLDER / "live-grid-lab-runs.db", readonly=True) as store:
        assert sorted(store.query(query, "live", "complete")) == exported
    assert [nodes for nodes, _ in exported] == [2, 3]

    (chart := FOLDER / "plots/sweep.svg").unlink()
    assert str(chart) in run(commands.take("sweep-plot"))
    picture = chart.read_text("utf-8")
    assert ">simulated<" in picture and ">real nodes<" in picture
