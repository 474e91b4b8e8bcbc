"""Experiments of an agent, asked for over its HTTP API in virtual time: who may begin them, and
that they always end.
"""

from __future__ import annotations

import asyncio
import json
from collections.abc import Callable, MutableMapping
from functools import partial
from random import Random
from types import SimpleNamespace
from typing import Any

import pytest

from priomon_core.config import SECOND, DetectionSettings, GossipSettings
from priomon_core.identity import Address, Identity
from priomon_core.metrics import CPU, MEMORY, STORAGE, Metric
from priomon_lab.experiment.api import IDLE_TIMEOUT_SECONDS, ExperimentApi
from priomon_lab.experiment.assignment import Assignment
from priomon_lab.experiment.json_fields import to_json
from priomon_lab.experiment.participant import Participant
from priomon_node.agent import Agent
from priomon_node.network.keys import Key, Keyring
from priomon_node.network.peers import Peers
from priomon_node.network.seal import Seal
from priomon_node.network.tokens import Permission, Tokens
from priomon_node.web.api import create_app
from priomon_node.web.streams import EventSource
from priomon_sim.faults.actions import PauseNode, ResumeNode
from priomon_sim.network.links import LinkModel
from tests.delays import constant

TOKEN = "s3cret"
OWN, OTHER = Address("127.0.0.1", 7946), Address("127.0.0.1", 7956)
PATH = "/v1/experiment"
PERIOD = SECOND // 10
METRICS = (CPU, MEMORY)


class Socket(asyncio.DatagramTransport):
    """Keeps what is sent, and who it belongs to."""

    def __init__(self) -> None:
        super().__init__()
        self.sent: list[bytes] = []
        self.protocol: Any = None

    def set_protocol(self, protocol: asyncio.BaseProtocol) -> None:
        self.protocol = protocol

    def sendto(self, data: Any, addr: Any = None) -> None:
        self.sent.append(bytes(data))


def document(
    duration: float = 1.0,
    patience: float = 30.0,
    metrics: tuple[Metric, ...] = METRICS,
    **changes: Any,
) -> Any:
    """An experiment of two nodes that begins at once."""
    assignment = Assignment(
        run="test 1",
        start=0,
        duration=round(duration * SECOND),
        patience=round(patience * SECOND),
        seed=1,
        name="node0",
        node=0,
        nodes=(OWN, OTHER),
        peers=(1,),
        metrics=metrics,
        gossip=GossipSettings(period=PERIOD),
        detection=DetectionSettings(detector="none"),
        sealed=False,
        sample_every=PERIOD,
        samples=tuple((float(row),) * len(metrics) for row in range(1, 90, 20)),
        follow_every=PERIOD,
        probe_every=PERIOD,
        link=LinkModel(constant(0)),
        links={},
        lines={},
        hops=None,
        actions=(),
    )
    return json.loads(json.dumps(to_json(assignment) | changes))


