"""What an agent remembers across restarts, in the folder `state_dir`:

    generation          its last one, so that the next start has a newer one even if the clock went back
    peers.json          addresses of the nodes that it knew, by which it finds the cluster without a seed
    invitations.json    the codes with which machines may join
    members.json        the machines that belong to the cluster, whether they are there or not
    store-NAME.json     its copy of each store that the cluster shares: config, members, incidents, status and custom
    notes.json          the shared state of releases before 0.3.0; it is imported and left as it is
    data.json           what it has spent of its data budget this month
    alerts.json         the pending and firing alerts, and the notifications that a channel still has to retry
    disks.json          the folders at which disks were mounted, so that one is missed that is not there after a reboot

Each is a `Stored` file with a version, so that a later release can read it. A file is replaced as a
whole or not at all, and only its owner can read it. One that makes no sense is put aside, and one
of a later release is left alone. If the disk is full, read-only or hangs, the agent warns and goes
on without this memory.

A generation is the time, or two more than the last: time alone fails when a clock goes back, and a
file alone when it is lost.
"""

from __future__ import annotations

import json
import os
import time
from collections.abc import Callable, Iterable, Iterator, Sequence
from contextlib import suppress
from dataclasses import dataclass
from functools import partial
from ipaddress import ip_address
from itertools import count
from pathlib import Path
from typing import TYPE_CHECKING, Any, Generic, NamedTuple, TypeVar

from priomon_core.cluster.members import Member
from priomon_core.compat.notes import Note
from priomon_core.errors import MemberError, PriomonError
from priomon_core.identity import MAX_GENERATION, STORAGE_PREFIX, Address, nat_group_of
from priomon_core.shared.entry import Entry
from priomon_core.shared.store import Store
from priomon_node.concurrency import DiskWorker, sleep_until_tick
from priomon_node.logs import Log

if TYPE_CHECKING:
    from priomon_node.agent import Agent

MAX_SAVED_PEERS = 256  # addresses
DISK_TIMEOUT_SECONDS = 5.0  # seconds for a folder to answer
SAVE_INTERVAL_SECONDS = 5.0  # seconds between two looks for changes
# Seconds between two times that the file says who was there last, while nobody comes or goes.
MEMBERS_REFRESH_SECONDS = 300
# The status of a large cluster changes all the time, and peers can supply it.
STATUS_SAVE_SECONDS = 300
# An unchanged store is saved this often, so that its file shows how long the agent was down.
STORE_REFRESH_SECONDS = 24 * 3600

Result = TypeVar("Result")
Content = TypeVar("Content", covariant=True)


class StoredError(PriomonError):
    """A file makes no sense; the message says why."""


class NewerVersionError(StoredError):
    """A later release wrote the file."""


@dataclass(frozen=True)
class Stored(Generic[Content]):
    """A file in JSON that outlives the release that wrote it.

    `parse` makes of its content what the agent wants, and raises `ValueError`, `TypeError` or
    `LookupError` if it cannot. Each of the `migrations` makes the content of one version from that
    of the version before; they are only ever added to. Version 0, without a number in the file, is
    what the first releases wrote. Files of later versions are objects.
    """

    name: str
    parse: Callable[[Any], Content]
    migrations: tuple[Callable[[Any], Any], ...] = ()
    durable: bool = False
    """Whether it must survive a power cut."""

    def read(self, text: bytes) -> Content:
        """What a file says. Raises `StoredError`."""
        try:
            content = json.loads(text)
            version = content.pop("version", 0) if isinstance(content, dict) else 0
            if version > (known := len(self.migrations)):
                raise NewerVersionError(
                    f"a later release of PrioMon wrote it: version {version}, "
                    f"and this one knows {known}"
                )
            for migrate in self.migrations[version:]:
                content = migrate(content)
            return self.parse(content)
        except (
            ValueError,
            TypeError,
            LookupError,
            AttributeError,
            OverflowError,
            RecursionError,
        ) as error:
            raise StoredError(str(error) or type(error).__name__) from None

    def write(self, content: Any) -> str:
        """The text of a file that says this."""
        return (
            json.dumps({"version": len(self.migrations)} | content if self.migrations else content)
            + "\n"
        )


