"""Runs deploy/swarm/experiment.yml on a swarm of one node, as the testbed guide says."""

import json
import os
import shutil
import subprocess
import sys
from pathlib import Path

import pytest
import yaml

from priomon_results.store import Store
from tests.deploy.test_containers import ROOT, run, until
from tests.journeys.reader import ANY_VERDICT, Commands

pytestmark = pytest.mark.containers

STACK = "priomon-lab"


@pytest.fixture
def swarm():
    """Make the engine a swarm, and leave it afterwards. An existing swarm is never touched."""
    if run("docker", "info", "--format={{.Swarm.LocalNodeState}}").strip() != "inactive":
        pytest.skip("this Docker engine is already part of a swarm")
    had_bridge = "docker_gwbridge" in run("docker", "network", "ls")
    run("docker", "swarm", "init", "--advertise-addr=127.0.0.1", "--listen-addr=127.0.0.1")
    try:
        yield
    finally:
        run("docker", "swarm", "leave", "--force")  # this removes the services and the secrets
        own = f"--filter=label=com.docker.stack.namespace={STACK}"
        until(lambda: not run("docker", "ps", "--all", "--quiet", own))
        run("docker", "volume", "rm", "--force", f"{STACK}_results")
        if not had_bridge:
            subprocess.run(["docker", "network", "rm", "docker_gwbridge"], capture_output=True)


def test_experiment_runs_on_a_swarm(swarm, tmp_path):
    # With its ID, the swarm does not pull the image.
    image = run("docker", "build", "--quiet", "--build-arg=COMPILE=", ".").strip()
    scenario = yaml.safe_load((ROOT / "scenarios/live-alarms.yaml").read_text())
    brief = {"duration": "6 s", "faults": [], "measure": {"every": "1.9 s", "after": "0 s"}}
    (tmp_path / "brief.yaml").write_text(yaml.safe_dump(scenario | brief))
    shutil.copytree(ROOT / "deploy/swarm", tmp_path / "deploy/swarm")
    variables = {"IMAGE": image, "AGENTS": "3", "SCENARIO": str(tmp_path / "brief.yaml")}
    variables["PATH"] = f"{Path(sys.executable).parent}:{os.environ['PATH']}"
    commands = Commands("docs/guides/testbed.md")

    def type_line(line, exit_codes=(0,)):
        done = subprocess.run(line, shell=True, cwd=tmp_path, env=os.environ | variables)
        assert done.returncode in exit_codes

    for words in ("openssl", "keygen", "priomon_cluster_key", "priomon_http_token"):
        type_line(commands.take(words))
    deploy = commands.take("stack deploy") + " --resolve-image=never"  # ask no registry
    type_line(deploy)
    type_line(commands.take("service scale"))

    # The user's own scenario, with a file that the image lacks.
    (tmp_path / "own").mkdir()
    shutil.copy(ROOT / "scenarios/traces/workstation.csv.gz", tmp_path / "own/mine.csv.gz")
    own = {"nodes": 3, "workload": {"kind": "trace", "path": "mine.csv.gz"}}
    (tmp_path / "own/mine.yaml").write_text(yaml.safe_dump(own | brief))
    type_line(commands.take("docker run").replace("scenarios/live10", "own/mine"), ANY_VERDICT)
    assert "agent3" in (tmp_path / "results/mine/report.html").read_text("utf-8")

    # The stack's own run of SCENARIO.
    type_line(deploy.removeprefix("RUNS=0 "))
    finished = ("docker", "ps", "--quiet", f"--filter=name={STACK}_run", "--filter=status=exited")
    [container] = json.loads(run("docker", "inspect", until(lambda: run(*finished).strip())))
    logs = subprocess.getoutput(f"docker logs {container['Id']}")
    assert container["State"]["ExitCode"] in ANY_VERDICT and "checkers, seed 1: ok" in logs, logs
    type_line(commands.take("docker cp"))
    with Store(tmp_path / "results/experiment.db", readonly=True) as store:
        live = store.runs()[0].summary
    assert (live["network"], live["coverage_final"]) == ("real", 1)
    assert [agent["name"] for agent in live["agents"]] == ["agent1", "agent2", "agent3"]
    assert (tmp_path / "results/report.html").is_file()
    type_line(commands.take("stack rm"))
