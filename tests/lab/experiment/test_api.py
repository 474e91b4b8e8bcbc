"""Tests the experiment endpoint in virtual time: authorisation, validation and timeouts."""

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
from priomon_core.metrics import CPU, MEMORY, STORAGE, Metric
from priomon_core.state.identity import Address, Identity
from priomon_lab.experiment.api import IDLE_TIMEOUT_SECONDS, ExperimentApi
from priomon_lab.experiment.assignment import Assignment
from priomon_lab.experiment.greeting import identify_code, identify_host
from priomon_lab.experiment.json_fields import to_json
from priomon_lab.experiment.participant import Participant
from priomon_node.agent import Agent
from priomon_node.network.keys import Key, Keyring
from priomon_node.network.peers import Peers
from priomon_node.network.seal import Seal
from priomon_node.network.tokens import Permission, Tokens
from priomon_node.runtime import concurrency
from priomon_sim.faults.actions import PauseNode, ResumeNode
from priomon_sim.network.links import LinkModel
from tests.support.delays import constant
from tests.support.fake_agent import FakeProgram, fake_app

TOKEN = "s3cret"
OWN, OTHER = Address("127.0.0.1", 7946), Address("127.0.0.1", 7956)
PATH = "/v1/experiment"
PERIOD = SECOND // 10
METRICS = (CPU, MEMORY)


class FakeTransport(asyncio.DatagramTransport):
    """A transport that records sent datagrams and its current protocol."""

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
    """Return the JSON assignment for a two-node experiment that starts immediately."""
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
    """An agent with the experiment endpoint, running in virtual time."""

    def __init__(
        self,
        loop: Any,
        monkeypatch: pytest.MonkeyPatch,
        seal: Seal | None = None,
        once: bool = False,
        extra_seconds: float = 0,
    ) -> None:
        clocks = {"monotonic": loop.nanoseconds, "unix": loop.nanoseconds}
        monkeypatch.setattr(
            "priomon_lab.experiment.api.Participant", partial(Participant, **clocks)
        )
        self.loop = loop
        self.log: list[str] = []
        self.regular_log: list[str] = []
        self.socket = FakeTransport()
        self.regular = Agent(
            Identity("regular", 1, OWN),
            METRICS,
            GossipSettings(period=PERIOD),
            DetectionSettings(),
            "test",
            Peers([OWN], [OTHER]),
            lambda now: (7.0, 8.0),
            PERIOD,
            seal,
            lambda kind, **fields: self.regular_log.append(kind),
            Random(1),
            Random(2),
            loop.nanoseconds,
        )
        self.regular.node.peers = [OTHER]
        self.socket.protocol = self.regular
        self.program: Any = FakeProgram(
            agent=self.regular,
            transport=self.socket,
            samples=lambda now: (7.0, 8.0),
            seal=seal,
            log=SimpleNamespace(info=self._log, warning=self._log, report=self._log),
            stop=asyncio.Event(),
        )
        self.run(self._start(once, extra_seconds))

    def _log(self, kind: str, **fields: Any) -> None:
        self.log.append(kind)

    async def _start(self, once: bool, extra_seconds: float) -> None:
        self.regular.connection_made(self.socket)
        tokens = Tokens()
        tokens.permissions, tokens.are_derived = (
            {TOKEN: Permission.COMMAND, "reader": Permission.READ},
            False,
        )
        self.api = ExperimentApi(self.program, once, extra_seconds)
        self.app = fake_app(
            self.program,
            tokens,
            extra_routes=self.api.routes,
        )

    @property
    def in_experiment(self) -> bool:
        """Whether an experiment is running."""
        return self.program.agent is not self.regular

    def run(self, coroutine: Any) -> Any:
        return self.loop.run_until_complete(coroutine)

    def wait(self, seconds: float) -> None:
        self.run(asyncio.sleep(seconds))

    def request(
        self, method: str, query: str = "", body: Any = None, token: str = TOKEN, path: str = PATH
    ) -> tuple[int, Any]:
        """Send a request to the endpoint, and return the status and the JSON body."""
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
            "path": path,
            "query_string": query.encode(),
            "headers": headers,
        }
        self.run(self.app(scope, receive, send))
        return sent[0]["status"], json.loads(sent[1]["body"])


