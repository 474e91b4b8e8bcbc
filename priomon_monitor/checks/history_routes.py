"""The endpoints for the stored history of checks and jobs."""

from __future__ import annotations

from dataclasses import dataclass
from typing import TYPE_CHECKING

from starlette.exceptions import HTTPException
from starlette.requests import Request

from priomon_monitor.checks import maxima
from priomon_monitor.checks.recording import describe_metrics, subject_kind
from priomon_monitor.history.routes import Period, query_chart, read_period, require_history
from priomon_monitor.history.timeline import subject_key
from priomon_node.network.peers import live_peers
from priomon_node.runtime.types import Json
from priomon_node.web.endpoints import endpoint

if TYPE_CHECKING:
    from priomon_monitor.checks.service import CheckService
    from priomon_monitor.history.service import History
    from priomon_monitor.machine_queries import MachineQueries
    from priomon_node.agent import Agent


@dataclass(frozen=True)
class CheckHistoryApi:
    """The request handlers."""

    agent: Agent
    checks: CheckService
    history: History | None
    queries: MachineQueries

    @endpoint("GET /v1/checks/{name}/history")
    async def get_check_history(self, request: Request) -> Json:
        """Return the history of a shared check or a heartbeat, in the same form as a node's.

        `declared` is added, with the name, unit and scale of each metric. `maxima_from` lists the
        probing machines whose records are included in the highest response times.
        """
        name = request.path_params["name"]
        rows = self.checks.rows()
        kinds = [subject_kind(row) for row in rows if (row["node"], row["name"]) == (None, name)]
        period = read_period(request, self.agent.unix_time())
        for kind in kinds or ("check", "heartbeat"):  # a removed one still has a history
            result = await query_chart(self.history, subject_key(kind, name), request, period)
            if kinds or result["metrics"] or result["events"]:
                sources = await self._add_maxima(name, result, period)
                return result | {
                    "node": name,
                    "declared": describe_metrics(),
                    "maxima_from": sources,
                }
        raise HTTPException(404, f"there is no shared check or heartbeat named {name!r}")

    async def _add_maxima(self, check: str, chart: Json, period: Period) -> list[str]:
        series = chart["metrics"].get(maxima.METRIC)
        if series is None or check not in self.checks.catalog.definitions:
            return []
        probing = {result["node"] for result in self.checks.row(check)["results"]}
        known = [
            self.agent.identity,
            *(each for each in live_peers(self.agent) if not each.budget),
        ]
        machines = [each.name for each in known if each.name in probing]
        return await maxima.add_maxima(
            series, require_history(self.history), self.queries, machines, check, period
        )

    @endpoint("GET /v1/checks/{name}/maxima")
    async def get_check_maxima(self, request: Request) -> Json:
        """Return this machine's highest response times to an agent that draws a check's history."""
        now = self.agent.unix_time()
        period = read_period(request, now, latest=2 * now)  # the peer's clock may be ahead
        highest = await maxima.read_maxima(
            require_history(self.history), request.path_params["name"], period
        )
        return {"node": self.agent.identity.name, "maxima": highest}
