"""Generates a command's options from the fields of a definition."""

from __future__ import annotations

from collections.abc import Callable, Mapping
from typing import Any, TypeVar

import click

from priomon_node.settings.fields import FLAG, Field, FieldTable

Command = TypeVar("Command", bound=Callable[..., Any])


def field_options(
    fields: FieldTable, overrides: Mapping[str, Mapping[str, Any]] = {}
) -> Callable[[Command], Command]:
    """Return a decorator that adds the options of `fields` to a command.

    The command gets each value under the field's key: None, or () for a repeatable option, if it
    was not given. The agent parses the values and applies the defaults. `overrides` has further
    arguments for `click.option` by key, such as a default that only the command has.
    """

    def decorate(command: Command) -> Command:
        for field in reversed(fields.values()):
            if field.option_names:
                command = _create_option(field, overrides.get(field.key, {}))(command)
        return command

    return decorate


def _create_option(field: Field, overrides: Mapping[str, Any]) -> Callable[[Command], Command]:
    arguments: dict[str, Any] = {"is_flag": True, "default": None}
    if field.type is not FLAG:
        metavar = field.metavar or field.type.metavar
        arguments = {"metavar": metavar, "multiple": field.type.is_repeatable}
    arguments.update(overrides)
    text = f"{field.help} {field.option_help}".rstrip()
    if default := arguments.pop("show_default", field.describe_default()):
        text += f"  [default: {default}]"
    return click.option(*field.option_names, field.key, help=text, **arguments)
