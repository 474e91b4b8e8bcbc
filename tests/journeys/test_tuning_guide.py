"""The guide "Tuning": from three real machines to the simulator, and back."""

import json
import re
from pathlib import Path

import pytest
import yaml

from tests.journeys.reader import following, read_report, run
from tests.support.namespaces import on_one_switch
from tests.support.waiting import until

pytestmark = pytest.mark.journeys

NAMES = ("web-1", "web-2", "web-3")


def test_export_simulate_tune_and_apply(empty_folder):
    with (
        following("docs/guides/tuning.md") as commands,
        on_one_switch(empty_folder, NAMES) as (first, second, third),
    ):
        commands.leave_out(r".*\bsite\b")  # tests/test_docs.py runs that example
        first.start("priomon up")
        until(first.node_states, interval=1)
        invitation = first.run("priomon invite")
        second.start(invitation)
        third.start(invitation)
        until(lambda: first.node_states() == dict.fromkeys(NAMES, "alive"), interval=1)
        until(lambda: second.nodes() and third.nodes(), interval=1)  # they serve HTTP

        assert "Recorded 3 machines" in first.run(commands.take("export").replace("10m", "8s"))

        larger = run(commands.take("nodes=500").replace("500", "12 --details"))
        assert "Prediction: with your changes to nodes, this model sends" in larger
        assert "12 nodes replay 3 recorded machines" in larger

        unchanged = run(commands.take("priomon_sim mine/"))
        assert re.search(r"Your cluster sent [1-9].*? per machine; this model sends \d", unchanged)
        assert "Your cluster sent" in read_report(unchanged)

        scenario = Path("mine/scenario.yaml")
        settings = yaml.safe_load(scenario.read_text("utf-8"))
        settings["metrics"]["memory"]["bound"] = 0.5
        scenario.write_text(yaml.safe_dump(settings), "utf-8")
        # A few seconds of probes on a busy machine can give any network, so the goal is easy.
        tune = commands.take("tune").replace("3%", "100%")
        assert "mine-cluster.yaml" in run(f"{tune} --trials 2 --seeds 1..1 --jobs 1")

        assert "bound: 0.5" in first.run(commands.take("apply"))
        until(lambda: read_bounds(third, "memory") == dict.fromkeys(NAMES, 0.5), interval=1)


def read_bounds(machine, metric):
    nodes = json.loads(machine.run("priomon show --json"))
    return {node["name"]: node["metrics"].get(metric, {}).get("bound") for node in nodes}