def unchanged(content: Any) -> Any:
    """The migration to a version whose files say the same."""
    return content


def _generation(content: Any) -> int:
    if not isinstance(content, int) or not 0 <= content < MAX_GENERATION:
        raise ValueError(f"expected a generation, found {content!r}")
    return content


def _addresses(content: Any) -> list[Address]:
    return [
        Address(str(ip_address(host)), int(port))
        for host, port in content["peers"][:MAX_SAVED_PEERS]
    ]


def encode_peers(addresses: Iterable[Address]) -> Any:
    """What the file of peers says of these; nothing if there are none, because those before are
    better than that.
    """
    known = [list(address) for address in addresses if nat_group_of(address.host) is None]
    return {"peers": known[:MAX_SAVED_PEERS]} if known else None


GENERATION = Stored("generation", _generation, durable=True)


def _cluster(content: Any) -> dict[str, str]:
    return {"cluster": str(content["cluster"]), "seeds": ",".join(content["seeds"])}


CLUSTER = Stored("cluster.json", _cluster, (unchanged,))  # beside the key, see default_paths.py
PEERS = Stored("peers.json", _addresses, (lambda peers: {"peers": peers},))


class SavedFile(NamedTuple):
    """What a file should say: `content()`, unless that is None.

    It is written again when `mark()` has changed, or else the content.
    """

    stored: Stored[Any]
    content: Callable[[], Any]
    change_marker: Callable[[], object] | None = None


class StateDirectory:
    """The memory in `folder`, or none at all.

    Every method ends within `DISK_TIMEOUT_SECONDS`, whatever the folder does.
    """

    def __init__(self, folder: Path | None, log: Log) -> None:
        self._folder = folder
        self._log = log
        self._worker = DiskWorker(DISK_TIMEOUT_SECONDS)
        self.failure: str | None = None
        """Why the folder failed last time, None if it did not."""
        self._marks: dict[str, object] = {}  # of what was saved last, by the names of files
        # Files that may be replaced, because their content was read or written here.
        self._ours: set[str] = set()
        self._later: dict[str, str] = {}  # files of a later release, and what is said of each

    def warnings(self) -> Iterator[str]:
        """A sentence about what is wrong with it, if anything is."""
        if self.failure is not None:
            yield (
                f"The state folder {self._folder} fails: {self.failure}. "
                "State that it cannot save will be lost at the next restart."
            )
        for name, problem in self._later.items():
            yield (
                f"The agent leaves {name} in {self._folder} unchanged and saves nothing there: "
                f"{problem}."
            )

    async def next_generation(self, now: int) -> int:
        """The generation of this start: the time `now` (ms), or a later one than the last if the
        clock went back since.

        The next one would be that of an agent which goes on running, see `word_for`.
        """
        generation = max(now, (await self.read(GENERATION) or 0) + 2)
        await self.write(GENERATION, generation)
        return generation

    async def save_periodically(self, kept: Sequence[SavedFile]) -> None:
        """Save what has changed, again and again."""
        while True:
            await sleep_until_tick(SAVE_INTERVAL_SECONDS)
            await self.save(kept)

    async def save(self, kept: Sequence[SavedFile], all_of_it: bool = False) -> None:
        """Save what has changed since the last time that this succeeded, or `all_of_it`."""
        for stored, content, mark in kept:
            now = (mark or content)()
            if all_of_it or now != self._marks.get(stored.name):
                if (said := content()) is not None:
                    await self.write(stored, said)
                if self.failure is None:
                    self._marks[stored.name] = now

    async def commit(self, kept: Sequence[SavedFile]) -> str | None:
        """Save what has changed. Return why that failed, or None once it is on disk."""
        for each in kept:
            await self.save([each])
            if (reason := self._later.get(each.stored.name) or self.failure) is not None:
                return reason
        return None

    async def read(self, stored: Stored[Content]) -> Content | None:
        """What a file says; None if there is none, or none that can be used."""
        if self._folder is None:
            return None
        if (text := await self._call(partial(_read, self._folder / stored.name))) is None:
            return None
        try:
            found = stored.read(text)
        except NewerVersionError as error:
            self._later[stored.name] = str(error)
            advice = (
                "it is left as it is, and this agent remembers nothing there; "
                "install that release again"
            )
            self._log.warning(
                "state file is of a later release",
                file=stored.name,
                reason=str(error),
                advice=advice,
            )
            return None
        except StoredError as error:
            advice = f"a new one begins, and this one is kept beside it as {stored.name}.damaged"
            self._log.warning(
                "state file makes no sense", file=stored.name, reason=str(error), advice=advice
            )
            return None
        self._ours.add(stored.name)
        return found

    async def write(self, stored: Stored[Any], content: Any) -> None:
        """Replace what a file says, unless the folder fails."""
        if self._folder is None or stored.name in self._later:
            return
        file, text = self._folder / stored.name, stored.write(content)

        def replace() -> None:
            if stored.name not in self._ours:
                rename_damaged_file(file)
            replace_file(file, text, stored.durable)
            self._ours.add(stored.name)

        await self._call(replace)

    async def _call(self, work: Callable[[], Result]) -> Result | None:
        try:
            found = await self._worker.call(work)
        except OSError as error:  # TimeoutError is one
            before, self.failure = (
                self.failure,
                error.strerror or f"no answer within {DISK_TIMEOUT_SECONDS:g} s",
            )
            if self.failure != before:
                advice = "check --state-dir; going on without it"
                self._log.warning(
                    "state directory fails", folder=self._folder, reason=self.failure, advice=advice
                )
            return None
        self.failure = None
        return found


