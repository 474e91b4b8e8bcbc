"""Tests for reading custom metrics, and for sources that hang, flood or leave children behind."""

import asyncio
import os
import signal
import socket
import subprocess
import sys
import threading
from collections.abc import Iterator
from contextlib import contextmanager
from http.server import BaseHTTPRequestHandler, HTTPServer
from pathlib import Path
from select import select
from typing import Any

import pytest

from priomon_core.metrics import Metric
from priomon_node.measure import custom
from priomon_node.measure.custom import MAX_OUTPUT_BYTES, MetricSource
from priomon_node.settings.metrics import CustomMetric
from tests.support.waiting import WAIT_SECONDS, until

METRIC = Metric("jobs", "jobs", 1.0)


def source_of(kind, target, **options) -> MetricSource:
    return MetricSource(CustomMetric(METRIC, kind, target, **options))


def command(*words: str, timeout: float = WAIT_SECONDS, factor: float = 1.0) -> MetricSource:
    return source_of("command", words, timeout=timeout, factor=factor)


def shell(script: str, timeout: float = WAIT_SECONDS) -> MetricSource:
    return command("/bin/sh", "-c", script, timeout=timeout)


def value(source: MetricSource) -> float | str:
    return asyncio.run(source.read())


def problem(source: MetricSource) -> str:
    found = value(source)
    assert isinstance(found, str)
    return found


def test_command_output_becomes_the_metric_value() -> None:
    assert value(command("/bin/echo", "1500", "ms", factor=0.001)) == 1.5
    assert "'$HOME'" in problem(command("/bin/echo", "$HOME"))  # no shell unless asked
    assert value(shell("printf 'a\\nb\\n' | wc -l")) == 2


@pytest.mark.parametrize(
    ("script", "why"),
    [
        ("echo broken >&2; exit 3", "/bin/sh: exit code 3 broken"),
        ("true", "expected a number, found nothing"),
        ("echo twelve", "expected a number, found 'twelve'"),
        ("echo inf", "expected a finite number, found inf"),
        ("yes", f"more than {MAX_OUTPUT_BYTES} bytes"),
        ("yes >&2", f"more than {MAX_OUTPUT_BYTES} bytes"),
    ],
)
def test_non_numeric_command_output_is_reported_with_a_reason(script: str, why: str) -> None:
    assert why in problem(shell(script))


@pytest.mark.parametrize("encoding", ["utf-8", "utf-16-le"])
def test_file_written_by_windows_powershell_is_read(tmp_path: Path, encoding: str) -> None:
    file = tmp_path / "jobs"
    file.write_bytes("\ufeff42\r\n".encode(encoding))
    assert value(source_of("file", (str(file),), timeout=WAIT_SECONDS)) == 42


def test_missing_program_is_reported() -> None:
    assert problem(command("/no/such/program")) == "/no/such/program: No such file or directory"


def test_hanging_command_times_out() -> None:
    assert problem(shell("sleep 1000", timeout=0.05)) == "no answer within 0.05 s from /bin/sh"


@pytest.mark.parametrize("starting", [False, True], ids=["while it runs", "while it starts"])
def test_command_is_killed_with_its_children(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, starting: bool
) -> None:
    """Parent and child both keep a pipe open, so end-of-file proves that both are gone."""
    pipe = tmp_path / "alive"
    os.mkfifo(pipe)
    reading = os.open(pipe, os.O_RDONLY | os.O_NONBLOCK)
    source = shell(
        f"exec 9>'{pipe}'; (echo >&9; sleep 1000) & sleep 1000", timeout=2 * WAIT_SECONDS
    )

    async def heard() -> bytes:
        assert (await asyncio.to_thread(select, [reading], [], [], WAIT_SECONDS))[0]
        return os.read(reading, 10)

    async def give_up() -> None:
        loop = asyncio.get_running_loop()
        start, given_up = asyncio.create_subprocess_exec, asyncio.Event()

        async def start_slowly(*words: str, **options: Any) -> Any:
            process = await start(*words, **options)
            await given_up.wait()
            return process

        if starting:
            monkeypatch.setattr(asyncio, "create_subprocess_exec", start_slowly)
        measuring = asyncio.ensure_future(source.read())
        assert await heard() == b"\n"
        now = loop.time
        loop.time = lambda: now() + source.definition.timeout  # type: ignore[method-assign]
        loop.call_later(0.0, given_up.set)
        assert await measuring == f"no answer within {source.definition.timeout:g} s from /bin/sh"
        assert await heard() == b""

    try:
        asyncio.run(give_up())
    finally:
        os.close(reading)


