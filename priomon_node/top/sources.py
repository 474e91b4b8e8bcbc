"""Who is asked for what the screen shows: an agent, or for the command `priomon` alone this process
while no agent answers.

A thread asks, because an agent that hangs must not stop the keys.
"""

from __future__ import annotations

import time
from collections.abc import Callable, Mapping, Sequence
from dataclasses import dataclass, field, replace
from threading import Event, Thread
from typing import Protocol
from urllib.parse import quote

from priomon_node.client import Client, ClientError, Json, UnreachableError

POLL_SECONDS = 1.0  # seconds between two questions

HISTORY_SECONDS = 3600
HISTORY_CACHE_SECONDS = 10.0  # seconds for which the past of a machine need not be asked again


@dataclass(frozen=True, slots=True)
class RecentHistory:
    """The values of a machine in the last `seconds` by metric, at equal distances and None where
    nothing is known; and its events.

    A value may be the mean of some time. `highest` is what each metric reached in all that time.
    """

    seconds: float = 0.0
    values: Mapping[str, Sequence[float | None]] = field(default_factory=dict)
    events: Sequence[Json] = ()
    highest: Mapping[str, float] = field(default_factory=dict)


@dataclass(frozen=True, slots=True)
class Details:
    """What is known of the machine `name` beside the overview; each part may be missing.

    `readings` are by metric as in `priomon_node.machines.describe_nodes`, `told` says why the
    machine counts as alive or dead, and `disks` are as in
    `priomon_node.machines.describe_capacity`.
    """

    name: str = ""
    readings: Mapping[str, Json] = field(default_factory=dict)
    explanation: Sequence[str] = ()
    history: RecentHistory = field(default_factory=RecentHistory)
    disks: Sequence[Json] = ()


@dataclass(frozen=True, slots=True)
class Snapshot:
    """What was heard last.

    While nothing newer comes, `problem` says why, and `silent` for how many seconds.
    """

    overview: Json
    details: Details = field(default_factory=Details)
    problem: str = ""
    stale_seconds: float = 0.0


class Source(Protocol):
    """Knows all machines. Its methods raise `ClientError`."""

    def overview(self) -> Json:
        """All machines, see `priomon_node.machines.build_overview`."""

    def details(self, name: str, points: int) -> Details:
        """One machine, with so many points of its past."""


class Poller:
    """Asks `source` every second and calls `tell` after each answer.

    `first` is what is known already.
    """

    def __init__(self, source: Source, first: Json, tell: Callable[[], None]) -> None:
        self._source = source
        self._tell = tell
        self._newest = Snapshot(first)
        self._failure: BaseException | None = None
        self._opened: tuple[str, int] | None = None
        self._hurry = Event()
        Thread(target=self._run, name="asking", daemon=True).start()

    @property
    def latest(self) -> Snapshot:
        """What was heard last. Raises what ended the thread."""
        if self._failure is not None:
            raise self._failure
        return self._newest

    def follow(self, opened: tuple[str, int] | None) -> None:
        """From now on, ask for the details of a machine too: its name, and how many points of its
        past.
        """
        if opened != self._opened:
            self._opened = opened
            self._hurry.set()

    def _run(self) -> None:
        heard = time.monotonic()
        try:
            while True:
                began, opened = time.monotonic(), self._opened
                try:
                    overview = self._source.overview()
                    self._newest = Snapshot(
                        overview, self._source.details(*opened) if opened else Details()
                    )
                    heard = time.monotonic()
                except ClientError as error:
                    self._newest = replace(
                        self._newest, problem=str(error), stale_seconds=time.monotonic() - heard
                    )
                self._tell()
                self._hurry.wait(max(began + POLL_SECONDS - time.monotonic(), 0))
                self._hurry.clear()
        except BaseException as error:
            self._failure = error
            self._tell()


class AgentSource:
    """An agent, asked over HTTP."""

    def __init__(self, client: Client) -> None:
        self._client = client
        # Of which machine, from when, and what it was.
        self._past: tuple[tuple[str, int], float, RecentHistory] | None = None

    def overview(self) -> Json:
        return self._client.request("GET", "/v1/overview", "headline")

    def details(self, name: str, points: int) -> Details:
        """One machine. The agent may not know all of it: it may have no failure detection, or keep
        no history.
        """
        node = quote(name, safe="")
        nodes = self._ask(f"/v1/nodes/{node}", "nodes").get("nodes") or [
            {"metrics": {}, "self": False}
        ]
        if (
            self._past is None
            or self._past[0] != (name, points)
            or time.monotonic() - self._past[1] > HISTORY_CACHE_SECONDS
        ):
            found = self._ask(
                f"/v1/history/{node}?seconds={HISTORY_SECONDS}&points={points}", "times"
            )
            metrics = found.get("metrics", {})
            means = {metric: values["mean"] for metric, values in metrics.items()}
            highs = {
                metric: max((high for high in values["high"] if high is not None), default=0.0)
                for metric, values in metrics.items()
            }
            past = RecentHistory(
                HISTORY_SECONDS if found.get("times") else 0, means, found.get("events", ()), highs
            )
            self._past = (name, points), time.monotonic(), past
        return Details(
            name,
            nodes[0]["metrics"],
            # The last is for those who know the protocol.
            self._ask(f"/v1/why/{node}", "told").get("told", ())[:-1],
            self._past[2],
            self._ask("/v1/status", "machine")["machine"]["storage"] if nodes[0]["self"] else (),
        )

    def _ask(self, path: str, field: str) -> Json:
        """An answer, empty if the agent refuses."""
        try:
            return self._client.request("GET", path, field)
        except UnreachableError:
            raise
        except ClientError:
            return {}


class AgentOrThisMachine:
    """The agent, or this machine measured by this process until the agent answers for the first
    time.
    """

    def __init__(self, agent: AgentSource) -> None:
        self._agent = agent
        self._answered = False
        self._here: Source | None = None

    def overview(self) -> Json:
        """All machines that the agent knows, or this one alone."""
        if self._answered:
            return self._agent.overview()
        try:
            overview = self._agent.overview()
        except UnreachableError:
            if self._here is None:
                from priomon_node.top.this_machine import ThisMachine

                self._here = ThisMachine()
            return self._here.overview()
        self._answered, self._here = True, None
        return overview

    def details(self, name: str, points: int) -> Details:
        return (self._here or self._agent).details(name, points)
