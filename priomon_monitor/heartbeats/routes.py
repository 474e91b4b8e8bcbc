"""The endpoints for heartbeats and their pings; see docs/guides/heartbeats.md."""

from __future__ import annotations

from collections.abc import Callable, Iterator
from dataclasses import dataclass, replace

from starlette.exceptions import HTTPException
from starlette.middleware import Middleware
from starlette.requests import Request
from starlette.responses import PlainTextResponse, Response

from priomon_monitor.checks.removal import remove_subject
from priomon_monitor.configuration.completeness import Completeness
from priomon_monitor.configuration.edits import pop_flag, refuse_clash
from priomon_monitor.configuration.service import Configuration
from priomon_monitor.heartbeats import ping_requests
from priomon_monitor.heartbeats.definitions import Heartbeat, merge_changes, parse_heartbeat
from priomon_monitor.heartbeats.output import MAX_OUTPUT_BYTES
from priomon_monitor.heartbeats.output_exchange import ENCRYPTED_PATH, OutputError, OutputExchange
from priomon_monitor.heartbeats.ping_requests import PingAliasMiddleware
from priomon_monitor.heartbeats.pings import PingDetails, parse_event
from priomon_monitor.heartbeats.runs import START, SUCCESS, UNFINISHED, Run, last_success
from priomon_monitor.heartbeats.schedule import Cron, Interval
from priomon_monitor.heartbeats.service import (
    PING_INTERVAL_SECONDS,
    HeartbeatService,
    TooManyPingsError,
    UnknownHeartbeatError,
)
from priomon_node.agent import Agent
from priomon_node.client.peers import PeerClient
from priomon_node.cluster.shared_state import SharedState
from priomon_node.network.address import is_exposed
from priomon_node.network.peers import live_peers
from priomon_node.runtime.types import Json
from priomon_node.web.access import ADMIN_REQUIRED_ERROR, PING_PREFIX
from priomon_node.web.endpoints import endpoint, is_admin, read_json_body, read_unvalidated_json
from priomon_node.web.prometheus.text_format import Family, gauge
from priomon_node.web.registry import Registry

MAX_PING_BODY_BYTES = 8 * MAX_OUTPUT_BYTES  # JSON takes up to six bytes for a byte of output
MAX_FALLBACKS = 2
MAX_RECENT_RUNS = 20  # of each job
MAY_REPLACE_URL = (
    "it could replace the URL of a heartbeat that it has not received; "
    "try again later, or use another agent"
)
RESULTS = {START: "running", UNFINISHED: "unfinished", SUCCESS: "succeeded"}


