"""Sets a machine's shared state aside when it joins another cluster.

The stores belong to one cluster. If a newcomer kept its own, its entries would replace the older
ones of the same name in the cluster, and its silences would apply to all machines.
"""

from __future__ import annotations

import time
from collections.abc import Awaitable, Callable, Iterable
from contextlib import suppress
from dataclasses import dataclass, field
from pathlib import Path

from priomon_core.errors import SettingError
from priomon_core.shared.entry import Entry
from priomon_node.agent import Agent
from priomon_node.cluster.data_keys import DATA_KEYS_FILE, DataKeys
from priomon_node.cluster.lock_outs import HOLD_FILE
from priomon_node.cluster.notes_file import NOTES
from priomon_node.features import installed_features, load
from priomon_node.network.keys import Keyring
from priomon_node.runtime.logs import Log
from priomon_node.state.directory import (
    MEMBERS,
    PEERS,
    STORES,
    StateDirectory,
    StoredError,
    move_files,
)

CLUSTER_FILES = (DATA_KEYS_FILE, HOLD_FILE, PEERS, MEMBERS, NOTES, *STORES.values())

# For each kind of configuration: the prefix and suffix of one key per item, and its names.
_KINDS = (
    ("alerting ", " 0", "channel or rule", "channels or rules"),
    ("check ", " 0", "check", "checks"),
    ("heartbeat ", " 0", "heartbeat", "heartbeats"),
    ("silence ", "", "silence", "silences"),
    ("setting ", "", "setting", "settings"),
    ("maintenance ", "", "planned silence", "planned silences"),
    ("metric ", "", "metric", "metrics"),
    ("required ", "", "required item", "required items"),
    ("secret ", " 0", "secret setting", "secret settings"),
    ("accepted ", "", "accepted problem", "accepted problems"),
)


@dataclass
class Joining:
    """Tracks whether a running agent is standalone, and lets it join a cluster.

    `has_seeds` returns whether the agent's latest settings name any seeds.
    """

    get_agent: Callable[[], Agent]
    state: StateDirectory
    data_keys: DataKeys
    has_seeds: Callable[[], bool]
    log: Log
    on_leave: list[Callable[[str], Awaitable[str]]] = field(default_factory=list)
    """Functions that move a feature's state to the named subfolder, and return a message."""

    async def prepare_to_join(self) -> str:
        """Set the features' state and the shared state aside. Return what was left behind."""
        messages = [await leave(_archive_name()) for leave in self.on_leave]
        return " ".join(filter(None, [self.set_aside(), *messages]))

    def set_aside(self) -> str:
        """Set the shared state aside. Log and return what was left behind."""
        if message := leave_cluster(self.get_agent(), self.state, self.data_keys):
            self.log.warning("configuration left behind", reason=message)
        return message

    def check_manual_join(self, keyring: Keyring | None) -> None:
        """Raise `SettingError` if a standalone machine is given seeds and an unknown key at once.

        It may be joining a cluster or founding one, and a wrong guess would lose configuration.
        """
        agent = self.get_agent()
        has_new_key = keyring is not None and not self.data_keys.knows_any(keyring)
        if not (self.data_keys.is_standalone and self.has_seeds() and has_new_key):
            return
        if items := _count_items(agent.node.stores.config.dump(agent.now_ns())):
            raise SettingError(
                f"this machine has its own configuration ({items}), and got a new key and its "
                "first seeds at once. To take another cluster's configuration, stop the agent, and "
                "run `priomon join --replace` or empty its state directory. To keep this one, "
                "change the key first, and add the seeds afterwards"
            )
        if len(agent.node.stores.config):  # its removals would delete the cluster's items
            leave_cluster(agent, self.state, self.data_keys)

    def poll(self) -> None:
        """Update the data keys, and their record of whether the machine is standalone."""
        if len(self.get_agent().registry.members) > 1:
            self.data_keys.is_standalone = False
        elif not self.has_seeds():
            self.data_keys.is_standalone = True
        self.data_keys.poll()


def leave_cluster(agent: Agent, state: StateDirectory, data_keys: DataKeys) -> str:
    """Empty the stores of a running agent, and move their files aside with the next save.

    Return a message about the configuration that is left behind, or "" if there is none.
    """
    stores = agent.node.stores
    archive = state.set_aside(CLUSTER_FILES, _archive_name())
    message = _describe_left_behind(stores.config.dump(agent.now_ns()), archive)
    for store in stores.all:
        if store is not stores.status.table:  # which drops the status of non-members itself
            store.clear()
    for name in agent.registry.members.keys() - {agent.identity.name}:
        del agent.registry.members[name]
    agent.registry.former.clear()
    data_keys.clear()
    return message


def leave_cluster_while_stopped(folder: Path, is_rejoining: bool = False) -> str:
    """Like `leave_cluster`, for the state directory of a stopped agent. Raises `OSError`.

    The features keep their state if the machine `is_rejoining` the same cluster.
    """
    entries: list[Entry] = []
    config = STORES["config"]
    for name in (config.backup_name, config.name):
        with suppress(FileNotFoundError, StoredError):
            entries = config.read((folder / name).read_bytes()).entries
    archive = folder / _archive_name()
    messages = [_describe_left_behind(entries, archive)]
    name = ""
    with suppress(FileNotFoundError, StoredError):
        name = MEMBERS.read((folder / MEMBERS.name).read_bytes()).name
    for feature in installed_features():
        if feature.leave_cluster and not is_rejoining:
            messages.append(load(feature.leave_cluster)(folder, archive, name))
    move_files(CLUSTER_FILES, folder, archive)
    return " ".join(filter(None, messages))


def _archive_name() -> str:
    return time.strftime("before-join-%Y%m%d-%H%M%S")


def _count_items(entries: Iterable[Entry]) -> str:
    keys = [entry.key for entry in entries if entry.text]
    parts = []
    for prefix, suffix, singular, plural in _KINDS:
        if count := sum(key.startswith(prefix) and key.endswith(suffix) for key in keys):
            parts.append(f"{count} {singular if count == 1 else plural}")
    return ", ".join(parts)


def _describe_left_behind(entries: Iterable[Entry], archive: Path | None) -> str:
    if not (items := _count_items(entries)):
        return ""
    message = (
        f"This machine now uses the cluster's configuration, and leaves its own behind: "
        f"{items}. Add again what you still need."
    )
    return message if archive is None else f"{message} The old files are in {archive}."
