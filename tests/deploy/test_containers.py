"""The tutorial "Try a live cluster", with docker-compose.yml and a browser."""

from __future__ import annotations

import json
import os
import re
import shlex
import shutil
import subprocess
import time
from collections.abc import Callable, Iterator, Mapping
from functools import cache
from pathlib import Path
from typing import Any
from urllib.error import HTTPError
from urllib.request import Request, urlopen

import pytest
import yaml

from priomon_lab.orchestrator.validation import RANGE_SEEDS
from priomon_results.schema import Run
from priomon_results.store import Store
from tests.journeys.reader import Commands
from tests.lab.cli.test_cluster import has_live_rows
from tests.support.browser import Visitor
from tests.support.start_form import fill_in

pytestmark = pytest.mark.containers

ROOT = Path(__file__).parents[2]
ORCHESTRATOR_URL = "http://localhost:4000"
SWEEP_RUNS = "results/live-grid/live-grid-lab-runs.db"
OWNER = 12345  # the user id that owns the results when the test runs as root
TIMEOUT_SECONDS = 240.0
PLUGIN, LEGACY = ("docker", "compose"), ("docker-compose",)  # version 2, and Debian's 1.29


def until(probe: Callable[[], Any]) -> Any:
    """Call `probe` until it returns a true value, and return that value."""
    deadline = time.monotonic() + TIMEOUT_SECONDS
    while not (found := probe()):
        assert time.monotonic() < deadline, f"after {TIMEOUT_SECONDS:g} s still {found!r}"
        time.sleep(0.3)
    return found


def run(*words: str, folder: Path = ROOT) -> str:
    # With one builder for all tools, the image is built only once. BuildKit may not be installed.
    variables = os.environ | {"DOCKER_BUILDKIT": "0"}
    done = subprocess.run(words, cwd=folder, env=variables, capture_output=True, text=True)
    assert done.returncode == 0, f"{' '.join(words)}\n{done.stdout[-2000:]}\n{done.stderr[-2000:]}"
    return done.stdout


class Project:
    """A copy of the Docker build context, with a shortened scenario."""

    def __init__(self, folder: Path) -> None:
        self.folder = folder
        self.program: tuple[str, ...] = PLUGIN
        self.results = folder / "results/live-alarms"
        sent = [
            line[1:]
            for line in (ROOT / ".dockerignore").read_text().splitlines()
            if line.startswith("!")
        ]
        for path in [
            path
            for name in [*sent, ".dockerignore", "Dockerfile", "docker-compose*.yml", "deploy"]
            for path in ROOT.glob(name)
        ]:
            if path.is_dir():
                shutil.copytree(
                    path, folder / path.name, ignore=shutil.ignore_patterns("__pycache__")
                )
            else:
                shutil.copy(path, folder)
        measure = {"every": "1.9 s", "after": "0 s"}
        self.edit_scenario("live-alarms", duration="6 s", faults=[], measure=measure)
        (folder / "results").mkdir()
        if os.geteuid() == 0:
            os.chown(folder / "results", OWNER, OWNER)

    def edit_scenario(self, name: str, **edits: Any) -> None:
        scenario = self.folder / f"scenarios/{name}.yaml"
        scenario.write_text(yaml.safe_dump(yaml.safe_load(scenario.read_text()) | edits))

    def wait_for_runs(self, name: str) -> list[Run]:
        """Return the live run of a scenario and its simulations, once they are complete."""
        final = until(lambda: is_listening() and state()["number"] and ended())
        assert final["phase"] == "complete", final["log"]
        with Store(self.folder / f"results/{name}/{name}.db", readonly=True) as store:
            return store.runs()

    def compose(self, *words: str) -> str:
        return run(*self.program, "--project-name", "priomon-test", *words, folder=self.folder)

    def type(self, line: str) -> str:
        """Run a line that begins with `docker compose`."""
        return self.compose(*shlex.split(line)[2:])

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
        pytest.fail("these tests need a Docker engine that runs, docker-compose and the plugin")
    made = Project(tmp_path)
    authorization.cache_clear()
    try:
        yield made
    finally:
        print(made.compose("logs", "--no-color", "--tail", "10"))
        made.compose("down", "--volumes", "--timeout", "5")


