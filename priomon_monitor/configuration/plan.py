"""Validates and makes changes to the configuration, from a command, the page or a file.

A plan is complete and valid before its first write, so a mistake changes nothing.
"""

from __future__ import annotations

from collections.abc import Callable, Iterable, Iterator, Sequence
from typing import TYPE_CHECKING, Any, NamedTuple

from priomon_core.errors import FieldError, NameTakenError, SettingError
from priomon_core.helpers.formatting import format_names
from priomon_monitor.configuration.cycles import refuse_new_cycles
from priomon_monitor.configuration.section import Fields, Section
from priomon_node.cluster.machines import collect_machines
from priomon_node.settings.rules import is_pattern
from priomon_node.settings.values import SettingsError, suggest_name

if TYPE_CHECKING:
    from priomon_node.agent import Agent

MAX_PROBLEMS = 100  # looking for the likely typo in each of thousands would stall the agent

Path = tuple[str | int, ...]  # the keys and list indexes that lead to a part of a document


class Problem(NamedTuple):
    """A mistake in the part of a document that `path` leads to."""

    path: Path
    message: str
    error: SettingError | None = None
    """The error to raise if the change did not come from a document."""

    def __str__(self) -> str:
        keys = ".".join(key for key in self.path if isinstance(key, str))
        return f"{keys}: {self.message}" if keys else self.message


class DocumentError(SettingsError):
    """A document cannot be applied. Nothing was changed."""

    def __init__(self, mistakes: Sequence[Problem]) -> None:
        super().__init__(map(str, mistakes))
        self.mistakes = mistakes


class Change(NamedTuple):
    """A change of one item. `before` is None for a new item, and `after` for a removed one."""

    section: Section[Any]
    before: Any
    after: Any

    def describe(self) -> Fields:
        """Return {section, item, action, fields}, without secrets.

        `fields` has {before, after} for each field that differs. For a secret, both may be ***.
        """
        section, items = self.section, (self.before, self.after)
        old, new = ({} if item is None else section.dump(item) for item in items)
        shown_old, shown_new = (
            {} if item is None else section.dump_redacted(item) for item in items
        )
        label = section.label(self.before if self.after is None else self.after)
        action = "add" if self.before is None else "remove" if self.after is None else "change"
        return {
            "section": section.key,
            "item": f"{section.noun} {label}",
            "action": action,
            "fields": {
                key: {"before": shown_old.get(key), "after": shown_new.get(key)}
                for key in section.fields
                if old.get(key) != new.get(key)
            },
        }


class _Items(dict[str, dict[str, Any]]):
    """Items by section and label. A section is read when it is first needed."""

    def __init__(self, read: Callable[[str], dict[str, Any]]) -> None:
        self._read = read

    def __missing__(self, key: str) -> dict[str, Any]:
        return self.setdefault(key, self._read(key))


