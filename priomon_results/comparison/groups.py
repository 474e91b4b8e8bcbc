"""Chooses the two groups of runs that are compared, and labels them.

A group is a set of complete runs that differ only in their seed. Group A is the simulated group
when live runs are compared with simulated ones, and otherwise the older group.
"""

from collections.abc import Mapping, Sequence
from itertools import combinations
from typing import Any

from priomon_core.errors import PriomonError
from priomon_results.comparison.changes import differing_paths, find_fixed_seeds, is_same_scenario
from priomon_results.comparison.tolerances import (
    INDEPENDENT_NETWORKS,
)
from priomon_results.comparison.trade import Trade, weigh_change
from priomon_results.measure.catalog import spreads_metrics
from priomon_results.schema import Run
from priomon_results.settings import flatten_settings
from priomon_results.slowdown import add_slowdown

Group = list[Run]
# Durations may differ by this fraction, because a live run ends slightly late.
DURATION_TOLERANCE = 0.02
# Scenarios that differ in more settings than this are labelled by their hashes.
MAX_SETTINGS_IN_LABEL = 2
# Settings that are shown in their own columns, so labels do not repeat them.
RUN_COLUMN_SETTINGS = ("name", "description", "seed", "nodes", "gossip.strategy")
MODE_LABELS = {"sim": "simulated", "live": "live"}
_COMPARABLE_HINT = "only runs with the same size and duration can be compared"


class CompareError(PriomonError):
    """The runs do not form two groups that can be compared.

    If two groups are too different for a verdict, `trade` still has the effect of their changes.
    """

    def __init__(self, message: str, trade: Trade | None = None) -> None:
        super().__init__(message)
        self.trade = trade


def select_groups(runs: Sequence[Run], where: str) -> tuple[Group, Group]:
    """Choose groups A and B from the runs of one store. `where` names the store in errors.

    Prefer the simulated and live runs of one scenario, and fall back to the two most recent groups.
    Raises `CompareError` if there are fewer than two groups.
    """
    groups = _group_runs(runs, where)
    if len(groups) == 1:
        raise CompareError(
            f"{where}: there is only one group of complete runs ({_describe_group(groups[0])}); "
            "add live runs, run another scenario or code version, or name a second store"
        )
    twins = [pair for pair in combinations(groups, 2) if are_twins(*pair)]
    if not twins:
        return groups[-2], groups[-1]
    # A live run's own simulations have its hash. The last pair has the newest runs.
    exact = [(a, b) for a, b in twins if a[0].scenario_hash == b[0].scenario_hash]
    a, b = (exact or twins)[-1]
    simulated, live = (b, a) if a[0].mode == "live" else (a, b)
    by_seed = {run.seed: run for run in simulated}
    if len(by_seed) > 1 and len({run.seed for run in live}) == 1:
        return [*by_seed.values()], live[-1:]  # a repeated single run replaces the earlier one
    return simulated, live


def group_chosen_runs(runs: Sequence[Run], where: str) -> tuple[Group, Group]:
    """Split the runs that the user chose into groups A and B.

    Raises `CompareError` if a run is incomplete, or if the runs do not form exactly two groups.
    """
    for run in runs:
        if run.status != "complete":
            raise CompareError(
                f"{where}: run {run.id} is {run.status}; only complete runs can be compared"
            )
    groups = _group_runs(runs, where)
    if len(groups) > 2:
        listed = "; ".join(map(_describe_group, groups))
        raise CompareError(
            f"{where}: the chosen runs form {len(groups)} groups ({listed}); "
            "choose runs from exactly two groups"
        )
    return select_groups(runs, where)


def latest_group(runs: Sequence[Run], where: str) -> Group:
    """Return the newest complete run and the runs that differ from it only in their seed.

    Raises `CompareError` if no run is complete.
    """
    return _group_runs(runs, where)[-1]


def check_comparable(a: Group, b: Group) -> None:
    """Raise `CompareError` unless all runs have the same number of nodes and duration."""
    nodes_a = {run.nodes for run in a}
    nodes_b = {run.nodes for run in b}
    if len(nodes_a | nodes_b) > 1:
        raise CompareError(
            f"the groups differ in their number of nodes: {_format_values(nodes_a)} and "
            f"{_format_values(nodes_b)}; {_COMPARABLE_HINT}",
            find_trade(a, b),
        )
    if are_twins(a, b) and not spreads_metrics(a[0].summary):
        return  # a user's protocol may stop each run at another time
    seconds_a = {run.virtual_seconds or 0.0 for run in a}
    seconds_b = {run.virtual_seconds or 0.0 for run in b}
    if min(seconds_a | seconds_b) < (1 - DURATION_TOLERANCE) * max(seconds_a | seconds_b):
        raise CompareError(
            f"the groups differ in their duration: {_format_values(seconds_a)} s and "
            f"{_format_values(seconds_b)} s; {_COMPARABLE_HINT}",
            find_trade(a, b),
        )


