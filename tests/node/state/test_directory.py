"""Tests for the state directory, including full, unwritable and hanging disks."""

from __future__ import annotations

import asyncio
import errno
import json
import os
import threading
from itertools import pairwise
from pathlib import Path
from types import SimpleNamespace
from typing import Any

import pytest

from priomon_core.events import Restarted
from priomon_core.state.identity import Address, Identity
from priomon_node.runtime.logs import logged_event_name
from priomon_node.settings.default_paths import AgentPaths
from priomon_node.settings.values import SettingWarning
from priomon_node.state import directory as state_module
from priomon_node.state import file as state_file
from priomon_node.state.directory import (
    DISK_TIMEOUT_SECONDS,
    GENERATION,
    MAX_SAVED_PEERS,
    PEERS,
    STORES,
    SavedFile,
    StateDirectory,
    Stored,
    encode_peers,
    replace_file,
)

A, B = Address("10.0.0.1", 7946), Address("fd00::2", 7946)
START = 1_700_000_000_000


class Remembering:
    """Simulates repeated agent starts with one state directory, and records logged warnings."""

    def __init__(self, folder: Path | None) -> None:
        self.folder = folder
        self.warnings: list[Any] = []
        self.log: Any = SimpleNamespace(
            warning=lambda kind, **fields: self.warnings.append(fields["reason"])
        )

    def names(self) -> list[str]:
        """Return the names of the files in the directory."""
        assert self.folder is not None
        return sorted(path.name for path in self.folder.iterdir())

    def state(self) -> StateDirectory:
        return StateDirectory(self.folder, self.log)

    def begin(self, now: int) -> int:
        return asyncio.run(self.state().next_generation(now))

    def peers(self) -> list[Address]:
        return asyncio.run(self.state().read(PEERS)) or []

    def remember(self, *peers: Address) -> None:
        async def live() -> None:
            state = self.state()
            await state.read(PEERS)
            await state.save([SavedFile(PEERS, lambda: encode_peers(peers))])

        asyncio.run(live())


@pytest.fixture
def memory(tmp_path: Path) -> Remembering:
    return Remembering(tmp_path / "new" / "state")


def test_generation_increases_although_the_clock_goes_back(memory: Remembering) -> None:
    starts = [memory.begin(now) for now in (START, START, START - 9, START + 9)]
    assert starts == [START, START + 2, START + 4, START + 9]
    names = [Identity("web-1", generation, Address("10.0.0.1", 7946)) for generation in starts]
    assert {
        logged_event_name(Restarted(0, new.key, "web-1", before.key), new)
        for before, new in pairwise(names)
    } == {"restarted"}
    assert not memory.warnings


def test_generation_after_a_restart_exceeds_any_generation_saved_while_running(
    memory: Remembering,
) -> None:
    async def scenario() -> None:
        state = memory.state()
        await state.next_generation(START)
        await state.save([SavedFile(GENERATION, lambda: START + 5000)])

    asyncio.run(scenario())
    assert memory.begin(START + 9) == START + 5002


def test_generation_is_the_current_time_if_there_is_no_state_directory() -> None:
    memory = Remembering(None)
    memory.remember(A)
    assert (memory.begin(START), memory.peers(), memory.warnings) == (START, [], [])


@pytest.mark.parametrize("spoilt", ["", "yesterday", "-5", str(1 << 60), "\udcff"])
def test_damaged_generation_file_is_replaced(memory: Remembering, spoilt: str) -> None:
    memory.begin(1)
    assert memory.folder is not None
    (memory.folder / "generation").write_text(spoilt, errors="surrogateescape")
    assert [memory.begin(START), memory.begin(START)] == [START, START + 2]
    assert len(memory.warnings) == 1
    assert memory.names() == ["generation", "generation.damaged"]


def test_peers_are_saved_and_never_replaced_by_an_empty_list(memory: Remembering) -> None:
    assert memory.peers() == []
    memory.remember(A, B)
    memory.remember()
    assert memory.peers() == [A, B]
    memory.remember(*(Address("10.0.0.3", port) for port in range(1, 2 * MAX_SAVED_PEERS)))
    assert len(memory.peers()) == MAX_SAVED_PEERS
    assert not memory.warnings


@pytest.mark.parametrize(
    "spoilt",
    ["", "{", "{}", "[1]", '[["host", 1]]', '[["10.0.0.1", "x"]]', "null", "[" * 100_000, "\udcff"],
)
def test_damaged_file_is_reported_and_kept(memory: Remembering, spoilt: str) -> None:
    memory.remember(A)
    assert memory.folder is not None
    for _ in range(2):
        (memory.folder / "peers.json").write_text(spoilt, errors="surrogateescape")
        memory.remember(B)
        assert memory.peers() == [B]
    assert len(memory.warnings) == 2
    kept = ["peers.json.damaged", "peers.json.damaged-2"]
    assert memory.names() == ["peers.json", *kept]
    assert {(memory.folder / name).read_text(errors="surrogateescape") for name in kept} == {spoilt}


