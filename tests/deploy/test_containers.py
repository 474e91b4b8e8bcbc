"""An end-to-end test of docker-compose.yml: start, scale, kill containers, check the results."""

from __future__ import annotations

import json
import os
import shutil
import subprocess
import time
from collections.abc import Callable, Iterator
from pathlib import Path
from typing import Any
from urllib.error import HTTPError
from urllib.request import Request, urlopen

import pytest
import yaml

from priomon_lab.orchestrator.validation import RANGE_SEEDS
from priomon_results.store import Store

pytestmark = pytest.mark.containers

ROOT = Path(__file__).parents[2]
ORCHESTRATOR_URL = "http://127.0.0.1:4000"
OWNER = 12345  # the user id that owns the results when the test runs as root
TIMEOUT_SECONDS = 240.0


def until(probe: Callable[[], Any]) -> Any:
    """Call `probe` until it returns a true value, and return that value."""
    deadline = time.monotonic() + TIMEOUT_SECONDS
    while not (found := probe()):
        assert time.monotonic() < deadline, f"after {TIMEOUT_SECONDS:g} s still {found!r}"
        time.sleep(0.3)
    return found


def run(*words: str, folder: Path = ROOT) -> str:
    done = subprocess.run(words, cwd=folder, capture_output=True, text=True)
    assert done.returncode == 0, f"{' '.join(words)}\n{done.stdout[-2000:]}\n{done.stderr[-2000:]}"
    return done.stdout


class Project:
    """A copy of the Docker build context, with a shortened scenario."""

    def __init__(self, folder: Path) -> None:
        self.folder = folder
        sent = [
            line[1:]
            for line in (ROOT / ".dockerignore").read_text().splitlines()
            if line.startswith("!")
        ]
        for path in [
            path
            for name in [*sent, ".dockerignore", "Dockerfile", "docker-compose.yml"]
            for path in ROOT.glob(name)
        ]:
            if path.is_dir():
                shutil.copytree(
                    path, folder / path.name, ignore=shutil.ignore_patterns("__pycache__")
                )
            else:
                shutil.copy(path, folder)
        scenario = folder / "scenarios/live-alarms.yaml"
        brief = {
            "nodes": 4,
            "duration": "6 s",
            "faults": [],
            "measure": {"every": "1.9 s", "after": "0 s"},
        }
        scenario.write_text(yaml.safe_dump(yaml.safe_load(scenario.read_text()) | brief))
        (folder / "results").mkdir()
        if os.geteuid() == 0:
            os.chown(folder / "results", OWNER, OWNER)

    def compose(self, *words: str) -> str:
        program = ["docker-compose"] if shutil.which("docker-compose") else ["docker", "compose"]
        return run(*program, "--project-name", "priomon-test", *words, folder=self.folder)

    def containers(self, service: str) -> list[dict[str, Any]]:
        """Return the output of `docker inspect` for each container of a service."""
        found: list[dict[str, Any]] = json.loads(
            run("docker", "inspect", *self.compose("ps", "--quiet", service).split())
        )
        return found

    def healthy(self, service: str) -> bool:
        return {
            container["State"]["Health"]["Status"] for container in self.containers(service)
        } == {"healthy"}


@pytest.fixture
def project(tmp_path: Path) -> Iterator[Project]:
    if (
        shutil.which("docker") is None
        or subprocess.run(["docker", "info"], capture_output=True).returncode
    ):
        pytest.fail("these tests need a Docker engine that runs, and docker-compose or the plugin")
    made = Project(tmp_path)
    try:
        yield made
    finally:
        print(made.compose("logs", "--no-color", "--tail", "10"))
        made.compose("down", "--volumes", "--timeout", "5")


def state() -> dict[str, Any]:
    with urlopen(f"{ORCHESTRATOR_URL}/api/state") as answer:
        found: dict[str, Any] = json.load(answer)
    return found


def ended() -> dict[str, Any] | None:
    now = state()
    return None if now["running"] else now


def start(seed: int, *settings: str) -> int:
    request = {"scenario": "live-alarms", "seed": seed, "set": settings}
    try:
        with urlopen(
            Request(
                f"{ORCHESTRATOR_URL}/start",
                json.dumps(request).encode(),
                {"Content-Type": "application/json"},
            )
        ) as answer:
            return int(answer.status)
    except HTTPError as error:
        with error:
            return error.code


