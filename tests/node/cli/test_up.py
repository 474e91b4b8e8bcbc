"""What `priomon up` says at a terminal."""

from __future__ import annotations

import sys
from collections.abc import Callable
from pathlib import Path
from types import SimpleNamespace
from typing import Any

import pytest

from priomon_core.identity import Address
from priomon_node.cli import up
from priomon_node.network.invitations import Invitations
from priomon_node.network.keys import Key, Keyring
from priomon_node.network.tokens import Permission, derive_token
from priomon_node.settings.agent import AgentSettings

Told = Callable[[], str]


@pytest.fixture
def program(still_agent: Callable[..., Any]) -> Any:
    """An agent that never knew another, and that others can reach."""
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
    return program


@pytest.fixture
def told(program: Any, capsys: pytest.CaptureFixture[str], monkeypatch: pytest.MonkeyPatch) -> Told:
    """Starts it at a terminal; returns what that shows."""

    def greet() -> str:
        monkeypatch.setattr(sys.stderr, "isatty", lambda: True)
        up.print_greeting(program)
        return capsys.readouterr().err

    return greet


def test_the_first_machine_invites_the_next(program: Any, told: Told) -> None:
    shown = told()
    assert "paste this line within an hour:\n\n  priomon join 10.0.0.1 " in shown
    assert "priomon invite" not in shown
    assert [each["uses"] for each in program.invitations.show()] == [up.INVITATION_USES]


def test_terminal_shows_the_admin_password(program: Any, told: Told) -> None:
    assert derive_token(program.keyring.keys[0], Permission.COMMAND) in told()


def test_a_page_with_a_certificate_is_at_https(program: Any, told: Told) -> None:
    program.settings = AgentSettings(http_tls_certificate=Path("page.pem"))
    shown = told()
    assert "https://10.0.0.1:7947" in shown
    assert "http://" not in shown


@pytest.mark.parametrize(("alone", "seeds"), [(False, ()), (True, ("10.0.0.2",))])
def test_a_machine_of_a_cluster_does_not(
    program: Any, told: Told, alone: bool, seeds: tuple[str, ...]
) -> None:
    program.agent.is_alone, program.settings = alone, AgentSettings(seeds=seeds)
    assert "priomon invite" in told()
    assert program.invitations.show() == []


def test_a_machine_that_others_cannot_reach_does_not(program: Any, told: Told) -> None:
    program.bound = Address("127.0.0.1", 7946)
    assert "priomon join" not in told()


@pytest.mark.parametrize("managed", [True, False])
def test_a_service_is_offered_only_where_systemd_runs(
    told: Told, monkeypatch: pytest.MonkeyPatch, managed: bool
) -> None:
    monkeypatch.setattr(up, "has_systemd", lambda: managed)
    assert ("priomon up --service" in told()) is managed
