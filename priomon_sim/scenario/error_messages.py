"""Converts pydantic's validation errors into readable problems with source locations."""

import re
from collections.abc import Collection, Iterator, Mapping
from dataclasses import replace
from typing import Any

from pydantic import ValidationError
from pydantic_core import ErrorDetails

from priomon_core.helpers.formatting import join_words
from priomon_sim.scenario.errors import Problem, ScenarioError, describe_value, unknown_name_message
from priomon_sim.scenario.examples import correct_kind
from priomon_sim.scenario.gossip import BUILT_IN_METRICS, MetricSettings
from priomon_sim.scenario.group_examples import name_groups
from priomon_sim.scenario.groups import REFUSED_KEYS, SHARED_METRIC_KEY
from priomon_sim.scenario.merging import TAG_KEYS
from priomon_sim.scenario.repairs import (
    complete_metric,
    find_errors,
    find_intended_key,
    read_with_key,
    repair_key,
    repair_value,
    reshape,
    to_option,
)
from priomon_sim.scenario.yaml_source import Source, YamlPath, format_path, parse_scalar

type Schema = Mapping[str, Any]
MAX_CORRECTIONS = 4  # in a row, to find the mistakes behind one error

# The text after "expected", by pydantic's error type.
EXPECTED = {
    "int_type": "a whole number",
    "float_type": "a number",
    "finite_number": "a finite number",
    "string_type": "text",
    "string_too_short": "non-empty text",
    "string_pattern_mismatch": "letters, digits, '.', '_' or '-', starting with a letter or digit",
    "bool_type": "true or false",
    "dict_type": "a mapping (key: value)",
    "model_type": "a mapping (key: value)",
    "model_attributes_type": "a mapping (key: value)",
    "tuple_type": "a list",
    "too_short": "at least one entry",
    "greater_than": "more than {gt:g}",
    "greater_than_equal": "at least {ge:g}",
    "less_than_equal": "at most {le}",
    "literal_error": "{expected}",
}


def explain_errors(error: ValidationError, source: Source, schema: Schema) -> list[Problem]:
    """Return a problem for each validation error, and for each mistake that those errors hide.

    `schema` is the JSON Schema of the model.
    """
    details = error.errors(include_url=False)
    return [problem for each in details for problem in _list_problems(each, source, schema)]


def _list_problems(
    detail: ErrorDetails, source: Source, schema: Schema, depth: int = 0
) -> Iterator[Problem]:
    """Yield the problem of one error, and those that would appear once the user has fixed it.

    pydantic does not look into the value of an unknown key, or into a section of an unknown kind or
    the wrong shape. A copy of the settings is therefore corrected, and validated again.
    """
    path = error_path(detail, source.data)
    location = source.location_of(path, key=detail["type"] == "extra_forbidden")
    message, line = _explain_error(detail, path, source, schema)
    line = name_groups(line, list_groups(source))
    if location.file.startswith("--set "):
        line = "\n".join(map(to_option, line.splitlines()))
    yield replace(location.problem(path, message), example=line)

    if depth == MAX_CORRECTIONS:
        return
    try:
        target, corrected = _correct(detail, path, source, schema)
    except LookupError, TypeError, ScenarioError:  # there is no likely correction
        return
    for hidden in find_errors(corrected.data):
        if hidden["type"] == "missing" and target != path:
            continue  # the line for a wrong key or kind has the required keys
        if error_path(hidden, corrected.data)[: len(target)] == target:
            yield from _list_problems(hidden, corrected, schema, depth + 1)


