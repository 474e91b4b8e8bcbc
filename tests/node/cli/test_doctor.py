"""The checks of `priomon doctor`, with fake responses. test_three_machines.py uses real agents."""

from __future__ import annotations

import asyncio
from collections.abc import Callable
from pathlib import Path
from types import SimpleNamespace
from typing import Any

import pytest

from priomon_core import __version__
from priomon_core.state.identity import Address
from priomon_node.cli import doctor
from priomon_node.client.http_client import ClientError, ReleaseError, UnreachableError
from priomon_node.network.keys import Key, Keyring, write_key
from priomon_node.network.nat import answers_ping
from priomon_node.network.tokens import Tokens
from priomon_node.network.udp import bind
from tests.support.ports import free_port
from tests.support.waiting import WAIT_SECONDS

DATA = {"smallest_bytes": None, "gateway": False}
HEALTHY = {
    "name": "me",
    "address": "10.0.0.1:7946",
    "namesake": None,
    "version": __version__,
    "uptime_seconds": 3600.0,
    "unresolved_seeds": [],
    "keys": [],
    "unmeasured": [],
    "checks": [],
    "data": DATA,
    "slow_lines": [],
    "paths": {},
    "behind": None,
    "blocked": [],
    "relays": [],
    "period_seconds": 1.0,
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
FULL = {"node": "me", "rule": "disk_full", "text": "me uses 100% of its disk."}


class FakeClient:
    """A client that returns a healthy agent's responses, except for `overrides` by path."""

    url = "http://127.0.0.1:7947"
    ca_file = None

    def __init__(self, *_: Any, **overrides: Any) -> None:
        self.overrides = overrides
        self.clock_offset = overrides.get("ahead", 0.0)

    def request(self, method: str, path: str, field: str) -> Any:
        healthy = {
            "/v1/status": HEALTHY,
            "/v1/overview": {"nodes": NODES, "notices": []},
            "/v1/nodes/me": {"nodes": NODES[:1]},
            "/v1/reach/me": {"reached": True},
        }
        answer = (healthy | self.overrides)[path]
        if isinstance(answer, Exception):
            raise answer
        return answer

    def close(self) -> None:
        pass


@pytest.fixture
def run_doctor(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> Callable[..., list[tuple[bool | None, str]]]:
    """Return a function that runs the checks, given the responses of this agent and its peers."""
    monkeypatch.setenv("CONFIGURATION_DIRECTORY", str(tmp_path))
    monkeypatch.setenv("STATE_DIRECTORY", str(tmp_path))

    def diagnose(
        own: dict[str, Any] | None = None, others: dict[str, Any] | None = None
    ) -> list[tuple[bool | None, str]]:
        monkeypatch.setattr(doctor, "Client", lambda *_, **__: FakeClient(**(others or {})))
        agent: Any = FakeClient(**(own or {}))
        return [
            (finding.fine, f"{finding.text} → {finding.advice}")
            for finding in doctor.run_checks(agent)
        ]

    return diagnose


def test_healthy_agent_passes_all_checks(run_doctor: Any) -> None:
    assert {fine for fine, _ in run_doctor()} == {True}
    assert "clocks agree" in run_doctor()[-1][1]


@pytest.mark.parametrize(("http", "is_local"), [("10.0.0.1", True), ("10.0.0.2", False)])
def test_agent_at_the_configured_address_is_on_this_machine(
    run_doctor, monkeypatch, http, is_local
):
    monkeypatch.setattr(FakeClient, "url", "http://10.0.0.1:7947")
    monkeypatch.setenv("PRIOMON_HTTP", http)
    findings = run_doctor({"/v1/status": HEALTHY | {"version": "0.1.0"}})
    assert any("is installed here" in text for _, text in findings) == is_local


@pytest.mark.parametrize(
    ("own", "expected"),
    [
        ({"/v1/status": UnreachableError("no")}, "at http://127.0.0.1:7947 → start it with"),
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
            "me uses 100% of its disk.",
        ),
        (
            {"/v1/status": HEALTHY | {"version": "0.1.0"}},
            "installed here, but the agent still runs 0.1.0 → restart the agent",
        ),
        (
            {"/v1/status": HEALTHY | {"namesake": "10.0.0.9:7946"}},
            "The machine at 10.0.0.9:7946 has the same name",
        ),
    ],
)
def test_problems_in_the_agents_status_are_reported(
    run_doctor: Any, own: dict[str, Any], expected: str
) -> None:
    (problem,) = [text for fine, text in run_doctor(own) if fine is False]
    assert expected in problem


@pytest.mark.parametrize(
    ("others", "expected"),
    [
        (
            {"/v1/reach/me": {"reached": False}},
            "cannot reach this machine at 10.0.0.1:7946 from a new port → open UDP port 7946",
        ),
        ({"ahead": 10.0}, "clock is 10 s ahead of"),
        ({"ahead": -3600.0, "/v1/reach/me": ClientError("401")}, "60 min behind"),
    ],
)
def test_firewall_and_clock_problems_are_found_through_peers(
    run_doctor: Any, others: dict[str, Any], expected: str
) -> None:
    problems = [text for fine, text in run_doctor(None, others) if fine is False]
    assert len(problems) == 2
    assert all(expected in problem for problem in problems)


def test_machine_behind_nat_needs_no_open_port(run_doctor: Any) -> None:
    findings = run_doctor(
        {"/v1/status": HEALTHY | {"behind": "192.168.1.2"}}, {"/v1/reach/me": {"reached": False}}
    )
    assert {fine for fine, _ in findings} == {True}
    assert "This machine is behind 192.168.1.2" in findings[-1][1]


@pytest.mark.parametrize(
    ("overloaded", "fine", "text"),
    [(False, None, "values are 12 s behind"), (True, False, "even critical updates")],
)
def test_slow_network_link_fails_the_check_only_if_it_is_overloaded(
    run_doctor: Any, overloaded: bool, fine: bool | None, text: str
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
    findings = run_doctor(
        {"/v1/status": HEALTHY | {"slow_lines": [line]}, "/v1/overview": overview}
    )
    (finding,) = [finding for finding in findings if finding[0] is not True]
    assert finding[0] is fine
    assert text in finding[1]


def test_doctor_reports_a_peer_that_is_reached_at_an_alternative_address(run_doctor: Any) -> None:
    findings = run_doctor({"/v1/status": HEALTHY | {"paths": {"10.0.0.2:7946": "100.64.0.2:7946"}}})
    assert (
        True,
        "a is reached at 100.64.0.2:7946, because 10.0.0.2:7946 is not reachable from here → ",
    ) in findings


def test_changed_key_file_is_reported(run_doctor: Any, tmp_path: Path) -> None:
    write_key(tmp_path / "cluster.key", Key.generate())
    (problem,) = [text for fine, text in run_doctor() if fine is False]
    assert problem.startswith(
        "The key file has changed since the agent loaded it → run `priomon reload`"
    )


@pytest.mark.parametrize(
    ("user", "advice"),
    [(1000, "run this again as root"), (0, "set PRIOMON_KEY_FILE to the cluster's key file")],
)
def test_doctor_gives_advice_when_the_cluster_key_is_missing(
    run_doctor: Any, monkeypatch: pytest.MonkeyPatch, user: int, advice: str
) -> None:
    monkeypatch.setattr("os.geteuid", lambda: user)
    assert run_doctor(None, {"/v1/reach/me": ClientError("401")})[-1][1].endswith(advice)


def test_dead_machine_is_reported(run_doctor: Any) -> None:
    nodes = [*NODES[:2], NODES[2] | {"state": "dead", "state_seconds": 125.0, "release": None}]
    problems = [
        text
        for fine, text in run_doctor({"/v1/overview": {"nodes": nodes, "notices": []}})
        if not fine
    ]
    assert problems == ["b has been down for 2 min → run `priomon why b` for details"]


@pytest.mark.parametrize(
    ("state", "seconds", "fine"),
    [("left", 60.0, None), ("left", 3600.0, False), ("suspect", 60.0, None)],
)
def test_doctor_does_not_report_all_machines_alive_if_one_is_missing(
    run_doctor: Any, state: str, seconds: float, fine: bool | None
) -> None:
    nodes = [*NODES[:2], NODES[2] | {"state": state, "state_seconds": seconds, "release": None}]
    results = {
        text: each for each, text in run_doctor({"/v1/overview": {"nodes": nodes, "notices": []}})
    }
    assert not any("PrioMon runs on" in text for text in results)
    assert [each for text, each in results.items() if text.startswith("b ")] == [fine]
    assert not any("machines are alive" in text for text in results)


@pytest.mark.parametrize(("release", "advice"), [("0.13.0", "upgrade it"), ("0.14.0", "different")])
def test_doctor_names_agents_of_other_releases_but_no_minimal_client(run_doctor, release, advice):
    nodes = [NODES[0], NODES[1] | {"release": None}, NODES[2] | {"release": release}]
    findings = run_doctor({"/v1/overview": {"nodes": nodes, "notices": []}})
    (text,) = [text for fine, text in findings if fine is None]
    assert text.startswith(f"PrioMon {release} runs on b → {advice}")


def test_machine_without_live_peers_is_reported_as_cut_off(run_doctor: Any) -> None:
    nodes = [NODES[0], *(node | {"state": "dead", "state_seconds": 9.0} for node in NODES[1:])]
    own = {"/v1/overview": {"nodes": nodes, "notices": []}}
    _, (fine, text) = run_doctor(own)
    assert fine is False
    assert text.startswith(
        "This machine is cut off: it reaches none of the 2 other machines → check its network"
    )


def test_restored_machine_is_told_how_to_remove_the_lost_members(run_doctor: Any) -> None:
    lost = [node | {"state": "dead", "state_seconds": 86_400.0} for node in NODES[1:]]
    _, (fine, text) = run_doctor({"/v1/overview": {"nodes": [NODES[0], *lost], "notices": []}})
    assert fine is False
    assert "has not heard from a and b since its agent started → if you restored it" in text
    assert "`priomon forget a b`" in text and "another key" in text and "--replace" in text


def test_members_that_share_an_address_are_named_and_not_asked(run_doctor):
    nodes = [*NODES, NODES[2] | {"name": "c"}]
    findings = run_doctor({"/v1/overview": {"nodes": nodes, "notices": []}})
    (text,) = [text for fine, text in findings if fine is False]
    assert text.startswith("b and c have the same address, 10.0.0.3:7946")
    assert findings[-1][1].startswith("Reachable from a;")


def test_unresponsive_peers_give_an_inconclusive_finding(run_doctor: Any) -> None:
    assert run_doctor(None, {"/v1/reach/me": ClientError("401")})[-1][0] is None


@pytest.mark.parametrize(
    ("url", "address", "asked"),
    [
        ("http://127.0.0.1:7947", "10.0.0.2:7946", "http://10.0.0.2:7947"),
        ("https://monitor.example", "[fd00::2]:7946", "https://[fd00::2]:443"),
        ("https://127.0.0.1:7947", "8.8.8.8:7946", "https://8.8.8.8:7947"),
        ("http://127.0.0.1:7947", "8.8.8.8:7946", "http://8.8.8.8:7947"),
    ],
)
def test_doctor_sends_peers_a_temporary_ticket_instead_of_the_token(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, url: str, address: str, asked: str
) -> None:
    for name in ("PRIOMON_HTTP_COMMAND_TOKEN_FILE", "PRIOMON_HTTP_TOKEN_FILE"):
        (tmp_path / name).write_text("s3cret")
        (tmp_path / name).chmod(0o600)
        monkeypatch.setenv(name, str(tmp_path / name))
    key, given = Key.generate(), []
    write_key(tmp_path / "cluster.key", key)
    monkeypatch.setenv("PRIOMON_KEY_FILE", str(tmp_path / "cluster.key"))
    monkeypatch.setattr(
        doctor, "Client", lambda *words, key: given.append((*words, key)) or FakeClient()
    )
    own: Any = FakeClient(
        **{"/v1/overview": {"nodes": [NODES[0], NODES[1] | {"address": address}], "notices": []}}
    )
    own.url = url
    assert len([*doctor.run_checks(own)])
    assert [
        (words[0], Tokens(load_keys=lambda: Keyring((key,))).read_ticket(words[1]).since, words[-1])
        for words in given
    ] == [(asked, 0, key)]  # with a key, the client insists on TLS


@pytest.mark.linux(reason="other systems do not report a closed port")
def test_answers_ping_helper_distinguishes_open_from_closed_ports(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    monkeypatch.setattr("priomon_node.network.nat.PING_TIMEOUT_SECONDS", WAIT_SECONDS)
    agent: Any = SimpleNamespace(encode_ping=lambda: b"ping")

    async def ask() -> tuple[bool, bool]:
        loop = asyncio.get_running_loop()
        with bind(Address("127.0.0.1", 0)) as node:
            target = Address(*node.getsockname())
            asking = asyncio.create_task(answers_ping(agent.encode_ping, target))
            _, source = await loop.sock_recvfrom(node, 100)
            await loop.sock_sendto(node, b"ack", source)
            answered = await asking
        return answered, await answers_ping(agent.encode_ping, Address("127.0.0.1", free_port()))

    assert asyncio.run(ask()) == (True, False)


@pytest.mark.parametrize(
    ("status", "findings"),
    [
        (
            {"nodes": 30, "data": DATA | {"smallest_bytes": 12_000_000}},
            [(False, "The data budget is too small for 30 machines → give it at least --data 12")],
        ),
        (
            {"data": DATA | {"saving": "Why."}},
            [(False, "The data budget is used too fast. Why → remove the cause")],
        ),
    ],
)
def test_small_budget_is_a_failure(run_doctor, status, findings):
    found = [each for each in run_doctor({"/v1/status": HEALTHY | status}) if not each[0]]
    assert [(fine, text[: len(findings[0][1])]) for fine, text in found] == findings


@pytest.mark.parametrize(
    ("others", "text"),
    [
        ([], "No other machine is known"),
        ([NODES[1] | {"state": "dead", "state_seconds": 9, "severity": "gone"}], "a is off, and"),
        ([NODES[1] | {"state": "suspect", "state_seconds": 9}], "a is not responding"),
    ],
)
def test_lone_machine_and_permitted_absence_are_not_failures(run_doctor, others, text):
    findings = run_doctor({"/v1/overview": {"nodes": [NODES[0], *others], "notices": []}})
    assert [(fine, each[: len(text)]) for fine, each in findings if not fine] == [(None, text)]


@pytest.mark.parametrize(
    ("system", "advice"), [("IS_WINDOWS", "-LocalPort 7946"), ("IS_MACOS", "System Settings")]
)
def test_firewall_advice_fits_the_system(run_doctor, monkeypatch, system, advice):
    monkeypatch.setattr(doctor, system, True)
    assert advice in run_doctor(others={"/v1/reach/me": {"reached": False}})[-1][1]


@pytest.mark.parametrize(
    "trouble",
    [
        {"problems": [{"what": "nobody answers", "peer": "a", "likely": "the cause"}]},
        {"warnings": ["A part of this agent is failing: samples (the cause)."]},
    ],
)
def test_problems_of_an_agent_without_the_monitor_are_reported(run_doctor, trouble):
    fine = {"problems": [], "unmeasured": [], "warnings": []}
    responses = {
        "/v1/overview": ReleaseError("/v1/overview"),
        "/v1/status": HEALTHY | {"cluster": "test"} | fine | trouble,
        "/v1/nodes": {"nodes": [node | {"metrics": {}} for node in NODES]},
    }
    (problem,) = [text for is_fine, text in run_doctor(responses) if is_fine is False]
    assert "the cause" in problem


def test_without_failure_detection_doctor_warns_and_calls_no_machine_alive(run_doctor):
    nodes = [node | {"state": None} for node in NODES]
    findings = run_doctor({"/v1/overview": {"nodes": nodes, "notices": []}})
    assert [fine for fine, text in findings if "Failure detection is off" in text] == [None]
    assert not any("alive" in text for _, text in findings)


@pytest.mark.parametrize(("period", "count"), [(60.0, 2), (1.0, 0), (None, 0)])
def test_different_period_is_only_a_note(run_doctor, period, count):
    findings = run_doctor(
        {"/v1/status": HEALTHY | {"period_seconds": 1.0}},
        {"/v1/reach/me": {"reached": True, "period_seconds": period}},
    )
    notes = [(fine, "is 1 s here, but 60 s on" in text) for fine, text in findings if not fine]
    assert notes == [(None, True)] * count
    assert "clocks agree" in findings[-1][1]


def test_blocked_machine_is_named_but_not_asked(run_doctor):
    findings = run_doctor({"/v1/status": HEALTHY | {"blocked": ["b"], "relays": ["a"]}})
    assert [(fine, text.split(" → ")[0]) for fine, text in findings[-3:]] == [
        (None, "A firewall keeps this machine from b; gossip goes through a"),
        (None, "The cluster depends on a single hub: if a fails, firewalls split the rest"),
        (True, "Reachable from a; clocks agree"),
    ]


@pytest.mark.parametrize(("relays", "count"), [(["me"], 1), (["me", "c"], 0), ([], 0)])
def test_only_hub_learns_that_from_its_spokes(run_doctor, relays, count):
    findings = run_doctor({}, {"/v1/reach/me": {"reached": True, "relays": relays}})
    assert sum("single hub: if me fails" in text for _, text in findings) == count