def _read(file: Path) -> bytes | None:
    """The content of a file, None if there is none."""
    with suppress(FileNotFoundError):
        return file.read_bytes()
    return None


def rename_damaged_file(file: Path) -> None:
    """Rename a damaged file, if it exists, without overwriting an earlier one."""
    with suppress(FileNotFoundError):
        places = (
            file.with_name(f"{file.name}.damaged{f'-{i}' if i > 1 else ''}") for i in count(1)
        )
        file.rename(next(place for place in places if not place.exists()))


def make_private(file: Path) -> None:
    """Make a file, if there is none, and let only its owner read it and what is beside it under a
    longer name.

    Raises `OSError`.
    """
    file.parent.mkdir(mode=0o700, parents=True, exist_ok=True)
    file.touch(mode=0o600)
    for each in file.parent.glob(f"{file.name}*"):
        with suppress(OSError):  # some file systems have no modes
            each.chmod(0o600)


def replace_file(file: Path, text: str, durable: bool = False, mode: int = 0o600) -> None:
    """Write a file so that at every moment either the old or the new one is there, complete; a
    `durable` one also after a power cut.
    """
    file.parent.mkdir(mode=0o700, parents=True, exist_ok=True)
    draft = file.with_name(f".{file.name}.draft")
    try:
        with open(  # noqa: PTH123
            os.open(draft, os.O_WRONLY | os.O_CREAT | os.O_TRUNC, mode), "w", encoding="utf-8"
        ) as opened:
            # Whatever the umask says, because a service may have to read it.
            os.fchmod(opened.fileno(), mode)
            opened.write(text)
            opened.flush()
            if durable:
                os.fsync(opened.fileno())
        draft.replace(file)
    except OSError:
        with suppress(OSError):
            draft.unlink()
        raise
    if durable:
        folder = os.open(file.parent, os.O_RDONLY)
        try:
            os.fsync(folder)
        finally:
            os.close(folder)


class SavedMembers(NamedTuple):
    """The members, and the name of this machine."""

    members: list[Member]
    name: str


def _members(content: Any) -> SavedMembers:
    members = [
        Member(
            str(name),
            int(generation),
            str(address),
            tuple(map(str, tags)),
            int(joined),
            int(heard),
            bool(away),
        )
        for name, generation, address, tags, joined, heard, away in content["members"]
    ]
    return SavedMembers(
        [member for member in members if member.parsed_address], str(content["name"])
    )


def _disks(content: Any) -> dict[str, str]:
    return {
        str(name): str(path)
        for name, path in content["disks"].items()
        if name.startswith(STORAGE_PREFIX)
    }


