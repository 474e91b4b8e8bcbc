"""Refuses valid settings with which a run would answer another question than the user asks.

These are numbers whose unit is in doubt, and settings that have no effect. Only what a user gives
is checked, and not the variants that PrioMon derives from it. An idle setting is accepted if it has
an effect in the scenario as it was before `--set`, or at some point of its sweep.
"""

import re
from collections.abc import Callable, Iterator
from contextlib import suppress
from copy import deepcopy
from itertools import islice
from typing import Any

from priomon_core.errors import PriomonError
from priomon_core.helpers.formatting import did_you_mean
from priomon_results.settings import read_setting
from priomon_sim.planning.plan import find_idle_settings
from priomon_sim.scenario.error_messages import list_groups
from priomon_sim.scenario.errors import Problem
from priomon_sim.scenario.examples import walk_paths
from priomon_sim.scenario.model import Scenario
from priomon_sim.scenario.stored_copies import apply_swept_value
from priomon_sim.scenario.yaml_source import (
    Location,
    Source,
    YamlPath,
    parse_scalar,
    to_dotted,
    to_path,
)

type Validate = Callable[[Source], Scenario]

MAX_SEARCHED_POINTS = 100_000
# The conditions of a link, by their paths without indexes, also among the values of a sweep.
LINK = (
    r"(sweep\.((grid|zip|list|either|baseline|random|latin|over)\.)+)?"
    r"(network(\.links)?|topology(\.remote)?|groups\.[^.]+|faults\.conditions)"
)
LATENCY = re.compile(
    rf"{LINK}\.(hop_)?latency(\.(value|low|high|mean|deviation|minimum|median))?"
    r"(\.(from|to|values))?"
)
LOSS = re.compile(rf"(?!sweep\.(grid|zip)){LINK}\.loss(\.share)?")  # a list shows its unit


def find_doubtful_values(source: Source) -> Iterator[Problem]:
    """Yield the numbers that probably lack a unit, and the new groups that are probably typos."""
    assert source.written is not None
    groups = list_groups(source)
    kept = [name for name in list_groups(Source(source.written)) if name in groups]
    for path in walk_paths(source.data):
        value = source.value_at(path)
        if isinstance(value, str):
            value = parse_scalar(value)
        message = _explain_new_group(path, groups if path[0] == "sweep" else kept)
        if type(value) in (int, float) and value >= 1:
            name = re.sub(r"\.\d+(?=\.|$)", "", to_dotted(".".join(map(str, path))))
            if LATENCY.fullmatch(name):
                message = f"found {value:g} without a unit; write {value:g} ms or {value:g} s"
            elif type(value) is int and value == 1 and LOSS.fullmatch(name):
                message = "found 1 without a unit; write 1% or 100%"
        if message and not (source.is_accepted and _is_as_written(source, path)):
            yield source.location_of(path).problem(path, message)


def _explain_new_group(path: YamlPath, groups: list[str]) -> str | None:
    """Return a message if an override or a sweep adds a group that is named like another one."""
    match path[0], path[1:], str(path[-1]).split("."):
        case ("groups", [str(name)], _) | ("sweep", _, ["groups", name, *_]):
            if name not in groups and (hint := did_you_mean(name, groups)):
                return f"the scenario has no group {name!r}; {hint} To add it, list it under groups"
    return None


def find_idle_mistakes(scenario: Scenario, source: Source, validate: Validate) -> Iterator[Problem]:
    """Yield the settings that have no effect, unless only an override or a sweep makes it so."""
    assert source.written is not None
    if source.is_accepted and source.data == source.written:
        return
    idle = {each.setting: each for each in find_idle_settings(scenario)}
    unchanged = {setting for setting in idle if _is_as_written(source, to_path(setting))}
    suspects = idle.keys() - unchanged if source.is_accepted else {*idle}
    for settings, excusable in ((source.written, unchanged), (source.data, {*idle})):
        if suspects & excusable:
            for other in _list_variants(settings, validate):
                suspects -= excusable - {each.setting for each in find_idle_settings(other)}
                if not suspects & excusable:
                    break
    for setting in suspects:
        path = to_path(setting)
        message = f"{idle[setting].reason}; change or remove it"
        yield source.location_of(path, key=True).problem(path, message)


def _list_variants(settings: dict[str, Any], validate: Validate) -> Iterator[Scenario]:
    """Yield the scenario with these settings, and enough points of its sweep to have each value."""
    nowhere = Location("sweep")

    def build(values: dict[str, Any]) -> Scenario:
        source = Source(deepcopy(settings), {}, {(): nowhere})
        for path, value in values.items():
            apply_swept_value(source, path, value, nowhere, nowhere)
        return validate(source)

    with suppress(PriomonError):
        yield (scenario := build({}))
        seen: set[str] = set()
        for point in islice(scenario.sweep.points(), MAX_SEARCHED_POINTS) if scenario.sweep else ():
            if new := {*map(repr, point.items())} - seen:
                seen |= new
                with suppress(PriomonError):
                    yield build(point)


def _is_as_written(source: Source, path: YamlPath) -> bool:
    """Return whether no override has changed a setting."""
    return bool(read_setting(source.written, *path) == read_setting(source.data, *path))
