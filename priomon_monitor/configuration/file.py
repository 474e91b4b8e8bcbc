"""Reads and writes configuration files.

Only the command line uses this module. An agent that resolved references to files or variables
would let anybody with the admin password read the files of its machine.
"""

from __future__ import annotations

import sys
from collections.abc import Mapping
from pathlib import Path
from typing import Any

import yaml

from priomon_core.errors import SettingError
from priomon_core.helpers.text_files import decode_text
from priomon_monitor.configuration.document import strip_version
from priomon_monitor.configuration.plan import DocumentError, Problem
from priomon_monitor.configuration.plan import Path as DocumentPath
from priomon_monitor.configuration.section import (
    FROM_ENV,
    FROM_FILE,
    REFERENCE_KEYS,
    Fields,
    list_sections,
)
from priomon_node.settings.values import SettingsError, compose_yaml

MAX_SECRET_BYTES = 10_000
MAX_DEPTH = 6  # section, name, list index, field, header, reference
NULL_WORDS = ("", "~", "null", "Null", "NULL")
STANDARD_TAG_PREFIX = "tag:yaml.org,2002:"


class ConfigurationFile:
    """A YAML file, with the secrets that it refers to. Raises `SettingsError`.

    All single values in `document` are text or None. YAML's conversions would turn the severity
    `off` into false, and a token that has only digits into a number.
    """

    def __init__(self, file: Path, environment: Mapping[str, str]) -> None:
        self._file = file
        self._environment = environment
        self._lines: dict[DocumentPath, int] = {}
        self._problems: list[str] = []
        root = compose_yaml(file)
        content = self._convert(root, ()) if isinstance(root, yaml.MappingNode) else {}
        if self._problems:
            raise SettingsError(self._problems)
        try:
            self.document = strip_version(content)
        except DocumentError as error:
            raise SettingsError(map(self.locate, error.mistakes)) from None
        # A failed export leaves an empty file, which must not pass for a backup.
        if not self.document:
            keys = ", ".join(section.key for section in list_sections())
            raise SettingsError([f"{file}: expected one or more of these keys at the top: {keys}"])

    def locate(self, problem: Problem) -> str:
        """Return a problem's text, after the file's name and the nearest line."""
        path = problem.path
        while path and path not in self._lines:
            path = path[:-1]
        location = f"{self._file}:{self._lines[path]}" if path else str(self._file)
        return f"{location}: {problem}"

    def _convert(self, node: yaml.Node, path: DocumentPath) -> Any:
        self._lines.setdefault(path, node.start_mark.line + 1)
        if not node.tag.startswith(STANDARD_TAG_PREFIX):
            advice = f"for a secret, write {{{FROM_FILE}: PATH}} or {{{FROM_ENV}: VARIABLE}}"
            return self._report(path, f"tags such as {node.tag} are not supported; {advice}")
        if len(path) > MAX_DEPTH:
            return self._report(path, "found too many levels of lists or mappings")
        if isinstance(node, yaml.ScalarNode):
            return None if node.style is None and node.value in NULL_WORDS else node.value
        if isinstance(node, yaml.SequenceNode):
            return [self._convert(item, (*path, index)) for index, item in enumerate(node.value)]
        mapping = self._convert_mapping(node, path)
        is_reference = path and any(key in mapping for key in REFERENCE_KEYS)
        try:
            return self._resolve(mapping, path) if is_reference else mapping
        except SettingError as error:
            return self._report(path, str(error))

    def _convert_mapping(self, node: yaml.Node, path: DocumentPath) -> Fields:
        mapping: Fields = {}
        for key, value in node.value:
            if not isinstance(key, yaml.ScalarNode):
                self._report(path, "expected text as a key, found a list or a mapping")
                continue
            inner = (*path, key.value)
            first_line = self._lines.get(inner)
            self._lines[inner] = key.start_mark.line + 1
            if first_line is not None:
                self._report(inner, f"found this key twice, first in line {first_line}")
            else:
                mapping[key.value] = self._convert(value, inner)
        return mapping

    def _resolve(self, reference: Fields, path: DocumentPath) -> str:
        """Return the secret that a reference names. Raises `SettingError`."""
        if not _is_secret(path):  # the value would be printed, and perhaps published
            raise SettingError("this is not a secret, so it cannot come from a file or variable")
        (kind, source), *others = reference.items()
        if others or not isinstance(source, str):
            raise SettingError(f"expected only {{{FROM_FILE}: PATH}} or {{{FROM_ENV}: VARIABLE}}")
        if kind == FROM_FILE:
            text = _read_secret(self._file.parent / Path(source).expanduser())
        elif source in self._environment:
            text = self._environment[source]
        else:
            raise SettingError(f"the variable {source} is not set")
        if len(lines := text.strip().splitlines()) != 1:
            raise SettingError(f"expected one line in {source}, found {len(lines)}")
        return lines[0]

    def _report(self, path: DocumentPath, message: str) -> None:
        self._problems.append(self.locate(Problem(path, message)))


def _is_secret(path: DocumentPath) -> bool:
    key, *rest = (part for part in path if isinstance(part, str))
    for section in list_sections():
        if section.key == key and rest:
            field_key = rest[1] if len(rest) > 1 else section.shorthand
            field = section.fixed_names.get(rest[0]) or section.fields.get(field_key)
            return field is not None and field.is_secret
    return False


def _read_secret(file: Path) -> str:
    try:
        with file.open("rb") as opened:
            data = opened.read(MAX_SECRET_BYTES + 1)
        if len(data) > MAX_SECRET_BYTES:
            raise SettingError(f"expected at most {MAX_SECRET_BYTES:,} bytes in {file}")
        return decode_text(data)
    except OSError as error:
        raise SettingError(f"cannot read {file}: {error.strerror}") from None
    except UnicodeDecodeError:
        raise SettingError(f"expected UTF-8 text in {file}") from None


class _Dumper(yaml.SafeDumper):
    """Writes lists of names on one line, and indents other lists as people do."""

    def ignore_aliases(self, data: object) -> bool:
        return True

    def increase_indent(self, flow: bool = False, indentless: bool = False) -> None:
        super().increase_indent(flow, indentless=False)


def _represent_list(dumper: yaml.SafeDumper, items: list[Any]) -> yaml.Node:
    is_short = all(isinstance(item, str | int) and " " not in str(item) for item in items)
    return dumper.represent_sequence(f"{STANDARD_TAG_PREFIX}seq", items, flow_style=is_short)


_Dumper.add_representer(list, _represent_list)
_Dumper.add_multi_representer(dict, yaml.SafeDumper.represent_dict)


def format_document(document: Fields) -> str:
    """Return a document as YAML, with an empty line between its sections."""
    return "\n".join(
        yaml.dump(
            {key: section}, Dumper=_Dumper, sort_keys=False, allow_unicode=True, width=sys.maxsize
        )
        for key, section in document.items()
    )
