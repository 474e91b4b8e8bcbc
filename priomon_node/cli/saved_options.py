"""The options that `priomon up` and `join` remember: all settings but secrets and `insecure`.

They are stored in options.json in the configuration folder and act as defaults, so flags,
environment variables and the settings file override them. A second agent on the same machine
neither reads nor changes them.
"""

from __future__ import annotations

import os
import shlex
import warnings
from collections.abc import Collection, Mapping
from pathlib import Path
from typing import Any

from priomon_core.errors import PriomonError
from priomon_node.settings.agent import FILE_ONLY, READERS
from priomon_node.settings.default_paths import AgentPaths, find_agent_paths
from priomon_node.settings.values import RawValue, SettingWarning
from priomon_node.state.directory import Stored, replace_file, unchanged

SAVED_SETTINGS = tuple(name for name in READERS if name not in (*FILE_ONLY, "notify", "insecure"))
# A running agent applies these when it reloads.
RELOADED_SETTINGS = (
    *("tags", "data", "seeds", "cluster", "disable", "disable_health", "check_networks"),
    "log_level",
)


def _parse(content: Any) -> dict[str, str]:
    options = {name: str(content[name]) for name in SAVED_SETTINGS if name in content}
    for name, value in options.items():
        READERS[name](RawValue(value, name))  # raises an error for an invalid value
    return options


# A new saved setting needs a new version, or the last release would silently ignore it.
OPTIONS = Stored("options.json", _parse, (unchanged,))


def is_second_agent(file: Path | None, flags: Mapping[str, object]) -> bool:
    """Return whether an agent is given both a state directory and a gossip port of its own."""
    if not (flags.get("state_dir") and (flags.get("bind") or file or os.getenv("PRIOMON_BIND"))):
        return False
    paths = find_agent_paths(os.environ)
    first = Path(paths.read_saved_option("state_dir") or paths.state)
    return Path(str(flags["state_dir"])).expanduser().resolve() != first.resolve()


def options_to_save(file: Path | None, flags: Mapping[str, object]) -> dict[str, str]:
    """Return the flags that `priomon up` saves for later starts, with their values as text."""
    options = {}
    for name in () if is_second_agent(file, flags) else SAVED_SETTINGS:
        value = flags.get(name)
        if isinstance(value, tuple) and value:
            options[name] = ",".join(value)
        elif isinstance(value, str):
            parsed = READERS[name](RawValue(value, name))
            options[name] = str(parsed.absolute()) if isinstance(parsed, Path) else value
    return options


def format_options(options: Mapping[str, str]) -> str:
    """Return saved options as they are typed."""
    return " ".join(f"{flag_of(name)} {shlex.quote(value)}" for name, value in options.items())


def flag_of(name: str) -> str:
    """Return the option for a setting."""
    return f"--{name.replace('_', '-')}"


def load_options(paths: AgentPaths) -> dict[str, str]:
    """Return the saved options. A file that cannot be read causes a `SettingWarning`."""
    file = paths.options_file
    try:
        return OPTIONS.read(file.read_bytes())
    except FileNotFoundError:
        return {}
    except (OSError, PriomonError) as error:
        advice = "pass your options to `priomon up` again, or delete the file"
        warnings.warn(f"{file} cannot be read: {error}; {advice}", SettingWarning, stacklevel=2)
        return {}


def save_options(
    paths: AgentPaths, options: Mapping[str, str], forget: Collection[str] = ()
) -> None:
    """Add `options` to the saved ones, and remove those named in `forget`. Raises `OSError`."""
    # A damaged file was reported when the settings were read.
    with warnings.catch_warnings(action="ignore"):
        before = load_options(paths)
    after = {name: value for name, value in before.items() if name not in forget} | dict(options)
    if after != before:
        paths.config.mkdir(mode=0o755, parents=True, exist_ok=True)
        # The file must be world-readable, because the service runs as another user.
        replace_file(paths.options_file, OPTIONS.write(after), durable=True, mode=0o644)
