"""Fetches details that are not gossiped from the machine that has them."""

from __future__ import annotations

import asyncio
import json
from collections.abc import Awaitable, Callable
from functools import partial
from math import ceil
from typing import NamedTuple

from priomon_core.config import SECOND
from priomon_core.errors import PriomonError
from priomon_core.helpers.formatting import format_duration
from priomon_core.shared.status import DECODE_ERRORS
from priomon_core.state.messages import State
from priomon_monitor.alerts.evaluation.evaluator import AlertEvaluator
from priomon_node.agent import Agent
from priomon_node.client.peers import PeerClient, estimate_request_bytes
from priomon_node.network.firewalls import is_blocked
from priomon_node.runtime.bounded_dict import BoundedDict
from priomon_node.runtime.concurrency import Worker
from priomon_node.runtime.types import Json

TIMEOUT_SECONDS = 4.0  # shorter than the timeout of the command line's client
BLOCKED_TIMEOUT_SECONDS = 1.0  # for a sign that HTTP passes a firewall which blocks gossip
CACHE_NS = 5 * SECOND  # all equal requests within this time share one answer
MAX_CACHED_ANSWERS = 32
MAX_PARALLEL_REQUESTS = 4

# An open page keeps asking up to three questions: for processes, containers and one's history.
METERED_BYTES_PER_SECOND = 3  # for each question, on a line with a data budget
MAX_KEPT_ANSWERS = 128


class Query(NamedTuple):
    """A question that each machine answers about itself."""

    path: str
    """The route on which a machine answers, with {"node": its name, `field`: the answer}."""
    field: str
    answer: Callable[[], Awaitable[Json]]
    """Returns this machine's answer."""
    decode: Callable[[Json], Json]
    """Returns a checked copy of a peer's answer, or raises one of `DECODE_ERRORS`."""
    explain: Callable[[str], Json]
    """Returns what to show instead of an answer, given the cause of the failure."""


class _KeptAnswer(NamedTuple):
    """An answer that came over a metered line. Times are in ns."""

    answer: Json
    fetched_at: int
    until: int

    def with_age(self, now: int, metered: str) -> Json:
        seconds = round((now - self.fetched_at) / SECOND)
        note = (
            f"Fetched {format_duration(seconds)} ago, to spare the data budget of {metered}. "
            f"The next update is in {format_duration(ceil((self.until - now) / SECOND))}. "
            f"{self.answer.get('note', '')}"
        )
        return self.answer | {"note": note.rstrip(), "age_seconds": seconds}


class MachineQueries:
    """Answers queries about this machine, and forwards those about other machines over HTTP."""

    def __init__(self, agent: Agent, evaluator: AlertEvaluator, client: PeerClient) -> None:
        self._agent = agent
        self._evaluator = evaluator
        self._client = client
        self._request_slots = asyncio.Semaphore(MAX_PARALLEL_REQUESTS)
        self._answers = BoundedDict[tuple[str, str], tuple[int, asyncio.Future[Json]]](
            MAX_CACHED_ANSWERS
        )
        self._kept = BoundedDict[tuple[str, str], _KeptAnswer](MAX_KEPT_ANSWERS)

    async def ask(self, machine: str, query: Query) -> Json:
        """Return a machine's answer, or the explanation of why there is none.

        An answer that was kept to spare a metered line has `age_seconds`, and says so in its note.
        """
        now = self._agent.now_ns()
        cached = self._answers.get((machine, query.path))
        if cached is None or now - cached[0] >= CACHE_NS:
            kept = self._kept.get((machine, query.path))
            if kept and now < kept.until and (metered := self._find_metered(machine)):
                return kept.with_age(now, metered)
            cached = now, asyncio.ensure_future(self._answer_or_explain(machine, query))
            self._answers[machine, query.path] = cached
        return await asyncio.shield(cached[1])

    def _find_metered(self, machine: str) -> str | None:
        """Return the machine whose data budget pays for asking a live peer, if any."""
        peer = self._agent.replica.latest.current(machine)
        member = self._evaluator.machines.get(machine)
        if peer is None or member is None or not member.is_live:
            return None
        return next((each.name for each in (peer, self._agent.identity) if each.budget), None)

    async def _answer_or_explain(self, machine: str, query: Query) -> Json:
        try:
            async with asyncio.timeout(TIMEOUT_SECONDS):
                if machine == self._agent.identity.name:
                    return await query.answer()
                answer = query.decode(await self._fetch(machine, query))
        except TimeoutError:
            return query.explain(f"there was no answer within {TIMEOUT_SECONDS:g} s")
        except (PriomonError, OSError) as error:
            return query.explain(str(error).rstrip("."))
        except DECODE_ERRORS:
            return query.explain("its answer was not understood")
        if self._find_metered(machine):
            self._keep(machine, query, answer)
        return answer

    def _keep(self, machine: str, query: Query, answer: Json) -> None:
        """Keep an answer for so long that asking costs `METERED_BYTES_PER_SECOND`, or less."""
        agent = self._agent
        cost = estimate_request_bytes(self._client.uses_tls) + len(json.dumps(answer))
        if agent.identity.budget:
            agent.count_http(cost)
        payers = (agent.replica.latest.current(machine), agent.identity)
        level = max(agent.replica.levels.get(each.key, 0) for each in payers if each is not None)
        now = agent.now_ns()
        until = now + (cost * SECOND // METERED_BYTES_PER_SECOND << level)
        self._kept[machine, query.path] = _KeptAnswer(answer, now, until)

    async def _fetch(self, machine: str, query: Query) -> Json:
        identity = self._agent.replica.latest.current(machine)
        member = self._evaluator.machines.get(machine)
        if member and not member.is_live and (member.state == State.LEFT or member.host_responds):
            raise PriomonError("its agent is not running")
        if identity is None or member is None or not member.is_live:
            raise PriomonError("it cannot be reached")
        url = self._client.url_of(identity)
        if url is None:
            obstacle = self._client.find_obstacle(identity)
            raise PriomonError(f"{obstacle}; open the web page on {machine} instead")
        async with self._request_slots:
            if is_blocked(self._agent, identity.address):
                await self._require_http(url)
            response = await Worker().call(partial(self._client.get, url, query.path, query.field))
        if response["node"] != machine:  # such as a second agent on the same host
            raise PriomonError(f"the agent at {url} belongs to a machine other than {machine}")
        answer: Json = response[query.field]
        return answer

    async def _require_http(self, url: str) -> None:
        """Fail early if a blocked peer does not answer a request that takes it no time."""
        try:
            async with asyncio.timeout(BLOCKED_TIMEOUT_SECONDS):
                await Worker().call(partial(self._client.get, url, "/healthz", "healthy"))
        except (PriomonError, OSError):
            own_name = self._agent.identity.name
            raise PriomonError(f"a firewall keeps {own_name} from it, so ask a hub") from None