class Plan:
    """The changes that turn the cluster's configuration into the wanted one.

    Call `put` and `drop`, and then `validate` and `execute`.
    """

    def __init__(self, agent: Agent, sections: Iterable[Section[Any]]) -> None:
        self._agent = agent
        self.sections = {section.key: section for section in sections}
        self.current = _Items(self._read_section)
        """The cluster's items, by section and label."""
        self.wanted = _Items(lambda key: dict(self.current[key]))
        """The items that the cluster will have."""
        self.listed: dict[tuple[str, str], Path] = {}
        """The place of each item that was given to `put`, by section and label."""
        self.warnings: list[str] = []
        self.problems: list[Problem] = []
        self._unreadable: list[tuple[Section[Any], str]] = []  # to be removed

    def _read_section(self, key: str) -> dict[str, Any]:
        return {self.sections[key].label(item): item for item in self.sections[key].read()}

    def put(self, section: Section[Any], item: object, path: Path) -> None:
        """Plan to add or replace an item."""
        label = section.label(item)
        if section.is_over(item):
            self.warnings.append(f"the {section.noun} {label} is over, and was skipped")
            return
        if (section.key, label) in self.listed:
            self.report(path, f"found the {section.noun} {label} twice")
        self.listed[section.key, label] = path
        self.wanted[section.key][label] = item

    def drop(self, section: Section[Any], label: str) -> None:
        """Plan to remove an item, unless `put` was given one with the same label."""
        if (section.key, label) in self.listed:
            return
        self.wanted[section.key].pop(label, None)
        if label not in self.current[section.key]:
            self._unreadable.append((section, label))

    def report(self, path: Path, message: str, error: SettingError | None = None) -> None:
        """Record a mistake for `validate`."""
        if len(self.problems) == MAX_PROBLEMS:
            note = Problem((), f"stopped reading after {MAX_PROBLEMS} mistakes")
            raise DocumentError([note, *self.problems])
        self.problems.append(Problem(path, message, error))

    def validate(self) -> None:
        """Complete the plan. Raises a `DocumentError` with all mistakes."""
        if not self.problems:  # otherwise items are missing, and the conflicts could be wrong
            for key, section in self.sections.items():
                listed = [self.wanted[key][label] for each, label in self.listed if each == key]
                for item in section.find_replaced(listed) if listed else ():
                    self.drop(section, section.label(item))
            self._find_conflicts()
            self._find_excess()
            self._find_cycles()
        if self.problems:
            raise DocumentError(self.problems)

    def changes(self) -> list[Change]:
        """Return the changes, sorted by section and label."""
        changes = []
        for key, section in self.sections.items():
            if key not in self.wanted:
                continue
            current, wanted = self.current[key], self.wanted[key]
            for label in sorted(current.keys() | wanted.keys()):
                before, after = current.get(label), wanted.get(label)
                if before is after:
                    continue
                if before is None or after is None or not section.is_same(before, after):
                    changes.append(Change(section, before, after))
        return changes

    def report_result(self) -> Fields:
        """Return {changes, warnings} for the answer to a request."""
        changes = [change.describe() for change in self.changes()]
        return {"changes": changes, "warnings": self.find_warnings()}

    def find_successor(self, section: Section[Any], removed: object) -> Any:
        """Return the new item that seems to be `removed` under another name, or None."""
        current, wanted = self.current[section.key], self.wanted[section.key]
        added = [item for label, item in wanted.items() if label not in current]
        return section.find_successor(removed, added)

    def execute(self) -> None:
        """Make the changes. Removals come first, because they free names and room."""
        removed: dict[Section[Any], list[Any]] = {}
        saved: dict[Section[Any], list[Any]] = {}
        for section, before, after in self.changes():
            if after is None:
                removed.setdefault(section, []).append(before)
            else:
                saved.setdefault(section, []).append(after)
        with self._agent.node.stores.replicator.batch():
            for section, label in self._unreadable:
                section.remove_unreadable(label)
            for section, items in removed.items():
                self._remove(section, items)
            for section, items in saved.items():
                section.save(items)
        self._agent.flush()

    def find_warnings(self) -> list[str]:
        """Return warnings about what may be a typo, or refer to a machine that has not joined."""
        warnings = list(self.warnings)
        machines = self._list_machines()
        labels = {label for each in machines.values() for label in each}
        names: set[str] = set()
        for key, label in self.listed:
            section, item = self.sections[key], self.wanted[key][label]
            warnings += section.find_warnings(item)
            names.update(
                name
                for name in section.list_expected_names(item)
                if not is_pattern(name) and name not in labels
            )
            if section.has_subjects:  # a dependency cannot be a pattern or a tag
                names.update(item.depends)
        for key in dict.fromkeys(key for key, _ in self.listed):
            warnings += self.sections[key].find_joint_warnings(self.wanted[key].values())
        known = {*machines, *self._read_graph(self.wanted)}
        if unknown := sorted(names - known):
            text = f"no machine, check or heartbeat matches {format_names(unknown, 10)} yet"
            if len(unknown) == 1 and (suggestion := suggest_name(unknown[0], sorted(known))):
                text += f"; did you mean {suggestion}?"
            warnings.append(text)
        return list(dict.fromkeys(warnings))

    def _remove(self, section: Section[Any], items: Sequence[Any]) -> None:
        without_successor = []
        for item in items:
            if successor := self.find_successor(section, item):
                section.hand_over(item, successor)
            else:
                without_successor.append(item)
        section.remove(without_successor)

    def _find_conflicts(self) -> None:
        for (key, label), path in self.listed.items():
            for error in self._list_conflicts(key, label, self.wanted):
                # Two admins can create a conflict at the same time. Its items must stay editable.
                if str(error) in map(str, self._list_conflicts(key, label, self.current)):
                    self.warnings.append(str(Problem(path, _without_field(error))))
                else:
                    self.report(path, _without_field(error), error)

    def _list_conflicts(self, key: str, label: str, items: _Items) -> Iterator[SettingError]:
        if label not in items[key]:
            return
        section = self.sections[key]
        for other in self.sections.values() if section.has_subjects else ():
            if other.has_subjects and other is not section and label in items[other.key]:
                yield NameTakenError("name", f"a {other.noun} has the same name, {label}")
        others = (item for each, item in items[key].items() if each != label)
        yield from section.find_conflicts(items[key][label], others)

    def refuse_machine_names(self) -> None:
        """Raise `NameTakenError` if a new check or heartbeat is called like a machine.

        A silence or dependency would mean both. A file may have such names, so that a backup opens.
        """
        for key, label in self.listed:
            is_new = self.sections[key].has_subjects and label not in self.current[key]
            if is_new and label in self._agent.registry.members:
                raise NameTakenError("name", f"a machine has the same name, {label}")

    def _find_excess(self) -> None:
        for key, items in self.wanted.items():
            limit = self.sections[key].limit
            if limit is not None and len(items) > max(limit, len(self.current[key])):
                text = f"a cluster can have at most {limit}"
                advice = "remove some that you no longer need"
                error = self.sections[key].limit_error(f"{text} {key}; {advice}")
                self.report((key,), f"{text}, and would have {len(items)}", error)

    def _find_cycles(self) -> None:
        if any(self.sections[key].has_subjects for key, _ in self.listed):
            current, wanted = self._read_graph(self.current), self._read_graph(self.wanted)
            try:
                refuse_new_cycles(current, wanted, self._list_machines())
            except FieldError as error:
                self.report((), str(error), error)

    def _list_machines(self) -> dict[str, Sequence[str]]:
        return {each.name: each.labels for each in collect_machines(self._agent).values()}

    def _read_graph(self, items: _Items) -> dict[str, Sequence[str]]:
        keys = (key for key, section in self.sections.items() if section.has_subjects)
        return {name: item.depends for key in keys for name, item in items[key].items()}


def _without_field(error: SettingError) -> str:
    return str(error).partition(": ")[2] if isinstance(error, FieldError) else str(error)
