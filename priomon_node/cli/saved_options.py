"""The options that `priomon up` remembers: the machine's name, tags and data budget.

They are stored in options.json in the configuration folder and act as defaults, so flags,
environment variables and the settings file override them. An agent that is given `--state-dir` may
be a second agent on the same machine, so it neither reads nor changes the saved options.
"""

from __future__ import annotations

import warnings
from collections.abc import Mapping
from pathlib import Path
from typing import Any

from priomon_core.errors import PriomonError
from priomon_node.settings.agent import READERS
from priomon_node.settings.default_paths import AgentPaths
from priomon_node.settings.values import RawValue, SettingWarning
from priomon_node.state.directory import Stored, replace_file, unchanged

SAVED_SETTINGS = ("name", "tags", "data")


def _parse(content: Any) -> dict[str, str]:
    options = {name: str(content[name]) for name in SAVED_SETTINGS if name in content}
    for name, value in options.items():
        READERS[name](RawValue(value, name))  # raises an error for an invalid value
    return options


OPTIONS = Stored("options.json", _parse, (unchanged,))


def options_file(paths: AgentPaths) -> Path:
    """Return the path of the saved options."""
    return paths.config / OPTIONS.name


def options_to_save(flags: Mapping[str, object]) -> dict[str, str]:
    """Return the flags that `priomon up` saves for later starts, with their values as text."""
    if flags.get("state_dir"):
        return {}
    options = {}
    for name in SAVED_SETTINGS:
        value = flags.get(name)
        if isinstance(value, tuple) and value:
            options[name] = ",".join(value)
        elif isinstance(value, str):
            options[name] = value
    return options


def load_options(paths: AgentPaths) -> dict[str, str]:
    """Return the saved options. A file that cannot be read causes a `SettingWarning`."""
    file = options_file(paths)
    try:
        return OPTIONS.read(file.read_bytes())
    except FileNotFoundError:
        return {}
    except (OSError, PriomonError) as error:
        advice = "pass --name, --tags and --data to `priomon up` again, or delete the file"
        warnings.warn(f"{file} cannot be read: {error}; {advice}", SettingWarning, stacklevel=2)
        return {}


def save_options(paths: AgentPaths, options: Mapping[str, str]) -> None:
    """Add `options` to the saved ones. Raises `OSError`."""
    # A damaged file was reported when the settings were read.
    with warnings.catch_warnings(action="ignore"):
        before = load_options(paths)
    after = {**before, **options}
    if after != before:
        paths.config.mkdir(mode=0o755, parents=True, exist_ok=True)
        # The file must be world-readable, because the service runs as another user.
        replace_file(options_file(paths), OPTIONS.write(after), durable=True, mode=0o644)
