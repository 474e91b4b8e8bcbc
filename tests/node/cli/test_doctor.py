"""What `doctor` finds, from an agent and from other machines that it asks; test_three_machines.py
has real ones.
"""

from __future__ import annotations

import asyncio
from collections.abc import Callable
from pathlib import Path
from types import SimpleNamespace
from typing import Any

import pytest

from priomon_core import __version__
from priomon_core.identity import Address
from priomon_node.cli import doctor
from priomon_node.client import ClientError, UnreachableError
from priomon_node.network.keys import Key, Keyring, write_key
from priomon_node.network.nat import answers_ping
from priomon_node.network.tokens import Tokens
from priomon_node.network.udp import bind
from tests.support.ports import free_port
from tests.until import PATIENCE

HEALTHY = {
    "name": "me",
    "address": "10.0.0.1:7946",
    "namesake": None,
    "version": __version__,
    "uptime_seconds": 3600.0,
    "unresolved_seeds": [],
    "keys": [],
}
NODES = [
    {"name": name, "address": f"10.0.0.{i}:7946", "release": "1", "state": "alive", "self": i == 1}
    for i, name in enumerate(["me", "a", "b"], 1)
]

BROKEN = {
    "node": "me",
    "rule": "agent",
    "text": "The state folder /x fails: No space left on device.",
}
FULL = {"node": "me", "rule": "disk_full", "text": "me uses 100 % of its disk."}


class Agent:
    """Answers at any URL; `more` are other answers by path than those of a healthy agent."""

    url = "http://127.0.0.1:7947"
    authority = None

    def __init__(self, *_: Any, **more: Any) -> None:
        self.more = more
        self.ahead = more.get("ahead", 0.0)

    def ask(self, method: str, path: str, field: str) -> Any:
        usual = {
            "/v1/status": HEALTHY,
            "/v1/overview": {"nodes": NODES, "notices": []},
            "/v1/reach/me": {"reached": True},
        }
        answer = (usual | self.more)[path]
        if isinstance(answer, Exception):
            raise answer
        return answer

    def close(self) -> None:
        pass


