"""Tests for the background tasks that resolve seeds and report network problems."""

from __future__ import annotations

import asyncio
from types import SimpleNamespace
from typing import Any

import pytest

from priomon_core.state.identity import Address
from priomon_node.cluster import diagnosis
from priomon_node.network import peers
from priomon_node.network.errors import Problem
from priomon_node.network.peers import (
    LOOKUP_INTERVAL_ALONE_SECONDS,
    LOOKUP_INTERVAL_SECONDS,
    SEED_GRACE_SECONDS,
    Peers,
    look_up_seeds,
)

SEED, OTHER_SEED, HERE, THERE = (Address(f"10.0.0.{i}", 7946) for i in range(4))


class Watched:
    """A fake agent at HERE that records when it resolves its seeds, in virtual time."""

    def __init__(self, loop: Any, monkeypatch: pytest.MonkeyPatch, alone: bool = True) -> None:
        self.noted: list[tuple[float, Any]] = []
        self.peers = Peers([HERE], [SEED])
        self.is_alone = alone
        self.identity = SimpleNamespace(address=HERE)
        self._loop = loop
        monkeypatch.setattr(peers, "lookup", self._look_up)

    def refresh_peers(self) -> None:
        pass

    def move(self, address: Address) -> None:
        if address != self.identity.address:
            self.identity.address = address
            self.note(address)

    def note(self, what: Any) -> None:
        self.noted.append((self._loop.now, what))

    async def _look_up(self, seed: Address) -> list[Address]:
        self.note(str(seed))
        return [seed]

    async def live(self, seconds: float) -> None:
        log: Any = SimpleNamespace(warning=lambda kind, **fields: self.note(kind))
        log.info = lambda kind, **fields: None
        agent: Any = self
        looking = asyncio.ensure_future(look_up_seeds(agent, log))
        await asyncio.sleep(seconds)
        looking.cancel()


def test_seeds_are_resolved_periodically_and_when_they_change(
    virtual_loop: Any, monkeypatch: pytest.MonkeyPatch
) -> None:
    agent = Watched(virtual_loop, monkeypatch)

    def reseed() -> None:
        agent.is_alone = False
        agent.peers.set_seeds([OTHER_SEED])

    virtual_loop.call_later(6, reseed)
    virtual_loop.run_until_complete(agent.live(7 + LOOKUP_INTERVAL_SECONDS))
    assert agent.noted == [
        (0, str(SEED)),
        (LOOKUP_INTERVAL_ALONE_SECONDS, str(SEED)),
        (6, str(OTHER_SEED)),
        (6 + LOOKUP_INTERVAL_SECONDS, str(OTHER_SEED)),
    ]


def test_problems_are_logged_when_they_start_and_end(
    virtual_loop: Any, monkeypatch: pytest.MonkeyPatch
) -> None:
    silence = Problem("nobody answers", "", "10.0.0.1:7946", "no agent runs there")
    monkeypatch.setattr(
        diagnosis, "find_problems", lambda agent: [silence] if 12 < virtual_loop.now < 31 else []
    )
    reported: list[tuple[float, str, dict[str, Any]]] = []
    log: Any = SimpleNamespace(
        report=lambda kind, **fields: reported.append((virtual_loop.now, kind, fields))
    )
    agent: Any = SimpleNamespace(datagram_errors=SimpleNamespace(recent=lambda _: []), now_ns=int)

    async def scenario() -> None:
        telling = asyncio.ensure_future(diagnosis.report_problems(lambda: agent, log))
        await asyncio.sleep(60)
        telling.cancel()

    virtual_loop.run_until_complete(scenario())
    assert reported == [
        (15, "nobody answers", {"peer": "10.0.0.1:7946", "likely": "no agent runs there"}),
        (35, "problem is over", {"problem": "nobody answers"}),
    ]


@pytest.mark.parametrize(("published_at", "warnings"), [(10, 0), (1000, 1)])
def test_seed_is_warned_about_only_if_its_name_stays_unknown_after_the_start(
    virtual_loop: Any, monkeypatch: pytest.MonkeyPatch, published_at: int, warnings: int
) -> None:
    async def look_up(seed: Address) -> list[Address]:
        if virtual_loop.now < published_at:
            raise OSError("no such name")
        return [seed]

    agent = Watched(virtual_loop, monkeypatch)
    monkeypatch.setattr(peers, "lookup", look_up)
    virtual_loop.run_until_complete(agent.live(SEED_GRACE_SECONDS + 1))
    assert [what for _, what in agent.noted] == ["seed does not resolve"] * warnings
