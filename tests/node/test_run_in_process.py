"""Runs the agent inside the test process, where tests can break its parts and observe them."""

from __future__ import annotations

import asyncio
import os
import resource
import signal
import socket
from collections.abc import Awaitable, Callable
from contextlib import closing
from pathlib import Path
from types import SimpleNamespace
from typing import Any

import pytest

from priomon_core.errors import PriomonError
from priomon_core.state.identity import Address
from priomon_node import run as running
from priomon_node.agent import Agent
from priomon_node.client.http_client import Client, ClientError
from priomon_node.cluster import diagnosis
from priomon_node.network import advertised, broadcast
from priomon_node.network.address_tracker import AddressTracker
from priomon_node.network.keys import Key
from priomon_node.network.peers import LOOKUP_INTERVAL_SECONDS
from priomon_node.network.udp import SocketError, UdpTransport
from priomon_node.settings.agent import AgentSettings
from tests.support.ports import free_port
from tests.support.waiting import WAIT_SECONDS


class Inside:
    """An agent on free ports.

    `said` holds its log messages. `program` and `transport` are set once it has started.
    """

    def __init__(
        self,
        monkeypatch: pytest.MonkeyPatch,
        environment: dict[str, str] | None = None,
        features: list[str] | None = None,
        **settings: Any,
    ) -> None:
        self._features = features
        self.said: list[tuple[str, dict[str, Any]]] = []
        self.transport: UdpTransport | None = None
        self._settings = AgentSettings(
            **({"name": "inside", "bind": Address("127.0.0.1", 0), "http": None} | settings),
            disable_health=("all",),
        )
        self._environment = environment or {}
        self._changed = asyncio.Event()
        monkeypatch.setattr(running, "UdpTransport", self._open)

    def _open(self, *arguments: Any) -> UdpTransport:
        self.transport = UdpTransport(*arguments)
        return self.transport

    def _keep(self, program):
        self.program = program
        return ()

    def _say(self, kind: str, **fields: Any) -> None:
        self.said.append((kind, fields))
        self._changed.set()

    async def until_said(self, kind: str) -> dict[str, Any]:
        """Wait for the first log message with this name, and return its fields."""
        async with asyncio.timeout(WAIT_SECONDS):
            while not (found := [fields for said, fields in self.said if said == kind]):
                self._changed.clear()
                await self._changed.wait()
        return found[0]

    def run(self, scenario: Callable[[], Awaitable[None]]) -> None:
        """Run the agent until it stops, concurrently with a test coroutine."""
        say = self._say
        log: Any = SimpleNamespace(
            info=say, warning=say, error=say, report=say, set_level=lambda level: None, listeners=[]
        )

        async def both() -> None:
            async with asyncio.timeout(WAIT_SECONDS):
                agent = running.run(
                    self._settings,
                    self._environment,
                    log,
                    extend=self._keep,
                    features=self._features,
                )
                await asyncio.gather(agent, scenario())  # fails at once if either raises

        asyncio.run(both())


def test_isolated_agent_broadcasts_to_find_peers(
    monkeypatch: pytest.MonkeyPatch, tmp_path: Path
) -> None:
    monkeypatch.setattr(broadcast, "BROADCAST_INTERVAL_SECONDS", 0.01)
    monkeypatch.setattr(broadcast, "is_loopback", lambda _: False)  # loopback never broadcasts
    called = asyncio.Event()
    monkeypatch.setattr(
        Agent,
        "greet",
        lambda agent, place: called.set() if place.host == "255.255.255.255" else None,
    )
    (tmp_path / "key").touch(0o600)
    (tmp_path / "key").write_text(Key.generate().text)
    agent = Inside(
        monkeypatch, key_file=tmp_path / "key", seeds=(Address("127.0.0.1", free_port()),)
    )

    async def scenario() -> None:
        await called.wait()
        os.kill(os.getpid(), signal.SIGTERM)

    agent.run(scenario)


def test_final_save_also_writes_unchanged_files(monkeypatch, tmp_path):
    """A file records when it was saved, from which the next start computes the downtime."""
    inside, save, saved_before = Inside(monkeypatch, state_dir=tmp_path), running.Program.save, []

    async def final_save(program):
        await program.state.save(program.saved_files())
        saved_before.extend(tmp_path.glob("*.json"))
        for file in saved_before:
            file.unlink()
        await save(program)

    async def scenario():
        await inside.until_said("started")
        os.kill(os.getpid(), signal.SIGTERM)

    monkeypatch.setattr(running, "FINAL_SAVE_TIMEOUT_SECONDS", WAIT_SECONDS)
    monkeypatch.setattr(running.Program, "save", final_save)
    inside.run(scenario)
    assert tmp_path / "members.json" in saved_before
    assert [file.name for file in saved_before if not file.exists()] == []