SavedNotes = tuple[float, list[Note]]  # when (Unix seconds), and what


def _notes(content: Any) -> SavedNotes:
    notes = [
        Note(str(key), str(text), int(counter), int(writer), int(life))
        for key, text, counter, writer, life in content["notes"]
    ]
    return float(content["unix_seconds"]), notes


class SavedStore(NamedTuple):
    """The entries of a store at a time."""

    unix_seconds: float
    entries: list[Entry]


def _store(content: Any) -> SavedStore:
    entries = [
        Entry(str(key), str(text), *map(int, numbers)) for key, text, *numbers in content["entries"]
    ]
    return SavedStore(float(content["unix_seconds"]), entries)


STORES = {
    name: Stored(f"store-{name}.json", _store, (unchanged,), durable=name != "status")
    for name in ("config", "incidents", "members", "custom", "status")
}
MEMBERS = Stored("members.json", _members, (unchanged,), durable=True)
NOTES = Stored("notes.json", _notes, (unchanged,))
DISKS = Stored("disks.json", _disks, (unchanged,))


def agent_files(agent: Agent) -> list[SavedFile]:
    """What an agent itself remembers."""
    roll = agent.registry
    return [
        SavedFile(GENERATION, lambda: agent.identity.generation),
        SavedFile(PEERS, lambda: encode_peers(agent.peers.known)),
        *[store_file(agent, store) for store in agent.node.stores.persistent],
        SavedFile(
            MEMBERS,
            lambda: {"name": agent.identity.name, "members": roll.snapshot(int(time.time()))},
            lambda: ({**roll.members}, time.time() // MEMBERS_REFRESH_SECONDS),
        ),
    ]


def store_file(agent: Agent, store: Store) -> SavedFile:
    """Return the file of one of the agent's stores."""
    saved_changes, saved_interval = -1, -1.0

    def content() -> dict[str, object]:
        return {"unix_seconds": time.time(), "entries": store.dump(agent.now_ns())}

    def mark() -> object:
        return store.changes, time.time() // STORE_REFRESH_SECONDS

    def throttled_mark() -> object:
        nonlocal saved_changes, saved_interval
        interval = time.time() // STATUS_SAVE_SECONDS
        if interval != saved_interval:
            saved_changes, saved_interval = store.changes, interval
        return saved_changes

    return SavedFile(
        STORES[store.name],
        content,
        throttled_mark if store is agent.node.stores.status.table else mark,
    )


async def restore_stores(agent: Agent, state: StateDirectory) -> None:
    """Load the stores, and import notes.json unless every store was saved after it."""
    saved = {name: await state.read(stored) for name, stored in STORES.items()}
    for name, file in saved.items():
        if file is not None:
            downtime = max(0, int(time.time() - file.unix_seconds))
            agent.node.stores.restore({name: file.entries}, agent.now_ns(), downtime)
    notes = await state.read(NOTES)
    if notes is not None:
        written, _ = notes
        if any(
            file is None or file.unix_seconds < written
            for name, file in saved.items()
            if name != "status"
        ):
            restore_notes(agent, notes)


def restore_members(agent: Agent, saved: SavedMembers | None) -> None:
    """Take the members that were saved.

    If this machine had another name then, that is removed from the cluster.
    """
    if saved is not None:
        agent.registry.members |= {member.name: member for member in saved.members}
        agent.registry.update(agent.now_ns(), int(time.time()))
        remove_previous_name(agent, saved.name)


def remove_previous_name(agent: Agent, name: str) -> None:
    """Remove the name that this machine had from the cluster, if it has another one now."""
    if name != agent.identity.name:
        with suppress(MemberError):  # another machine has that name now, or it was removed already
            agent.registry.remove(name, agent.now_ns())


def restore_notes(agent: Agent, saved: SavedNotes | None) -> None:
    """Import the notes that a release before 0.3.0 saved, unless they have expired."""
    then, notes = saved or (0.0, ())
    away = max(0, int(time.time() - then))
    for note in notes:
        agent.node.notes.restore(note._replace(life=note.life - away), agent.now_ns())
