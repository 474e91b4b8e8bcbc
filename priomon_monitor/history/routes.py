"""The endpoints for the stored history of machines."""

from __future__ import annotations

from collections.abc import Callable
from dataclasses import dataclass
from math import ceil
from typing import TYPE_CHECKING, NamedTuple

from starlette.exceptions import HTTPException
from starlette.requests import Request

from priomon_monitor.history.blocks import TIERS
from priomon_node.runtime.types import Json
from priomon_node.web.endpoints import (
    MAX_PERIOD_SECONDS,
    endpoint,
    number_parameter,
    period_parameters,
)
from priomon_node.web.registry import Registry

if TYPE_CHECKING:
    from priomon_monitor.history.incidents import IncidentLog
    from priomon_monitor.history.service import History
    from priomon_node.agent import Agent


DAY_SECONDS = 86_400.0
MAX_POINTS = 2000
NO_HISTORY = "this agent keeps no history; set `state_dir`, and set `history` to a size"


class Period(NamedTuple):
    """The `seconds` before the Unix time `until`, in at most `points` steps."""

    seconds: float
    until: float
    points: int


@dataclass(frozen=True)
class HistoryApi:
    """The request handlers. `require_machine` raises a 404 for an unknown machine's name."""

    agent: Agent
    history: History | None
    require_machine: Callable[[str], str]

    def register(self, registry: Registry) -> None:
        """Add the endpoints, and the state of the history to the agent's status."""
        registry.endpoints.append(self)
        history = self.history
        registry.status["history"] = lambda _: None if history is None else history.status()

    @endpoint("GET /v1/history/{name:machine}")
    async def get_node_history(self, request: Request) -> Json:
        """Return a node's history: ?seconds=3600&until=UNIX&points=300&metric=cpu."""
        result = await query_chart(
            self.history,
            request.path_params["name"],
            request,
            read_period(request, self.agent.unix_time()),
        )
        # A removed machine still has a history, so the name is checked only if nothing was found.
        if not result["metrics"] and not result["events"]:
            self.require_machine(request.path_params["name"])
        return result

    @endpoint("GET /v1/happened")
    async def list_past_events(self, request: Request) -> Json:
        """Return the past events of all nodes: ?seconds=86400&until=UNIX."""
        period = period_parameters(request, DAY_SECONDS, self.agent.unix_time())
        return await require_history(self.history).events(*period)

    @endpoint("GET /v1/history")
    async def export_history(self, request: Request) -> Json:
        """Return stored blocks to an agent that is filling a gap (see history/fetcher.py)."""
        tiers = {tier.name: tier for tier in TIERS}
        tier = tiers.get(request.query_params.get("tier", ""))
        if tier is None:
            raise HTTPException(400, f"tier: expected one of {', '.join(tiers)}")
        now = self.agent.unix_time()
        before = number_parameter(request, "before", now, 2 * now)
        incidents_before = 0.0
        if "incidents_before" in request.query_params:
            incidents_before = number_parameter(request, "incidents_before", now, 2 * now)
        node = request.query_params.get("node") or None
        history = require_history(self.history)
        try:
            return await history.export_span(tier, before, node, incidents_before)
        except OSError as error:
            raise HTTPException(503, str(error)) from None


class IncidentsApi:
    """The request handler for incidents."""

    def __init__(self, agent: Agent, incidents: IncidentLog | None) -> None:
        self._agent = agent
        self._incidents = incidents

    @endpoint("GET /v1/incidents")
    async def list_incidents(self, request: Request) -> Json:
        """Return open and past incidents: ?seconds=86400&until=UNIX&about=NAME."""
        if self._incidents is None:
            raise HTTPException(409, NO_HISTORY)
        since, until = period_parameters(request, DAY_SECONDS, self._agent.unix_time())
        about = request.query_params.get("about")
        try:
            return await self._incidents.query(since, until, about)
        except OSError as error:
            raise HTTPException(503, str(error)) from None


def require_history(history: History | None) -> History:
    """Return the agent's history. Raises a 409 if it keeps none."""
    if history is None:
        raise HTTPException(409, NO_HISTORY)
    return history


async def query_chart(history: History | None, key: str, request: Request, period: Period) -> Json:
    """Return the history of the subject `key`, for all metrics or the one in ?metric=."""
    seconds, until, points = period
    metric = request.query_params.get("metric")
    return await require_history(history).query_node(key, until - seconds, until, points, metric)


def read_period(request: Request, now: float, latest: float | None = None) -> Period:
    """Return the period in a request for history, which may end at `latest`, by default now."""
    return Period(
        number_parameter(request, "seconds", 3600, MAX_PERIOD_SECONDS),
        number_parameter(request, "until", now, latest or now),
        ceil(number_parameter(request, "points", 300, MAX_POINTS)),
    )
