"""The tutorial "Compare a simulation with real agents"."""

import re
import signal

import pytest

from tests.journeys.reader import ANY_VERDICT, Commands, assert_compared, following, run
from tests.support.namespaces import on_one_switch
from tests.support.orchestrator_process import read_until
from tests.support.waiting import WAIT_SECONDS

pytestmark = pytest.mark.journeys


def test_tutorial(clone, kernel_network):
    with (
        following("docs/guides/live-validation.md") as commands,
        on_one_switch(clone, ["laptop"]) as (laptop,),
    ):
        commands.leave_out(r"python -m priomon_lab cluster \S+$")  # see test_every_scenario.py
        commands.leave_out(r"python -m \w+ sweep")  # see test_live_sweep.py
        commands.take("--slowdown")  # ten minutes; see tests/lab/cli/test_cluster.py
        commands.take("live-priorities")  # see test_readme.py
        for line in Commands("README.md").remaining:
            commands.leave_out(f"{re.escape(line)}$")

        assert_compared(run(commands.take("network.loss=20%"), ANY_VERDICT), "live10")
        assert_compared(run(commands.take("live-sites"), ANY_VERDICT), "live-sites")
        watch_a_run(commands, laptop)


def watch_a_run(commands, laptop):
    orchestrator = laptop.start(commands.take("orchestrate scenarios/"))
    link = read_until(orchestrator, r"see the comparison at (\S+:4000/\S+)")[1]
    assert "traffic (B/s)" in laptop.run(f"curl --fail --location --cookie '' '{link}'")
    orchestrator.send_signal(signal.SIGINT)
    assert orchestrator.wait(WAIT_SECONDS) == 0


def test_kernel_network_with_default_settings(clone, kernel_network):
    line = "priomon lab cluster scenarios/minimal.yaml --network kernel"
    assert_compared(run(line, ANY_VERDICT), "minimal")