class Node:
    """An agent that takes part in experiments, in a loop whose time is virtual."""

    def __init__(
        self,
        loop: Any,
        monkeypatch: pytest.MonkeyPatch,
        seal: Seal | None = None,
        once: bool = False,
    ) -> None:
        clocks = {"monotonic": loop.nanoseconds, "unix": loop.nanoseconds}
        monkeypatch.setattr(
            "priomon_lab.experiment.api.Participant", partial(Participant, **clocks)
        )
        self.loop = loop
        self.log: list[str] = []
        self.usual_log: list[str] = []
        self.socket = Socket()
        self.usual = Agent(
            Identity("usual", 1, OWN),
            METRICS,
            GossipSettings(period=PERIOD),
            DetectionSettings(),
            "test",
            Peers([OWN], [OTHER]),
            lambda now: (7.0, 8.0),
            PERIOD,
            seal,
            lambda kind, **fields: self.usual_log.append(kind),
            Random(1),
            Random(2),
            loop.nanoseconds,
        )
        self.usual.node.peers = [OTHER]
        self.socket.protocol = self.usual
        self.program: Any = SimpleNamespace(
            agent=self.usual,
            transport=self.socket,
            samples=lambda now: (7.0, 8.0),
            seal=seal,
            log=SimpleNamespace(info=self._say, warning=self._say, report=self._say),
            stop=asyncio.Event(),
        )
        self.run(self._start(once))

    def _say(self, kind: str, **fields: Any) -> None:
        self.log.append(kind)

    async def _start(self, once: bool) -> None:
        self.usual.connection_made(self.socket)
        tokens = Tokens()
        tokens.permissions, tokens.trusts_localhost = (
            {TOKEN: Permission.COMMAND, "reader": Permission.READ},
            False,
        )
        self.app = create_app(
            self.program,
            tokens,
            EventSource(),
            lambda: None,
            more=[ExperimentApi(self.program, once).route],
        )

    @property
    def at_work(self) -> bool:
        """Whether an experiment is on."""
        return self.program.agent is not self.usual

    def run(self, story: Any) -> Any:
        return self.loop.run_until_complete(story)

    def wait(self, seconds: float) -> None:
        self.run(asyncio.sleep(seconds))

    def ask(
        self, method: str, query: str = "", body: Any = None, token: str = TOKEN
    ) -> tuple[int, Any]:
        """Status and answer of a request for the experiment."""
        sent: list[MutableMapping[str, Any]] = []
        content = body if isinstance(body, bytes) else json.dumps(body).encode()

        async def receive() -> MutableMapping[str, Any]:
            return {"type": "http.request", "body": content, "more_body": False}

        async def send(message: MutableMapping[str, Any]) -> None:
            sent.append(message)

        headers = [(b"host", b"localhost"), (b"authorization", f"Bearer {token}".encode())]
        scope = {
            "type": "http",
            "method": method,
            "path": PATH,
            "query_string": query.encode(),
            "headers": headers,
        }
        self.run(self.app(scope, receive, send))
        return sent[0]["status"], json.loads(sent[1]["body"])


New = Callable[..., Node]


@pytest.fixture
def node(virtual_loop: Any, monkeypatch: pytest.MonkeyPatch) -> New:
    """Makes an agent."""
    return partial(Node, virtual_loop, monkeypatch)


@pytest.mark.parametrize("method", ["PUT", "POST", "DELETE"])
def test_only_who_may_command_can_turn_it(node: New, method: str) -> None:
    agent = node()
    assert agent.ask(method, body=document(), token="guess")[0] == 401
    assert agent.ask(method, body=document(), token="reader")[0] == 403
    assert not agent.at_work
    agent.ask("PUT", body=document())
    participant = agent.program.agent
    assert agent.ask(method, body=document(), token="guess")[0] == 401
    assert agent.program.agent is participant


def test_an_experiment_begins_is_read_and_ends(node: New) -> None:
    agent = node()
    status, answer = agent.ask("PUT", body=document())
    assert (status, answer) == (201, {"run": "test 1", "name": "node0"})
    assert agent.usual not in (agent.socket.protocol, agent.program.agent)
    agent.wait(1.5)
    entries = agent.ask("POST")[1]["entries"]
    assert entries[0][:2] == ["born", 1]
    assert [entry[1] for entry in entries if entry[0] == "look"] == [
        number * PERIOD for number in range(1, 11)
    ]
    assert entries[-1][0] == "ending"
    assert agent.ask("DELETE") == (200, {"run": "test 1"})
    assert agent.log == ["experiment started", "experiment ended"]
    agent.wait(1)
    assert "node stalled" not in agent.usual_log


def test_there_is_one_experiment_at_a_time(node: New) -> None:
    agent = node()
    for method in ("POST", "DELETE"):
        assert agent.ask(method) == (
            409,
            {"error": "no experiment is running; start one with PUT"},
        )
    assert agent.ask("PUT", body=document())[0] == 201
    first = agent.program.agent
    assert agent.ask("PUT", body=document(run="test 2")) == (
        409,
        {"error": "the experiment 'test 1' is already running; end it with DELETE, or wait"},
    )
    assert agent.program.agent is first
    agent.ask("DELETE")
    assert agent.ask("PUT", body=document(run="test 2"))[0] == 201