def last_run_has_full_coverage(database: Path) -> bool:
    """Return whether the last run has committed a row in which all nodes know each other."""
    with Store(database, readonly=True) as store:
        return 1 in store.rows(store.runs()[-1].id, "sample")["coverage"]


def test_compose_from_up_to_down(project: Project) -> None:
    results = project.folder / "results/live-alarms"
    project.compose("up", "--detach", "--build", "--scale", "node=4")
    until(lambda: project.healthy("orchestrator") and project.healthy("node"))
    first = until(ended)
    assert (first["phase"], first["node_count"], first["coverage"]) == ("complete", 4, 1.0), first[
        "log"
    ]
    with Store(results / "live-alarms.db", readonly=True) as store:
        assert [(run.mode, run.nodes, run.status) for run in store.runs()] == [
            ("live", 4, "complete"),
            *[("sim", 4, "complete")] * RANGE_SEEDS,
        ]
        assert [run.summary["coverage_final"] for run in store.runs()[:2]] == [1, 1]
    assert "by others" not in project.compose("logs", "--no-color")
    assert {"report.html", "scenario.yaml"} <= {path.name for path in results.iterdir()}
    assert len(list(results.glob("**/*.svg"))) > 5
    assert {path.stat().st_uid for path in results.rglob("*")} == {
        project.folder.joinpath("results").stat().st_uid
    }

    project.compose("up", "--detach", "--scale", "node=6")
    # Compose is slow, and the agents need the time of the run to detect the killed node.
    addresses = {
        net["IPAddress"]: container["Id"]
        for container in project.containers("node")
        for name, net in container["NetworkSettings"]["Networks"].items()
        if name.endswith("_control")
    }
    assert start(2, "nodes=6", "duration=25 s", "network.loss=0%") == 202
    assert start(3) == 409
    nodes = until(lambda: state()["coverage"] == 1.0 and state()["nodes"])
    taking_part = [addresses[node["agent"].partition(":")[0]] for node in nodes]
    assert len(set(taking_part)) == 6
    victim = nodes[1]["name"]
    run("docker", "kill", taking_part[1])
    second = until(ended)
    assert second["phase"] == "complete"
    assert [node["name"] for node in second["nodes"] if not node["live"]] == [victim]
    assert any(
        entry["line"].startswith(f"{victim} at ") and "has not responded" in entry["line"]
        for entry in second["log"]
    )
    with Store(results / "live-alarms.db", readonly=True) as store:
        live = store.runs()[1 + RANGE_SEEDS]
        sample, alive_counts = store.rows(live.id, "sample"), store.rows(live.id, "belief")
    assert (live.mode, live.nodes, live.status, live.seed) == ("live", 6, "complete", 2)
    assert (sample["live"].max(), sample["live"][-1], sample["coverage"][-1]) == (6, 5, 1)
    # All remaining nodes consider the killed one dead.
    assert (alive_counts["high"].max(), alive_counts["low"][-1], alive_counts["high"][-1]) == (
        6,
        5,
        5,
    )

    survivors = {
        container["Config"]["Hostname"]
        for container in project.containers("node")
        if container["State"]["Running"]
    }
    known = ("docker", "exec", taking_part[0], "priomon", "nodes", "--json")
    until(
        lambda: (
            {node["name"] for node in json.loads(run(*known))["nodes"] if node["state"] == "alive"}
            == survivors
        )
    )  # the agents gossip normally again after the run

    assert start(4, "nodes=5", "duration=10 min") == 202
    until(lambda: state()["coverage"] == 1.0)  # the new run is now the last one in the database
    until(lambda: last_run_has_full_coverage(results / "live-alarms.db"))
    (orchestrator,) = project.containers("orchestrator")
    run("docker", "kill", orchestrator["Id"])
    with Store(results / "live-alarms.db") as store:  # the next writer finds what was abandoned
        assert [run.status for run in store.runs()] == ["complete"] * 2 * (1 + RANGE_SEEDS) + [
            "interrupted"
        ]
        assert store.rows(store.runs()[-1].id, "sample")["coverage"].max() == 1
