"""The tutorial "Compare a simulation with real agents"."""

import re
import shlex
import signal
from pathlib import Path

import pytest

from tests.journeys.reader import ANY_VERDICT, Commands, assert_compared, following, run
from tests.support.namespaces import on_one_switch
from tests.support.orchestrator_process import read_until
from tests.support.waiting import WAIT_SECONDS

pytestmark = pytest.mark.journeys


def test_tutorial(clone, kernel_network):
    with (
        following("docs/guides/live-validation.md") as commands,
        on_one_switch(clone, ["edge1", "edge2", "laptop"]) as (*edges, laptop),
    ):
        commands.leave_out(r"python -m priomon_lab cluster \S+$")  # see test_every_scenario.py
        for line in Commands("README.md").remaining:
            commands.leave_out(f"{re.escape(line)}$")

        assert_compared(run(commands.take("network.loss=20%"), ANY_VERDICT), "live10")
        assert_compared(run(commands.take("live-sites"), ANY_VERDICT), "live-sites")
        watch_a_run(commands, laptop)
        use_other_machines(commands, laptop, edges)


def watch_a_run(commands, laptop):
    orchestrator = laptop.start(commands.take("orchestrate scenarios/"))
    link = read_until(orchestrator, r"see the comparison at (\S+:4000/\S+)")[1]
    assert "traffic (B/s)" in laptop.run(f"curl --fail {link}")
    orchestrator.send_signal(signal.SIGINT)
    assert orchestrator.wait(WAIT_SECONDS) == 0


def use_other_machines(commands, laptop, edges):
    run(commands.take("openssl"))
    run(commands.take("keygen"))
    agent, orchestrate = commands.take("priomon_lab agent"), commands.take("--agents")
    for edge in edges:
        edge.start(agent)
    orchestrator = laptop.start(orchestrate.replace("edge", "10.0.0."))  # there is no DNS
    read_until(orchestrator, "pages at")
    header = shlex.quote(f"Authorization: Bearer {Path('http.token').read_text().strip()}")
    laptop.run(f"curl --fail -H {header} -d scenario=live10 -d set=nodes=2 localhost:4000/start")
    read_until(orchestrator, "all nodes know each other")
    read_until(orchestrator, "comparison finished")


def test_kernel_network_with_default_settings(clone, kernel_network):
    line = "priomon lab cluster scenarios/minimal.yaml --network kernel"
    assert_compared(run(line, ANY_VERDICT), "minimal")