def test_agent_exits_when_it_loses_its_socket(monkeypatch: pytest.MonkeyPatch) -> None:
    agent = Inside(monkeypatch)

    async def lose() -> None:
        await agent.until_said("started")
        assert agent.transport is not None
        with open(os.devnull) as nothing:  # noqa: PTH123
            os.dup2(nothing.fileno(), agent.transport.get_extra_info("socket").fileno())
        with pytest.raises(OSError, match="non-socket"):
            agent.transport.sendto(b"", ("127.0.0.1", 9))

    with pytest.raises(SocketError, match="the gossip socket is gone"):
        agent.run(lose)


def test_agent_survives_running_out_of_files_and_threads(
    monkeypatch: pytest.MonkeyPatch, tmp_path: Path
) -> None:
    """The agent reports what it cannot do, and resumes once resources are available."""

    def refuse(*_: object) -> None:
        raise RuntimeError("can't start new thread")

    monkeypatch.setattr("priomon_node.measure.samples.SLOW_INTERVAL_NS", 0)
    monkeypatch.setattr("priomon_node.network.address_tracker.ADDRESS_CHECK_INTERVAL_NS", 0)
    agent = Inside(
        monkeypatch,
        period=0.02,
        sample_every=0.02,
        bind=Address("0.0.0.0", 0),
        state_dir=tmp_path,
        history=10,
        insecure=True,
    )

    async def until_next_sample() -> None:
        assert agent.transport is not None
        counters = agent.transport._protocol.counters  # type: ignore[attr-defined]
        taken = counters["samples"]
        while counters["samples"] == taken:
            await asyncio.sleep(0)

    async def go_short() -> None:
        await agent.until_said("started")
        await until_next_sample()  # by then the agent has imported what it needs
        usual = resource.getrlimit(resource.RLIMIT_NOFILE)
        monkeypatch.setattr("priomon_node.runtime.concurrency.start_new_thread", refuse)
        resource.setrlimit(resource.RLIMIT_NOFILE, (3, usual[1]))
        try:
            assert (
                "cannot start another thread"
                in (await agent.until_said("cannot be measured"))["reason"]
            )
            assert (
                "Too many open files" in (await agent.until_said("own address not found"))["reason"]
            )
        finally:
            resource.setrlimit(resource.RLIMIT_NOFILE, usual)
        await until_next_sample()
        os.kill(os.getpid(), signal.SIGTERM)

    agent.run(go_short)
    assert agent.said[-1][0] == "stopped"
    assert "a part of this agent failed" not in [kind for kind, _ in agent.said]