@pytest.fixture
def found(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> Callable[..., list[tuple[bool | None, str]]]:
    """What is found if this agent and the others answer so."""
    monkeypatch.setenv("PRIOMON_KEY_FILE", str(tmp_path / "cluster.key"))

    def look(
        own: dict[str, Any] | None = None, others: dict[str, Any] | None = None
    ) -> list[tuple[bool | None, str]]:
        monkeypatch.setattr(doctor, "Client", lambda *_: Agent(**(others or {})))
        agent: Any = Agent(**(own or {}))
        return [
            (finding.fine, f"{finding.text} → {finding.advice}")
            for finding in doctor.run_checks(agent)
        ]

    return look


def test_a_healthy_agent(found: Any) -> None:
    assert {fine for fine, _ in found()} == {True}
    assert "clocks agree" in found()[-1][1]


@pytest.mark.parametrize(
    ("own", "told"),
    [
        ({"/v1/status": UnreachableError("no")}, "start it with `priomon up`"),
        (
            {"/v1/status": HEALTHY | {"unresolved_seeds": ["web:7946"]}},
            "The seed web:7946 does not resolve",
        ),
        (
            {"/v1/overview": {"nodes": NODES, "notices": [BROKEN]}},
            "The state folder /x fails: No space left on device.",
        ),
        (
            {"/v1/overview": {"nodes": NODES, "notices": [FULL, FULL | {"node": "a"}]}},
            "me uses 100 % of its disk.",
        ),
        (
            {"/v1/status": HEALTHY | {"version": "0.1.0"}},
            "installed here, and the agent still runs 0.1.0 → restart the agent",
        ),
        (
            {"/v1/status": HEALTHY | {"namesake": "10.0.0.9:7946"}},
            "The machine at 10.0.0.9:7946 has the same name",
        ),
    ],
)
def test_what_the_agent_itself_knows(found: Any, own: dict[str, Any], told: str) -> None:
    (problem,) = [text for fine, text in found(own) if fine is False]
    assert told in problem


@pytest.mark.parametrize(
    ("others", "told"),
    [
        (
            {"/v1/reach/me": {"reached": False}},
            "does not reach it at 10.0.0.1:7946 from a new port → let UDP port 7946 in here",
        ),
        ({"ahead": 10.0}, "ahead of that of"),
        ({"ahead": -3600.0, "/v1/reach/me": ClientError("401")}, "60 min behind that of"),
    ],
)
def test_what_only_other_machines_see(found: Any, others: dict[str, Any], told: str) -> None:
    problems = [text for fine, text in found(None, others) if fine is False]
    assert len(problems) == 2
    assert all(told in problem for problem in problems)


def test_machine_behind_nat_needs_no_open_port(found: Any) -> None:
    findings = found(
        {"/v1/status": HEALTHY | {"behind": "192.168.1.2"}}, {"/v1/reach/me": {"reached": False}}
    )
    assert {fine for fine, _ in findings} == {True}
    assert "It is behind 192.168.1.2" in findings[-1][1]


@pytest.mark.parametrize(
    ("overloaded", "fine", "text"),
    [(False, None, "values are 12 s behind"), (True, False, "even critical updates")],
)
def test_slow_line_is_a_failure_only_if_it_is_overloaded(
    found: Any, overloaded: bool, fine: bool | None, text: str
) -> None:
    line = {
        "node": "me",
        "rate_bytes_per_second": 1000,
        "bottleneck": True,
        "overloaded": overloaded,
        "behind_seconds": 12.0,
    }
    overview = {
        "nodes": NODES,
        "notices": [{"node": "me", "rule": "slow_line", "text": "me has a slow line"}],
    }
    findings = found({"/v1/status": HEALTHY | {"slow_lines": [line]}, "/v1/overview": overview})
    (finding,) = [finding for finding in findings if finding[0] is not True]
    assert finding[0] is fine
    assert text in finding[1]


def test_peer_with_a_silent_address_is_named(found: Any) -> None:
    findings = found({"/v1/status": HEALTHY | {"paths": {"10.0.0.2:7946": "100.64.0.2:7946"}}})
    assert (
        True,
        "It reaches a at 100.64.0.2:7946, because 10.0.0.2:7946 does not answer from here → ",
    ) in findings


def test_keys_that_the_agent_has_not_read_yet_are_told(found: Any, tmp_path: Path) -> None:
    write_key(tmp_path / "cluster.key", Key.generate())
    (problem,) = [text for fine, text in found() if fine is False]
    assert problem.startswith(
        "It does not use the keys that its file has now → run `priomon reload`"
    )


@pytest.mark.parametrize(
    ("user", "advice"),
    [(1000, "ask again as root"), (0, "name the cluster's key file in PRIOMON_KEY_FILE")],
)
def test_without_the_key_it_says_how_to_get_it(
    found: Any, monkeypatch: pytest.MonkeyPatch, user: int, advice: str
) -> None:
    monkeypatch.setattr(doctor.os, "geteuid", lambda: user)
    assert found(None, {"/v1/reach/me": ClientError("401")})[-1][1].endswith(advice)


def test_a_machine_that_is_down_is_named(found: Any) -> None:
    nodes = [*NODES[:2], NODES[2] | {"state": "dead", "state_seconds": 125.0, "release": None}]
    problems = [
        text for fine, text in found({"/v1/overview": {"nodes": nodes, "notices": []}}) if not fine
    ]
    assert problems == ["b has been down for 2 min → `priomon why b` says why"]


@pytest.mark.parametrize(
    ("state", "seconds", "fine"),
    [("left", 60.0, None), ("left", 3600.0, False), ("suspect", 60.0, None)],
)
def test_nobody_says_that_all_are_alive_while_one_is_missing(
    found: Any, state: str, seconds: float, fine: bool | None
) -> None:
    nodes = [*NODES[:2], NODES[2] | {"state": state, "state_seconds": seconds, "release": None}]
    told = {text: each for each, text in found({"/v1/overview": {"nodes": nodes, "notices": []}})}
    assert not any("PrioMon runs on" in text for text in told)
    assert [each for text, each in told.items() if text.startswith("b ")] == [fine]
    assert not any(text.startswith("It sees") for text in told)


def test_machines_with_other_releases_are_named(found: Any) -> None:
    nodes = [NODES[0], NODES[1] | {"release": None}, NODES[2] | {"release": "2"}]
    told = [
        text.partition(" →")[0]
        for fine, text in found({"/v1/overview": {"nodes": nodes, "notices": []}})
        if fine is None
    ]
    assert told == ["An older PrioMon runs on a", "PrioMon 2 runs on b"]


def test_who_sees_none_of_the_others_is_cut_off_itself(found: Any) -> None:
    nodes = [NODES[0], *(node | {"state": "dead", "state_seconds": 9.0} for node in NODES[1:])]
    own = {"/v1/overview": {"nodes": nodes, "notices": []}}
    _, (fine, text) = found(own)
    assert fine is False
    assert text.startswith(
        "This machine is cut off: it reaches none of the 2 other machines → check its network"
    )


def test_others_that_do_not_answer_prove_nothing(found: Any) -> None:
    assert found(None, {"/v1/reach/me": ClientError("401")})[-1][0] is None


@pytest.mark.parametrize(
    ("url", "address", "asked"),
    [
        ("http://127.0.0.1:7947", "10.0.0.2:7946", "http://10.0.0.2:7947"),
        ("https://monitor.example", "[fd00::2]:7946", "https://[fd00::2]:443"),
        ("https://127.0.0.1:7947", "8.8.8.8:7946", "https://8.8.8.8:7947"),
        ("http://127.0.0.1:7947", "8.8.8.8:7946", None),  # never over the internet in clear text
    ],
)
def test_others_get_a_ticket_and_no_token(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, url: str, address: str, asked: str | None
) -> None:
    for name in ("PRIOMON_HTTP_COMMAND_TOKEN_FILE", "PRIOMON_HTTP_TOKEN_FILE"):
        (tmp_path / name).write_text("s3cret")
        (tmp_path / name).chmod(0o600)
        monkeypatch.setenv(name, str(tmp_path / name))
    key, given = Key.generate(), []
    write_key(tmp_path / "cluster.key", key)
    monkeypatch.setenv("PRIOMON_KEY_FILE", str(tmp_path / "cluster.key"))
    monkeypatch.setattr(doctor, "Client", lambda *words: given.append(words) or Agent())
    own: Any = Agent(
        **{"/v1/overview": {"nodes": [NODES[0], NODES[1] | {"address": address}], "notices": []}}
    )
    own.url = url
    assert len([*doctor.run_checks(own)])
    assert [
        (words[0], Tokens(load_keys=lambda: Keyring((key,))).ticket_login_time(words[1]))
        for words in given
    ] == ([(asked, 0)] if asked else [])


def test_a_key_file_that_the_agent_has_not_read(found: Any, tmp_path: Path) -> None:
    write_key(tmp_path / "cluster.key", Key.generate())
    assert any("priomon reload" in text for fine, text in found() if fine is False)


def test_a_node_is_reached_if_it_answers_a_stranger(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr("priomon_node.network.nat.PING_TIMEOUT_SECONDS", PATIENCE)
    agent: Any = SimpleNamespace(ping=lambda: b"ping")

    async def ask() -> tuple[bool, bool]:
        loop = asyncio.get_running_loop()
        with bind(Address("127.0.0.1", 0)) as node:
            target = Address(*node.getsockname())
            asking = asyncio.create_task(answers_ping(agent, target))
            _, source = await loop.sock_recvfrom(node, 100)
            await loop.sock_sendto(node, b"ack", source)
            answered = await asking
        return answered, await answers_ping(agent, Address("127.0.0.1", free_port()))

    assert asyncio.run(ask()) == (True, False)
