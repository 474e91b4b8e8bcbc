"""Stores the cluster's shared checks. Any agent accepts a change, and all agents see it."""

from __future__ import annotations

import secrets
from collections.abc import Callable, Mapping, Sequence
from dataclasses import replace
from typing import Any

from priomon_core.errors import SettingError
from priomon_monitor.checks.definitions import CHECK_FIELDS, CheckDefinition, parse_definition
from priomon_monitor.checks.redacted import restore_secrets
from priomon_monitor.configuration.names import suggest_or
from priomon_node.agent import Agent
from priomon_node.cluster.encrypted_table import EncryptedTable
from priomon_node.network.keys import Keyring

REVISION_BYTES = 3
# A stored check with headers or conditions can have its target under this key.
API_TARGET_KEY = "url"


class CheckCatalog:
    """The definitions of all shared checks. `keyring` returns the cluster's keys, or None."""

    def __init__(self, agent: Agent, keyring: Callable[[], Keyring | None]) -> None:
        self._table = EncryptedTable(agent, keyring, "check", _parse_stored)
        self.entries = self._table.entries

    @property
    def definitions(self) -> Mapping[str, CheckDefinition]:
        """The current checks, sorted by name. The same object is returned until one changes."""
        return self._table.read()

    def exists(self, name: str) -> bool:
        """Return whether the cluster has a check, even if this agent cannot read it yet."""
        return self._table.has_record(name)

    def get(self, name: str) -> CheckDefinition:
        """Return the check with this name. Raises `SettingError`."""
        if name in self.definitions:
            return self.definitions[name]
        advice = suggest_or(name, self.definitions, "`priomon check list` shows all checks")
        raise SettingError(f"there is no shared check named {name!r}; {advice}")

    def with_changes(self, name: str, changes: Mapping[str, Any]) -> CheckDefinition:
        """Return a check with some fields changed, without storing it.

        None or "" resets a field to its default. A mapping of headers is merged in the same way.
        Raises `DefinitionError` or `SettingError`.
        """
        current = self.get(name).to_redacted_fields()
        fields = current | _blank_to_none(changes)
        if isinstance(headers := changes.get("headers"), dict):
            changed = {header.lower() for header in headers}
            kept = current.get("headers", {}).items()
            fields["headers"] = {key: value for key, value in kept if key.lower() not in changed}
            fields["headers"] |= _blank_to_none(headers)
        return parse_definition(fields, name)

    def remove(self, name: str) -> None:
        """Remove a check. Raises `SettingError`."""
        self._table.remove(name if self.exists(name) else self.get(name).name)

    def prepare(self, definition: CheckDefinition) -> CheckDefinition:
        """Return a check for `store`, with its stored secrets put back. Raises `SettingError`."""
        definition = restore_secrets(definition, self.definitions.get(definition.name))
        # Leave room for pausing the check later.
        self._table.validate(definition.name, self._to_stored(replace(definition, paused=True)))
        return definition

    def store(self, definitions: Sequence[CheckDefinition]) -> None:
        """Write checks that a plan has validated. Raises `SettingError`."""
        self._table.update({check.name: self._to_stored(check) for check in definitions})

    def _to_stored(self, definition: CheckDefinition) -> dict[str, Any]:
        """Return the fields to store, with a new revision unless the votes so far stay valid."""
        stored = self.definitions.get(definition.name)
        revision = secrets.token_hex(REVISION_BYTES)
        if stored is not None and stored.probes_like(definition):
            revision = stored.revision
        return {**definition.to_fields(), "revision": revision}


def _blank_to_none(fields: Mapping[str, Any]) -> dict[str, Any]:
    return {key: None if value == "" else value for key, value in fields.items()}


def _parse_stored(name: str, fields: dict[str, Any]) -> CheckDefinition:
    fields = {"target" if key == API_TARGET_KEY else key: value for key, value in fields.items()}
    # A later release may store keys that this one lacks.
    known = {key: value for key, value in fields.items() if key in CHECK_FIELDS}
    return replace(parse_definition(known, name), revision=str(fields["revision"]))