def test_the_same_run_can_be_put_off(node: New) -> None:
    agent = node()
    agent.ask("PUT", body=document(start=SECOND))
    agent.wait(1.5)
    assert agent.ask("PUT", body=document(start=5 * SECOND))[0] == 201
    agent.socket.sent.clear()
    agent.wait(3)
    assert (agent.ask("POST")[1]["entries"], agent.socket.sent) == ([], [])
    agent.wait(1)
    assert agent.ask("POST")[1]["entries"][0] == ["born", 1, 0]
    assert agent.ask("DELETE")[0] == 200
    assert agent.program.agent is agent.usual


def test_the_usual_agent_rests_meanwhile_and_gossips_again_afterwards(node: New) -> None:
    agent = node()
    agent.wait(1)
    assert (before := agent.usual.counters["datagrams_sent"]) >= 9
    agent.ask("PUT", body=document(start=SECOND))
    agent.wait(2)
    assert agent.usual.counters["datagrams_sent"] == before
    assert len(agent.socket.sent) > before
    agent.ask("DELETE")
    assert agent.socket.protocol is agent.program.agent is agent.usual
    agent.wait(1)
    assert agent.usual.counters["datagrams_sent"] >= before + 9
    assert agent.usual.counters["samples"] >= 19


def test_a_trace_can_be_read_again_until_it_is_acknowledged(node: New) -> None:
    agent = node()
    agent.ask("PUT", body=document())
    agent.wait(0.55)
    whole = agent.ask("POST", "since=0")[1]
    assert whole == agent.ask("POST", "since=0")[1] == agent.ask("POST")[1]
    assert whole["first"] == 0
    rest = agent.ask("POST", "since=3")[1]
    assert (rest["first"], rest["entries"]) == (3, whole["entries"][3:])
    # Those before are dropped.
    assert agent.ask("POST", "since=3")[1] == agent.ask("POST", "since=0")[1] == rest
    agent.wait(0.2)
    later = agent.ask("POST", "since=3")[1]["entries"]
    assert later[: len(rest["entries"])] == rest["entries"]
    assert len(later) > len(rest["entries"])


@pytest.mark.parametrize("since", ["-1", "one", "1.5", "9" * 5000, "7"])
def test_a_wrong_place_in_the_trace_is_refused(node: New, since: str) -> None:
    agent = node()
    agent.ask("PUT", body=document())
    status, answer = agent.ask("POST", f"since={since}")
    assert (status, answer["error"][:6]) == (400, "since:")
    agent.wait(0.35)
    assert agent.ask("POST")[1]["first"] == 0


@pytest.mark.parametrize(
    ("body", "status", "words"),
    [
        (b"{", 400, "expected a JSON document"),
        (b"[" * 100_000, 400, "expected a JSON document"),
        (b" " * (17 << 20), 413, "expected at most 16384 KiB"),
        (b"{}", 400, "assignment: found [], expected the field run"),
        (document(duration=0), 400, "duration: found 0, expected more than 0 and at most 3600 s"),
        (
            document(sealed=True),
            400,
            (
                "this agent has no key, but the assignment requires sealed datagrams; "
                "set gossip.sealed: false"
            ),
        ),
        (
            document(metrics=(CPU, STORAGE), samples=None),
            400,
            "this agent does not collect storage; it has ['cpu', 'memory']",
        ),
    ],
    ids=["no JSON", "deep", "large", "empty", "no time", "sealed", "not measured"],
)
def test_what_cannot_be_done_is_refused_and_changes_nothing(
    node: New, body: Any, status: int, words: str
) -> None:
    agent = node()
    found, answer = agent.ask("PUT", body=body)
    assert found == status
    assert words in answer["error"]
    assert not agent.at_work
    assert agent.ask("PUT", body=document())[0] == 201