def test_command_does_not_inherit_the_cluster_keys(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("PRIOMON_KEY", "12")
    monkeypatch.setenv("PRIOMON_KEYS", "34")
    monkeypatch.setenv("PRIOMON_NAME", "56")
    assert value(shell("echo $PRIOMON_KEY$PRIOMON_KEYS$PRIOMON_NAME")) == 56


def test_file_content_becomes_the_metric_value(tmp_path: Path) -> None:
    path = tmp_path / "temp"
    path.write_text("48500\n")
    assert value(source_of("file", (str(path),), factor=0.001)) == 48.5


@pytest.mark.linux(reason="there is no /proc")
def test_escaped_child_does_not_keep_the_pipes_open(tmp_path: Path) -> None:
    file = tmp_path / "child"
    source = shell(
        f"setsid sh -c 'echo $$ > {file}; exec sleep 1000' & sleep 1000", timeout=2 * WAIT_SECONDS
    )

    async def scenario() -> None:
        loop, before = asyncio.get_running_loop(), open_files()
        measuring = asyncio.ensure_future(source.read())
        child = int(
            await asyncio.to_thread(until, lambda: file.exists() and file.read_text().strip())
        )
        now = loop.time
        loop.time = lambda: now() + source.definition.timeout  # type: ignore[method-assign]
        try:
            assert "no answer within" in str(await measuring)
            for _ in range(3):  # until the loop has closed them
                await asyncio.sleep(0)
            assert open_files() == before
        finally:
            os.kill(child, signal.SIGKILL)

    asyncio.run(scenario())


def open_files() -> int:
    return len([*Path("/proc/self/fd").iterdir()])


def test_non_numeric_file_content_is_reported_with_a_reason(tmp_path: Path) -> None:
    (tmp_path / "empty").touch()
    (tmp_path / "large").write_bytes(b"1" * (MAX_OUTPUT_BYTES + 1))
    os.mkfifo(tmp_path / "pipe")
    for name, why in (
        ("empty", "nothing"),
        ("large", "more than"),
        ("pipe", "nothing"),
        ("none", "No such file"),
        (".", "directory"),
    ):
        assert why in problem(source_of("file", (str(tmp_path / name),), timeout=WAIT_SECONDS))


def test_hanging_read_occupies_only_one_thread(monkeypatch: pytest.MonkeyPatch) -> None:
    begun, free = threading.Event(), threading.Event()
    calls: list[str] = []

    def hang(path: str) -> bytes:
        calls.append(path)
        begun.set()
        free.wait()
        return b"7"

    monkeypatch.setattr(custom, "_read_file", hang)
    source = source_of("file", ("slow",), timeout=0.01)

    async def twice() -> None:
        assert await source.read() == "no answer within 0.01 s from slow"
        assert await source.read() == "slow: an earlier call still hangs"

    try:
        asyncio.run(twice())
        assert begun.wait(WAIT_SECONDS)
        assert calls == ["slow"]
    finally:
        free.set()


@contextmanager
def served(body: bytes, status: int = 200) -> Iterator[str]:
    class Handler(BaseHTTPRequestHandler):
        def do_GET(self) -> None:
            self.send_response(status)
            self.end_headers()
            self.wfile.write(body)

        def log_message(self, *_: object) -> None:
            pass

    with HTTPServer(("127.0.0.1", 0), Handler) as server:
        thread = threading.Thread(target=server.handle_request)
        thread.start()
        yield f"http://127.0.0.1:{server.server_port}/status"
        thread.join()


@pytest.mark.parametrize(
    ("body", "field", "found"),
    [
        (b'{"queue": {"length": 7}}', "queue.length", 7.0),
        (b'{"disks": [{"used": 1.5}]}', "disks.0.used", 1.5),
        (b"[1, 2]", "1", 2.0),
    ],
)
def test_json_field_becomes_the_metric_value(body: bytes, field: str, found: float) -> None:
    with served(body) as url:
        assert value(source_of("http", (url,), field=field, timeout=WAIT_SECONDS)) == found


@pytest.mark.parametrize(
    ("body", "status", "why"),
    [
        (b'{"a": 1}', 200, "a.b: there is no 'b'"),
        (b'{"a": {"b": "7"}}', 200, "a.b: expected a number, found '7'"),
        (b'{"a": {"b": true}}', 200, "a.b: expected a number"),
        (b'{"a": {"b": NaN}}', 200, "expected a finite number"),
        (b"<html>", 200, "Expecting value"),
        (b'{"a": {"b": 1}}', 503, "answered HTTP 503 Service Unavailable"),
        (b" " * (MAX_OUTPUT_BYTES + 1), 200, "more than"),
    ],
)
def test_missing_json_field_is_reported_with_a_reason(body: bytes, status: int, why: str) -> None:
    with served(body, status) as url:
        assert why in problem(source_of("http", (url,), field="a.b", timeout=WAIT_SECONDS))


def test_refused_connection_is_reported() -> None:
    with socket.socket() as taken:
        taken.bind(("127.0.0.1", 0))  # reserves the port without listening
        url = f"http://127.0.0.1:{taken.getsockname()[1]}/"
        assert (
            problem(source_of("http", (url,), field="a", timeout=WAIT_SECONDS))
            == f"127.0.0.1:{taken.getsockname()[1]} refused the connection"
        )


def test_agent_as_pid_1_reaps_orphaned_children() -> None:
    script = """
import asyncio, ctypes
from contextlib import suppress
from pathlib import Path
from priomon_node.runtime.concurrency import run_command

ctypes.CDLL(None).prctl(36, 1)  # PR_SET_CHILD_SUBREAPER: it inherits orphans, as process 1 does

async def story():
    with suppress(TimeoutError):
        await asyncio.wait_for(run_command(["sh", "-c", "sleep 60 | cat"]), 0.2)
    await run_command(["sh", "-c", "sleep 0.01 & echo 1"])
    while Path("/proc/thread-self/children").read_text():
        await run_command(["true"])

asyncio.run(story())
"""
    subprocess.run([sys.executable, "-c", script], check=True, timeout=WAIT_SECONDS)
