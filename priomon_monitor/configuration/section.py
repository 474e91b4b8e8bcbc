"""The interface between a configuration document and one kind of configuration."""

from __future__ import annotations

from abc import ABC, abstractmethod
from collections.abc import Iterable, Iterator, Sequence
from dataclasses import replace
from typing import Any, ClassVar, Generic, TypeVar

from priomon_core.errors import SettingError
from priomon_core.shared.store import StoreFullError
from priomon_node.features import installed_features, load
from priomon_node.settings.fields import FieldTable

Fields = dict[str, Any]  # the keys and JSON values of one entry of a document
Item = TypeVar("Item")

# A file may have {from_file: PATH} or {from_env: VARIABLE} in place of a secret.
FROM_FILE, FROM_ENV = REFERENCE_KEYS = ("from_file", "from_env")


class Section(ABC, Generic[Item]):
    """One top-level key of a document, such as `checks`, which maps names to entries.

    An *entry* is the form that an item has in a document. A name may have a list of entries, as a
    rule has for different machines. An item's *label* identifies it within the section.

    Each `Plan` has its own instances, and only a plan calls `save` and `remove`.
    """

    key: ClassVar[str]
    position: ClassVar[int]
    """The place of the section in an export."""
    noun: ClassVar[str]
    """The word for one item in messages."""
    description: ClassVar[str]
    fields: ClassVar[FieldTable]
    fixed_names: ClassVar[FieldTable] = FieldTable()
    """A field for each name, if users cannot choose the names."""
    shorthand: ClassVar[str] = ""
    """The field that an entry sets if it is a single value."""
    required_fields: ClassVar[tuple[tuple[str, ...], ...]] = ()
    """Groups of fields, for the schema. An entry needs exactly one field of each group."""
    machine_fields: ClassVar[tuple[str, ...]] = ()
    """The fields that list machines."""
    subject_fields: ClassVar[tuple[str, ...]] = ()
    """The fields that list machines, checks or heartbeats."""
    is_named_by_subject: ClassVar[bool] = False
    """Whether an entry's name refers to a machine, check or heartbeat."""
    has_subjects: ClassVar[bool] = False
    """Whether alerts are about the items. Those have `depends`, and share one set of names."""
    is_exported_empty: ClassVar[bool] = True
    """Whether an export has the section even if it has no items."""
    limit: ClassVar[int | None] = None
    """The most items that a cluster can have."""
    limit_error: ClassVar[type[SettingError]] = StoreFullError
    """The error for one item more, which decides the HTTP status."""

    @abstractmethod
    def read(self) -> Iterable[Item]:
        """Return the items that the cluster has."""

    def name(self, item: Any) -> str:
        """Return the name under which a document lists an item, by default its attribute `name`."""
        return str(item.name)

    def label(self, item: Item) -> str:
        """Return the text that identifies an item. It is shown to users."""
        return self.name(item)

    def dump(self, item: Item) -> Fields:
        """Return an item's entry with its secrets. `parse` must turn it into the same item."""
        return self.fields.dump(item)

    def dump_redacted(self, item: Item) -> Fields:
        """Return an item's entry with *** in place of its secrets."""
        return self.fields.redact(item, self.dump(item))

    def is_same(self, stored: Item, wanted: Item) -> bool:
        """Return whether saving `wanted` in place of `stored` would change nothing."""
        return self.dump(stored) == self.dump(wanted)

    @abstractmethod
    def parse(self, name: str, fields: Fields) -> Item:
        """Return the item for an entry, with the stored secret in place of each ***.

        All keys are known, and no value is None. Raises `SettingError` or `SettingsError` if the
        item could not be saved.
        """

    def is_over(self, item: Item) -> bool:
        """Return whether an item has expired. An old backup may still list it."""
        return False

    def find_conflicts(self, item: Item, others: Iterable[Item]) -> Iterator[SettingError]:
        """Yield the reasons why the section cannot have an item together with the `others`."""
        yield from ()

    def find_warnings(self, item: Item) -> Iterator[str]:
        """Yield the reasons why an item has no effect yet. A restored cluster may lack machines."""
        yield from ()

    def find_joint_warnings(self, items: Iterable[Item]) -> Iterator[str]:
        """Yield the warnings that depend on all the items that the section will have."""
        yield from ()

    def find_replaced(self, items: Sequence[Item]) -> Iterable[Item]:
        """Return the existing items that `items` replace, although they have other labels."""
        return ()

    @abstractmethod
    def save(self, items: Sequence[Item]) -> None:
        """Add items, or replace those with the same labels."""

    @abstractmethod
    def remove(self, items: Sequence[Item]) -> None:
        """Remove items."""

    def count_unreadable(self) -> dict[str, int]:
        """Return the number of unencrypted items that `read` leaves out, by their description."""
        return {}

    def remove_unreadable(self, label: str) -> None:
        """Remove the item with this label, if there is one that `read` does not return."""
        return

    def find_successor(self, item: Item, added: Sequence[Item]) -> Item | None:
        """Return the added item that seems to be the removed `item` under another name."""
        return None

    def hand_over(self, item: Item, successor: Item) -> None:
        """Remove an item whose successor is about to be saved."""
        self.remove([item])

    def list_check_fields(self, item: Item) -> tuple[str, ...]:
        """Return the fields of an item that list checks or heartbeats, but never machines."""
        return ()

    def without_subject(self, item: Any, name: str) -> Item | None:
        """Return an item that no longer lists a removed check or heartbeat, or None to remove it.

        Raises `SettingError` if only the user can decide that.
        """
        changed: Item = replace(item, depends=tuple(each for each in item.depends if each != name))
        return changed

    def list_references(self, item: Item) -> list[str]:
        """Return the names and patterns in an item that may match machines."""
        fields = self.dump(item)
        keys = (*self.machine_fields, *self.subject_fields)
        return [name for key in keys for name in fields.get(key, ())]

    def list_expected_names(self, item: Item) -> list[str]:
        """Return the references that are probably typos if they match no machine, check or job."""
        return self.list_references(item)

    def rename_machine(self, item: Item, old: str, new: str) -> tuple[str, Fields]:
        """Return an item's name and entry, with a machine renamed outside the lists of names."""
        return self.name(item), self.dump(item)


def list_sections() -> list[type[Section[Any]]]:
    """Return the sections of all features, in the order of an export."""
    sections = [load(path) for feature in installed_features() for path in feature.sections]
    return sorted(sections, key=lambda section: section.position)
