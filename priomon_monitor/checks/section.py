"""The section `checks`: the shared checks."""

from __future__ import annotations

from collections.abc import Iterable, Sequence
from dataclasses import replace
from typing import TYPE_CHECKING
from urllib.parse import urlsplit

from priomon_monitor.checks.definitions import (
    CHECK_FIELDS,
    MAX_CHECKS,
    CheckDefinition,
    parse_definition,
)
from priomon_monitor.configuration.section import Fields, Section

if TYPE_CHECKING:
    from priomon_monitor.checks.catalog import CheckCatalog


class CheckSection(Section[CheckDefinition]):
    """Maps the name of each shared check to its definition."""

    key = "checks"
    position = 4
    noun = "check"
    description = "The shared checks, by name."
    fields = CHECK_FIELDS
    shorthand = "target"
    required_fields = (("target",),)
    machine_fields = ("nodes",)
    subject_fields = ("depends",)
    has_subjects = True
    limit = MAX_CHECKS

    def __init__(self, catalog: CheckCatalog) -> None:
        self._catalog = catalog

    def read(self) -> Iterable[CheckDefinition]:
        return self._catalog.definitions.values()

    def parse(self, name: str, fields: Fields) -> CheckDefinition:
        return self._catalog.prepare(parse_definition(fields, name))

    def save(self, items: Sequence[CheckDefinition]) -> None:
        self._catalog.store(items)

    def remove(self, items: Sequence[CheckDefinition]) -> None:
        for check in items:
            self._catalog.remove(check.name)

    def find_successor(
        self, item: CheckDefinition, added: Sequence[CheckDefinition]
    ) -> CheckDefinition | None:
        return next((check for check in added if check.target == item.target), None)

    def rename_machine(self, item: CheckDefinition, old: str, new: str) -> tuple[str, Fields]:
        """Change a target that is the machine, unless a certificate or secret belongs to it."""
        fields, target = self.dump(item), item.target
        if target.host.lower() == old.lower() and fields == self.dump_redacted(item):
            if target.kind in ("tcp", "ping"):
                fields["target"] = replace(target, host=new).text
            elif (url := urlsplit(target.url)).scheme == "http":
                fields["target"] = url._replace(netloc=new + url.netloc[len(old) :]).geturl()
        return item.name, fields

    def list_references(self, item: CheckDefinition) -> list[str]:
        return [item.target.host, *self.list_expected_names(item)]

    def list_expected_names(self, item: CheckDefinition) -> list[str]:
        return super().list_references(item)