@cache
def authorization() -> dict[str, str]:
    """Return the header for the token in the log. Raises `OSError` until that has a link."""
    labels = ["project=priomon-test", "service=orchestrator"]
    filters = [f"--filter=label=com.docker.compose.{label}" for label in labels]
    log = run("sh", "-c", f"docker logs $(docker ps --quiet {' '.join(filters)}) 2>&1 || true")
    if not (found := re.search(r"/login\?token=(\w+)", log)):
        raise OSError(log)
    return {"Authorization": f"Bearer {found[1]}"}


def state() -> dict[str, Any]:
    with urlopen(Request(f"{ORCHESTRATOR_URL}/api/state", headers=authorization())) as answer:
        found: dict[str, Any] = json.load(answer)
    return found


def is_listening() -> bool:
    try:
        return bool(state())
    except OSError:
        return False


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
                {"Content-Type": "application/json"} | authorization(),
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


def test_compose_from_up_to_down(project: Project, visitor: Visitor) -> None:
    commands = Commands("docs/getting-started/live.md")
    visitor.site = ORCHESTRATOR_URL
    (project.folder / ".env").write_text("AGENTS=4\n")
    project.type(commands.take("up") + " --detach")
    check_the_first_run(project)
    log_in(project, visitor)
    ask_for_too_many_nodes(visitor)
    (project.folder / ".env").write_text("AGENTS=6\n")
    project.type(commands.take("--no-recreate"))
    sweep_and_stop(project, agents=6)
    change_a_priority(visitor)
    raise_an_alarm(visitor)
    kill_a_container(visitor, commands.take("docker kill"))
    crash_a_node_and_bring_it_back(visitor)
    read_the_report(project, visitor)
    plot(project, commands.take("plot"))
    check_that_agents_gossip_between_runs(project)
    kill_the_orchestrator(project)
    project.compose("start", "orchestrator")
    until(is_listening)
    visitor.open("/runs")
    assert visitor.read("h1") == "Results"  # still logged in
    commands.leave_out("docker exec|docker compose up --detach node")  # they have their own test
    assert commands.remaining == ["docker compose down --volumes"]  # the fixture does this


def test_the_loss_overlay_agrees_with_its_simulation(project: Project) -> None:
    (project.folder / ".env").write_text("AGENTS=4\nSLOWDOWN=2\n")
    project.edit_scenario("live10", duration="6 s")
    for line in re.findall(r"docker compose .*", (ROOT / "docker-compose.loss.yml").read_text()):
        project.type(line + " --detach" * (" up " in line))
    live, twin = project.wait_for_runs("live10")[:2]
    [path] = live.summary["measured_network"]["paths"]
    assert path["loss"] == pytest.approx(0.2, abs=0.06)
    assert twin.summary["lost"]["loss"] > 0 == live.summary["lost"]["loss"]  # iptables drops them
    assert "datagrams received" not in state()["result"]["verdict"]
    assert state()["inconclusive"] or "traffic" not in state()["result"]["verdict"]


def test_a_load_shows_only_in_its_own_container(project: Project) -> None:
    page = "docs/getting-started/live.md"
    limits = re.findall(r"(?m)^AGENT_\w+=.*", (ROOT / page).read_text())
    (project.folder / ".env").write_text("\n".join(["AGENTS=3", *limits]))
    measured = yaml.safe_load((ROOT / "scenarios/live20.yaml").read_text())
    gossip = {"strategy": "scuttlebutt"}  # it needs only one simulation
    project.edit_scenario(
        "live-alarms", duration="10 s", workload="none", metrics=measured["metrics"], gossip=gossip
    )
    project.compose("up", "--detach")
    node = until(lambda: is_listening() and state()["nodes"])[0]
    command = Commands(page).take("docker exec").replace("ID", node["agent_name"])
    run(*shlex.split(command.replace("sleep(15)", "sleep(4)")))
    project.wait_for_runs("live-alarms")
    assert state()["host_note"] is None
    assert {alarm["node"] for alarm in state()["alarms"]} == {0}
    assert f"What {node['name']} measured" in (project.results / "report.html").read_text()


