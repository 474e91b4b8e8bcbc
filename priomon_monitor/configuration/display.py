"""Describes changes of the configuration in a terminal."""

from __future__ import annotations

import click

from priomon_node.cli.common import print_warnings
from priomon_node.runtime.types import Json


def print_side_effects(response: Json) -> None:
    """Print what a response's `changes` replaced or removed, and its warnings, to stderr."""
    for change in response.get("changes", ()):
        if change["action"] == "change" and change["fields"]:
            fields = (f"{key}: {format_difference(it)}" for key, it in change["fields"].items())
            click.echo(f"changed the {change['item']}: {'; '.join(fields)}", err=True)
        elif change["action"] == "remove":
            click.echo(f"removed the {change['item']}", err=True)
    print_warnings(response.get("warnings", ()))


def format_difference(field: Json) -> str:
    """Return a field's value before and after a change."""
    before, after = format_value(field["before"]), format_value(field["after"])
    return f"{after} (the secret differs)" if before == after else f"{before} -> {after}"


def format_value(value: object) -> str:
    """Return the value of a field in one line."""
    if isinstance(value, dict):
        return ", ".join(f"{key}: {item}" for key, item in value.items())
    if isinstance(value, list):
        return ", ".join(map(str, value))
    if isinstance(value, bool):
        return str(value).lower()
    return "(default)" if value is None else str(value)
