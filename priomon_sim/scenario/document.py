"""Loads and validates scenario files.

`load` reports all mistakes at once. The pydantic models in this package check types and ranges.
The sections that pass are then checked for conflicts, so that one mistake does not hide another.
"""

import re
from collections.abc import Iterable, Sequence
from dataclasses import replace
from functools import cache, partial
from pathlib import Path
from typing import Any
from unicodedata import normalize

from pydantic import ValidationError
from pydantic.json_schema import GenerateJsonSchema

from priomon_core.config import CLASS_PATH, FILTERS
from priomon_core.metrics import Priority
from priomon_sim.inputs.copies import INPUTS_FOLDER
from priomon_sim.scenario.bare_words import allow_bare_words, expand_bare_words
from priomon_sim.scenario.classes import find_plugins
from priomon_sim.scenario.consistency import find_conflicts
from priomon_sim.scenario.error_messages import explain_errors, fix_quotes_and_case
from priomon_sim.scenario.errors import Problem, ScenarioError
from priomon_sim.scenario.merging import TAG_KEYS
from priomon_sim.scenario.model import Scenario as Scenario
from priomon_sim.scenario.refusals import find_doubtful_values, find_idle_mistakes
from priomon_sim.scenario.repairs import PLACEHOLDERS, add_models
from priomon_sim.scenario.stored_copies import PLAIN_SCUTTLEBUTT, read_scenario
from priomon_sim.scenario.yaml_source import Source
from priomon_sim.shipped import locate_scenario
from priomon_sim.user_code.copies import offer_copies


class _SchemaWithoutTitles(GenerateJsonSchema):
    def field_title_should_be_set(self, schema: Any) -> bool:
        return False  # a title would only repeat the key, and editors show it over the description


def schema() -> dict[str, Any]:
    """Return the JSON Schema (2020-12) of scenario files, for editors and the documentation."""
    result = Scenario.model_json_schema(schema_generator=_SchemaWithoutTitles)
    for model in result["$defs"].values():
        # A tag such as `kind` selects the model, so it gets the model's description.
        for tag in set(TAG_KEYS) & model.get("properties", {}).keys():
            model["properties"][tag]["description"] = model["description"]
    allow_bare_words(result)
    result["required"].remove("nodes")
    has_nodes_elsewhere = {"anyOf": [{"required": ["groups"]}, {"required": ["sweep"]}]}
    result |= {"if": has_nodes_elsewhere, "else": {"required": ["nodes"]}}
    return {"$schema": "https://json-schema.org/draft/2020-12/schema", **result}


# Generating the schema is slow, and a sweep or a search may report errors for many variants.
_cached_schema = cache(schema)


def load(path: Path, overrides: Sequence[tuple[str, str]] = (), trusted: bool = True) -> Scenario:
    """Load a scenario file, and apply `--set` pairs such as `("gossip.fanout", "3")`.

    Unless the overrides are `trusted`, they cannot name files or classes. Raises `ScenarioError`,
    which lists every problem.
    """
    path = locate_scenario(path)
    source, problems = read_source(path, overrides, trusted)
    return validate_source(source, path.parent, problems)


def read_source(
    path: Path, overrides: Sequence[tuple[str, str]] = (), trusted: bool = True
) -> tuple[Source, list[Problem]]:
    """Parse a scenario file and apply overrides, without validating the settings.

    Also returns the problems of overrides that could not be applied. Raises `ScenarioError` if the
    file is not valid YAML.
    """
    source = read_scenario(path)
    problems: list[Problem] = []
    for name, text in overrides:
        try:
            source.override(name, text, trusted)
        except ScenarioError as error:
            problems += error.problems
    default_name = re.sub(r"[^\w.-]+", "-", normalize("NFC", path.stem)).lstrip("._-")
    source.data.setdefault("name", default_name or "scenario")
    return source, problems


def validate_source(source: Source, folder: Path, problems: Iterable[Problem] = ()) -> Scenario:
    """Validate parsed settings and return the scenario. File paths are relative to `folder`.

    Raises `ScenarioError` with all problems, including the earlier ones in `problems`.
    """
    if (folder / INPUTS_FOLDER).is_dir():
        classes = [name for _, name in find_plugins(source.data) if CLASS_PATH.fullmatch(name)]
        offer_copies(folder / INPUTS_FOLDER, {name.partition(":")[0] for name in classes})

    problems = list(problems)
    data = source.data
    expand_bare_words(data)
    invalid_keys: set[str] = set()
    # Drop invalid top-level keys until the rest is valid, so that it can be checked for conflicts.
    while True:
        try:
            scenario = Scenario.model_validate(data, context={"folder": folder})
            break
        except ValidationError as error:
            if not invalid_keys:  # this error is about the user's complete input
                if fix_quotes_and_case(error, source):
                    continue
                problems += explain_errors(error, source, _cached_schema())
            invalid_keys |= {str(detail["loc"][0]) for detail in error.errors()}
            valid = {key: value for key, value in source.data.items() if key not in invalid_keys}
            data = PLACEHOLDERS | valid

    if "groups" in invalid_keys:
        invalid_keys.add("nodes")  # their number and their names come from the groups
    scenario._set_origin(source, folder)
    for path, message in find_conflicts(scenario, invalid_keys):
        line = add_models([str(path[-1])], source) if path[:-1] == ("workload",) else ""
        problems.append(replace(source.location_of(path).problem(path, message), example=line))
    if source.written is not None:
        problems += find_doubtful_values(source)
        if not problems:
            problems += find_idle_mistakes(
                scenario, source, partial(validate_source, folder=folder)
            )
    if problems:
        raise ScenarioError(problems)
    is_plain = scenario.gossip.strategy == "scuttlebutt" and not scenario.conventions.has_rumours
    if is_plain and has_critical_updates(scenario):  # without them, the two do the same
        source.data["gossip"]["strategy"] = PLAIN_SCUTTLEBUTT
        return validate_source(source, folder)
    return scenario


def has_critical_updates(scenario: Scenario) -> bool:
    """Return whether any node may publish a critical update."""
    return any(
        metric.priority == Priority.CRITICAL
        or (metric.alarm, metric.jump) != (None, None)
        or metric.filter not in FILTERS.built_in  # it may mark a sample as urgent
        for group in ("", *scenario.groups)
        for metric in scenario.enabled_metrics(group)
    )