@dataclass(frozen=True)
class HeartbeatsApi:
    """The request handlers for heartbeats."""

    agent: Agent
    service: HeartbeatService
    job_output: OutputExchange
    configuration: Configuration
    completeness: Completeness
    shared_state: SharedState
    peer_client: PeerClient
    page_url: Callable[[], str]

    def register(self, registry: Registry) -> None:
        """Add the endpoints, and the other paths under which pings are accepted."""
        registry.endpoints.append(self)
        registry.durable_paths.append("/v1/heartbeats")
        registry.error_statuses[UnknownHeartbeatError] = 404
        registry.public_middleware.append(Middleware(PingAliasMiddleware))
        registry.metrics.append(self._list_series)

    def _list_series(self) -> Iterator[Family]:
        service, unix_now = self.service, self.agent.unix_time()
        runs = {name: last_success(service.runs(job)) for name, job in service.heartbeats.items()}
        yield gauge(
            "priomon_heartbeat_last_success_timestamp_seconds",
            "The Unix time of a job's last success. Absent if none of its kept runs has succeeded.",
            (({"check": name}, round(unix_now - run.age)) for name, run in runs.items() if run),
        )

    @endpoint("GET /v1/heartbeats")
    def list_heartbeats(self, request: Request) -> Json:
        """Return all heartbeats. Only admins get their ping URLs."""
        heartbeats = self.service.heartbeats.values()
        return {"heartbeats": [self._describe(request, each) for each in heartbeats]}

    @endpoint("POST /v1/heartbeats")
    async def put_heartbeat(self, request: Request) -> Json | Response:
        """Add or change a heartbeat: {"name": "backup", "every": "1d"}.

        The other keys of a definition are optional, and "replace": false refuses a change. The
        request waits until the agent is in sync, so that an existing heartbeat keeps its token.
        """
        fields = await read_json_body(request)
        may_replace = pop_flag(fields, "replace", default=True)
        fields["notify_output"] = fields.get("notify_output") or None  # "" and [] mean false
        name = parse_heartbeat(fields, self.agent.unix_time()).name  # report mistakes at once
        await self.completeness.require_sync(MAY_REPLACE_URL)
        previous = self.service.heartbeats.get(name)
        if previous is not None and not may_replace:
            return refuse_clash("name", f"a heartbeat named {name} exists", name)
        if previous is not None and fields.get("paused") is None:
            fields["paused"] = previous.paused
        return self._save(request, name, fields) | {"is_new": previous is None}

    @endpoint("PATCH /v1/heartbeats/{name}")
    async def edit_heartbeat(self, request: Request) -> Json:
        """Change some fields of a heartbeat: {"every": "2h"}. null resets a field."""
        changes = await read_json_body(request)
        await self.completeness.require_sync(MAY_REPLACE_URL)
        heartbeat = self.service.get(request.path_params["name"])
        fields = merge_changes(heartbeat, changes, self.agent.unix_time())
        return self._save(request, heartbeat.name, fields)

    def _save(self, request: Request, name: str, fields: Json) -> Json:
        heartbeat = self.service.prepare(name, fields, self.agent.unix_time())
        plan = self.configuration.change("heartbeats", [heartbeat])
        described = self._describe(request, heartbeat)
        return {"heartbeat": described, "fallbacks": self._find_fallbacks(), **plan.report_result()}

    @endpoint("GET /v1/heartbeats/{name}/runs")
    def list_runs(self, request: Request) -> Json:
        """Return a heartbeat and its runs, the latest first."""
        heartbeat = self.service.get(request.path_params["name"])
        runs = [describe_run(run, self.agent.unix_time()) for run in self.service.runs(heartbeat)]
        return {"heartbeat": self._describe(request, heartbeat), "runs": runs}

    @endpoint("GET /v1/recent-runs")
    def list_recent_runs(self, request: Request) -> Json:
        """Return the last runs of each job, and the time at which the next one is due."""
        service, now = self.service, self.agent.unix_time()
        jobs = []
        for name, heartbeat in service.heartbeats.items():
            due_in = service.status(heartbeat).due_in_seconds
            runs = [describe_run(run, now) for run in service.runs(heartbeat)[:MAX_RECENT_RUNS]]
            due = None if due_in is None else round(now + due_in)
            jobs.append({"name": name, "due": due, "runs": runs})
        return {"jobs": jobs}

    @endpoint("GET /v1/heartbeats/{name}/runs/{run}/output")
    async def read_output(self, request: Request) -> Json:
        """Return the last lines of a failed run's output to an admin."""
        if not is_admin(request):
            raise HTTPException(403, f"output may contain secrets, so {ADMIN_REQUIRED_ERROR}")
        heartbeat = self.service.get(request.path_params["name"])
        run_id = request.path_params["run"]
        run = next((run for run in self.service.runs(heartbeat) if run.id == run_id), None)
        if run is None or not run.output_id:
            raise HTTPException(404, f"{heartbeat.name} has no run {run_id!r} with output")
        try:
            return {"output": (await self.job_output.read(heartbeat, run)).splitlines()}
        except OutputError as error:
            raise HTTPException(503, str(error)) from None

    @endpoint(f"GET {ENCRYPTED_PATH}/{{id}}")
    def read_encrypted_output(self, request: Request) -> Json:
        """Return output that this agent has to another agent, encrypted with the cluster's key."""
        encrypted = self.job_output.encrypt(request.path_params["id"])
        if encrypted is None:
            raise HTTPException(404, "that agent no longer has it")
        return {"encrypted": encrypted}

    @endpoint("DELETE /v1/heartbeats/{name}")
    def remove_heartbeat(self, request: Request) -> Json:
        """Remove a heartbeat. Its URL stops working."""
        name = request.path_params["name"]
        return remove_subject(self.configuration, self.agent, "heartbeats", name)

    @endpoint("POST /v1/heartbeats/{name}/pause")
    async def pause_heartbeat(self, request: Request) -> Json:
        """Pause a heartbeat, or resume it with {"paused": false}."""
        name = request.path_params["name"]
        paused = pop_flag(await read_json_body(request), "paused", default=True)
        self.configuration.change("heartbeats", [replace(self.service.get(name), paused=paused)])
        return {"heartbeat": self._describe(request, self.service.get(name))}

    @endpoint("POST /v1/heartbeats/{name}/ping")
    async def ping_by_name(self, request: Request) -> Json:
        """Ping as an admin, without the token: {"event": "start"}, "fail" or an exit code.

        "output" is optional, and so are the query parameters `rid` and `ping`.
        """
        body = await read_unvalidated_json(request, MAX_PING_BODY_BYTES)  # a job may print anything
        event = parse_event(str(body.get("event", "")))
        details = self._read_details(
            request, str(body.get("output") or "").encode(errors="replace")
        )
        return await self._record(self.service.get(request.path_params["name"]), event, details)

    @endpoint(f"GET {PING_PREFIX}{{token:path}}")
    @endpoint(f"POST {PING_PREFIX}{{token:path}}")
    async def ping_by_token(self, request: Request) -> Json | Response:
        """Accept a ping from anyone who has the token. The response says nothing about the job."""
        if ping_requests.is_only_a_visit(request):
            problem = "a browser or a link preview does not count as a run of the job"
            raise HTTPException(403, f"{problem}; ping with curl, or with POST")
        token, _, suffix = request.path_params["token"].partition("/")
        event = ping_requests.read_event(suffix, request.query_params)
        heartbeat = self._find_by_token(token)
        answer: Json = {"ok": True}
        if event != ping_requests.LOG:
            details = self._read_details(request, await ping_requests.read_output(request))
            answer = await self._record(heartbeat, event, details)
        return PlainTextResponse("OK") if request.scope.get("is_healthchecks_path") else answer

    def _read_details(self, request: Request, output: bytes) -> PingDetails:
        return PingDetails(
            request.query_params.get("rid", ""),
            ping_requests.read_seconds(request.query_params),
            ping_requests.name_client(request, self.agent),
            output,
        )

    def _find_fallbacks(self) -> list[str]:
        """Return the URLs of other agents that jobs can ping, preferring the oldest members."""
        agent, own_url = self.agent, self.page_url()
        if not own_url:
            return []  # the other agents probably listen only on loopback too
        members = agent.registry.members
        peers = [peer for peer in live_peers(agent) if peer.name in members and not peer.budget]
        peers.sort(key=lambda peer: (members[peer.name].joined, peer.name))
        urls = dict.fromkeys(filter(None, map(self.peer_client.url_of, peers)))
        return [url for url in urls if url != own_url and not is_exposed(url)][:MAX_FALLBACKS]

    def _find_by_token(self, token: str) -> Heartbeat:
        """Return the heartbeat that has this token, or raise a 404 or 503."""
        heartbeat = self.service.find_by_url(token)
        if heartbeat is not None:
            return heartbeat
        if not self.service.is_in_sync():
            reason = "this agent may not know all heartbeats yet; try again, or use another agent"
            raise HTTPException(503, reason)
        raise HTTPException(404, "no heartbeat has this URL; `priomon heartbeat list` shows them")

    async def _record(self, heartbeat: Heartbeat, event: str, details: PingDetails) -> Json:
        """Record a job's ping, send it to the other agents, and save it before responding."""
        try:
            self.service.ping(heartbeat, event, details)
        except TooManyPingsError as error:
            headers = {"retry-after": str(PING_INTERVAL_SECONDS)}
            raise HTTPException(429, str(error), headers) from None
        # The reason for a failure is not for the holder of a token; it is in the agent's log.
        if await self.shared_state.commit_pings() is not None:
            raise HTTPException(507, "the ping is in effect, but this machine could not save it")
        return {"ok": True} if self.service.sees_majority() else {"ok": True, "is_cut_off": True}

    def _describe(self, request: Request, heartbeat: Heartbeat) -> Json:
        row = self.service.row(heartbeat)
        schedule = heartbeat.schedule
        path = url = None
        if is_admin(request):
            path = PING_PREFIX + heartbeat.token
            if page_url := self.page_url():
                url = page_url + path
        return {
            "name": heartbeat.name,
            "schedule": row["target"],
            "every_seconds": schedule.seconds if isinstance(schedule, Interval) else None,
            "cron": schedule.expression if isinstance(schedule, Cron) else None,
            "timezone": schedule.timezone if isinstance(schedule, Cron) else None,
            "grace_seconds": heartbeat.grace_seconds,
            "notify_output": heartbeat.notify_output,
            "depends": list(heartbeat.depends),
            "paused": heartbeat.paused,
            "state": row["state"],
            "reason": row["reason"],
            "due_in_seconds": self.service.status(heartbeat).due_in_seconds,
            "ping_path": path,
            "ping_url": url,
        }


def describe_run(run: Run, unix_now: float) -> Json:
    """Return a job's run as the API lists it."""
    has_code = run.outcome.isdecimal()
    knows_start = not run.has_ended or run.seconds is not None
    return {
        "id": run.id,
        "result": RESULTS.get(run.outcome, "failed"),
        "exit_code": int(run.outcome) if has_code else None,
        "machine": run.machine or None,
        "started": round(unix_now - run.start_age) if knows_start else None,
        "ended": round(unix_now - run.age) if run.has_ended else None,
        "duration_seconds": run.seconds,
        "has_output": bool(run.output_id),
    }
