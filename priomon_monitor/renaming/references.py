"""Changes the rules, silences, filters and dependencies that refer to something by its name."""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from dataclasses import dataclass
from typing import Any, NamedTuple

from priomon_core.errors import PriomonError
from priomon_core.state.identity import truncate_utf8
from priomon_monitor.alerts.silences import (
    MAX_SILENCE_BYTES,
    Silence,
    active_silences,
    start_silence,
)
from priomon_monitor.configuration.plan import Plan
from priomon_monitor.configuration.section import Fields, Section
from priomon_node.agent import Agent
from priomon_node.settings.rules import matches


class Renamed(NamedTuple):
    """The descriptions of what has followed a new name, and warnings about what could not."""

    moved: list[str]
    warnings: list[str]


@dataclass(frozen=True)
class NameChange:
    """The renaming of a machine, or else of a check or heartbeat.

    `is_shared` says that a machine and a check or heartbeat are both called `old`. A reference that
    may mean either of them then gets both names.
    """

    old: str
    new: str
    is_machine: bool
    is_shared: bool

    def plan_references(self, plan: Plan, agent: Agent) -> Renamed:
        """Add the changed references to `plan`. After executing it, call `move_silences`."""
        result = Renamed([], [])
        for section in plan.sections.values():
            self._plan_section(plan, section, result)
        for silence in self._list_silences(agent):
            if silence.nodes == self.old:
                result.moved.append(f"silence {silence}")
            else:
                result.warnings.extend(self._find_stale(f"silence {silence}", [silence.nodes]))
        return result

    def move_silences(self, agent: Agent) -> None:
        """Move the running silences, which are no part of a plan."""
        node, now = agent.node, agent.now_ns()
        for silence in self._list_silences(agent):
            if silence.nodes != self.old:
                continue
            moved = silence._replace(nodes=self.new)
            existing = node.stores.config.get(moved.key, now)
            if existing is None or existing.life < moved.seconds:
                reason = truncate_utf8(moved.reason, MAX_SILENCE_BYTES - len(moved.key.encode()))
                start_silence(node, moved._replace(reason=reason), now)
            if not self.is_shared:
                node.stores.config.remove([silence.key], now)

    def _list_silences(self, agent: Agent) -> list[Silence]:
        silences = active_silences(agent.node, agent.now_ns())
        return [each for each in silences if self.is_machine or not each.subject]

    def _plan_section(self, plan: Plan, section: Section[Any], result: Renamed) -> None:
        current = plan.current[section.key]
        for label, item in current.items():
            if label not in plan.wanted[section.key]:  # the item that is being renamed
                continue
            title = f"{section.noun} {label}"
            name, fields = self._rewrite(section, item)
            renamed = item
            if (name, fields) != (section.name(item), section.dump(item)):
                try:
                    renamed = section.parse(name, fields)
                except PriomonError as error:
                    result.warnings.append(f"the {title} cannot be changed: {error}")
                    continue
                # An item that was prepared for the new name takes precedence.
                if section.label(renamed) == label or section.label(renamed) not in current:
                    plan.put(section, renamed, (section.key, name))
                if not (self.is_shared and section.is_named_by_subject):
                    plan.drop(section, label)
                result.moved.append(title)
            result.warnings.extend(self._find_stale(title, self._list_references(section, renamed)))

    def _rewrite(self, section: Section[Any], item: object) -> tuple[str, Fields]:
        """Return an item's name and entry after the renaming."""
        name, fields = section.name(item), section.dump(item)
        if self.is_machine or section.is_named_by_subject:
            name, fields = section.rename_machine(item, self.old, self.new)
        for key in self._list_fields(section, item):
            keeps_old = self.is_shared and key in section.subject_fields
            replacements = {self.old: [self.old, self.new] if keeps_old else [self.new]}
            names = (new for each in fields[key] for new in replacements.get(each, [each]))
            fields[key] = list(dict.fromkeys(names))
        return name, fields

    def _list_fields(self, section: Section[Any], item: object) -> list[str]:
        """Return the keys of an item's entry that may list the renamed thing."""
        keys = section.machine_fields if self.is_machine else section.list_check_fields(item)
        return [key for key in section.dump(item) if key in (*keys, *section.subject_fields)]

    def _list_references(self, section: Section[Any], item: object) -> list[str]:
        if self.is_machine or section.is_named_by_subject:
            return section.list_references(item)
        fields = section.dump(item)
        return [name for key in self._list_fields(section, item) for name in fields[key]]

    def _find_stale(self, title: str, references: Sequence[str]) -> Iterator[str]:
        for reference in references:
            if self.is_shared and reference == self.old:
                continue
            if matches([reference], [self.old]) and not matches([reference], [self.new]):
                yield f"the {title} refers to {reference}, but not to {self.new}"
