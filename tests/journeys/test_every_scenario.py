"""Every scenario runs with every command that takes one, or is refused with usable advice."""

import re
import shlex
from unittest.mock import Mock

import click
import pytest
from click.testing import CliRunner

import priomon_sim as sim
from priomon.command import main
from priomon_lab.orchestrator import local_agents
from tests.journeys.reader import ANY_VERDICT, read_report
from tests.journeys.small_scenarios import SHIPPED

pytestmark = [pytest.mark.journeys, pytest.mark.usefixtures("empty_pictures")]

SCENARIOS = ["minimal.yaml", *sorted(file.name for file in SHIPPED.glob("*.yaml"))]
KERNEL = "lab cluster --network kernel"
AGENTS_REQUESTED = "the agents would start now"
OPTIONS = {
    "sim saving": "--on serial",
    "sim sweep": "--on serial",
    "sim tournament": "--on serial",
    "sim tune": "--on serial --trials 2 --seeds 1..1 --goal 'messages_per_node <= 1000 /s'",
    "sim why": "{nodes[1]} --by {nodes[0]}",
}
# What each command prints when it has done its job.
ANSWERS = {
    "sim check": r"ok: [\d,]+ messages",
    "sim incidents": r"seed \d+: [\d,]+ messages?, .* Shared state",
    "sim play": r"results/\S+/play\.html",
    "sim run": r"nodes gossiped for .* Traffic [\d.]+ \w?B/s .* report: ",
    "sim saving": r"(The saving vs\. JSON is|saturated line|never arrive).* report: ",
    "sim sweep": r"runs: [1-9]\d* completed .*report: ",
    "sim tournament": r"(wins|winner).* runs: [1-9]\d* completed .*report: ",
    "sim tune": r"chosen: .* wrote \S+-tuned\.yaml",
    "sim validate": r"ok: \d+ nodes",
    "sim why": r"(node|[a-z]+-)\d+ .* protocol: ",
    "lab cluster": r"traffic .* (checkers, seed \d+: ok|sockets, seed).* report: ",
    "lab orchestrate": AGENTS_REQUESTED,
    "lab sweep": AGENTS_REQUESTED,
    KERNEL: AGENTS_REQUESTED,
}
# The refusals that are justified and tell the user what to do, by the commands that may give them.
REFUSALS = {
    "sim (check|incidents|play|saving|why)": [
        "needs nodes that have replicas; use the subcommand run"
    ],
    "sim incidents": ["alerts need failure detection, .*; add --set detection.detector=swim"],
    "sim saving": [
        "is the baseline for savings; choose another strategy",
        "a data budget limits the traffic by itself; .* remove",
    ],
    "(sim|lab) (sweep|tournament)": ["found nothing to vary, expected a sweep such as"],
    "sim tournament": ["at least two strategies; list them in the sweep"],
    "sim why": ["detection is off; set detection.detector", "is down at .*; choose another node"],
    "lab .*": [
        "start: found known, .*; set it to cold",
        "found demon, which agents do not support; expected another",
        "cannot emulate routers; remove this setting",
        "an ArrayProtocol.*; (write it as a Protocol|simulate it with)",
    ],
    "lab (cluster|orchestrate|sweep)": ["use `cluster --network kernel`"],
    "lab orchestrate": ["run it on real sockets with `python -m priomon_lab cluster`"],
    KERNEL: ["run a Protocol without this option", "is not a tree; use kind: sites"],
}


def find_scenario_commands(command, words=()):
    """Yield the commands that have an argument for a scenario, or the option to change one."""
    if isinstance(command, click.Group):
        context = click.Context(command)
        for name in command.list_commands(context):
            yield from find_scenario_commands(command.get_command(context, name), (*words, name))
    elif any({"scenario", "--set"} & set(parameter.opts) for parameter in command.params):
        yield " ".join(words)


async def listen_and_stop(app, host, port, stop, on_listening, certificate):
    on_listening(f"{host}:{port}")


@pytest.fixture(params=[*find_scenario_commands(main), KERNEL])
def command(request, monkeypatch):
    """Return a command. Only `lab cluster` starts agents; the tutorials do that for the others."""
    if ANSWERS[request.param] == AGENTS_REQUESTED:
        for name in ("start_agents", "start_kernel_agents"):
            monkeypatch.setattr(
                local_agents, name, Mock(side_effect=local_agents.StartError(AGENTS_REQUESTED))
            )
        monkeypatch.setattr("priomon_lab.cli.cluster.isolate_process", Mock())
        stopped = Mock(side_effect=local_agents.StartError(AGENTS_REQUESTED))
        monkeypatch.setattr("priomon_lab.sweep.run.run_sweep", stopped)
        monkeypatch.setattr("priomon_lab.cli.orchestrate.serve", listen_and_stop)
    monkeypatch.setattr("priomon_lab.orchestrator.validation.RANGE_SEEDS", 3)
    monkeypatch.setattr("priomon_lab.orchestrator.validation.MAX_EXTRA_SEEDS", 0)
    monkeypatch.setattr("priomon_lab.sockets.validation.RANGE_SEEDS", 3)
    return request.param


def invoke(command, path, nodes):
    """Run a command in this process, and return its exit code and its output in one line."""
    line = f"{command} {path} {OPTIONS.get(command, '').format(nodes=nodes)}"
    result = CliRunner().invoke(main, shlex.split(line), catch_exceptions=False)
    if command == "sim run":  # its summary fits a small terminal
        lines = result.stdout.splitlines()
        limit = 48 if "\nGroup " in result.stdout else 30  # groups add a second screen
        before_notes = result.stdout.partition("\nnote: ")[0].splitlines()
        assert len(before_notes) <= limit and all(len(each) <= 80 for each in lines), result.stdout
    return result.exit_code, " ".join(result.output.split())


def is_justified_refusal(command, output):
    return any(
        re.fullmatch(commands, command) and re.search("|".join(reasons), output)
        for commands, reasons in REFUSALS.items()
    )


@pytest.mark.parametrize("scenario", SCENARIOS)
def test_scenario_runs_or_is_refused_with_advice(clone, command, scenario):
    path = f"scenarios/{scenario}"
    exit_code, output = invoke(command, path, sim.load(path).node_names())
    if exit_code and is_justified_refusal(command, output):
        assert not list(clone.rglob("*.db")), "the refusal came only after the work"
        return
    assert re.search(ANSWERS[command], output), output
    assert exit_code in (ANY_VERDICT if command.startswith("lab") else [0]), output
    if "report: " in output:
        read_report(output)


def test_shipped_scenario_is_found_from_any_folder_and_names_its_download(empty_folder, command):
    exit_code, output = invoke(command, "scenarios/traces/nezha.yaml", ["node000", "node001"])
    assert exit_code != 0
    assert re.search(r"workload\.path: .* there is none at '.*/nezha\S+csv", output), output
