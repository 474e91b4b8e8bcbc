"""The endpoints for the recent past of checks, jobs and incidents, which the web page draws."""

from __future__ import annotations

from math import ceil
from typing import TYPE_CHECKING

from starlette.exceptions import HTTPException
from starlette.requests import Request

from priomon_monitor.checks.uptime_record import DAY_SECONDS
from priomon_monitor.heartbeats.routes import describe_run
from priomon_node.runtime.types import Json
from priomon_node.web.endpoints import endpoint, period_parameters

if TYPE_CHECKING:
    from priomon_monitor.checks.service import CheckService
    from priomon_monitor.heartbeats.service import HeartbeatService
    from priomon_monitor.history.incidents import IncidentLog
    from priomon_node.agent import Agent

STEP_SECONDS = 120
STEPS = 30
SETTLING_SECONDS = 10  # a step is listed once some of it has been recorded
MAX_RUNS = 20  # of each job


class RecentUptimeApi:
    """The request handler for checks."""

    def __init__(self, agent: Agent, checks: CheckService) -> None:
        self._agent = agent
        self._checks = checks

    @endpoint("GET /v1/recent-uptime")
    def list_recent_uptime(self, request: Request) -> Json:
        """Return the uptime of each check in each two minutes of the last hour."""
        until = ceil((self._agent.unix_time() - SETTLING_SECONDS) / STEP_SECONDS) * STEP_SECONDS
        starts = range(until - STEPS * STEP_SECONDS, until, STEP_SECONDS)
        checks = [
            {"name": name, "node": node or None, "uptime": uptimes}
            for (node, name), uptimes in self._checks.uptime.by_step(starts)
        ]
        return {"times": list(starts), "checks": checks}


class RecentRunsApi:
    """The request handler for jobs."""

    def __init__(self, agent: Agent, heartbeats: HeartbeatService) -> None:
        self._agent = agent
        self._heartbeats = heartbeats

    @endpoint("GET /v1/recent-runs")
    def list_recent_runs(self, request: Request) -> Json:
        """Return the last runs of each job, and the time at which the next one is due."""
        service, now = self._heartbeats, self._agent.unix_time()
        jobs = []
        for name, heartbeat in service.heartbeats.items():
            due_in = service.status(heartbeat).due_in_seconds
            runs = [describe_run(run, now) for run in service.runs(heartbeat)[:MAX_RUNS]]
            due = None if due_in is None else round(now + due_in)
            jobs.append({"name": name, "due": due, "runs": runs})
        return {"jobs": jobs}


class IncidentsApi:
    """The request handler for incidents."""

    def __init__(self, agent: Agent, incidents: IncidentLog | None) -> None:
        self._agent = agent
        self._incidents = incidents

    @endpoint("GET /v1/incidents")
    async def list_incidents(self, request: Request) -> Json:
        """Return open and past incidents: ?seconds=86400&until=UNIX&about=NAME."""
        if self._incidents is None:
            advice = "set `state_dir`, and set `history` to a size"
            raise HTTPException(409, f"this agent keeps no history; {advice}")
        since, until = period_parameters(request, DAY_SECONDS, self._agent.unix_time())
        about = request.query_params.get("about")
        try:
            return await self._incidents.query(since, until, about)
        except OSError as error:
            raise HTTPException(503, str(error)) from None
