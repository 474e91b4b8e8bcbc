"""The four uses in the README, and the sweeps that draw the charts of the first questions."""

import re
import shutil
from pathlib import Path

import pytest

from tests.journeys.reader import (
    ANY_VERDICT,
    Commands,
    assert_compared,
    following,
    read_report,
    run,
)
from tests.journeys.small_scenarios import SHIPPED

pytestmark = pytest.mark.journeys

GUIDE = "docs/guides/live-validation.md"
QUESTIONS = {
    "convergence": "convergence time",
    "queries": "query success",
    "filter-factor": "times less traffic",
    "jumps": "know of a jump",
    "period": "detection time",
}


def test_run_validate_and_sweep(clone):
    with following("README.md") as commands:
        commands.leave_out("priomon up$")  # the monitoring tutorial begins with it
        commands.leave_out(".* outage.yaml")  # see tests/test_readme.py
        for name in ("jumps", "period"):  # the results and the design pages show their charts
            commands.remaining.append(f"python -m priomon_sim sweep scenarios/{name}.yaml")

        for name, words in QUESTIONS.items():
            output = run(commands.take(f"sweep scenarios/{name}.yaml"))
            picture = Path(re.search(r"plot: (\S+)", output)[1]).with_suffix(".svg")
            assert words in picture.read_text("utf-8")

        shutil.copy(SHIPPED / "loss20.yaml", "scenarios")  # its crash needs the whole minute
        summary = run(commands.take("loss20") + " --set nodes=30")
        assert re.search(r"Detection time [\d.]+ s .* alarms critical [\d.]+ s", summary)
        assert "20% packet loss" in summary
        assert 0 < float(re.search(r"Convergence time ([\d.]+) s", summary)[1]) < 30
        assert float(re.search(r"Delivery rate ([\d.]+)%", summary)[1]) > 90
        assert float(re.search(r"Traffic cut ([\d.]+)x", summary)[1]) > 1.2
        assert re.search(r"Reaction time .* cpu high [\d.]+ s", summary)
        assert "report: results/loss20/report.html" in summary
        assert "play.html" in read_report(summary)
        assert "complete" in run("priomon sim show results/loss20/loss20.db")

        assert_compared(run(commands.take("live-alarms"), ANY_VERDICT), "live-alarms")

        sweep = "python -m priomon_sim sweep scenarios/fanout-loss.yaml"
        assert "runs: 4 completed" in run(sweep)
        assert "gossip.fanout" in Path("results/fanout-loss/sweep.html").read_text("utf-8")
        assert "runs: 4 completed, 4 reused" in run(f"{sweep} --set sweep.seeds=2")


def test_kernel_network(clone, kernel_network):
    comparison = run(Commands(GUIDE).take("live-priorities"), ANY_VERDICT)
    assert_compared(comparison, "live-priorities")
    assert "The Linux kernel limited, queued and dropped the packets" in comparison
