"""Exports and changes the cluster's configuration on one agent."""

from __future__ import annotations

import json
import shlex
from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from math import ceil
from typing import Any

from priomon_core.errors import SettingError
from priomon_core.shared.store import PIECE_BYTES, StoreFullError
from priomon_monitor.configuration.document import read_document, strip_version
from priomon_monitor.configuration.plan import Change, DocumentError, Plan
from priomon_monitor.configuration.section import Fields, Section
from priomon_node.agent import Agent

# For estimating the room that an item takes in the store. Its text is encrypted once for each of
# two keys during a rotation, and then encoded in base64.
GROWTH_FACTOR = 2 * 4 / 3
OVERHEAD_BYTES = 60  # for a nonce, a tag and stored fields that a document lacks
TEXT_BYTES_PER_PIECE = PIECE_BYTES - 50  # without the key


class Configuration:
    """The configuration in the sections that `create_sections` returns for each plan."""

    def __init__(self, agent: Agent, create_sections: Callable[[], Iterable[Section[Any]]]) -> None:
        self._agent = agent
        self._create_sections = create_sections
        self.before_changes: list[Callable[[Sequence[Change]], None]] = []
        """Callbacks that get the changes of a valid plan, right before they are made."""

    def plan(self) -> Plan:
        """Return a plan without changes."""
        sections = sorted(self._create_sections(), key=lambda section: section.position)
        return Plan(self._agent, sections)

    def change(
        self, key: str, save: Sequence[Any] = (), remove: Sequence[str] = (), dry_run: bool = False
    ) -> Plan:
        """Save some items of a section, remove others by label, and return the plan.

        Raises a `SettingError` for the first mistake.
        """
        plan = self.plan()
        section = plan.sections[key]
        try:
            for item in save:
                plan.put(section, item, (key, section.name(item)))
            for label in remove:
                plan.drop(section, label)
            plan.refuse_machine_names()
            # The estimate is cautious, so use it only if a failed write could lose a removed item.
            self.execute(plan, dry_run, estimates_room=bool(save and remove))
        except DocumentError as error:
            raise error.mistakes[0].error or SettingError(error.problems[0]) from None
        return plan

    def export(self, with_secrets: bool) -> Fields:
        """Return the document. The same configuration gives the same document on any cluster."""
        plan = self.plan()
        return {
            key: _dump_section(section, plan.current[key], with_secrets)
            for key, section in plan.sections.items()
            if section.is_exported_empty or plan.current[key]
        }

    def apply(self, document: Mapping[str, Any], prune: bool, dry_run: bool) -> Fields:
        """Apply a document, and return {changes, unchanged, unlisted, replacements, warnings}.

        `unlisted` names the items that only `prune` would remove. `replacements` has the warnings
        about items that seem to have been renamed. Raises `DocumentError` or `StoreFullError`.
        """
        document = strip_version(document)
        plan = self.plan()
        read_document(plan, document, prune)
        changes = self.execute(plan, dry_run)
        return {
            "changes": [change.describe() for change in changes],
            "unchanged": len(plan.listed) - sum(change.after is not None for change in changes),
            "unlisted": [
                f"{plan.sections[key].noun} {label}"
                for key in document
                for label in plan.wanted[key]
                if (key, label) not in plan.listed
            ],
            "replacements": list(_describe_replacements(plan, changes)),
            "warnings": plan.find_warnings(),
        }

    def execute(
        self, plan: Plan, dry_run: bool = False, estimates_room: bool = True
    ) -> list[Change]:
        """Validate a plan, make its changes and return them. Raises the same errors as `apply`."""
        plan.validate()
        changes = plan.changes()
        if estimates_room:
            self._require_room(changes)
        if not dry_run:
            for callback in self.before_changes:
                callback(changes)
            plan.execute()
        return changes

    def _require_room(self, changes: Sequence[Change]) -> None:
        store = self._agent.node.stores.config
        # An item that is replaced frees at least one entry.
        growth = sum(
            _estimate_entries(section, after) - (before is not None)
            for section, before, after in changes
        )
        if growth > max(0, store.quota - store.pinned):
            raise StoreFullError(store.full_message)


def _describe_replacements(plan: Plan, changes: Sequence[Change]) -> Iterator[str]:
    for section, before, after in changes:
        if after is None and (successor := plan.find_successor(section, before)):
            old, new = section.name(before), section.name(successor)
            command = shlex.join(["priomon", "rename", old, new])
            yield (
                f"the {section.noun} {new} replaces {old}, and starts without its history; "
                f"to keep that, run `{command}` before you apply the file"
            )


def _dump_section(section: Section[Any], items: Mapping[str, Any], with_secrets: bool) -> Fields:
    by_name: dict[str, list[Any]] = {}
    for _, item in sorted(items.items()):
        fields = section.dump(item) if with_secrets else section.dump_redacted(item)
        entry = fields[section.shorthand] if len(section.fields) == 1 else fields
        by_name.setdefault(section.name(item), []).append(entry)
    return {
        name: entries if len(entries) > 1 else entries[0]
        for name, entries in sorted(by_name.items())
    }


def _estimate_entries(section: Section[Any], item: object) -> int:
    """Return an upper bound for the number of entries that an item takes in the store."""
    if item is None:
        return 0
    size = len(json.dumps([section.name(item), section.dump(item)])) + OVERHEAD_BYTES
    return ceil(GROWTH_FACTOR * size / TEXT_BYTES_PER_PIECE)
