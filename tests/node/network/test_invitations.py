"""Tests for creating, using, revoking and saving invitations."""

from __future__ import annotations

import asyncio
import stat
from collections.abc import Callable
from pathlib import Path
from typing import Any

import pytest
from hypothesis import given, settings
from hypothesis import strategies as st

from priomon_core.state.identity import Address, Identity
from priomon_node.network.handshake import REQUEST_LENGTH, Request, decode_code
from priomon_node.network.invitations import (
    MAX_INVITATIONS,
    MAX_KEYS,
    InvitationError,
    Invitations,
)
from priomon_node.network.invitations_file import FILE, RETRY_WINDOW_SECONDS
from priomon_node.network.keys import Key, Keyring
from priomon_node.runtime.logs import Log
from priomon_node.settings.values import MAX_CLUSTER_NAME_BYTES
from priomon_node.state.directory import StateDirectory
from tests.support.fake_agent import FakeAgent

HOUR = 3600.0
RING = Keyring((Key(bytes(range(32))), Key(bytes(range(1, 33)))))


class Host:
    """An inviting agent at 10.0.0.1, with a fake clock."""

    def __init__(self, ring: Keyring | None = RING, bound: str = "0.0.0.0") -> None:
        self.now = 0.0
        self.agent: Any = FakeAgent()
        self.ring = ring
        self._given = lambda: self.ring, lambda: Address(bound, 7946)
        self.invitations = Invitations(self.agent, *self._given, clock=lambda: self.now)

    def guest(self, seconds: float = HOUR, uses: int = 1) -> Request:
        """Create an invitation, and return a join request for it."""
        return Request(decode_code(self.invitations.invite(seconds, uses)["line"].split(" ")[-1]))

    def ask(self, request: Request, source: str = "10.0.0.2") -> Any:
        """Send a join request, and return the decrypted response or None."""
        sent = self.invitations.answer_request(request.datagram, Address(source, 4000))
        assert sent is None or len(sent) <= REQUEST_LENGTH
        return None if sent is None else request.decrypt_response(sent)

    def restart(self) -> None:
        kept = FILE.read(FILE.write(self.invitations.saved_file.content()).encode())
        self.invitations = Invitations(self.agent, *self._given, kept, lambda: self.now)


def test_joining_machine_gets_all_keys_in_order_and_live_seeds() -> None:
    host = Host()
    host.agent.add_node(Identity("other", 1, Address("fd00::9", 7950)), 1, ((0, 1),))
    assert host.invitations.invite(HOUR, 2)["line"].startswith("priomon join 10.0.0.1 ")
    assert host.ask(host.guest()) == {
        "cluster": "test",
        "keys": [key.text for key in RING.keys],
        "seeds": ["10.0.0.1:7946", "[fd00::9]:7950"],
    }


@pytest.mark.parametrize("restarts", [False, True])
@pytest.mark.parametrize("kept", [0, 2])
def test_invitation_never_hands_out_a_key_that_is_newer_than_itself(
    restarts: bool, kept: int
) -> None:
    host = Host()
    request = host.guest(uses=50)
    host.ring = Keyring(RING.keys[::-1])
    assert "keys" in host.ask(request)
    host.ring = Keyring((*RING.keys[:kept], Key(b"n" * 32)))
    if restarts:
        host.restart()
    assert host.ask(request) == {"refused": "the cluster's keys have changed since it was created"}
    assert host.invitations.list_open() == []
    assert "keys" in host.ask(host.guest())


def test_largest_response_fits_into_one_datagram() -> None:
    host = Host(Keyring(tuple(Key(bytes([i] * 32)) for i in range(MAX_KEYS + 1))))
    host.agent.cluster = '"' * MAX_CLUSTER_NAME_BYTES
    for i in range(20):
        host.agent.add_node(
            Identity(f"node-{i}", 1, Address(":".join([f"ff{i:02}"] * 8), 65535)), 1, ((0, 1),)
        )
    guest = host.guest()
    assert len(host.ask(guest)["keys"]) == MAX_KEYS
    short = host.invitations.answer_request(guest.short_datagram, Address("10.0.0.2", 4000))
    assert len(short) <= len(guest.short_datagram)
    assert len(guest.decrypt_response(short)["keys"]) == MAX_KEYS