def test_older_compose_runs_a_slowed_sweep_with_rootless_ownership(project: Project) -> None:
    project.program = LEGACY
    os.chown(project.results.parent, os.geteuid(), -1)  # in rootless Docker, the user is root
    (project.folder / ".env").write_text("AGENTS=2\nSLOWDOWN=2\n")
    project.compose("up", "--detach", "--build", "node")
    assert sweep_and_stop(project, agents=2)["slowdown"] == 2
    project.type("docker compose run --rm -T priomon sim report --run 1 " + SWEEP_RUNS)
    assert "slowed 2 times" in (project.folder / SWEEP_RUNS).with_name("report.html").read_text()


def sweep_and_stop(project: Project, agents: int) -> Mapping[str, Any]:
    """Edit the default sweep, start it, and stop its container. Return the live run's summary."""
    before = {each["Id"] for each in project.containers("node")}
    database = project.folder / SWEEP_RUNS
    edits = {"duration": "10 min", "sweep": {"grid": {"nodes": [agents]}, "seeds": 1}, "plots": {}}
    project.edit_scenario("live-grid", **edits)
    name = "priomon-test-sweep"
    project.compose("run", "--detach", "--name", name, "sweep", "--repeat-disagreeing")
    try:
        assert {each["Id"] for each in project.containers("node")} == before
        assert len(before) == agents
        until(lambda: has_live_rows(database))
        run("docker", "stop", "--time", "60", name)
        assert run("docker", "wait", name) == "130\n"
    finally:
        print(log := run("sh", "-c", f"docker logs {name} 2>&1"))
        run("docker", "rm", "--force", name)
    assert "COMPILE=yes" in log and "repeat the command to resume" in log
    with Store(database, readonly=True) as store:
        [live] = store.runs()
    assert (live.nodes, live.status) == (agents, "interrupted")
    return live.summary


def check_the_first_run(project: Project) -> None:
    results = project.results
    until(lambda: project.healthy("orchestrator") and is_listening())
    first = until(ended)
    assert (first["phase"], first["node_count"], first["coverage"]) == ("complete", 4, 1.0), first[
        "log"
    ]
    with Store(results / "live-alarms.db", readonly=True) as store:
        seeds = 1 if first["inconclusive"] else RANGE_SEEDS
        assert [(run.mode, run.nodes, run.status) for run in store.runs()[: 1 + seeds]] == [
            ("live", 4, "complete"),
            *[("sim", 4, "complete")] * seeds,
        ]
        assert [run.summary["coverage_final"] for run in store.runs()[:2]] == [1, 1]
    assert "by others" not in project.compose("logs", "--no-color")
    assert {"report.html", "scenario.yaml"} <= {path.name for path in results.iterdir()}
    assert len(list(results.glob("**/*.svg"))) > 5
    assert {path.stat().st_uid for path in results.rglob("*")} == {
        project.folder.joinpath("results").stat().st_uid
    }


def log_in(project: Project, visitor: Visitor) -> None:
    visitor.open("/start")
    visitor.keep("compose-login")
    assert any("status of 401" in each for each in visitor.complaints())
    command = visitor.read("main code")
    link = until(lambda: re.search(r"comparison at (\S+)\s*\Z", project.type(command)))[1]
    visitor.driver.get(link)
    assert visitor.read("h1") == "Start a run"


def ask_for_too_many_nodes(visitor: Visitor) -> None:
    fill_in(visitor, {"nodes": "6"})
    visitor.press("Start")
    assert visitor.read("[role=alert] code") == "AGENTS=6"
    visitor.keep("compose-start")
    (complaint,) = visitor.complaints()
    assert "status of 400" in complaint


def change_a_priority(visitor: Visitor) -> None:
    until(lambda: visitor.open("/start") or visitor.read("#nodes-help") == "6 agents respond")
    # Without loss and other alarms, everything on the page follows from the buttons.
    calm = {"network.loss": "0", "workload.cpu.mean": "30"}
    fill_in(visitor, {"metrics.temperature.priority": "critical", "duration": "70 s"} | calm)
    visitor.press("Start")
    visitor.until("#answering", "6 of 6")
    visitor.until("#coverage", "100%")
    visitor.until("#latency .bar:nth-child(2)", "critical temperature")  # after the alarms
    assert "% skipped" in visitor.read("#samples")
    assert start(3) == 409