def _correct(
    detail: ErrorDetails, path: YamlPath, source: Source, schema: Schema
) -> tuple[YamlPath, Source]:
    """Return the setting that the user probably meant, and a copy of `source` that has it.

    Raises `LookupError` if there is no likely one.
    """
    if detail["type"].startswith("union_tag"):
        section = path[:-1]
        value = correct_kind(path, source.value_at(section))
        return section, source.with_value(section, value, section)
    if detail["type"] == "extra_forbidden":
        target, _ = repair_key(path, source, _properties_at(schema, source.data, path[:-1]))
        if target:
            return target, source.with_value(target, read_with_key(path, source), path)
    elif reshaped := reshape(path, source.value_at(path)):
        return path, source.with_value(path, reshaped, path)
    raise LookupError(path)


def _explain_error(
    detail: ErrorDetails, path: YamlPath, source: Source, schema: Schema
) -> tuple[str, str]:
    """Return the message for a validation error, and a line that works."""
    if detail["type"] == "extra_forbidden":
        if path[:-2] == ("groups",) and path[-1] in REFUSED_KEYS:
            return REFUSED_KEYS[str(path[-1])], ""
        match path:
            case ("groups", _, "metrics", _, key) if key in MetricSettings.model_fields:
                return SHARED_METRIC_KEY, ""
        return _explain_unknown_key(path, source, _properties_at(schema, source.data, path[:-1]))
    message = _format_error(detail, path, source, schema)
    is_custom_metric = detail["type"] == "missing" and path[0] == "metrics"
    if is_custom_metric and (name := find_intended_key(str(path[1]), BUILT_IN_METRICS)):
        _, line = repair_key(path[:2], source, BUILT_IN_METRICS)
        return f"missing for a custom metric; did you mean the metric {name!r}?", line
    if is_custom_metric:
        return message, complete_metric(path[:2], source)
    return message, repair_value(path, source)


def fix_quotes_and_case(error: ValidationError, source: Source) -> bool:
    """Unquote numbers and correct the letter case of keywords. Return whether anything changed.

    The models are strict, but `'2'` for 2 and `Crash` for crash are unambiguous.
    """
    changed = False
    for detail in error.errors(include_url=False):
        path = error_path(detail, source.data)
        try:
            value = source.value_at(path)
        except LookupError, TypeError:  # the value is missing, or is inside a shorthand
            continue
        if not isinstance(value, str):
            continue
        if detail["type"] in ("int_type", "float_type", "bool_type"):
            fixed = parse_scalar(value.strip().lower())
        else:
            context = detail.get("ctx", {})
            expected = str(context.get("expected_tags") or context.get("expected") or "")
            keywords = re.findall("'([^']*)'", expected)
            fixed = next((word for word in keywords if word.lower() == value.lower()), None)
        if fixed is not None and fixed != value:
            source.value_at(path[:-1])[path[-1]] = fixed
            changed = True
    return changed


def error_path(detail: ErrorDetails, data: Any) -> YamlPath:
    """Convert pydantic's location of an error to a path in `data`.

    pydantic inserts the tag of each union, such as "crash", which is not a key in the file.
    """
    path: list[str | int] = []
    skipped_tag = False
    for step in detail["loc"]:
        if step == "[key]":  # the error is about the key that was just added to the path
            break
        if isinstance(data, dict):
            # Skip only one tag per mapping, because a metric can have the same name as the tag.
            if not skipped_tag and step in (data.get(tag) for tag in TAG_KEYS):
                skipped_tag = True
                continue
            path.append(step)
            data = data.get(step)
        elif isinstance(data, list) and isinstance(step, int):
            path.append(step)
            data = data[step]
        else:  # the rest is inside an expanded shorthand, which has no locations
            break
        skipped_tag = False
    if detail["type"].startswith("union_tag"):
        path.append(detail["ctx"]["discriminator"].strip("'"))
    return tuple(path)


