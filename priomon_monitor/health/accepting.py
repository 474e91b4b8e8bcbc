"""Accepts known problems, undoes that, and lists them, on behalf of the HTTP API."""

from __future__ import annotations

from collections.abc import Sequence

from priomon_core.cluster import acceptances
from priomon_core.errors import SettingError
from priomon_core.helpers.formatting import format_names
from priomon_core.shared.health import HealthItem, read_health
from priomon_core.shared.registry import Stores
from priomon_node.runtime.types import Json

MAX_SUGGESTED_NAMES = 10


def list_accepted(stores: Stores, now: int) -> list[Json]:
    """Return {node, kind, name, state, reason, applies} for each item, as it was accepted.

    `applies` is False if the item has got worse or has become unknown since.
    """
    entries = []
    for acceptance in acceptances.list_acceptances(stores.config, now):
        machine, item = acceptance
        health = read_health(stores.status, machine)
        current = item if health is None else health.items.get(item.key, item)
        entry = {
            "node": machine,
            "kind": item.kind,
            "name": item.name,
            "state": item.state.value,
            "reason": item.reason,
            "applies": not current.may_be_worse_than(item),
        }
        entries.append(entry)
    return entries


def accept_item(stores: Stores, machine: str, kind: str, name: str, now: int) -> HealthItem:
    """Accept the current state of an item, and return the item. `kind` may be empty.

    Raises `SettingError` if the machine reports no such problem.
    """
    health = read_health(stores.status, machine)
    problems = [] if health is None else health.problems
    item = _select(problems, kind, name, f"{machine} reports no problem with")
    acceptances.accept(stores.config, machine, item, now)
    return item


def undo_acceptance(stores: Stores, machine: str, kind: str, name: str, now: int) -> HealthItem:
    """Remove an item's acceptance, and return the item. Raises `SettingError` if it has none."""
    accepted = [each.item for each in acceptances.list_acceptances(stores.config, now, machine)]
    item = _select(accepted, kind, name, f"{machine} has no accepted item called")
    acceptances.revoke(stores.config, [acceptances.Acceptance(machine, item)], now)
    return item


def _select(items: Sequence[HealthItem], kind: str, name: str, error: str) -> HealthItem:
    """Return the one item with this name. As in systemctl, the suffix .service is optional."""
    of_kind = [item for item in items if kind in ("", item.kind)]
    matching = [item for item in of_kind if item.name == name]
    matching = matching or [item for item in of_kind if item.name == f"{name}.service"]
    if len(matching) > 1:
        kinds = " or ".join(item.kind for item in matching)
        raise SettingError(f"several items are called {name!r}; give the kind, {kinds}")
    if matching:
        return matching[0]
    message = f"{error} {name!r}"
    if kind:
        message += f" of the kind {kind!r}"
    if items:
        names = format_names([item.name for item in items], MAX_SUGGESTED_NAMES)
        message += f", only {names}"
    raise SettingError(message)