def raise_an_alarm(visitor: Visitor) -> None:
    visitor.click("[aria-label='Alarm node4']")
    visitor.until("#alarm", "node4: cpu at 95%; all peers knew after")


def kill_a_container(visitor: Visitor, command: str) -> None:
    run(*command.replace("ID", visitor.read("#nodes tr:nth-child(3) .agent")).split())
    visitor.until("#stops", "node2 stopped; all peers knew within")
    visitor.until("#nodes .dead .state", "stopped, 5 of 5 know")
    visitor.keep("compose-live")


def crash_a_node_and_bring_it_back(visitor: Visitor) -> None:
    visitor.click("[aria-label='Crash node1']")
    visitor.until("#stops", "node1 stopped; all peers knew within")
    visitor.click("[aria-label='Bring back node1']")
    visitor.until("#nodes tr:nth-child(2) .state", "running")


def read_the_report(project: Project, visitor: Visitor) -> None:
    second = until(ended)
    assert (second["phase"], second["problem"]) == ("complete", None), second["log"]
    visitor.press("Report")
    until(lambda: "No running, reachable node was declared dead" in visitor.read("body"))
    assert re.search(r"node2 stopped; all peers knew within [\d.]+ s", visitor.read("body"))
    assert visitor.complaints() == []

    faults = yaml.safe_load((project.results / "scenario.yaml").read_text())["faults"]
    done = ["crash node1", "crash node2", "restart node1", "spike node4"]
    assert sorted(f"{fault['kind']} {fault['nodes']}" for fault in faults) == done
    with Store(project.results / "live-alarms.db", readonly=True) as store:
        live, *simulated = [each for each in store.runs() if each.nodes == 6]
        stops = {tuple(store.rows(each.id, "detection")["t"]) for each in (live, *simulated)}
        sample, alive_counts = store.rows(live.id, "sample"), store.rows(live.id, "belief")
    assert (live.mode, live.parameters["faults"]) == ("live", faults)
    assert [len(times) for times in stops] == [2]  # the same two in every run
    assert (sample["live"].max(), sample["live"][-1], sample["coverage"][-1]) == (6, 5, 1)
    assert (alive_counts["low"][-1], alive_counts["high"][-1]) == (5, 5)


def plot(project: Project, command: str) -> None:
    project.type(command.replace("--rm", "--rm -T"))  # no terminal
    assert (project.results / "plots/priorities.png").stat().st_uid == project.results.stat().st_uid


def check_that_agents_gossip_between_runs(project: Project) -> None:
    survivors = {
        container["Config"]["Hostname"]
        for container in project.containers("node")
        if container["State"]["Running"]
    }
    assert run("docker", "exec", min(survivors), "priomon", "healthcheck") == "healthy\n"
    known = ("docker", "exec", min(survivors), "priomon", "nodes", "--json")
    until(
        lambda: (
            {node["name"] for node in json.loads(run(*known))["nodes"] if node["state"] == "alive"}
            == survivors
        )
    )


def kill_the_orchestrator(project: Project) -> None:
    results = project.results
    assert start(4, "duration=10 min") == 202
    until(lambda: state()["coverage"] == 1.0)  # the new run is now the last one in the database
    until(lambda: last_run_has_full_coverage(results / "live-alarms.db"))
    assert state()["node_count"] == 5  # the agents that are left
    (orchestrator,) = project.containers("orchestrator")
    run("docker", "kill", orchestrator["Id"])
    with Store(results / "live-alarms.db") as store:  # the next writer finds what was abandoned
        *earlier, last = (run.status for run in store.runs())
        assert (set(earlier), last) == ({"complete"}, "interrupted")
        assert [run.mode for run in store.runs()].count("live") == 3
        assert store.rows(store.runs()[-1].id, "sample")["coverage"].max() == 1