def _format_error(detail: ErrorDetails, path: YamlPath, source: Source, schema: Schema) -> str:
    error_type = detail["type"]
    context = detail.get("ctx", {})
    if error_type == "value_error":
        return str(context["error"])
    if error_type == "missing":
        field = _properties_at(schema, source.data, path[:-1]).get(str(path[-1]), {})
        first_sentence = field.get("description", "a value").partition(". ")[0]
        return f"missing; expected {first_sentence[0].lower()}{first_sentence[1:]}"
    if error_type.startswith("union_tag"):
        models, _ = _models_at(schema, source.data, path[:-1])
        tags = sorted(model["properties"][path[-1]]["const"] for model in models)
        if error_type == "union_tag_not_found":
            return f"missing; expected {join_words(tags)}"
        return unknown_name_message(str(path[-1]), str(context["tag"]), tags)
    expected = detail["msg"].removeprefix("Input should be ")
    if error_type in EXPECTED:
        expected = EXPECTED[error_type].format(**context)
    if error_type in ("int_type", "bool_type"):
        field = _properties_at(schema, source.data, path[:-1]).get(str(path[-1]), {})
        expected += f" of {field['x-unit']}" if "x-unit" in field else ""
        if error_type == "bool_type":
            words = [option["const"] for option in field.get("anyOf", ()) if "const" in option]
            expected = join_words(["true", "false", *words])
    return f"found {describe_value(detail['input'])}, expected {expected}"


def _explain_unknown_key(path: YamlPath, source: Source, known: Collection[str]) -> tuple[str, str]:
    """Return the message for a key that is misspelled or misplaced, and a line that works."""
    target, line = repair_key(path, source, known)
    if not target:
        advice = f"expected {join_words(sorted(known)) or 'none here'}"
        advice += "" if line else "; otherwise remove it"
        return f"unknown key {describe_value(path[-1])}; {advice}", line
    name = target[-1] if target[:-1] == path[:-1] else format_path(target)
    if target == path[-1:]:
        return "this key belongs at the top level", line
    if name == path[-1]:
        return "keys can be joined by dots only in --set and inside a sweep's grid", line
    return f"unknown key {describe_value(path[-1])}; did you mean {name!r}?", line


def _models_at(schema: Schema, data: Any, path: YamlPath) -> tuple[list[Schema], Any]:
    """Return the object schemas that are allowed at `path`, and the value in `data` at `path`.

    If the value is a list, the schemas are those of its items.
    """
    models = _object_schemas(schema, schema)
    for step in path:
        if isinstance(step, str):
            model = _select_by_tag(models, data)
            field = model.get("properties", {}).get(step) or model.get("additionalProperties")
            models = _object_schemas(field or {}, schema)
        data = data[step]
    return models, data


def _properties_at(schema: Schema, data: Any, path: YamlPath) -> dict[str, Any]:
    """Return the schema of each key that the mapping at `path` can have."""
    models, value = _models_at(schema, data, path)
    return dict(_select_by_tag(models, value).get("properties", {}))


def _select_by_tag(models: list[Schema], data: Mapping[str, Any]) -> Schema:
    """Return the first schema whose tag, such as `kind`, matches `data`, or else an empty one."""
    for model in models:
        properties = model.get("properties", {})
        if all(data.get(key) == properties[key]["const"] for key in TAG_KEYS if key in properties):
            return model
    return {}


def _object_schemas(schema: Schema, root: Schema) -> list[Schema]:
    """Return the object schemas that `schema` allows, following references, unions and arrays."""
    if isinstance(schema, bool):  # any value, as for a user's parameter
        return []
    if "$ref" in schema:
        return _object_schemas(root["$defs"][schema["$ref"].rpartition("/")[2]], root)
    if options := schema.get("anyOf") or schema.get("oneOf"):
        return [model for option in options for model in _object_schemas(option, root)]
    if schema.get("type") == "array":
        return _object_schemas(schema["items"], root)
    return [schema] if schema.get("type") == "object" else []


def list_groups(source: Source) -> list[str]:
    """Return the names of the groups in settings that have not been validated."""
    groups = source.data.get("groups")
    return [*map(str, groups)] if isinstance(groups, dict) else []
