"""The endpoints for heartbeats and their pings. docs/heartbeats.md describes them."""

from __future__ import annotations

import asyncio
import time
from typing import TYPE_CHECKING, Protocol

from starlette.exceptions import HTTPException
from starlette.requests import Request

from priomon_node.heartbeats.definitions import SYNC_TIMEOUT_SECONDS, Heartbeat, parse_heartbeat
from priomon_node.heartbeats.pings import parse_event
from priomon_node.heartbeats.service import PING_INTERVAL_SECONDS, TooManyPingsError
from priomon_node.machines import Json
from priomon_node.network.tokens import Permission
from priomon_node.web.access import PING_PREFIX
from priomon_node.web.endpoints import endpoint, read_json_body

if TYPE_CHECKING:
    from priomon_node.checks.service import CheckService
    from priomon_node.heartbeats.service import HeartbeatService
    from priomon_node.shared_state import SharedState

SYNC_POLL_SECONDS = 0.2


class Components(Protocol):
    """The parts of a running agent that these endpoints use."""

    checks: CheckService
    heartbeats: HeartbeatService
    shared_state: SharedState

    def page_url(self) -> str:
        """Return the URL of this agent's web page, or "" if other machines cannot open it."""


class HeartbeatsApi:
    """The request handlers for heartbeats."""

    def __init__(self, program: Components) -> None:
        self._program = program

    @property
    def _service(self) -> HeartbeatService:
        return self._program.heartbeats

    @endpoint("GET /v1/heartbeats")
    def list_heartbeats(self, request: Request) -> Json:
        """Return all heartbeats. Only admins get their ping URLs."""
        heartbeats = self._service.heartbeats.values()
        return {"heartbeats": [self._describe(request, each) for each in heartbeats]}

    @endpoint("POST /v1/heartbeats")
    async def put_heartbeat(self, request: Request) -> Json:
        """Add or change a heartbeat: {"name": "backup", "every": "1d"}.

        "cron" and "timezone" can replace "every", and "grace" is optional. The request waits until
        the agent is in sync, so that an existing heartbeat keeps its token.
        """
        fields = await read_json_body(request)
        name = parse_heartbeat(fields, time.time()).name  # report mistakes without waiting
        await self._wait_until_in_sync()
        if name in self._program.checks.catalog.definitions:
            raise HTTPException(409, f"a check is named {name}; give the heartbeat another name")
        is_new = name not in self._service.heartbeats
        return {"heartbeat": self._describe(request, self._service.put(fields)), "is_new": is_new}

    @endpoint("DELETE /v1/heartbeats/{name}")
    def remove_heartbeat(self, request: Request) -> Json:
        """Remove a heartbeat. Its URL stops working."""
        name = request.path_params["name"]
        self._service.remove(name)
        return {"removed": name}

    @endpoint("POST /v1/heartbeats/{name}/pause")
    async def pause_heartbeat(self, request: Request) -> Json:
        """Pause a heartbeat, or resume it with {"paused": false}."""
        name = request.path_params["name"]
        paused = (await read_json_body(request)).get("paused", True)
        if not isinstance(paused, bool):
            raise HTTPException(400, "paused: expected true or false")
        self._service.set_paused(name, paused)
        return {"heartbeat": self._describe(request, self._service.get(name))}

    @endpoint("POST /v1/heartbeats/{name}/ping")
    async def ping_by_name(self, request: Request) -> Json:
        """Ping as an admin, without the token: {"event": "start"}, "fail" or an exit code."""
        event = parse_event(str((await read_json_body(request)).get("event", "")))
        return await self._record(self._service.get(request.path_params["name"]), event)

    @endpoint(f"GET {PING_PREFIX}{{token:path}}")
    @endpoint(f"POST {PING_PREFIX}{{token:path}}")
    async def ping_by_token(self, request: Request) -> Json:
        """Accept a ping from anyone who has the token. It may end in /start, /fail or /EXIT_CODE.

        The request's body is ignored, and the response says nothing about the heartbeat.
        """
        token, _, suffix = request.path_params["token"].partition("/")
        event = parse_event(suffix)
        heartbeat = self._service.find_by_token(token)
        if heartbeat is not None:
            return await self._record(heartbeat, event)
        if not self._service.is_in_sync():
            reason = "this agent may not know all heartbeats yet; try again, or use another agent"
            raise HTTPException(503, reason)
        raise HTTPException(404, "no heartbeat has this URL; `priomon heartbeat list` shows them")

    async def _wait_until_in_sync(self) -> None:
        """Wait until the agent has had the chance to receive all heartbeats, or raise a 503."""
        try:
            async with asyncio.timeout(SYNC_TIMEOUT_SECONDS):
                while not self._service.is_in_sync():
                    await asyncio.sleep(SYNC_POLL_SECONDS)
        except TimeoutError:
            problem = "cannot reach most of the cluster"
            if self._service.sees_majority():
                problem = "is still synchronizing with the cluster"
            raise HTTPException(
                503,
                f"nothing was changed: this agent {problem}, so it could replace the URL of a "
                "heartbeat that it has not received; try again later, or use another agent",
            ) from None

    async def _record(self, heartbeat: Heartbeat, event: str) -> Json:
        """Record a job's ping, send it to the other agents, and save it before responding."""
        try:
            self._service.ping(heartbeat, event)
        except TooManyPingsError as error:
            headers = {"retry-after": str(PING_INTERVAL_SECONDS)}
            raise HTTPException(429, str(error), headers) from None
        # The reason for a failure is not for the holder of a token; it is in the agent's log.
        if await self._program.shared_state.commit_pings() is not None:
            raise HTTPException(507, "the ping is in effect, but this machine could not save it")
        if not self._service.sees_majority():
            problem = "the ping is saved, but this machine cannot reach most of the cluster"
            raise HTTPException(503, f"{problem}; send it to another agent too")
        return {"ok": True}

    def _describe(self, request: Request, heartbeat: Heartbeat) -> Json:
        row = self._service.row(heartbeat)
        path = url = None
        if request.auth is Permission.COMMAND:
            path = PING_PREFIX + heartbeat.token
            if page_url := self._program.page_url():
                url = page_url + path
        return {
            "name": heartbeat.name,
            "schedule": row["target"],
            "grace_seconds": heartbeat.grace_seconds,
            "state": row["state"],
            "reason": row["reason"],
            "due_in_seconds": self._service.status(heartbeat).due_in_seconds,
            "ping_path": path,
            "ping_url": url,
        }
