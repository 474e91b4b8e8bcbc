"""Builds the JSON schema of a configuration file, for editors."""

from __future__ import annotations

from typing import Any

from priomon_monitor.configuration import FORMAT_VERSION
from priomon_monitor.configuration.section import (
    FROM_ENV,
    FROM_FILE,
    Fields,
    Section,
    list_sections,
)
from priomon_node.settings.fields import TEXT, FieldTable, one_or_more

SECRET: Fields = {"$ref": "#/definitions/secret"}


def build_schema() -> Fields:
    """Return the schema. It checks the form of a file; `apply --dry-run` also checks the values."""
    sections = {
        section.key: {
            "description": section.description,
            "type": ["object", "null"],
            **_describe_names(section),
        }
        for section in list_sections()
    }
    version = {"const": FORMAT_VERSION, "description": "The version of this file's format."}
    reference = _closed_object(
        {
            FROM_FILE: TEXT.schema
            | {"description": "A file with the secret, relative to this file."},
            FROM_ENV: TEXT.schema | {"description": "An environment variable with the secret."},
        }
    )
    secret = {"anyOf": [TEXT.schema, reference | {"minProperties": 1, "maxProperties": 1}]}
    entries = {each.key: _describe_entry(each) for each in list_sections() if not each.fixed_names}
    return {
        "$schema": "http://json-schema.org/draft-07/schema#",
        "title": "PrioMon configuration",
        "description": "A file for `priomon apply`.",
        **_closed_object({"version": version, **sections}),
        "definitions": {"secret": secret, **entries},
    }


def _describe_names(section: type[Section[Any]]) -> Fields:
    """Return the keywords that say which names a section may have, and what each contains."""
    if section.fixed_names:
        return {"properties": _describe_fields(section.fixed_names), "additionalProperties": False}
    entry = {"$ref": f"#/definitions/{section.key}"}
    return {"additionalProperties": one_or_more(entry)}


def _describe_entry(section: type[Section[Any]]) -> Fields:
    fields = _describe_fields(section.fields)
    entry = _closed_object(fields)
    if groups := section.required_fields:
        entry["allOf"] = [{"oneOf": [{"required": [key]} for key in group]} for group in groups]
    return {"anyOf": [entry, fields[section.shorthand]]} if section.shorthand else entry


def _describe_fields(fields: FieldTable) -> Fields:
    described = {}
    for key, field in fields.items():
        schema, text = field.type.schema, field.help
        if field.is_secret:
            is_mapping = schema["type"] == "object"
            schema = schema | {"additionalProperties": SECRET} if is_mapping else SECRET
        if default := field.describe_default():
            text += f" The default is {default}."
        described[key] = schema | {"description": text}
    return described


def _closed_object(properties: Fields) -> Fields:
    return {"type": "object", "properties": properties, "additionalProperties": False}
