"""The passwords are printed on terminals and nowhere else."""

import io
import os
import pty
from dataclasses import replace
from pathlib import Path

import pytest

from priomon_core.state.identity import Address
from priomon_node.cli.passwords import password_rows
from priomon_node.network.keys import Key, Keyring
from priomon_node.network.tokens import Permission, derive_token
from priomon_node.settings.agent import AgentSettings

KEYRING = Keyring((Key(bytes(32)),))
PASSWORD = derive_token(KEYRING.keys[0], Permission.COMMAND)
READ_PASSWORD = derive_token(KEYRING.keys[0], Permission.READ)
SETTINGS = AgentSettings(http=Address("0.0.0.0", 7947))


@pytest.fixture
def terminal(monkeypatch):
    monkeypatch.setattr(os, "getpid", lambda: 4002)
    monkeypatch.setattr(os, "getppid", lambda: 4001)
    controller, device = pty.openpty()
    with os.fdopen(device, "w") as output:
        yield output
    os.close(controller)


def test_passwords_are_printed_when_output_is_a_terminal(terminal):
    rows = [row[:2] for row in password_rows(SETTINGS, KEYRING, terminal)]
    assert rows == [("Read password", READ_PASSWORD), ("Admin password", PASSWORD)]


def test_redirected_output_gets_a_hint_instead_of_the_passwords():
    rows = str(password_rows(SETTINGS, KEYRING, io.StringIO()))
    assert PASSWORD not in rows and READ_PASSWORD not in rows
    assert "in another terminal" in rows


@pytest.mark.linux
def test_terminal_of_the_main_process_is_a_log_for_its_grandchildren_too(terminal, monkeypatch):
    device = os.fstat(terminal.fileno()).st_rdev
    monkeypatch.setattr(Path, "read_text", lambda _: f"1 (tini) S 0 1 1 {device} 7")
    assert PASSWORD not in str(password_rows(SETTINGS, KEYRING, terminal))


@pytest.mark.parametrize("call", ["getpid", "getppid"])
def test_admin_password_is_not_printed_to_a_container_terminal_that_is_logged(
    terminal, monkeypatch, call
):
    monkeypatch.setattr(os, call, lambda: 1)
    assert PASSWORD not in str(password_rows(SETTINGS, KEYRING, terminal))


@pytest.mark.parametrize(
    "change",
    [{"http": None}, {"http_token_file": Path("t")}, {"http_command_token_file": Path("t")}],
)
def test_admin_password_is_not_printed_if_the_agent_would_not_accept_it(terminal, change):
    assert password_rows(replace(SETTINGS, **change), KEYRING, terminal) == []
