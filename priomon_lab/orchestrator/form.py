"""Fills in the form at /start, and turns its fields into settings."""

import shlex
from collections.abc import Mapping
from pathlib import Path
from typing import Any

from priomon_core.metrics import Priority
from priomon_lab.orchestrator.pool import Capacity, Overrides
from priomon_lab.orchestrator.scenarios import find_scenario, list_scenarios
from priomon_sim.scenario.document import Scenario, load
from priomon_sim.scenario.errors import ScenarioError

PREFIX = "set."  # a field's name is this, followed by the path of its setting
DEFAULT_SCENARIO = "live-alarms"


def describe_form(
    folder: Path, capacity: Capacity, name: str, entered: Mapping[str, str]
) -> dict[str, Any]:
    """Return the content of the form for the scenario `name`, or for another if that cannot run."""
    choices = list_scenarios(folder, capacity)
    runnable = {choice["name"]: choice for choice in choices if choice["problem"] is None}
    chosen = next((each for each in (name, DEFAULT_SCENARIO, *runnable) if each in runnable), None)
    content = {
        "choices": sorted(runnable),
        "invalid": [choice for choice in choices if not choice["nodes"]],
        "folder": folder,
        "agents": capacity.agents,
        "chosen": None,
    }
    if chosen is None:
        return content
    path = find_scenario(folder, chosen)
    scenario = load(path, capacity.fit(path))
    values = {PREFIX + setting: text for setting, text in _read_settings(scenario).items()}
    return content | {
        "chosen": runnable[chosen],
        "groups": [*scenario.groups],
        "metrics": scenario.enabled_metrics(),
        "own_priorities": [
            f"{metric} is {own.priority} in the group {name}"
            for name, group in scenario.groups.items()
            for metric, own in group.metrics.items()
            if own.priority
        ],
        "priorities": [priority.name.lower() for priority in Priority],
        "values": {"seed": "", "set": "", **values, **(entered if chosen == name else {})},
    }


def remember_fields(path: Path, fields: Mapping[str, str], capacity: Capacity) -> dict[str, str]:
    """Return the fields that the user changed. The others follow the file and the agents."""
    defaults = _read_settings(load(path, capacity.fit(path)))
    return {
        name: text
        for name, text in fields.items()
        if text != defaults.get(name.removeprefix(PREFIX))
    }


def read_form(path: Path, fields: Mapping[str, str]) -> Overrides:
    """Return the number of nodes, and the settings whose fields differ from the scenario's."""
    scenario = load(path)
    defaults = _read_settings(scenario) | {"nodes": ""}
    overrides = []
    for setting, default in defaults.items():
        text = str(fields.get(PREFIX + setting, "")).strip()
        if text and text != default:
            overrides.append((setting, f"{text}%" if setting == "network.loss" else text))
    return overrides


def describe_error(error: ScenarioError) -> str:
    """Describe the mistakes in a form's settings, without a file's lines or a command's options."""
    lines = []
    for problem in error.problems:
        lines.append(f"{problem.path}: {problem.message}" if problem.path else str(problem))
        examples = (each for each in problem.example.splitlines() if each.startswith("--set "))
        lines += [f"Try `{shlex.split(example)[1]}`." for example in examples]
    return "\n".join(lines)


def _read_settings(scenario: Scenario) -> dict[str, str]:
    """Return the text of each field, by the path of its setting."""
    written, loss = scenario.dump(), scenario.network.loss
    settings = {
        "nodes": str(scenario.nodes),
        "gossip.period": written["gossip"]["period"],
        "network.loss": f"{loss.share * 100:g}" if loss.kind == "bernoulli" else "",
        "duration": written["duration"],
    }
    for name, group in scenario.groups.items():
        settings[f"groups.{name}.count"] = str(group.count)
    for metric in scenario.enabled_metrics():
        settings[f"metrics.{metric.name}.priority"] = metric.priority.name.lower()
        settings[f"metrics.{metric.name}.bound"] = f"{metric.bound:g}"
    return settings