def label_groups(a: Group, b: Group, stores: tuple[str, str]) -> tuple[str, str]:
    """Return a short label for each group, made of the properties in which the groups differ.

    If the groups do not differ, return the names of their `stores`.
    """
    pairs = [
        (value_a, value_b)
        for value_a, value_b in zip(
            _identifying_properties(a[0]), _identifying_properties(b[0]), strict=True
        )
        if value_a != value_b
    ]
    if a[0].scenario == b[0].scenario and not is_same_scenario(a[0], b[0]):
        pairs.append(_label_settings(a[0], b[0]))
    first, second = zip(*(pairs or [stores]), strict=True)
    return ", ".join(filter(None, first)), ", ".join(filter(None, second))


def find_trade(a: Group, b: Group) -> Trade | None:
    """Return the effect of what differs between two groups, unless that is only their mode."""
    if is_same_scenario(a[0], b[0]) and a[0].code_version == b[0].code_version:
        return None
    trade = weigh_change(a, b)
    return trade if trade.changes else None


def _group_runs(runs: Sequence[Run], where: str) -> list[Group]:
    """Group the complete runs by scenario, mode and code version. The newest group is last.

    Of several runs with one seed, only the latest counts.
    """
    groups: dict[tuple[str, str, str, str], Group] = {}
    for run in sorted(runs, key=lambda run: run.id):
        if run.status == "complete":
            key = (run.scenario, run.scenario_hash, _mode_label(run), run.code_version)
            groups[key] = [*(each for each in groups.get(key, ()) if each.seed != run.seed), run]
    if not groups:
        raise CompareError(f"{where}: the store has no complete run; let a run finish first")
    return sorted(groups.values(), key=lambda group: group[-1].id)


def are_twins(a: Group, b: Group) -> bool:
    """Return whether two groups are the live and the simulated runs of one scenario."""
    return a[0].mode != b[0].mode and is_same_scenario(a[0], b[0])


def _identifying_properties(run: Run) -> tuple[str, ...]:
    """Return the run's scenario, strategy, mode and code version, for use in labels."""
    return run.scenario, run.strategy, _mode_label(run), run.code_version


def _mode_label(run: Run) -> str:
    network = INDEPENDENT_NETWORKS.get(run.summary.get("network", ""))
    return add_slowdown(MODE_LABELS[run.mode] + (f" ({network})" if network else ""), run.summary)


def _label_settings(a: Run, b: Run) -> tuple[str, str]:
    """Label two variants of a scenario by their differing settings, or by hash if many differ."""
    settings_a = dict(flatten_settings(a.parameters))
    settings_b = dict(flatten_settings(b.parameters))
    strategies_differ = a.strategy != b.strategy  # then the labels name the strategy already
    ignored = RUN_COLUMN_SETTINGS if strategies_differ else ("seed",)
    paths = differing_paths([settings_a, settings_b], [*ignored, *find_fixed_seeds(a, b)])
    if not paths and strategies_differ:
        return "", ""
    if not 1 <= len(paths) <= MAX_SETTINGS_IN_LABEL:
        return f"{a.scenario} {a.scenario_hash[:6]}", f"{b.scenario} {b.scenario_hash[:6]}"
    return _format_settings(settings_a, paths), _format_settings(settings_b, paths)


def differing_settings(runs: Sequence[Run]) -> list[str]:
    """Label each run with the settings that differ between the runs, in the syntax of `--set`.

    If many settings differ, the label is the scenario's hash. `RUN_COLUMN_SETTINGS` are omitted.
    """
    all_settings = [dict(flatten_settings(run.parameters)) for run in runs]
    paths = differing_paths(all_settings, RUN_COLUMN_SETTINGS)
    if len(paths) > MAX_SETTINGS_IN_LABEL:
        return [run.scenario_hash[:6] for run in runs]
    return [_format_settings(settings, paths) for settings in all_settings]


def _format_settings(settings: Mapping[str, Any], paths: Sequence[str]) -> str:
    return ", ".join(f"{path}={settings.get(path)}" for path in paths)


def _describe_group(group: Group) -> str:
    noun = "run" if len(group) == 1 else "runs"
    ids = _format_values({run.id for run in group})
    return f"{', '.join(_identifying_properties(group[0]))}: {noun} {ids}"


def _format_values(values: set[int] | set[float]) -> str:
    return ", ".join(f"{value:,.12g}" for value in sorted(values))
