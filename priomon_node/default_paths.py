"""Where an agent answers and has its files if nobody says otherwise: its settings, its cluster and
keys, and what it remembers.

root, and the service  /etc/priomon            /var/lib/priomon
other users            ~/.config/priomon       ~/.local/state/priomon
"""

from __future__ import annotations

import os
import warnings
from collections.abc import Mapping
from pathlib import Path
from typing import NamedTuple

from priomon_node.network.keys import VARIABLES

DEFAULT_URL = "http://127.0.0.1:7947"


def local_agent_url(environment: Mapping[str, str]) -> str:
    """Where this machine's agent answers: as PRIOMON_URL says, or where PRIOMON_HTTP makes it
    listen.
    """
    listens = environment.get("PRIOMON_HTTP", "off")
    if environment.get("PRIOMON_URL") or listens == "off":
        return environment.get("PRIOMON_URL") or DEFAULT_URL
    from priomon_core.identity import Address
    from priomon_node.settings.values import HTTP_PORT, parse_address  # few have to read one

    host, port = parse_address(listens, HTTP_PORT)
    return f"http://{Address('127.0.0.1' if host in ('0.0.0.0', '::') else host, port)}"


class AgentPaths(NamedTuple):
    """The folders of one user's agent."""

    config: Path
    state: Path

    @property
    def settings_file(self) -> Path:
        """The settings, if there are any."""
        return self.config / "agent.yaml"

    @property
    def key_file(self) -> Path:
        """The cluster's keys."""
        return self.config / "cluster.key"

    @property
    def cluster_file(self) -> Path:
        """The cluster that this machine joined."""
        return self.config / "cluster.json"

    def resolve_key_file(self, environment: Mapping[str, str]) -> Path | None:
        """The key file that the variables name, else this one; None if they hold the keys
        themselves.
        """
        if named := environment.get("PRIOMON_KEY_FILE"):
            return Path(named)
        return None if any(name in environment for name in VARIABLES) else self.key_file

    def read_joined_cluster(self) -> dict[str, str]:
        """The settings `cluster` and `seeds` of the cluster that this machine joined; empty if it
        joined none.

        A file that cannot be read gives a `SettingWarning`.
        """
        from priomon_node.settings.values import (
            SettingWarning,  # nobody who only asks an agent needs these
        )
        from priomon_node.state import CLUSTER, StoredError

        try:
            return CLUSTER.read(self.cluster_file.read_bytes())
        except FileNotFoundError:
            return {}
        except (OSError, StoredError) as error:
            problem = getattr(error, "strerror", None) or error
            advice = "`priomon join` writes it again, with a line of `priomon invite` and --replace"
            warnings.warn(
                f"{self.cluster_file} cannot be read: {problem}; {advice}",
                SettingWarning,
                stacklevel=2,
            )
            return {}


def find_agent_paths(environment: Mapping[str, str]) -> AgentPaths:
    """The folders of whoever runs this; systemd tells a service which it has."""
    config, state = environment.get("CONFIGURATION_DIRECTORY"), environment.get("STATE_DIRECTORY")
    if config and state:
        return AgentPaths(Path(config), Path(state))
    if os.geteuid() == 0:
        return AgentPaths(Path("/etc/priomon"), Path("/var/lib/priomon"))
    return paths_for_user(Path.home(), environment)


def paths_for_user(folder: Path, environment: Mapping[str, str]) -> AgentPaths:
    """The folders of a user, other than root, whose home is `folder`."""
    config, state = environment.get("XDG_CONFIG_HOME"), environment.get("XDG_STATE_HOME")
    return AgentPaths(
        Path(config or folder / ".config") / "priomon",
        Path(state or folder / ".local/state") / "priomon",
    )
