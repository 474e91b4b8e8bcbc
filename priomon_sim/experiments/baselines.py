"""Decides whether a scenario can be the baseline of another, and finds a stored run of it."""

import re
from collections.abc import Mapping
from itertools import chain
from operator import attrgetter
from typing import Any

from priomon_core.errors import SettingError
from priomon_results.measure.summary import Summary
from priomon_results.settings import flatten_settings
from priomon_results.store import Store
from priomon_results.stored_settings import predates_merging
from priomon_sim.host.provenance import code_version
from priomon_sim.scenario.document import Scenario
from priomon_sim.scenario.groups import PROTOCOL_KEYS
from priomon_sim.scenario.units import Values
from priomon_sim.scenario.workload import Workload

FILTER_PATH = re.compile(r"(metrics\.([^.]+)\.)?(filter|filter_parameters)(\..+)?")
# A scenario and its baseline must have the same values for these settings, except for the
# `PROTOCOL_KEYS` of groups.
BASELINE_SETTINGS = (
    "nodes",
    "groups",
    "duration",
    "topology",
    "network",
    "workload",
    "sample_every",
    "faults",
    "seed",
    "fault_seed",
    "workload_seed",
)


def check_baseline(scenario: Scenario, baseline: Scenario) -> None:
    """Raise `SettingError` unless both scenarios run the same workload on the same network."""
    for name in BASELINE_SETTINGS:
        if name == "groups" and _describe_machines(scenario) == _describe_machines(baseline):
            continue
        if name == "workload" and _pin_speed(scenario) == _pin_speed(baseline):
            continue
        if name == "fault_seed" and not scenario.faults:
            continue
        read = attrgetter(f"effective_{name}" if name.endswith("_seed") else name)
        if read(scenario) != read(baseline):
            raise SettingError(
                f"--baseline {baseline.name}: its {name} differs from that of {scenario.name}; "
                "a comparison needs the same nodes, duration, topology, network, workload, "
                "sampling and faults in both"
            )


def select_shared_values(values: Values, groups: Mapping[str, Any]) -> Values:
    """Return the values of a sweep's point that its baseline needs too.

    `groups` is that section as the scenario has it. If the point replaces whole groups, its
    baseline keeps their settings of the protocol from there.
    """

    def restore_protocol(name: str, group: Any) -> Any:
        if not isinstance(group, Mapping):  # validating the point reports it
            return group
        own = {key: each for key, each in groups.get(name, {}).items() if key in PROTOCOL_KEYS}
        return {key: each for key, each in group.items() if key not in PROTOCOL_KEYS} | own

    shared = {}
    for path, value in values.items():
        match path.split("."):
            case ["groups"] if isinstance(value, Mapping):
                shared[path] = {name: restore_protocol(name, each) for name, each in value.items()}
            case ["groups", name]:
                shared[path] = restore_protocol(name, value)
            case ["groups", _, key, *_] if key in PROTOCOL_KEYS:
                pass
            case [section, *_] if section in BASELINE_SETTINGS:
                shared[path] = value
    return shared


def select_unfiltered_values(values: Values, settings: Mapping[str, Any]) -> Values:
    """Return a point's values, and those that remove every filter from it and from `settings`."""
    values = {path: value for path, value in values.items() if not FILTER_PATH.fullmatch(path)} | {
        "filter": "none"
    }
    for path, _ in chain(flatten_settings(settings), flatten_settings(values)):
        if match := FILTER_PATH.fullmatch(path):
            owner, key = match[1] or "", match[3]
            metrics = values.get("metrics") if predates_merging(settings) else None
            if not (owner and isinstance(metrics, Mapping) and match[2] not in metrics):
                values = values | {owner + key: "none" if key == "filter" else {}}
    return values


def _describe_machines(scenario: Scenario) -> dict[str, object]:
    """Return the groups without their settings of the protocol."""
    return {name: each.model_dump(exclude=PROTOCOL_KEYS) for name, each in scenario.groups.items()}


def _pin_speed(scenario: Scenario) -> Workload:
    """Return the scenario's workload, with its speed written out."""
    workload = scenario.simulated_workload
    implied = scenario.gossip.period if workload.kind == "trace" else scenario.sample_interval
    return workload.model_copy(update={"every": implied}) if workload.every is None else workload


def find_stored_run(scenario: Scenario, store: Store) -> tuple[int, Summary] | None:
    """Return the ID and summary of a complete simulation of the same scenario, seed and code.

    A run of the user's code is never returned, because it may have read values that have changed.
    """
    if scenario.has_user_code:
        return None
    wanted = ("sim", scenario.hash, scenario.seed, code_version(), "complete")
    for run in reversed(store.runs()):
        if (run.mode, run.scenario_hash, run.seed, run.code_version, run.status) == wanted:
            return run.id, dict(run.summary)
    return None
