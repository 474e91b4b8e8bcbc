"""The branches for Windows and macOS that can run on Linux. tests/platforms runs more in Wine."""

import asyncio
import errno
import fcntl
import threading
from pathlib import Path
from types import SimpleNamespace

import psutil
import pytest

from priomon_node.platform import event_loop, files, processes
from priomon_node.runtime import concurrency
from priomon_node.settings.secrets import KeyringError, read_secrets
from tests.support.waiting import until


@pytest.mark.parametrize(
    ("is_windows", "line", "words"),
    [
        (False, r"echo a\ b '#c d' #e", ["echo", "a b", "#c d", "#e"]),
        (True, r'"C:\Program Files\a.exe" D:\data', [r"C:\Program Files\a.exe", r"D:\data"]),
    ],
)
def test_backslash_in_a_command_escapes_except_on_windows(monkeypatch, is_windows, line, words):
    monkeypatch.setattr(processes, "IS_WINDOWS", is_windows)
    assert processes.split_command(line) == words


@pytest.mark.parametrize("is_windows", [False, True])
def test_pipe_after_a_path_that_ends_in_a_backslash_needs_a_shell_on_windows(
    monkeypatch, is_windows
):
    monkeypatch.setattr(processes, "IS_WINDOWS", is_windows)
    assert processes.needs_shell(r"dir C:\ | findstr backup") == is_windows


def test_windows_folders_are_in_the_local_profile(monkeypatch):
    monkeypatch.setattr(files, "IS_WINDOWS", True)
    expected = (Path("/local/priomon/config"), Path("/local/priomon/state"))
    assert files.user_folders(Path("/home"), {"LOCALAPPDATA": "/local"}) == expected


def test_mode_of_a_key_file_is_not_checked_on_windows(monkeypatch, tmp_path):
    file = tmp_path / "cluster.key"
    file.write_text("secret")
    file.chmod(0o666)  # the mode of every writable file on Windows
    with pytest.raises(KeyringError, match="others can change it"):
        read_secrets(file, "key", "")
    monkeypatch.setattr(files, "IS_WINDOWS", True)
    assert read_secrets(file, "key", "") == ([(f"{file}:1", "secret")], None)


@pytest.mark.parametrize("is_supported", [True, False])
def test_sync_flushes_the_drive_cache_on_macos(monkeypatch, tmp_path, is_supported):
    commands = []

    def record(descriptor, command):
        commands.append(command)
        if not is_supported:
            raise OSError(errno.ENOTSUP, "Operation not supported")

    monkeypatch.setattr(files, "sys", SimpleNamespace(platform="darwin"))
    monkeypatch.setattr(fcntl, "F_FULLFSYNC", 51, raising=False)
    monkeypatch.setattr(fcntl, "fcntl", record)
    files.sync_folder(tmp_path)
    assert commands == [fcntl.F_FULLFSYNC]


@pytest.fixture
def commands_in_another_thread(monkeypatch):
    monkeypatch.setattr(event_loop, "IS_WINDOWS", True)


def test_command_run_in_a_worker_thread_polls_its_callback_in_the_calling_thread(
    commands_in_another_thread,
):
    threads = []

    def keep_stdin_open():
        threads.append(threading.current_thread())
        return False

    assert event_loop.run(concurrency.run_command(["cat"], b"hello", keep_stdin_open)) == b"hello"
    assert threads == [threading.current_thread()]


def test_command_in_another_thread_is_killed_when_cancelled(commands_in_another_thread, tmp_path):
    file = tmp_path / "pid"

    async def start_and_cancel():
        script = f"echo $$ >'{file}'; exec sleep 1000"
        command = asyncio.ensure_future(concurrency.run_command([*processes.SHELL, script]))
        pid = await asyncio.to_thread(until, lambda: file.exists() and file.read_text())
        command.cancel()
        await asyncio.wait([command])
        return int(pid)

    pid = event_loop.run(start_and_cancel())
    until(lambda: not psutil.pid_exists(pid))
