"""The `config` subcommand, which checks and prints an agent's settings."""

from __future__ import annotations

import json
import os
from dataclasses import fields
from pathlib import Path

import click

from priomon_node.cli import examples
from priomon_node.cli.run import (
    SettingsCommand,
    load_or_exit,
    load_settings,
    load_up_settings,
    setting_options,
)
from priomon_node.cli.saved_options import (
    RELOADED_SETTINGS,
    format_options,
    load_options,
    save_options,
)
from priomon_node.settings.agent import AgentSettings, to_json_value
from priomon_node.settings.default_paths import AgentPaths, find_agent_paths

JSON_OPTION = click.Option(
    ["--json", "as_json"], is_flag=True, help="Print {name: {value, origin, unit, reason}}."
)
FORGET_OPTION = click.Option(
    ["--forget"],
    multiple=True,
    metavar="NAME",
    help="Forget an option that `priomon up` has saved.",
)


@click.command(
    cls=SettingsCommand,
    params=[*setting_options(), JSON_OPTION, FORGET_OPTION],
    epilog=examples(
        "priomon config --config agent.yaml",
        "priomon config --forget http",
        "PRIOMON_SEEDS=priomon:7946 priomon config --json",
    ),
)
def config(file: Path | None, as_json: bool, forget: tuple[str, ...], **flags: object) -> None:
    """Print every setting with its value and origin.

    Without --config, it shows the settings of `priomon up` if that is set up on this machine. It
    also lists the metrics that were detected here.
    """
    paths = find_agent_paths(os.environ)
    if forget:
        _forget_options(paths, [name.lstrip("-").replace("-", "_") for name in forget])
        return
    if file is None and any(
        map(Path.exists, (paths.key_file, paths.settings_file, paths.options_file))
    ):
        click.echo("The settings of `priomon up` on this machine:", err=True)
        settings, origins = load_or_exit(lambda: load_up_settings(None, flags))
    else:
        settings, origins = load_or_exit(lambda: load_settings(file, flags))
    if as_json:
        _print_json(settings, origins)
    else:
        _print_table(settings, origins)


def _forget_options(paths: AgentPaths, names: list[str]) -> None:
    saved = load_or_exit(lambda: load_options(paths))
    if unknown := [name for name in names if name not in saved]:
        known = ", ".join(saved) or "no options"
        raise click.UsageError(f"{unknown[0]} is not saved; {paths.options_file} has {known}")
    try:
        save_options(paths, {}, forget=names)
    except OSError as error:
        raise click.FileError(str(paths.options_file), error.strerror) from None
    forgotten = format_options({name: saved[name] for name in names})
    step = "run `priomon reload`" if set(names) <= set(RELOADED_SETTINGS) else "restart the agent"
    click.echo(f"Forgot {forgotten}. To apply, {step}.")


def _print_json(settings: AgentSettings, origins: dict[str, str]) -> None:
    document = {
        setting.name: {
            "value": to_json_value(getattr(settings, setting.name)),
            "origin": origins[setting.name],
            "unit": setting.metadata["unit"],
            "reason": setting.metadata["reason"],
        }
        for setting in fields(AgentSettings)
    }
    document["metrics"]["found"] = detected_metrics(settings)
    click.echo(json.dumps(document, indent=2))


def _print_table(settings: AgentSettings, origins: dict[str, str]) -> None:
    width = max(len(setting.name) for setting in fields(AgentSettings))
    for setting in fields(AgentSettings):
        value = to_json_value(getattr(settings, setting.name))
        text = _format_value(value, setting.metadata["default"])
        click.echo(f"{setting.name:<{width}}  {text}  ({origins[setting.name]})")
    if detected := detected_metrics(settings):
        click.echo(
            "\nDetected on this machine (to turn one off, list it under `disable`; "
            "to turn one on, under `metrics`):"
        )
        for name, state in detected.items():
            click.echo(f"  {name:<16}  {state}")


def _format_value(value: object, default: str) -> str:
    if value is None or value == []:
        return default
    if isinstance(value, list):
        return ", ".join(map(str, value))
    if isinstance(value, bool):
        return str(value).lower()
    return str(value)


def detected_metrics(settings: AgentSettings) -> dict[str, str]:
    """Map each optional metric detected on this machine to "on" or to "off: REASON"."""
    from priomon_node.measure.samples import add_detected_metrics, detect_metrics, this_machine

    machine = this_machine(settings.scope, settings.interfaces or ())
    detected = detect_metrics({metric.name for metric in settings.declared}, machine)
    measured = {metric.name for metric in add_detected_metrics(settings, detected).declared}
    states = {}
    for metric, disabled_reason in detected:
        if metric.name in measured:
            states[metric.name] = "on"
        elif metric.name in settings.disable:
            states[metric.name] = "off: disabled"
        else:
            states[metric.name] = f"off: {disabled_reason}" if disabled_reason else "off"
    return states
