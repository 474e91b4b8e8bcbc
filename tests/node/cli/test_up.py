"""Tests for the startup banner that `priomon up` prints in a terminal."""

from __future__ import annotations

import re
import sys
from collections.abc import Callable
from pathlib import Path
from types import SimpleNamespace
from typing import Any

import pytest

from priomon_core.state.identity import Address
from priomon_node.cli import greeting, systemd
from priomon_node.cli.up import ensure_key
from priomon_node.cluster.logins import Logins
from priomon_node.network.invitations import Invitations
from priomon_node.network.keys import Key, Keyring
from priomon_node.network.tokens import Permission, Tokens, derive_token
from priomon_node.settings.agent import AgentSettings
from priomon_node.state.directory import PEERS

Greet = Callable[[], str]


@pytest.fixture
def program(still_agent: Callable[..., Any]) -> Any:
    """Return a reachable agent that has never had peers."""
    ring, bound, http = (
        Keyring((Key(bytes(range(32))),)),
        Address("0.0.0.0", 7946),
        Address("0.0.0.0", 7947),
    )
    program = SimpleNamespace(
        agent=still_agent(), keyring=ring, bound=bound, http=http, settings=AgentSettings()
    )
    program.agent.is_alone = True
    program.invitations = Invitations(program.agent, lambda: ring, lambda: program.bound)
    program.tokens, program.logins = Tokens(load_keys=lambda: ring), Logins(program.agent)
    return program


@pytest.fixture
def greet(
    program: Any, capsys: pytest.CaptureFixture[str], monkeypatch: pytest.MonkeyPatch
) -> Greet:
    """Return a function that prints the startup banner to a terminal and returns the output."""

    def print_and_capture() -> str:
        monkeypatch.setattr(sys.stderr, "isatty", lambda: True)
        monkeypatch.setattr("os.getppid", lambda: 4001)  # a child of process 1 prints no secrets
        greeting.print_greeting(program)
        return capsys.readouterr().err

    return print_and_capture


def test_first_machine_prints_an_invitation(program: Any, greet: Greet) -> None:
    shown = greet()
    assert "run this there within an hour:\n\n  priomon join 10.0.0.1 " in shown
    assert "Next machine" not in shown
    assert [each["uses"] for each in program.invitations.list_open()] == [greeting.INVITATION_USES]


def test_terminal_shows_the_admin_password(program: Any, greet: Greet) -> None:
    assert derive_token(program.keyring.keys[0], Permission.COMMAND) in greet()


def test_terminal_shows_a_link_that_logs_in(program, greet, monkeypatch):
    monkeypatch.setattr(greeting, "has_page", lambda: True)  # also if the monitor is hidden
    assert program.logins.use_link(re.search(r"localhost:7947/login\?code=(\w+)", greet())[1])


def test_public_address_gets_a_tunnel_instead_of_a_link_that_would_be_refused() -> None:
    shown = greeting.format_greeting("up", "192.88.99.2", Address("0.0.0.0", 7947), "/login", [])
    assert "ssh -L 7947:localhost:7947 192.88.99.2" in shown and "//192.88.99.2" not in shown


def test_page_url_uses_https_with_a_certificate(program: Any, greet: Greet) -> None:
    program.settings = AgentSettings(http_tls_certificate=Path("page.pem"))
    shown = greet()
    assert "https://10.0.0.1:7947" in shown
    assert "http://" not in shown


@pytest.mark.parametrize(("alone", "seeds"), [(False, ()), (True, ("10.0.0.2",))])
def test_cluster_member_prints_no_invitation(
    program: Any, greet: Greet, alone: bool, seeds: tuple[str, ...]
) -> None:
    program.agent.is_alone, program.settings = alone, AgentSettings(seeds=seeds)
    assert "priomon invite" in greet()
    assert program.invitations.list_open() == []


def test_unreachable_machine_prints_no_invitation(program: Any, greet: Greet) -> None:
    program.bound = Address("127.0.0.1", 7946)
    assert "priomon join" not in greet()


@pytest.mark.parametrize("managed", [True, False])
@pytest.mark.linux
def test_up_command_suggests_the_service_flag_only_if_systemd_is_present(
    greet: Greet, monkeypatch: pytest.MonkeyPatch, managed: bool
) -> None:
    monkeypatch.setattr(systemd, "has_systemd", lambda: managed)
    assert (" up --service" in greet()) is managed


@pytest.mark.parametrize(
    ("host", "urls"),
    [
        ("0.0.0.0", ["http://localhost:7947", "http://10.0.0.1:7947"]),
        ("127.0.0.1", ["http://localhost:7947"]),
        ("127.0.0.2", ["http://127.0.0.2:7947"]),
        ("100.64.0.7", ["http://100.64.0.7:7947"]),
    ],
)
def test_greeting_shows_only_urls_at_which_the_agent_listens(host: str, urls: list[str]) -> None:
    text = greeting.format_greeting("web-1 is up", "10.0.0.1", Address(host, 7947), "/link", [])
    assert [word for word in text.split() if word.startswith("http://")] == [
        f"{url}/link" for url in urls
    ]


@pytest.mark.parametrize("had_peers", [False, True])
def test_new_key_warns_only_on_a_machine_that_was_in_a_cluster(
    tmp_path, monkeypatch, capsys, had_peers
):
    for variable in ("CONFIGURATION_DIRECTORY", "STATE_DIRECTORY"):
        monkeypatch.setenv(variable, str(tmp_path))
    if had_peers:
        (tmp_path / PEERS.name).write_text("{}")
    ensure_key(AgentSettings(key_file=tmp_path / "cluster.key", state_dir=tmp_path))
    assert (tmp_path / "cluster.key").exists()
    assert ("--replace" in capsys.readouterr().err) == had_peers
