"""The default URL of the local agent, and the default locations of its files.

    User                  Configuration       State
    root and the service  /etc/priomon        /var/lib/priomon
    other users           ~/.config/priomon   ~/.local/state/priomon

On Windows they are the folders `config` and `state` in %LOCALAPPDATA%/priomon.

Every client subcommand imports this module, so it delays imports that only some of them need.
"""

from __future__ import annotations

import json
import os
import warnings
from collections.abc import Callable, Mapping
from contextlib import suppress
from pathlib import Path
from typing import TYPE_CHECKING, NamedTuple, TypeVar

from priomon_core.errors import SettingError
from priomon_node.platform.files import SYSTEM_FOLDERS, user_folders
from priomon_node.platform.processes import is_root
from priomon_node.settings.secrets import KEY_VARIABLES

if TYPE_CHECKING:
    from priomon_node.settings.values import RawValue

DEFAULT_URL = "http://127.0.0.1:7947"

Value = TypeVar("Value")


def local_agent_url(environment: Mapping[str, str]) -> str:
    """Return PRIOMON_URL, or else the URL of this machine's agent. Raises `PriomonError`."""
    return environment.get("PRIOMON_URL") or configured_agent_url(environment)


def configured_agent_url(environment: Mapping[str, str]) -> str:
    """Return the URL at which this machine's agent listens, according to its setting `http`.

    Raises `PriomonError` if PRIOMON_HTTP or the settings file is invalid.
    """
    listen_address = environment.get("PRIOMON_HTTP") or _read_http_setting(environment)
    if listen_address is None or listen_address == "off":
        return DEFAULT_URL
    from priomon_core.state.identity import Address
    from priomon_node.settings.values import HTTP_PORT, parse_address

    host, port = parse_address(listen_address, HTTP_PORT)
    if host in ("0.0.0.0", "::"):
        host = "127.0.0.1"
    return f"http://{Address(host, port)}"


def _read_http_setting(environment: Mapping[str, str]) -> str | None:
    """Return the address that the agent's settings file or saved options give as `http`, if any."""
    paths = service = AgentPaths(*SYSTEM_FOLDERS)  # it may run if this user has no agent
    with suppress(OSError, RuntimeError):  # the home directory may be unreadable or unknown
        own = find_agent_paths(environment)
        if any(each.exists() for each in (own.settings_file, own.options_file, own.key_file)):
            paths = own
    # The service's settings may be root's secret. Other users then try the usual address.
    is_private = paths is service and not os.access(paths.settings_file, os.R_OK)
    may_read = environment.get("PRIOMON_CONFIG") or not is_private
    address = paths.read_setting("http", _parse_http, environment) if may_read else None
    return address or paths.read_saved_option("http")


def _parse_http(raw: RawValue) -> str:
    from priomon_node.settings.values import HTTP_PORT, parse_address, parse_text

    if (text := parse_text(raw)) != "off":
        parse_address(text, HTTP_PORT)
    return text


def _parse_path(raw: RawValue) -> Path | None:
    from priomon_node.settings.values import OPTIONAL_PATH

    path: Path | None = OPTIONAL_PATH(raw)
    return path


class AgentPaths(NamedTuple):
    """The configuration and state directories of one user's agent."""

    config: Path
    state: Path

    @property
    def settings_file(self) -> Path:
        """The path of the optional settings file."""
        return self.config / "agent.yaml"

    @property
    def key_file(self) -> Path:
        """The default path of the cluster's key file."""
        return self.config / "cluster.key"

    @property
    def cluster_file(self) -> Path:
        """The path of the file in which `priomon join` saves the cluster name and seeds."""
        return self.config / "cluster.json"

    @property
    def options_file(self) -> Path:
        """The path of the file in which `priomon up` remembers its options."""
        return self.config / "options.json"

    @property
    def saved_key_file(self) -> Path:
        """The path of the key file that `priomon up` remembers, or else the default one."""
        return Path(self.read_saved_option("key_file") or self.key_file)

    def read_saved_option(self, name: str) -> str | None:
        """Return an option that `priomon up` has saved, if any. It reports a damaged file."""
        with suppress(OSError, ValueError, LookupError, TypeError):
            return str(json.loads(self.options_file.read_bytes())[name])
        return None

    def read_setting(
        self, name: str, parse: Callable[[RawValue], Value], environment: Mapping[str, str]
    ) -> Value | None:
        """Return a setting from the file that PRIOMON_CONFIG names, or else from `settings_file`.

        Raises a `PriomonError` that names the file. A running agent keeps its previous settings
        after a mistake, so a default could lead to another agent, or to none.
        """
        file = Path(environment.get("PRIOMON_CONFIG") or self.settings_file)
        if not os.path.isfile(file):  # noqa: PTH113 (before Python 3.14, `Path.is_file` can raise)
            return None
        from priomon_node.settings.values import read_file

        if (raw := read_file(file).get(name)) is None:
            return None
        try:
            return parse(raw)
        except SettingError as error:
            raise SettingError(f"{raw.location}: {name}: {error}") from None

    def resolve_key_file(self, environment: Mapping[str, str]) -> Path | None:
        """Return the key file to use, or None if an environment variable holds the keys."""
        path = environment.get("PRIOMON_KEY_FILE")
        if path:
            return Path(path)
        if any(name in environment for name in KEY_VARIABLES):
            return None
        return self.read_setting("key_file", _parse_path, environment) or self.saved_key_file

    def read_joined_cluster(self) -> dict[str, str]:
        """Return the settings `cluster` and `seeds` that `priomon join` saved, if there are any.

        Issues a `SettingWarning` if the file cannot be read.
        """
        from priomon_node.settings.values import SettingWarning
        from priomon_node.state.directory import CLUSTER, StoredError

        try:
            return CLUSTER.read(self.cluster_file.read_bytes())
        except FileNotFoundError:
            return {}
        except (OSError, StoredError) as error:
            problem = getattr(error, "strerror", None) or error
            advice = "to recreate it, run `priomon join --replace` with a new invitation"
            message = f"{self.cluster_file} cannot be read: {problem}; {advice}"
            warnings.warn(message, SettingWarning, stacklevel=2)
            return {}


def find_agent_paths(environment: Mapping[str, str]) -> AgentPaths:
    """Return the directories of the current user, or those that systemd gave to the service."""
    config = environment.get("CONFIGURATION_DIRECTORY")
    state = environment.get("STATE_DIRECTORY")
    if config and state:
        return AgentPaths(Path(config), Path(state))
    if is_root():
        return AgentPaths(*SYSTEM_FOLDERS)
    return paths_for_user(Path.home(), environment)


def paths_for_user(home: Path, environment: Mapping[str, str]) -> AgentPaths:
    """Return the directories of a non-root user with this home directory."""
    return AgentPaths(*user_folders(home, environment))