def test_invitation_admits_machines_until_it_expires() -> None:
    host = Host()
    guest = host.guest()
    host.now = HOUR - 1
    assert "keys" in host.ask(guest)
    host.now = HOUR
    assert host.ask(guest) == {"refused": "it has expired or was revoked"}
    assert host.invitations.list_open() == []


@settings(max_examples=50)
@given(
    st.lists(
        st.tuples(st.integers(0, 4), st.floats(0, 2 * RETRY_WINDOW_SECONDS), st.booleans()),
        max_size=20,
    ),
    st.integers(1, 4),
)
def test_machine_uses_an_invitation_only_once_across_retries_and_restarts(
    steps: list[tuple[int, float, bool]], uses: int
) -> None:
    host, came = Host(), dict[int, float]()
    code = host.invitations.invite(HOUR, uses)["line"].split(" ")[-1]
    guests = [Request(decode_code(code)) for _ in range(5)]
    for who, pause, restart in steps:
        host.now += pause
        if restart:
            host.restart()
        welcome = (who in came and host.now - came[who] <= RETRY_WINDOW_SECONDS) or (
            who not in came and len(came) < uses
        )
        assert ("refused" not in host.ask(guests[who], f"10.0.0.{who}")) == welcome
        if welcome:
            came.setdefault(who, host.now)
    assert host.invitations.list_open() == [
        {
            "uses": uses,
            "ends_in_seconds": HOUR - host.now,
            "joined": [f"10.0.0.{who}" for who in came],
        }
    ]


def test_request_without_a_valid_code_gets_no_response() -> None:
    host, stranger = Host(), Host().guest()
    assert host.ask(stranger) is None
    host.guest()
    assert host.ask(stranger) is None
    assert host.invitations.answer_request(b"", Address("10.0.0.2", 1)) is None
    assert host.invitations.list_open()[0]["joined"] == []


def test_revoked_invitations_refuse_even_machines_that_joined() -> None:
    host = Host()
    first, second = host.guest(uses=5), host.guest(uses=5)
    assert "keys" in host.ask(first)
    assert host.invitations.revoke_all() == 2
    assert host.ask(first) == host.ask(second) == {"refused": "it has expired or was revoked"}
    assert host.invitations.revoke_all() == 0


def test_only_the_newest_invitations_are_kept() -> None:
    host = Host()
    first, *_, last = [host.guest() for _ in range(MAX_INVITATIONS + 1)]
    assert host.ask(first) is None
    assert len(host.invitations.saved_file.content()["invitations"]) == MAX_INVITATIONS
    assert "keys" in host.ask(last)


def test_invitations_survive_a_restart_in_a_private_file(tmp_path: Path) -> None:
    host = Host()
    guest = host.guest()
    asyncio.run(StateDirectory(tmp_path, Log("text", "error")).save([host.invitations.saved_file]))
    assert stat.S_IMODE((tmp_path / FILE.name).stat().st_mode) == 0o600
    host.restart()
    assert "keys" in host.ask(guest)


@pytest.mark.parametrize(
    ("seconds", "uses"), [(0, 1), (float("nan"), 1), (1e9, 1), (HOUR, 0), (HOUR, 10_000)]
)
def test_invitation_lifetime_and_number_of_uses_are_limited(seconds: float, uses: int) -> None:
    with pytest.raises(InvitationError, match="expected 1 to 1000 machines and at most 30 days"):
        Host().invitations.invite(seconds, uses)


@pytest.mark.parametrize(
    ("host", "problem"),
    [
        (
            lambda: Host(bound="127.0.0.1"),
            "which other machines cannot reach; restart it with --bind 0.0.0.0:7946",
        ),
        (lambda: Host(None), "no key to share; start it with `priomon up`"),
    ],
)
def test_agent_without_a_key_or_network_refuses_to_invite(
    host: Callable[[], Host], problem: str
) -> None:
    with pytest.raises(InvitationError, match=problem):
        host().invitations.invite(60, 1)


def test_revoked_invitation_stays_revoked_when_the_clock_goes_back() -> None:
    host = Host()
    guest = host.guest()
    host.now = 100
    host.invitations.revoke_all()
    host.now = 50
    host.restart()
    assert "refused" in host.ask(guest)
