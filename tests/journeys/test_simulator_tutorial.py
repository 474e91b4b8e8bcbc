"""The tutorial "Run a simulation", at its full size and outside the checkout."""

import re
from pathlib import Path

import pytest

from priomon_core import ROOT
from tests.journeys.reader import following, read_report, run
from tests.support.doc_examples import write_example_files

pytestmark = pytest.mark.journeys

PAGE = "docs/getting-started/simulator.md"


def read_traffic(summary):
    return re.search(r"Traffic ([\d.]+ k?B/s)", summary)[1]


def test_tutorial(empty_folder):
    write_example_files(ROOT / PAGE, empty_folder)
    with following(PAGE) as commands:
        summary = run(commands.take("quick.yaml"))
        assert "50 nodes gossiped for 20 s" in summary
        assert read_traffic(summary) in read_report(summary)
        repeated = run("priomon sim results/quick/scenario.yaml")
        assert read_traffic(repeated) == read_traffic(summary)

        summary = run(commands.take("site.yaml"))
        assert "alarm" in summary.lower()
        assert "temperature" in read_report(summary)

        lowered = run(commands.take("priority=low"))
        times = dict(re.findall(r"(alarms|temperature) (?:critical|low) ([\d.]+) s", lowered))
        assert float(times["alarms"]) < float(times["temperature"])
        trade = run(commands.take("site.db"), exit_codes=[0, 1])
        assert "Better: samples per published value. Worse: temperature: accuracy." in trade
        before, after = (
            float(read_traffic(each).replace(" kB/s", "e3").removesuffix(" B/s"))
            for each in (summary, lowered)
        )
        assert after < before

        summary = run(commands.take("bad-day.yaml"))
        assert "Detection time" in summary and "a partition cut off 8 nodes" in summary
        assert "Cut-off deaths 8 running nodes declared dead" in summary
        assert summary.count("declared dead") == 1
        explanation = run(commands.take("why"))
        assert re.search(r"node07 has been down .* could not reach it.* dead", explanation)

        run(commands.take("--seeds"))
        run(commands.take("gossip.period=2s"))
        comparison = run(commands.take("compare"), exit_codes=[1])
        assert "gossip.period" in comparison
        assert re.search(r"Better: [^.]*traffic.* Worse: [^.]*reaction time", comparison)
        assert Path("results/both/compare/lag.svg").is_file()

        Path("results/quick/play.html").unlink()
        for source in ("quick.yaml", "quick.db"):
            replay = Path(run(commands.take(source)).split()[-1])
            assert "<canvas" in replay.read_text("utf-8")


def test_mistakes_in_a_scenario_are_reported_as_the_tutorial_shows(empty_folder):
    Path("site.yaml").write_text(
        "nodes: 40\nduration: 60 s\ngossip:\n  fannout: 2\n\nnetwork:\n  loss: 120%\n"
    )
    shown = re.findall(
        r"^ +(site\.yaml:\d.*|try  .*)", (ROOT / PAGE).read_text("utf-8"), re.MULTILINE
    )
    assert (
        run("python -m priomon_sim validate site.yaml", exit_codes=[2]).split()
        == " ".join(shown).split()
    )
