"""Reads a document, which is the content of a configuration file, into a plan."""

from __future__ import annotations

from collections.abc import Iterator, Mapping
from typing import Any

from priomon_core.errors import PriomonError
from priomon_monitor.configuration import FORMAT_VERSION
from priomon_monitor.configuration.plan import DocumentError, Path, Plan, Problem
from priomon_monitor.configuration.section import REFERENCE_KEYS, Fields, Section
from priomon_node.settings.ambiguities import describe_ambiguity
from priomon_node.settings.fields import describe_unknown_key
from priomon_node.settings.values import SettingsError


def strip_version(document: Mapping[str, Any]) -> Fields:
    """Return the sections of a document. Raises `DocumentError` if its format is unknown."""
    sections = dict(document)
    version = sections.pop("version", FORMAT_VERSION)
    if str(version) != str(FORMAT_VERSION):
        problem = f"this release reads format version {FORMAT_VERSION}, found {version}"
        raise DocumentError([Problem(("version",), f"{problem}; upgrade PrioMon")])
    return sections


def read_document(plan: Plan, document: Mapping[str, Any], prune: bool) -> None:
    """Plan to store the items of a document, and with `prune` to empty its sections first."""
    for key, entries in document.items():
        if key not in plan.sections:
            plan.report((key,), describe_unknown_key(key, plan.sections))
        elif not isinstance(entries, dict | None):
            plan.report((key,), "expected a mapping from names to their settings")
        else:
            if prune:
                plan.wanted[key].clear()
            for path, name, entry in _iterate_entries(key, entries or {}):
                _read_entry(plan, plan.sections[key], name, entry, path)


def _read_entry(plan: Plan, section: Section[Any], name: str, entry: object, path: Path) -> None:
    """Plan to add or replace the item of an entry. `Plan.validate` reports any mistake."""
    fields = _read_fields(plan, section, entry, path)
    if fields is None:
        return
    try:
        item = section.parse(name, fields)
    except PriomonError as error:
        for message in error.problems if isinstance(error, SettingsError) else [str(error)]:
            field, _, rest = message.partition(": ")
            is_about_field = field in section.fields
            plan.report(
                (*path, field) if is_about_field else path, rest if is_about_field else message
            )
        return
    for key, value in fields.items():
        if warning := describe_ambiguity(key, value):
            plan.warnings.append(str(Problem((*path, key), warning)))
    plan.put(section, item, path)


def _read_fields(plan: Plan, section: Section[Any], entry: object, path: Path) -> Fields | None:
    """Return the fields of an entry that have a value, or None if its form is invalid."""
    if section.shorthand and (_is_reference(entry) or not isinstance(entry, dict)):
        entry = {section.shorthand: entry}
    if not isinstance(entry, dict):
        plan.report(path, f"expected keys such as {', '.join(list(section.fields)[:2])}")
        return None
    count = len(plan.problems)
    for key, value in entry.items():
        values = value.values() if isinstance(value, dict) else ()
        if key not in section.fields:
            plan.report((*path, key), describe_unknown_key(key, section.fields))
        elif any(map(_is_reference, [value, *values])):
            message = "agents never read a file or variable; only `priomon apply` does"
            plan.report((*path, key), message)
    if len(plan.problems) > count:
        return None
    return {key: value for key, value in entry.items() if value is not None}


def _iterate_entries(key: str, entries: Mapping[str, Any]) -> Iterator[tuple[Path, str, object]]:
    """Yield the path, name and content of each entry of a section."""
    for name, value in entries.items():
        if isinstance(value, list):
            for index, entry in enumerate(value):
                yield (key, name, index), name, entry
        else:
            yield (key, name), name, value


def _is_reference(value: object) -> bool:
    return isinstance(value, dict) and any(key in value for key in REFERENCE_KEYS)
