"""`priomon join`: its errors, and the files that it writes."""

from __future__ import annotations

import json
import os
import socket
import stat
import threading
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from pathlib import Path
from typing import Any

import pytest
from click.testing import CliRunner, Result

from priomon_core.shared.entry import FOREVER, Entry
from priomon_node.cli import join as join_module
from priomon_node.cli import main
from priomon_node.network.handshake import encode_code, encrypt_response, verify_request
from priomon_node.network.keys import Key, Keyring, write_key
from priomon_node.state.directory import STORES
from tests.support.waiting import WAIT_SECONDS

SECRET = bytes(10)
CODE = encode_code(SECRET)
OLD, NEW = Key(bytes(range(32))), Key(bytes(range(1, 33)))
WELCOME = {
    "cluster": "home",
    "keys": [NEW.text, OLD.text],
    "seeds": ["10.0.0.1:7946", "[fd00::1]:7950"],
}

Join = Callable[..., Result]


@pytest.fixture
def folder(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Path:
    """Return the agent's folder. The agent is not started after joining."""
    monkeypatch.setattr(join_module, "start_agent", lambda *_: None)
    monkeypatch.setattr(join_module, "RETRY_SECONDS", 0.01)
    # Keep retrying, however late the response comes.
    monkeypatch.setattr(join_module, "MAX_ATTEMPTS", round(WAIT_SECONDS / 0.01))
    monkeypatch.setenv("CONFIGURATION_DIRECTORY", str(tmp_path / "config"))
    monkeypatch.setenv("STATE_DIRECTORY", str(tmp_path / "state"))
    return tmp_path


@contextmanager
def inviting_agent(document: dict[str, Any]) -> Iterator[str]:
    """Yield the address of an agent that ignores one request and answers the next."""
    with socket.socket(socket.AF_INET, socket.SOCK_DGRAM) as channel:
        channel.bind(("127.0.0.1", 0))

        def serve() -> None:
            channel.recv(2000)
            datagram, source = channel.recvfrom(2000)
            public = verify_request(datagram, SECRET)
            assert public is not None
            sent = encrypt_response(public, SECRET, document)
            assert sent is not None
            channel.sendto(sent, source)

        thread = threading.Thread(target=serve)
        thread.start()
        yield f"127.0.0.1:{channel.getsockname()[1]}"
        thread.join()


def join(*arguments: str) -> Result:
    return CliRunner().invoke(main, ["join", *arguments, "--bind", "127.0.0.1:0"])


def test_join_saves_keys_in_order_and_seeds(folder: Path) -> None:
    with inviting_agent(WELCOME) as address:
        assert join(address, CODE).exit_code == 0
    file = folder / "config/cluster.key"
    assert stat.S_IMODE(file.stat().st_mode) == 0o600
    ring = Keyring.load(file, {})
    assert ring is not None
    assert ring.keys == (NEW, OLD)
    assert json.loads((folder / "config/cluster.json").read_text()) == {
        "version": 1,
        "cluster": "home",
        "seeds": [address, *WELCOME["seeds"]],
    }


def test_folder_that_join_creates_is_readable_for_the_service(folder: Path) -> None:
    previous = os.umask(0o022)
    try:
        with inviting_agent(WELCOME) as address:
            assert join(address, CODE).exit_code == 0
    finally:
        os.umask(previous)
    assert stat.S_IMODE((folder / "config").stat().st_mode) == 0o755


def test_joining_another_cluster_requires_the_replace_flag(folder: Path) -> None:
    (folder / "config").mkdir()
    (folder / "state").mkdir()
    write_key(folder / "config/cluster.key", OLD)
    peers = folder / "state/peers.json"
    peers.write_text("[]")
    refused = join("127.0.0.1", CODE)
    assert refused.exit_code == 1
    assert "this machine is already in a cluster" in refused.stderr
    assert "`priomon up` starts its agent" in refused.stderr, (
        "most likely the line was pasted again after a reboot"
    )
    assert "add --replace" in refused.stderr
    with inviting_agent(WELCOME) as address:
        assert join(address, CODE, "--replace").exit_code == 0
    assert not peers.exists()


def test_join_sets_the_configuration_aside_and_says_so(folder: Path) -> None:
    state = folder / "state"
    state.mkdir()
    texts = {
        "check a 0": "x",
        "check a 1": "x",
        "check b 0": "x",
        "check c 0": "",
        "silence *": " ",
    }
    entries = [Entry(key, text, 1, 1, FOREVER) for key, text in texts.items()]
    names = {"store-config.json", "store-config.json.previous", "data-keys.json"}
    for name in names:
        (state / name).write_text(STORES["config"].write({"unix_seconds": 1, "entries": entries}))
    with inviting_agent(WELCOME) as address:
        joined = join(address, CODE)
    (archive,) = state.iterdir()
    assert {file.name for file in archive.iterdir()} == names
    assert "leaves its own behind: 2 checks, 1 silence." in joined.stderr
    assert str(archive) in joined.stderr


def test_join_needs_no_replace_flag_if_the_machine_never_had_peers(folder: Path) -> None:
    (folder / "config").mkdir()
    write_key(folder / "config/cluster.key", OLD)
    with inviting_agent(WELCOME) as address:
        assert join(address, CODE).exit_code == 0


@pytest.mark.parametrize(
    ("document", "expected"),
    [
        (
            {"refused": "it has ended"},
            "no longer valid: it has ended. `priomon invite` creates a new one",
        ),
        (
            {"keys": ["no key"], "cluster": "c", "seeds": []},
            "cannot be parsed; it may run another release",
        ),
        ({}, "cannot be parsed"),
    ],
)
def test_refusal_or_invalid_response_writes_no_files(
    folder: Path, document: dict[str, Any], expected: str
) -> None:
    with inviting_agent(document) as address:
        refused = join(address, CODE)
    assert refused.exit_code == 1
    assert expected in refused.stderr
    assert not (folder / "config").exists()


@pytest.mark.parametrize(("largest", "warns"), [(1194, True), (1200, False)])
def test_join_warns_if_only_short_requests_get_through(
    folder: Path, monkeypatch: pytest.MonkeyPatch, largest: int, warns: bool
) -> None:
    sizes = []

    def send_request(request: Any, attempt: Any) -> Any:
        datagram = attempt.datagram
        sizes.append(len(datagram))
        is_lost = len(sizes) <= join_module.FULL_SIZE_ATTEMPTS or len(datagram) > largest
        return None if is_lost else WELCOME

    monkeypatch.setattr(join_module, "_send_request", send_request)
    joined = join("127.0.0.1", CODE)
    assert joined.exit_code == 0
    assert ("datagram_limit: 900" in joined.stderr) == warns


@pytest.mark.linux
def test_unanswered_request_gives_advice(folder: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(join_module, "MAX_ATTEMPTS", 20)
    with socket.socket(socket.AF_INET, socket.SOCK_DGRAM) as channel:
        channel.bind(("127.0.0.1", 0))
        address = f"127.0.0.1:{channel.getsockname()[1]}"
        silent = join(address, CODE).stderr
        assert f"no response from {address} (UDP)\n" in silent
        assert "MTU" in silent
        assert f"allows UDP port {channel.getsockname()[1]}." in silent
        # Once connected, the socket refuses other senders but keeps the port.
        channel.connect(channel.getsockname())
        assert "no agent runs at that address" in join(address, CODE).stderr


def test_join_is_refused_with_instructions_while_an_agent_is_running(
    folder: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(
        "priomon_node.cli.up.running_agent_greeting", lambda settings: "web-1 is up already"
    )
    monkeypatch.setattr("sys.argv", ["priomon", "join", "10.0.0.1", CODE])
    refused = join("10.0.0.1", CODE)
    assert refused.exit_code == 1
    assert "this machine has not joined" in refused.stderr
    assert refused.stderr.splitlines()[-2:] == ["  priomon down", f"  priomon join 10.0.0.1 {CODE}"]
    assert not (folder / "config").exists()


def test_invitation_code_without_an_address_is_a_usage_error() -> None:
    assert f"expected an address and a code, found only {CODE}" in join(CODE).stderr


@pytest.mark.parametrize(
    ("address", "code"), [("10.0.0.1", CODE[:-1]), ("10.0.0.1", "letmein"), ("10.0.0.1:port", CODE)]
)
def test_mistyped_invitation_is_a_usage_error(folder: Path, address: str, code: str) -> None:
    assert join(address, code).exit_code == 2


def test_up_command_prints_the_startup_banner_if_an_agent_is_already_running(
    folder: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(
        "priomon_node.cli.up.running_agent_greeting", lambda settings: "web-1 is up already"
    )
    second = CliRunner().invoke(main, ["up"])
    assert (second.exit_code, second.stderr) == (0, "web-1 is up already\n")
    assert not (folder / "config").exists()
