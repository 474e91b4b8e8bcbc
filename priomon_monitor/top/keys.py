"""The key bindings of `priomon top`, as pure functions from one view to the next."""

from __future__ import annotations

from dataclasses import replace

from priomon_monitor.overview.table import (
    BY_NAME,
    BY_SEVERITY,
    View,
    machine_id,
    selected_index,
    visible_nodes,
)
from priomon_node.runtime.types import Json

CHECKS_PER_PAGE = 3  # this many fit on a screen of 24 lines


def handle_key(key: str, view: View, overview: Json, page: int) -> View:
    """Return the view after a key press. Page Up and Page Down move by `page` machines."""
    if view.help:
        return replace(view, help=False)
    if view.typing and (len(key) == 1 or key in ("enter", "escape", "backspace")):
        return _edit_filter(key, view)
    check_count = len(overview.get("checks", ()))
    if view.first_check is not None and check_count:
        return _handle_checks_key(key, view, view.first_check, check_count)

    nodes = visible_nodes(overview, view)
    index = selected_index(nodes, view)
    if nodes and (moved := _move(key, index, len(nodes), page)) is not None:
        return replace(view, selected=machine_id(nodes[moved]))
    match key:
        case "left":
            return _cycle_order(view, overview, -1)
        case "right":
            return _cycle_order(view, overview, 1)
        case "enter" if nodes:
            return replace(view, opened=True, selected=machine_id(nodes[max(index, 0)]))
        case "escape" if view.opened:
            return replace(view, opened=False)
        case "escape":
            return replace(view, filter="", selected=None)
        case "/" if len(overview["nodes"]) > 1:
            return replace(view, typing=True, opened=False)
        case "c" if check_count:
            return replace(view, first_check=0)
        case "?":
            return replace(view, help=True)
    return view


def _move(key: str, index: int, count: int, page: int) -> int | None:
    """Return the position in a list after a key press, or None if the key does not move."""
    moves = {"up": -1, "down": 1, "page up": -page, "page down": page, "home": -count, "end": count}
    return min(max(index + moves[key], 0), count - 1) if key in moves else None


def _handle_checks_key(key: str, view: View, first: int, count: int) -> View:
    """Handle a key press on the checks screen. `first` is the index of the top visible check."""
    if (moved := _move(key, first, count, CHECKS_PER_PAGE)) is not None:
        return replace(view, first_check=moved)
    if key in ("escape", "c"):
        return replace(view, first_check=None)
    return replace(view, help=key == "?")


def _cycle_order(view: View, overview: Json, step: int) -> View:
    columns = [metric["name"] for metric in overview["metrics"] if metric.get("listed", True)]
    orders = [BY_SEVERITY, BY_NAME, *columns]
    current = orders.index(view.order) if view.order in orders else 0
    return replace(view, order=orders[(current + step) % len(orders)])


def _edit_filter(key: str, view: View) -> View:
    match key:
        case "enter":
            return replace(view, typing=False)
        case "escape":
            return replace(view, typing=False, filter="")
        case "backspace":
            return replace(view, filter=view.filter[:-1])
    return replace(view, filter=view.filter + key, selected=None)
