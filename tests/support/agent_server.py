"""Serves a fake agent's HTTP API in a thread, and runs subcommands against it."""

from __future__ import annotations

import asyncio
import threading
from collections.abc import Iterator, Mapping, Sequence
from contextlib import contextmanager
from typing import Any

from click.testing import CliRunner, Result

from priomon_core.state.identity import Address
from priomon_node.cli import main
from priomon_node.network.keys import Key, Keyring
from priomon_node.network.tokens import Permission, Tokens
from priomon_node.web.event_source import EventSource, Subscription
from priomon_node.web.server import serve
from priomon_node.web.tls import Certificate
from tests.support.fake_agent import fake_app, fake_program
from tests.support.waiting import WAIT_SECONDS


def run(*arguments: str, given: str | None = None) -> Result:
    """Run a subcommand in this process, with `given` as its standard input."""
    return CliRunner(env={"PRIOMON_URL": None, "PRIOMON_HTTP_TOKEN_FILE": None}).invoke(
        main, arguments, given
    )


class BriefEvents(EventSource):
    """An event source that sends two events to each subscriber and then closes."""

    def subscribe(self, ended: asyncio.Event | None = None) -> Subscription:
        subscription = super().subscribe(ended)
        self.publish("node joined", name="a")
        self.publish("node suspected", name="a")
        asyncio.get_running_loop().call_later(0.01, self.close)
        return subscription


class Service:
    """An agent's HTTP API, served in a thread. `left` is set when a leave request arrives.

    `parts` adds attributes to the fake program.
    """

    def __init__(
        self,
        agent: Any,
        token: str | None,
        certificate: Certificate | None = None,
        channels: Sequence[str] = (),
        checks: Sequence[Any] = (),
        parts: Mapping[str, Any] | None = None,
        key: Key | None = None,
    ) -> None:
        self._keyring = key and Keyring((key,))
        self.left = threading.Event()
        self.url = ""
        self._bound = threading.Event()
        self._token = token
        self._certificate = certificate
        self._program = fake_program(agent, *channels)
        vars(self._program).update(parts or {})
        if checks:
            self._program.monitor.checks.rows = lambda: checks
        self._thread = threading.Thread(target=lambda: asyncio.run(self._serve()))

    async def _serve(self) -> None:
        self._stop, self._loop = asyncio.Event(), asyncio.get_running_loop()
        tokens = Tokens(load_keys=lambda: self._keyring)
        if self._token is not None:
            tokens.permissions, tokens.are_derived = {self._token: Permission.COMMAND}, False
        await serve(
            fake_app(self._program, tokens, BriefEvents(), self.left.set),
            "127.0.0.1",
            0,
            self._stop,
            self._on_bound,
            self._certificate,
        )

    def _on_bound(self, address: Address) -> None:
        self.url = f"{'https' if self._certificate else 'http'}://{address.host}:{address.port}"
        self._bound.set()

    @contextmanager
    def running(self) -> Iterator[Service]:
        self._thread.start()
        assert self._bound.wait(WAIT_SECONDS)
        try:
            yield self
        finally:
            self._loop.call_soon_threadsafe(self._stop.set)
            self._thread.join(WAIT_SECONDS)