def test_unversioned_file_is_read_and_migrated(memory: Remembering) -> None:
    memory.remember(B)
    assert memory.folder is not None
    (memory.folder / "peers.json").write_text('[["10.0.0.1", 7946]]')
    assert memory.peers() == [A]
    memory.remember(A, B)
    assert json.loads((memory.folder / "peers.json").read_text()) == {
        "version": 1,
        "peers": [[*A], [*B]],
    }
    assert memory.names() == ["peers.json"]


def test_file_of_a_later_release_is_reported_and_left_unchanged(memory: Remembering) -> None:
    memory.remember(A)
    assert memory.folder is not None
    later = '{"version": 2, "nodes": {"10.0.0.1": "7946/udp"}}'
    (memory.folder / "peers.json").write_text(later)

    async def live() -> list[str]:
        state = memory.state()
        assert await state.read(PEERS) is None
        await state.write(PEERS, encode_peers([B]))
        return [*state.warnings()]

    (complaint,) = asyncio.run(live())
    assert "peers.json" in complaint
    assert "in format version 2, and this release reads up to version 1" in complaint
    assert len(memory.warnings) == 1
    assert (memory.folder / "peers.json").read_text() == later


def test_file_that_could_not_be_read_is_not_overwritten(memory: Remembering) -> None:
    """This happens when the disk answers too late during start-up."""
    memory.remember(A)

    async def live() -> None:
        await memory.state().write(PEERS, encode_peers([B]))

    asyncio.run(live())
    assert memory.names() == ["peers.json", "peers.json.damaged"]


def fill_disk(monkeypatch: pytest.MonkeyPatch) -> None:
    """Make every write fail after its temporary file has been created."""

    def fail(*_: object) -> None:
        raise OSError(errno.ENOSPC, "No space left on device")

    monkeypatch.setattr(state_file, "set_permission_bits", fail)


def test_full_disk_keeps_old_files_and_allows_a_start(
    memory: Remembering, monkeypatch: pytest.MonkeyPatch
) -> None:
    memory.begin(START)
    memory.remember(A)
    assert memory.folder is not None
    fill_disk(monkeypatch)
    memory.remember(B)
    assert memory.begin(5) == START + 2
    assert memory.warnings == ["No space left on device"] * 2
    assert memory.names() == ["generation", "peers.json"]
    assert ((memory.folder / "generation").read_text(), memory.peers()) == (f"{START}\n", [A])


def test_save_is_retried_after_a_full_disk_and_reported_once(
    memory: Remembering, monkeypatch: pytest.MonkeyPatch
) -> None:
    fill_disk(monkeypatch)
    kept = [SavedFile(PEERS, lambda: encode_peers([A]))]

    async def scenario() -> None:
        state = memory.state()
        for _ in range(3):
            await state.save(kept)
        monkeypatch.undo()
        await state.save(kept)

    asyncio.run(scenario())
    assert memory.peers() == [A]
    assert memory.warnings == ["No space left on device"]


def test_uncreatable_directory_does_not_prevent_a_start(tmp_path: Path) -> None:
    (tmp_path / "file").touch()
    memory = Remembering(tmp_path / "file" / "state")
    assert memory.begin(START) == START
    assert set(memory.warnings) == {"Not a directory"}


def test_hanging_directory_is_waited_for_only_once(
    memory: Remembering, virtual_loop: Any, monkeypatch: pytest.MonkeyPatch
) -> None:
    disk_answers = threading.Event()
    monkeypatch.setattr(state_module, "replace_file", lambda *_, **__: disk_answers.wait())

    async def scenario() -> None:
        state = memory.state()
        for _ in range(2):
            await state.write(PEERS, encode_peers([A]))
        assert virtual_loop.now == DISK_TIMEOUT_SECONDS

    virtual_loop.run_until_complete(scenario())
    assert memory.warnings == [
        f"no answer within {DISK_TIMEOUT_SECONDS:g} s",
        "an earlier call still hangs",
    ]
    disk_answers.set()


@pytest.mark.skipif(os.name == "nt", reason="needs symbolic links")
def test_link_in_place_of_the_temporary_file_is_not_followed(tmp_path: Path) -> None:
    other = tmp_path / "other"
    other.write_text("kept")
    other.chmod(0o644)
    (tmp_path / ".file.draft").symlink_to(other)
    replace_file(tmp_path / "file", "new")
    assert (other.read_text(), other.stat().st_mode & 0o777) == ("kept", 0o644)
    assert (tmp_path / "file").read_text() == "new"


def store_content(unix_seconds: float) -> dict[str, Any]:
    return {"unix_seconds": unix_seconds, "entries": []}