def test_an_agent_with_a_key_refuses_a_plain_experiment(node: New) -> None:
    agent = node(Seal(Keyring((Key.generate(),)), "test"))
    status, answer = agent.ask("PUT", body=document())
    assert status == 400
    assert answer["error"] == (
        "this agent has a key, but the assignment requires plain datagrams; set gossip.sealed: true"
    )
    assert agent.ask("PUT", body=document(sealed=True))[0] == 201
    agent.wait(1.5)
    assert {data[0] for data in agent.socket.sent} == {0xE1}  # the mark of a sealed datagram


def test_the_machine_is_measured_in_the_order_of_the_assignment(node: New) -> None:
    agent = node()
    agent.ask("PUT", body=document(metrics=(MEMORY, CPU), samples=None))
    agent.wait(1.5)
    sampled = [entry[1] for entry in agent.ask("POST")[1]["entries"] if entry[0] == "sampled"]
    assert sampled == [[8.0, 7.0]] * 11  # one at once, and one in each period


def test_an_orchestrator_that_is_silent_loses_its_agent(node: New) -> None:
    agent = node()
    agent.ask("PUT", body=document(duration=100, patience=3))
    for _ in range(5):  # it asks in time
        agent.wait(2.9)
        assert agent.ask("POST")[0] == 200
    agent.wait(2.9)
    assert agent.at_work
    agent.wait(0.2)
    assert agent.log[-2:] == ["experiment timed out", "experiment ended"]
    assert not agent.at_work
    assert agent.ask("POST")[0] == 409
    agent.ask("PUT", body=document(duration=100, patience=3))
    agent.ask("DELETE")
    agent.wait(10)
    # Who has ended it is not waited for.
    assert agent.log[-2:] == ["experiment started", "experiment ended"]


def test_an_orchestrator_that_never_ends_it_loses_its_agent_too(node: New) -> None:
    agent = node()
    agent.ask("PUT", body=document(duration=10, patience=3))
    for _ in range(15):
        agent.wait(1)
        assert agent.ask("POST")[0] == 200
    agent.wait(1.1)
    assert agent.ask("POST")[0] == 409
    assert not agent.at_work


@pytest.mark.parametrize(
    "faults", [[(0.5, 3.5)], [(0.5, 3.5), (3.5, 6.5), (6.5, 9.5)]], ids=["once", "again and again"]
)
def test_an_agent_that_stands_still_leaves_as_soon_as_its_patience_is_over(
    node: New, monkeypatch: pytest.MonkeyPatch, faults: list[tuple[float, float]]
) -> None:
    agent = node()

    def sleep(seconds: float) -> None:
        agent.loop.now += seconds

    clocks = {"monotonic": agent.loop.nanoseconds, "unix": agent.loop.nanoseconds, "sleep": sleep}
    monkeypatch.setattr("priomon_lab.experiment.api.Participant", partial(Participant, **clocks))
    planned = tuple(
        (round(when * SECOND), action)
        for span in faults
        for when, action in zip(span, (PauseNode(0), ResumeNode(0)), strict=True)
    )
    agent.ask("PUT", body=document(duration=100, patience=3, actions=to_json(planned)))
    agent.wait(0.6)
    assert agent.loop.now < 4
    assert not agent.at_work


@pytest.mark.parametrize("asked", [True, False])
def test_an_agent_of_one_experiment_ends_after_it_or_if_none_comes(node: New, asked: bool) -> None:
    agent = node(once=True)
    if asked:
        agent.ask("PUT", body=document(duration=1000, patience=200))
        agent.wait(IDLE_TIMEOUT_SECONDS + 1)
        assert not agent.program.stop.is_set()
        agent.ask("DELETE")
    else:
        agent.wait(IDLE_TIMEOUT_SECONDS - 1)
        assert not agent.program.stop.is_set()
        agent.wait(2)
    assert agent.program.stop.is_set()