NodeFactory = Callable[..., Node]


@pytest.fixture
def node(virtual_loop: Any, monkeypatch: pytest.MonkeyPatch) -> NodeFactory:
    """Return a factory for agents."""
    return partial(Node, virtual_loop, monkeypatch)


@pytest.mark.parametrize("method", ["PUT", "POST", "DELETE"])
def test_endpoint_requires_a_command_token(node: NodeFactory, method: str) -> None:
    agent = node()
    assert agent.request(method, body=document(), token="guess")[0] == 401
    assert agent.request(method, body=document(), token="reader")[0] == 403
    assert not agent.in_experiment
    agent.request("PUT", body=document())
    participant = agent.program.agent
    assert agent.request(method, body=document(), token="guess")[0] == 401
    assert agent.program.agent is participant


def test_experiment_can_be_started_read_and_ended(node: NodeFactory) -> None:
    agent = node()
    status, response = agent.request("PUT", body=document())
    assert (status, response) == (201, {"run": "test 1", "name": "node0"})
    assert agent.regular not in (agent.socket.protocol, agent.program.agent)
    agent.wait(1.5)
    entries = agent.request("POST")[1]["entries"]
    assert entries[0][:2] == ["born", 1]
    assert [entry[1] for entry in entries if entry[0] == "look"] == [
        number * PERIOD for number in range(1, 11)
    ]
    assert entries[-1][0] == "ending"
    assert agent.request("DELETE") == (200, {"run": "test 1"})
    assert agent.log == ["experiment begins", "experiment ends"]
    agent.wait(1)
    assert "node stalled" not in agent.regular_log


def test_second_experiment_is_rejected(node: NodeFactory) -> None:
    agent = node()
    for method in ("POST", "DELETE"):
        assert agent.request(method) == (
            409,
            {"error": "no experiment is running; start one with PUT"},
        )
    assert agent.request("PUT", body=document())[0] == 201
    first = agent.program.agent
    assert agent.request("PUT", body=document(run="test 2")) == (
        409,
        {"error": "the experiment 'test 1' is already running; end it with DELETE, or wait"},
    )
    assert agent.program.agent is first
    agent.request("DELETE")
    assert agent.request("PUT", body=document(run="test 2"))[0] == 201


def test_resubmitting_the_same_experiment_changes_its_start_time(node: NodeFactory) -> None:
    agent = node()
    agent.request("PUT", body=document(start=SECOND))
    agent.wait(1.5)
    assert agent.request("PUT", body=document(start=5 * SECOND))[0] == 201
    agent.socket.sent.clear()
    agent.wait(3)
    assert (agent.request("POST")[1]["entries"], agent.socket.sent) == ([], [])
    agent.wait(1)
    assert agent.request("POST")[1]["entries"][0] == ["born", 1, 0]
    assert agent.request("DELETE")[0] == 200
    assert agent.program.agent is agent.regular


def test_normal_monitoring_pauses_during_an_experiment(node: NodeFactory) -> None:
    agent = node()
    agent.wait(1)
    assert (before := agent.regular.counters["datagrams_sent"]) >= 9
    agent.request("PUT", body=document(start=SECOND))
    agent.wait(2)
    assert agent.regular.counters["datagrams_sent"] == before
    assert len(agent.socket.sent) > before
    agent.request("DELETE")
    assert agent.socket.protocol is agent.program.agent is agent.regular
    agent.wait(1)
    assert agent.regular.counters["datagrams_sent"] >= before + 9
    assert agent.regular.counters["samples"] >= 19


def test_trace_is_kept_until_acknowledged(node: NodeFactory) -> None:
    agent = node()
    agent.request("PUT", body=document())
    agent.wait(0.55)
    full = agent.request("POST", "since=0")[1]
    assert full == agent.request("POST", "since=0")[1] == agent.request("POST")[1]
    assert full["first"] == 0
    rest = agent.request("POST", "since=3")[1]
    assert (rest["first"], rest["entries"]) == (3, full["entries"][3:])
    # Earlier entries have been discarded.
    assert agent.request("POST", "since=3")[1] == agent.request("POST", "since=0")[1] == rest
    agent.wait(0.2)
    later = agent.request("POST", "since=3")[1]["entries"]
    assert later[: len(rest["entries"])] == rest["entries"]
    assert len(later) > len(rest["entries"])