@pytest.mark.parametrize(("store", "restored"), [("config", 2), ("incidents", 1)])
@pytest.mark.parametrize(
    "damage",
    ["", *(f'{{"unix_seconds": {time}, "entries": []}}' for time in ("1e999", "NaN", "-1e30"))],
)
def test_damaged_store_is_restored_from_its_backup_and_reported_until_it_is_deleted(
    memory: Remembering, store: str, restored: int, damage: str
) -> None:
    stored, folder = STORES[store], memory.folder
    assert folder is not None

    async def scenario() -> None:
        state = memory.state()
        for unix_seconds in (1, 2):
            await state.write(stored, store_content(unix_seconds))
        (folder / stored.name).write_text(damage)
        for _ in range(2):  # the second start finds the same
            state = memory.state()
            assert await state.read(stored) == (restored, [])
            (warning,) = state.warnings()
            assert f"delete {stored.name}.damaged in" in warning
            assert state.unreadable_count == 1
        await state.write(stored, store_content(3))
        (folder / f"{stored.name}.damaged").unlink()
        await state.recheck()
        assert ([*state.warnings()], state.unreadable_count) == ([], 0)

    asyncio.run(scenario())


def test_changed_character_in_the_configuration_is_detected(memory: Remembering) -> None:
    stored, entry = STORES["config"], ("silence db-1", "upgrade", 1, 1, 60, 0)
    asyncio.run(memory.state().write(stored, {"unix_seconds": 1.5, "entries": [entry]}))
    assert memory.folder is not None
    file = memory.folder / stored.name
    file.write_text(file.read_text().replace("db-1", "db-*"))
    assert asyncio.run(memory.state().read(stored)) == (1.5, [entry])
    assert memory.warnings == ["the content does not match its checksum"]


def test_store_that_cannot_be_read_is_left_alone_and_loaded_later(
    memory: Remembering, monkeypatch: pytest.MonkeyPatch
) -> None:
    stored = STORES["config"]
    files = [SavedFile(stored, lambda: store_content(2))]
    loaded: list[Any] = []

    def fail(file: Path) -> None:
        raise OSError(errno.EIO, "Input/output error")

    async def scenario() -> None:
        await memory.state().write(stored, store_content(1))
        state = memory.state()
        with monkeypatch.context() as patch:
            patch.setattr(state_module, "_read_if_exists", fail)
            await state.load(stored, loaded.append)
        await state.save(files, force=True)
        assert await state.commit(files) == "store-config.json cannot be read"
        assert any("cannot read store-config.json" in text for text in state.warnings())
        await state.recheck()
        assert loaded == [(1, [])]
        assert await state.commit(files) is None
        assert not [*state.warnings()]

    asyncio.run(scenario())


def test_concurrent_writes_are_serialised(memory: Remembering) -> None:
    async def write() -> list[str]:
        state, files = (
            memory.state(),
            [Stored(name, str) for name in ("spending", "notes", "peers")],
        )
        await asyncio.gather(*(state.write(file, file.name) for file in files))
        return [await state.read(file) or "" for file in files]

    assert asyncio.run(write()) == ["spending", "notes", "peers"]
    assert memory.warnings == []


def test_cluster_file_is_read_with_or_without_a_version_and_warns_if_invalid(
    tmp_path: Path,
) -> None:
    place = AgentPaths(tmp_path, tmp_path)
    assert place.read_joined_cluster() == {}
    for version in ("", '"version": 1, '):
        place.cluster_file.write_text(f'{{{version}"cluster": "edge", "seeds": ["a:1", "b:2"]}}')
        assert place.read_joined_cluster() == {"cluster": "edge", "seeds": "a:1,b:2"}
    for wrong in ("{", '{"cluster": "edge"}', '{"version": 2}'):
        place.cluster_file.write_text(wrong)
        with pytest.warns(
            SettingWarning,
            match="cluster.json cannot be read: .*; to recreate it, run `priomon join",
        ):
            assert place.read_joined_cluster() == {}


def test_file_is_written_only_when_its_content_changes(
    memory: Remembering, virtual_loop: Any, monkeypatch: pytest.MonkeyPatch
) -> None:
    written: list[tuple[float, Any]] = []

    async def write(_: StateDirectory, stored: Stored[Any], content: Any) -> None:
        written.append((virtual_loop.now, content))

    async def scenario() -> None:
        monkeypatch.setattr(StateDirectory, "write", write)
        keeping = asyncio.ensure_future(
            memory.state().save_periodically(
                [SavedFile(PEERS, lambda: virtual_loop.now // 20 or None)]
            )
        )
        await asyncio.sleep(59)
        keeping.cancel()

    virtual_loop.run_until_complete(scenario())
    assert written == [(20, 1), (40, 2)]


@pytest.mark.parametrize("count", [0, 1, 2500])
def test_list_given_as_an_iterator_is_saved_in_pieces_like_any_list(count: int) -> None:
    stored = state_module.STORES["status"]
    entries = [[f"key {number}", "text"] for number in range(count)]
    pieces = stored.encode({"entries": iter(entries), "unix_seconds": 1.5})
    assert json.loads("".join(pieces)) == {"version": 1, "entries": entries, "unix_seconds": 1.5}
    assert max(map(len, pieces)) < 25_000