def test_agent_exits_when_its_protocol_keeps_failing(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(diagnosis, "MAX_FAILING_NS", 0)
    monkeypatch.setattr(diagnosis, "CHECK_INTERVAL_SECONDS", 0.1)
    monkeypatch.setattr(Agent, "_renew_identity", lambda *_: 1 / 0)
    agent = Inside(monkeypatch, period=0.02)

    async def nothing() -> None:
        pass

    with pytest.raises(PriomonError, match="gossip rounds have been failing for"):
        agent.run(nothing)
    assert [
        fields["part"] for kind, fields in agent.said if kind == "a part of this agent failed"
    ] == ["rounds"]


def test_keys_and_tokens_can_be_reloaded(monkeypatch: pytest.MonkeyPatch, tmp_path: Path) -> None:
    files = {name: tmp_path / name for name in ("key_file", "http_token_file")}
    old, new = Key.generate(), Key.generate()

    def write(token: str, *keys: Key) -> None:
        for name, lines in (("key_file", [key.text for key in keys]), ("http_token_file", [token])):
            files[name].touch(0o600)
            files[name].write_text("\n".join(lines))

    write("before", old)
    agent = Inside(monkeypatch, http=Address("127.0.0.1", 0), **files)

    async def keys(token: str) -> list[str]:
        url = f"http://{(await agent.until_said('serving HTTP'))['address']}"
        with closing(Client(url, token)) as client:
            try:
                status = await asyncio.to_thread(client.request, "GET", "/v1/status", "keys")
            finally:
                # A refusal includes the date too.
                assert client.clock_offset == pytest.approx(0.0, abs=300)
        return [key["id"] for key in status["keys"]]

    async def rotate() -> None:
        assert await keys("before") == [old.name]
        write("after", new, old)
        os.kill(os.getpid(), signal.SIGHUP)
        await agent.until_said("reloaded")
        assert await keys("after") == [new.name, old.name]
        with pytest.raises(ClientError, match="a valid token is required"):
            await keys("before")
        os.kill(os.getpid(), signal.SIGTERM)

    agent.run(rotate)


@pytest.mark.parametrize("http", [None, Address("127.0.0.1", 0)])
def test_systemd_is_notified_of_readiness_and_shutdown(
    monkeypatch: pytest.MonkeyPatch, tmp_path: Path, http: Address | None
) -> None:
    with socket.socket(socket.AF_UNIX, socket.SOCK_DGRAM) as manager:
        manager.bind(str(tmp_path / "notify"))
        manager.settimeout(WAIT_SECONDS)
        agent = Inside(monkeypatch, {"NOTIFY_SOCKET": str(tmp_path / "notify")}, http=http)

        async def stop() -> None:
            await agent.until_said("serving HTTP" if http else "started")
            assert await asyncio.to_thread(manager.recv, 99) == b"READY=1"
            os.kill(os.getpid(), signal.SIGTERM)

        agent.run(stop)
        assert manager.recv(99) == b"STOPPING=1"


def test_agent_without_a_key_refuses_a_public_address(monkeypatch: pytest.MonkeyPatch) -> None:
    async def nothing() -> None:
        pass

    with pytest.raises(PriomonError, match=r"9\.9\.9\.9 is a public address, .* create a key"):
        Inside(monkeypatch, advertise=Address("9.9.9.9", 7946), insecure=True).run(nothing)


@pytest.mark.parametrize("advertise", [None, Address("127.0.0.1", 7946)])
def test_address_is_discovered_before_gossip_starts_unless_it_is_set(monkeypatch, advertise):
    rounds_at_discovery = []

    async def discover(tracker):
        rounds_at_discovery.append(tracker._agent.last_round)

    monkeypatch.setattr(AddressTracker, "discover", discover)
    agent = Inside(monkeypatch, advertise=advertise, http=Address("127.0.0.1", 0))

    async def scenario():
        await agent.until_said("serving HTTP")
        os.kill(os.getpid(), signal.SIGTERM)

    agent.run(scenario)
    assert rounds_at_discovery == ([] if advertise else [None])


def test_unresponsive_dns_does_not_delay_the_start(monkeypatch: pytest.MonkeyPatch) -> None:
    async def silent(address: Address) -> list[Address]:
        await asyncio.sleep(3600)
        return []

    monkeypatch.setattr(running, "lookup", silent)
    monkeypatch.setattr(running, "SEED_LOOKUP_TIMEOUT_SECONDS", 0.01)
    agent = Inside(
        monkeypatch,
        bind=Address("0.0.0.0", 0),
        insecure=True,
        seeds=(Address("silent.test", 7946),),
    )

    async def stop() -> None:
        await agent.until_said("started")
        os.kill(os.getpid(), signal.SIGTERM)

    agent.run(stop)


def test_sigterm_stops_an_agent_during_a_dns_lookup(monkeypatch: pytest.MonkeyPatch) -> None:
    asked = asyncio.Event()

    async def silent(address: Address) -> list[Address]:
        asked.set()
        await asyncio.sleep(3600)
        return []

    monkeypatch.setattr("priomon_node.network.address.lookup", silent)
    agent = Inside(monkeypatch, bind=Address("silent.test", 0))

    async def stop() -> None:
        await asked.wait()
        os.kill(os.getpid(), signal.SIGTERM)

    agent.run(stop)
    assert agent.said[-1] == ("stopped before it started", {"name": "inside"})


def test_advertised_name_is_resolved_periodically(
    virtual_loop: Any, monkeypatch: pytest.MonkeyPatch
) -> None:
    name, here, there = (
        Address("home.test", 7946),
        Address("10.0.0.1", 7946),
        Address("10.0.0.2", 7946),
    )
    places: list[Any] = [here, PriomonError("no such host"), there]
    moved: list[Address] = []
    said: list[str] = []

    async def look_up(*_: object) -> Address:
        if isinstance(place := places.pop(0), Exception):
            raise place
        return place  # type: ignore[no-any-return]

    monkeypatch.setattr(advertised, "resolve", look_up)
    agent: Any = SimpleNamespace(identity=SimpleNamespace(address=here), set_address=moved.append)
    log: Any = SimpleNamespace(warning=lambda kind, **_: said.append(kind))

    async def scenario() -> None:
        tracking = advertised.track_advertised_name(name, lambda _: None, lambda: agent, log)
        following = asyncio.ensure_future(tracking)
        await asyncio.sleep(3.5 * LOOKUP_INTERVAL_SECONDS)
        following.cancel()

    virtual_loop.run_until_complete(scenario())
    assert (moved, said) == ([here, there], ["own address not found"])