@pytest.mark.parametrize("since", ["-1", "one", "1.5", "9" * 5000, "7"])
def test_invalid_trace_index_is_rejected(node: NodeFactory, since: str) -> None:
    agent = node()
    agent.request("PUT", body=document())
    status, response = agent.request("POST", f"since={since}")
    assert (status, response["error"][:6]) == (400, "since:")
    agent.wait(0.35)
    assert agent.request("POST")[1]["first"] == 0


@pytest.mark.parametrize(
    ("body", "status", "message"),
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
def test_invalid_assignment_is_rejected_without_side_effects(
    node: NodeFactory, body: Any, status: int, message: str
) -> None:
    agent = node()
    actual_status, response = agent.request("PUT", body=body)
    assert actual_status == status
    assert message in response["error"]
    assert not agent.in_experiment
    assert agent.request("PUT", body=document())[0] == 201


def test_agent_with_a_key_rejects_an_unencrypted_experiment(node: NodeFactory) -> None:
    agent = node(Seal(Keyring((Key.generate(),)), "test"))
    status, response = agent.request("PUT", body=document())
    assert status == 400
    assert response["error"] == (
        "this agent has a key, but the assignment requires plain datagrams; set gossip.sealed: true"
    )
    assert agent.request("PUT", body=document(sealed=True))[0] == 201
    agent.wait(1.5)
    # The first byte of an encrypted datagram.
    assert {data[0] for data in agent.socket.sent} == {0xE1}


def test_samples_follow_the_metric_order_of_the_assignment(node: NodeFactory) -> None:
    agent = node()
    agent.request("PUT", body=document(metrics=(MEMORY, CPU), samples=None))
    agent.wait(1.5)
    sampled = [entry[1] for entry in agent.request("POST")[1]["entries"] if entry[0] == "sampled"]
    assert sampled == [[8.0, 7.0]] * 11  # one at the start and one per period


def test_experiment_times_out_without_requests(node: NodeFactory) -> None:
    agent = node()
    agent.request("PUT", body=document(duration=100, patience=3))
    for _ in range(5):
        agent.wait(2.9)
        assert agent.request("POST")[0] == 200
    agent.wait(2.9)
    assert agent.in_experiment
    agent.wait(0.2)
    assert agent.log[-2:] == ["the orchestrator does not end its experiment", "experiment ends"]
    assert not agent.in_experiment
    assert agent.request("POST")[0] == 409
    agent.request("PUT", body=document(duration=100, patience=3))
    agent.request("DELETE")
    agent.wait(10)
    # Ending an experiment cancels its timeout.
    assert agent.log[-2:] == ["experiment begins", "experiment ends"]


def test_slowdown_stretches_the_timeouts_and_the_periodic_tasks(node: NodeFactory) -> None:
    agent = node()
    agent.request("PUT", body=document(duration=1, patience=3) | {"slowdown": 10})
    agent.wait(29.9)
    assert agent.in_experiment and concurrency._tick_slowdown == 10
    agent.wait(0.2)
    assert not agent.in_experiment and concurrency._tick_slowdown == 1


def test_experiment_times_out_after_its_duration(node: NodeFactory) -> None:
    agent = node()
    agent.request("PUT", body=document(duration=10, patience=3))
    for _ in range(15):
        agent.wait(1)
        assert agent.request("POST")[0] == 200
    agent.wait(1.1)
    assert agent.request("POST")[0] == 409
    assert not agent.in_experiment


@pytest.mark.parametrize(
    "faults", [[(0.5, 3.5)], [(0.5, 3.5), (3.5, 6.5), (6.5, 9.5)]], ids=["once", "repeatedly"]
)
def test_experiment_times_out_even_while_a_pause_fault_is_active(
    node: NodeFactory, monkeypatch: pytest.MonkeyPatch, faults: list[tuple[float, float]]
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
    agent.request("PUT", body=document(duration=100, patience=3, actions=to_json(planned)))
    agent.wait(0.6)
    assert agent.loop.now < 4
    assert not agent.in_experiment


@pytest.mark.parametrize(("started", "extra_seconds"), [(True, 0), (False, 0), (False, 20)])
def test_agent_in_once_mode_exits_after_one_experiment_or_when_idle(
    node: NodeFactory, started: bool, extra_seconds: float
) -> None:
    agent = node(once=True, extra_seconds=extra_seconds)
    if started:
        agent.request("PUT", body=document(duration=1000, patience=200))
        agent.wait(IDLE_TIMEOUT_SECONDS + 1)
        assert not agent.program.stop.is_set()
        agent.request("DELETE")
    else:
        agent.wait(IDLE_TIMEOUT_SECONDS + extra_seconds - 1)
        assert not agent.program.stop.is_set()
        agent.wait(2)
    assert agent.program.stop.is_set()


@pytest.mark.parametrize(
    ("host", "advertise", "wildcard"),
    [("0.0.0.0", None, "0.0.0.0:7946"), ("0.0.0.0", OWN, None), ("127.0.0.1", None, None)],
)
def test_greeting_has_the_code_and_a_wildcard_that_is_free_to_choose(
    node, host, advertise, wildcard
):
    agent = node()
    agent.program.own_address = SimpleNamespace(bound=Address(host, 7946))
    agent.program.settings = SimpleNamespace(advertise=advertise)
    for limited, measured_host in [((True, True), None), ((False, True), identify_host())]:
        agent.program.samples = SimpleNamespace(machine=SimpleNamespace(limited=limited))
        _, greeting = agent.request("GET")
        assert (greeting["code"], greeting["wildcard"]) == (identify_code(), wildcard)
        assert greeting["measured_host"] == measured_host


def test_start_is_on_the_agents_own_clock_and_can_be_corrected(node):
    agent = node()
    agent.request("PUT", body=document(duration=20, start=99 * SECOND, monotonic_start=SECOND))
    agent.wait(2)
    assert agent.request("POST", "start=soon")[0] == 400
    assert agent.request("POST", f"start={SECOND + PERIOD}")[1]["entries"][0] == ["born", 1, 0]
    agent.wait(8.05)
    looks = [entry[1] for entry in agent.request("POST")[1]["entries"] if entry[0] == "look"]
    assert looks == [number * PERIOD for number in range(1, 90)]


def test_probes_time_the_responses_and_end(node):
    agent, path = node(), f"{PATH}/probes"

    def answer(data, address):
        if data.startswith(b"\xe3") and address == OTHER:
            agent.loop.call_later(0.08, agent.regular.datagram_received, data + b"peer", OTHER)

    agent.socket.sendto = answer
    request = {"peers": [list(OTHER), ["127.0.0.1", 9]], "duration": 2 * SECOND}
    assert agent.request("POST", body=request, path=path, token="reader")[0] == 403
    [(peer, probes)] = agent.request("POST", body=request, path=path)[1]["paths"].items()
    assert (peer, set(probes["round_trips_ms"]), probes["lost"]) == (str(OTHER), {80}, 0)
    assert agent.regular.tracers == ()
    for invalid in ({"duration": 31 * SECOND}, {"peers": [["name", 1]]}):
        assert agent.request("POST", body=request | invalid, path=path)[0] == 400
    agent.request("PUT", body=document())
    assert agent.request("POST", body=request, path=path)[0] == 409


def test_probes_that_an_experiment_cuts_short_are_refused(node):
    agent = node()
    agent.loop.call_later(1, agent.api.start_experiment, document())
    request = {"peers": [list(OTHER)], "duration": 2 * SECOND}
    assert agent.request("POST", body=request, path=f"{PATH}/probes")[0] == 409


@pytest.mark.parametrize("method", ["DELETE", "POST"])
def test_request_for_another_run_leaves_the_experiment_alone(node, method):
    agent = node()
    agent.request("PUT", body=document())
    assert agent.request(method, "run=test%202")[0] == 409
    assert agent.in_experiment
    assert agent.request(method, "run=test%201")[0] == 200
