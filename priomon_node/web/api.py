"""An agent's JSON API, which runs in the agent's event loop.

docs/reference/http-api.md lists the endpoints.

An error response is {"error": reason}. access.py checks credentials before a request gets here, and
pages.py has the routes for browsers.
"""

from __future__ import annotations

import asyncio
import time
from collections.abc import Awaitable, Callable, Iterator, Sequence
from contextlib import suppress
from functools import partial
from inspect import isawaitable
from itertools import islice
from math import ceil
from typing import TYPE_CHECKING, Any, Protocol

from starlette.convertors import PathConvertor, register_url_convertor
from starlette.exceptions import HTTPException
from starlette.middleware import Middleware
from starlette.requests import Request
from starlette.responses import JSONResponse, Response
from starlette.routing import BaseRoute, Route

from priomon_core import __version__
from priomon_core.config import SECOND
from priomon_core.errors import FieldError, MemberError, QueryError, SettingError
from priomon_core.failure.explain import format_explanation
from priomon_core.reads import parse_level
from priomon_core.shared.store import StoreFullError
from priomon_core.state.identity import Address
from priomon_core.state.nat_addresses import nat_group_of
from priomon_node.alerts import views
from priomon_node.checks.definitions import DefinitionError
from priomon_node.checks.recording import describe_metrics, subject_kind
from priomon_node.client.peers import PeerClient
from priomon_node.cluster import machines
from priomon_node.cluster.data_usage import DataUsage, ResourceUsage
from priomon_node.cluster.diagnosis import find_problems, stuck_reason
from priomon_node.cluster.slow_lines import SlowLineNotices, slow_lines
from priomon_node.cluster.views import (
    describe_agent,
    describe_capacity,
    describe_nodes,
    describe_query,
    explain_state,
    iterate_nodes,
    unready_reason,
)
from priomon_node.heartbeats.output_exchange import OutputExchange
from priomon_node.heartbeats.service import HeartbeatService, UnknownHeartbeatError
from priomon_node.history.blocks import TIERS
from priomon_node.history.timeline import subject_key
from priomon_node.measure import AccessDenied
from priomon_node.network.invitations import InvitationError, Invitations
from priomon_node.network.nat import answers_ping
from priomon_node.network.peers import live_peers
from priomon_node.network.tokens import Permission, Tokens
from priomon_node.runtime.types import Json
from priomon_node.settings import deprecated
from priomon_node.settings.values import HTTP_PORT, SettingsError
from priomon_node.web import check_maxima, prometheus
from priomon_node.web.channels import ChannelsApi
from priomon_node.web.check_maxima import Period
from priomon_node.web.checks import ChecksApi
from priomon_node.web.chunked import ChunkedResponse
from priomon_node.web.configuration import ConfigurationApi
from priomon_node.web.endpoints import (
    MAX_PERIOD_SECONDS,
    ROUTES,
    RejectedField,
    endpoint,
    number_parameter,
    period_parameters,
    read_json_body,
)
from priomon_node.web.heartbeats import HeartbeatsApi
from priomon_node.web.inventory import InventoryApi
from priomon_node.web.overview import Overview
from priomon_node.web.pages import Pages, error_response
from priomon_node.web.recent import RecentApi
from priomon_node.web.server import App, build_app
from priomon_node.web.settings import SettingsApi
from priomon_node.web.silences import SilencesApi
from priomon_node.web.status.middleware import StatusPageMiddleware
from priomon_node.web.streams import EventSource, Stream, event_stream, live_updates

if TYPE_CHECKING:
    from priomon_node.agent import Agent
    from priomon_node.alerts.delivery.dispatcher import Dispatcher
    from priomon_node.alerts.evaluation.evaluator import AlertEvaluator
    from priomon_node.alerts.shared_config import SharedConfig
    from priomon_node.checks.service import CheckService
    from priomon_node.checks.views import CheckView
    from priomon_node.cluster.joining import Joining
    from priomon_node.cluster.shared_state import SharedState
    from priomon_node.configuration.renaming import Renamer
    from priomon_node.history.incidents import IncidentLog
    from priomon_node.history.service import History
    from priomon_node.inventory.service import Inventory
    from priomon_node.measure.samples import Sampler
    from priomon_node.network.keys import Keyring
    from priomon_node.runtime.supervisor import Supervisor
    from priomon_node.settings.reloading import Reloader
    from priomon_node.state.directory import StateDirectory

DAY_SECONDS = 86_400.0
MAX_QUERY_SECONDS = 60.0
MAX_POINTS = 2000
MAX_PORT = 65_535
NODES_PER_BATCH = 10

# Exceptions whose message is meant for the client, and the HTTP status of each.
ERROR_STATUSES: dict[type[Exception], int] = {
    SettingError: 400,
    UnknownHeartbeatError: 404,
    StoreFullError: 409,
    MemberError: 409,
    QueryError: 409,
    InvitationError: 409,
}
# Changes under these paths are confirmed only once they are on disk.
DURABLE_PATHS = (
    "/v1/alerts/channels",
    "/v1/alerts/rules",
    "/v1/settings",
    "/v1/silences",
    "/v1/nodes/",
    "/v1/checks",
    "/v1/check-definitions",
    "/v1/heartbeats",
    "/v1/accepted",
    "/v1/required",
    "/v1/configuration",
    "/v1/renames",
    "/v1/unreadable",
    "/v1/shared-state",
)


class Components(Protocol):
    """The parts of a running agent that the API uses."""

    agent: Agent
    alerts: AlertEvaluator
    checks: CheckService
    data_usage: DataUsage
    heartbeats: HeartbeatService
    history: History | None
    http: Address | None
    incidents: IncidentLog | None
    inventory: Inventory
    job_output: OutputExchange
    invitations: Invitations
    joining: Joining
    messenger: Dispatcher
    peer_client: PeerClient
    reloader: Reloader
    renamer: Renamer
    samples: Sampler
    shared: SharedConfig
    shared_state: SharedState
    slow_line_notices: SlowLineNotices
    state: StateDirectory
    stop: asyncio.Event
    supervisor: Supervisor

    def page_url(self) -> str:
        """Return the URL of this agent's web page, or "" if other machines cannot open it."""

    def reload(self) -> list[str]:
        """Reload the settings, and return the errors that prevented it."""

    @property
    def keyring(self) -> Keyring | None:
        """The cluster keys, or None."""


class MachineNameConvertor(PathConvertor):
    """Parses a machine's name in a URL path.

    Browsers resolve the segments "." and "..", so the page appends a slash to those names.
    """

    def convert(self, value: str) -> str:
        return value.removesuffix("/") if value in ("./", "../") else value


register_url_convertor("machine", MachineNameConvertor())


class Api:
    """The request handlers. `leave` starts the agent's shutdown and returns immediately."""

    def __init__(
        self, program: Components, tokens: Tokens, events: EventSource, leave: Callable[[], None]
    ) -> None:
        self._program = program
        self._tokens = tokens
        self._events = events
        self._leave = leave
        self._is_leaving = False
        self._tracker = Overview()
        self._resource_usage = ResourceUsage()

    @property
    def _agent(self) -> Agent:
        return self._program.agent

    @property
    def _history(self) -> History:
        if self._program.history is None:
            advice = "set `state_dir`, and set `history` to a size"
            raise HTTPException(409, f"this agent keeps no history; {advice}")
        return self._program.history

    # Health

    @endpoint("GET /healthz")
    def check_health(self, request: Request) -> Response:
        """Return 200 while the agent gossips, and otherwise 503 with the reason."""
        # Pages served by other agents call this to find an agent to fail over to.
        headers = {"access-control-allow-origin": "*"}
        reason = stuck_reason(self._agent)
        if reason is not None:
            return JSONResponse({"healthy": False, "error": f"unhealthy: {reason}"}, 503, headers)
        return JSONResponse({"healthy": True}, 200, headers)

    @endpoint("GET /readyz")
    def check_readiness(self, request: Request) -> Response:
        """Return 200 once the agent has values to share, and otherwise 503 with the reason."""
        reason = "it is leaving" if self._is_leaving else unready_reason(self._agent)
        if reason is not None:
            return JSONResponse({"ready": False, "error": f"not ready: {reason}"}, 503)
        # Network problems do not cause a 503, or a partition would restart every agent. Peers'
        # addresses are left out because this endpoint needs no token.
        problems = [f"{problem.what}: {problem.likely}" for problem in find_problems(self._agent)]
        return JSONResponse({"ready": True, "problems": problems})

    # Machines

    @endpoint("GET /v1/overview")
    def get_overview(self, request: Request) -> Json:
        """Return a summary of all machines and the current problems."""
        return _overview(self._program) | {"cost": self._resource_usage(self._agent)}

    @endpoint("GET /v1/live")
    def stream_overview(self, request: Request) -> Json | Response:
        """Stream the overview and then its changes. With ?once, return the first event as JSON."""
        poll = partial(self._live_update, request)
        if "once" in request.query_params:
            _, update = poll(0)
            return update
        return Stream(live_updates(poll), self._program.stop)

    def _live_update(self, request: Request, revision: int) -> tuple[int, Json]:
        program = self._program
        login_time, key = request.scope.get("since"), request.scope.get("key")
        revision, changes = self._tracker.changes_since(
            revision, self._agent, _notices(program), program.alerts.exempt, _check_rows(program)
        )
        return revision, changes | {
            "version": __version__,
            "cost": self._resource_usage(self._agent),
            "data": program.data_usage.status(),
            "has_history": program.history is not None,
            "may_change": _is_admin(request),
            "ticket": self._tokens.issue_ticket(login_time, key),
            "port": program.http and program.http.port,
        }

    @endpoint("GET /v1/nodes")
    def list_nodes(self, request: Request) -> Response:
        """Return all machines, with the value, age and error bound of each metric."""
        nodes = iterate_nodes(self._agent)
        return ChunkedResponse(_encode_nodes(nodes), "application/json")

    @endpoint("GET /v1/nodes/{name:machine}")
    def get_node(self, request: Request) -> Json:
        """Return one machine, in the same format as `list_nodes`."""
        return {"nodes": describe_nodes(self._agent, self._require_known_name(request))}

    @endpoint("DELETE /v1/nodes/{name:machine}")
    def remove_node(self, request: Request) -> Json:
        """Remove a dead or stopped machine from the cluster."""
        agent = self._agent
        name = request.path_params["name"]
        if name == agent.identity.name:
            advice = f"run `priomon down` on {name} to remove it"
            raise HTTPException(409, f"{name} is serving this request, so it is not gone; {advice}")
        if name not in agent.registry.members:
            raise self._unknown_node(name)
        agent.registry.remove(name, agent.now_ns())
        agent.flush()
        return {"forgotten": name}

    @endpoint("GET /v1/why/{name:machine}")
    def explain_node(self, request: Request) -> Json:
        """Explain why a node is considered alive, suspect or dead."""
        name = request.path_params["name"]
        explanation = explain_state(self._agent, name)
        if explanation is None:
            raise HTTPException(409, "failure detection is off (detector: none)")
        if explanation["state"] == "unknown":
            raise self._unknown_node(name)
        return {"why": explanation, "told": format_explanation(explanation)}

    @endpoint("GET /v1/query/{name:machine}")
    async def query_node(self, request: Request) -> Json:
        """Read a node's values from a quorum of other nodes: ?level=majority&deadline=2."""
        name = self._require_known_name(request)
        deadline = number_parameter(request, "deadline", 2, MAX_QUERY_SECONDS)
        level = parse_level(request.query_params.get("level", "majority"))
        outcome = await self._agent.query(name, level, round(deadline * SECOND))
        return {"query": describe_query(self._agent, name, outcome)}

    @endpoint("GET /v1/reach/{name:machine}")
    async def probe_node(self, request: Request) -> Json:
        """Check whether a node accepts unsolicited traffic by pinging it from a new port."""
        name = request.path_params["name"]
        target = self._agent.replica.latest.current(name)
        if target is None:
            raise self._unknown_node(name)
        address = self._agent.routes.reached_at(target.address)
        is_behind_nat = nat_group_of(target.address.host) is not None
        is_reached = not is_behind_nat and await answers_ping(self._agent, address)
        return {"reached": is_reached, "address": str(address)}

    @endpoint("GET /v1/events")
    def stream_events(self, request: Request) -> Response:
        """Stream the agent's events as they happen."""
        return event_stream(self._events)

    def _require_known_name(self, request: Request) -> str:
        """Return the machine's name in the request's path. Raises a 404 if it is unknown."""
        return self.require_machine(request.path_params["name"])

    def require_machine(self, name: str) -> str:
        """Return `name`. Raises a 404 if no machine has it."""
        if name not in self._machine_names():
            raise self._unknown_node(name)
        return name

    def _unknown_node(self, name: str) -> HTTPException:
        from difflib import get_close_matches  # rarely needed, and costs memory

        similar = get_close_matches(name, self._machine_names(), 1)
        hint = f"did you mean {similar[0]!r}?" if similar else "`priomon nodes` lists all"
        return HTTPException(404, f"unknown node {name!r}; {hint}")

    def _machine_names(self) -> list[str]:
        return [machine.name for machine in machines.collect_machines(self._agent).values()]

    # History

    @endpoint("GET /v1/history/{name:machine}")
    async def get_node_history(self, request: Request) -> Json:
        """Return a node's history: ?seconds=3600&until=UNIX&points=300&metric=cpu."""
        result = await self._query_chart(request.path_params["name"], request)
        # A removed machine still has a history, so the name is checked only if nothing was found.
        if not result["metrics"] and not result["events"]:
            self._require_known_name(request)
        return result

    @endpoint("GET /v1/checks/{name}/history")
    async def get_check_history(self, request: Request) -> Json:
        """Return the history of a shared check or a heartbeat, in the same form as a node's.

        `declared` is added, with the name, unit and scale of each metric. `maxima_from` lists the
        probing machines whose records are included in the highest response times.
        """
        name = request.path_params["name"]
        rows = self._program.checks.rows()
        kinds = [subject_kind(row) for row in rows if (row["node"], row["name"]) == (None, name)]
        period = _read_period(request)
        for kind in kinds or ("check", "heartbeat"):  # a removed one still has a history
            result = await self._query_chart(subject_key(kind, name), request, period)
            if kinds or result["metrics"] or result["events"]:
                sources = await self._add_maxima(name, result, period)
                return result | {
                    "node": name,
                    "declared": describe_metrics(),
                    "maxima_from": sources,
                }
        raise HTTPException(404, f"there is no shared check or heartbeat named {name!r}")

    async def _add_maxima(self, check: str, chart: Json, period: Period) -> list[str]:
        program, series = self._program, chart["metrics"].get(check_maxima.METRIC)
        if series is None or check not in program.checks.catalog.definitions:
            return []
        probing = {result["node"] for result in program.checks.row(check)["results"]}
        known = [
            self._agent.identity,
            *(each for each in live_peers(self._agent) if not each.budget),
        ]
        machines = [each.name for each in known if each.name in probing]
        queries = program.inventory.queries
        return await check_maxima.add_maxima(
            series, self._history, queries, machines, check, period
        )

    @endpoint("GET /v1/checks/{name}/maxima")
    async def get_check_maxima(self, request: Request) -> Json:
        """Return this machine's highest response times to an agent that draws a check's history."""
        period = _read_period(request, latest=2 * time.time())  # the peer's clock may be ahead
        maxima = await check_maxima.read_maxima(self._history, request.path_params["name"], period)
        return {"node": self._agent.identity.name, "maxima": maxima}

    async def _query_chart(self, key: str, request: Request, period: Period | None = None) -> Json:
        history = self._history
        seconds, until, points = period or _read_period(request)
        metric = request.query_params.get("metric")
        return await history.query_node(key, until - seconds, until, points, metric)

    @endpoint("GET /v1/happened")
    async def list_past_events(self, request: Request) -> Json:
        """Return the past events of all nodes: ?seconds=86400&until=UNIX."""
        return await self._history.events(*period_parameters(request, DAY_SECONDS))

    @endpoint("GET /v1/history")
    async def export_history(self, request: Request) -> Json:
        """Return stored blocks to an agent that is filling a gap (see history/backfill.py)."""
        tiers = {tier.name: tier for tier in TIERS}
        tier = tiers.get(request.query_params.get("tier", ""))
        if tier is None:
            raise HTTPException(400, f"tier: expected one of {', '.join(tiers)}")
        now = time.time()
        before = number_parameter(request, "before", now, 2 * now)
        return await self._history.export_span(tier, before)

    # Prometheus

    @endpoint("GET /metrics")
    def export_metrics(self, request: Request) -> Response:
        """Return all values in the Prometheus text format."""
        program = self._program
        counters = {
            **self._agent.counters,
            **self._events.counters(),
            **program.supervisor.counters(),
            **program.shared_state.counters(),
            "data_spent": program.data_usage.spent_bytes,
            "data_budget": program.data_usage.budget,
        }
        machine, checks = program.samples.machine, _check_rows(program)
        containers = program.inventory.containers.list_own()
        chunks = prometheus.render_chunks(self._agent, counters, machine, checks, containers)
        return ChunkedResponse(map(str.encode, chunks), prometheus.CONTENT_TYPE)

    @endpoint("GET /v1/http_sd")
    def list_targets(self, request: Request) -> Response:
        """Return the live nodes for Prometheus service discovery: ?port=9100."""
        own_port = HTTP_PORT if self._program.http is None else self._program.http.port
        port = int(number_parameter(request, "port", own_port, MAX_PORT))
        return JSONResponse(prometheus.discovery_targets(self._agent, port))

    # The agent

    @endpoint("GET /v1/status")
    def get_status(self, request: Request) -> Json:
        """Return the state of the agent and of each of its components."""
        program = self._program
        unmeasured = [
            {"what": what, "why": why, "broken": not isinstance(why, AccessDenied)}
            for what, why in program.samples.missing.items()
        ]
        paths = self._agent.routes.paths.alternatives()
        return describe_agent(self._agent) | {
            "machine": describe_capacity(program.samples.machine),
            "unmeasured": unmeasured,
            "checks": [check.describe() for check in program.samples.checks.values()],
            "history": None if program.history is None else program.history.status(),
            "state_dir_trouble": program.state.failure,
            "failing": program.supervisor.status(),
            "channels": program.messenger.status(program.messenger.channels, _is_admin(request)),
            "data": program.data_usage.status(),
            "slow_lines": slow_lines(self._agent),
            "paths": {str(announced): str(used) for announced, used in paths.items()},
        }

    @endpoint("GET /v1/invitations")
    def list_invitations(self, request: Request) -> Json:
        """Return the open invitations, without their codes."""
        return {"invitations": self._program.invitations.list_open()}

    @endpoint("POST /v1/invitations")
    async def create_invitation(self, request: Request) -> Json:
        """Create an invitation: {"seconds": 3600, "uses": 10}."""
        body = await read_json_body(request)
        try:
            seconds = float(body["seconds"])
            uses = int(body["uses"])
        except (ArithmeticError, LookupError, TypeError, ValueError):
            raise HTTPException(400, 'expected {"seconds": 3600, "uses": 10}') from None
        return {"invitation": self._program.invitations.invite(seconds, uses)}

    @endpoint("DELETE /v1/invitations")
    def revoke_invitations(self, request: Request) -> Json:
        """Revoke all of this agent's invitations."""
        return {"ended": self._program.invitations.revoke_all()}

    @endpoint("DELETE /v1/unreadable")
    def discard_unreadable(self, request: Request) -> Json:
        """Remove the configuration entries that this agent cannot read, on all machines."""
        return {"discarded": self._program.shared_state.discard_unreadable()}

    @endpoint("DELETE /v1/shared-state")
    def set_shared_state_aside(self, request: Request) -> Json:
        """Empty the stores of an agent that has no peers, so that it can join a cluster."""
        if not self._agent.peers.is_alone:
            advice = "stop the agent, and run `priomon join --replace`"
            raise HTTPException(409, f"this machine is in a cluster; {advice}")
        return {"left_behind": self._program.joining.leave_cluster()}

    @endpoint("POST /v1/reload")
    def reload(self, request: Request) -> Json:
        """Reload settings, keys and tokens, as SIGHUP does."""
        if errors := self._program.reload():
            raise HTTPException(409, f"not reloaded: {'; '.join(errors)}")
        return {
            "reloaded": True,
            "warnings": self._program.reloader.warnings,
            "restart_needed": self._program.reloader.restart_needed,
        }

    @endpoint("POST /v1/leave")
    def leave(self, request: Request) -> Response:
        """Remove this machine from the cluster and stop the agent."""
        agent = self._agent
        self._is_leaving = True
        with suppress(MemberError):  # an agent that has just started is not a member yet
            agent.registry.remove(agent.identity.name, agent.now_ns())
            agent.flush()
        self._leave()
        return JSONResponse({"leaving": True}, 202)

    # Alerts

    @endpoint("GET /v1/alerts")
    def list_alerts(self, request: Request) -> Json:
        """Return the alerts, silences, channels and rules, and whether the caller is an admin."""
        return {
            "alerts": views.list_alerts(self._agent, self._program.alerts),
            **views.list_silences(self._agent),
            "channels": self._channels(request),
            "rules": self._rules(),
            "may_change": _is_admin(request),
        }

    @endpoint("POST /v1/alerts/rules")
    async def change_rules(self, request: Request) -> Json:
        """Change a rule: {"rule": "memory_full", "above": 90} or {"remove": "memory_full"}.

        Both forms accept "nodes" and "subjects".
        """
        body = await read_json_body(request)
        shared = self._program.shared
        warnings: list[str] = []
        match body:
            case {"remove": str(name)}:
                shared.remove_rule(name, body.get("nodes", ()), body.get("subjects", ()))
            case {"rule": str()}:
                try:
                    warnings = shared.set_rule(body)
                except SettingsError as error:
                    raise HTTPException(400, "; ".join(error.problems)) from None
            case _:
                raise HTTPException(400, 'expected {"rule": name, ...} or {"remove": name}')
        return {"rules": self._rules(), "warnings": warnings}

    def _channels(self, request: Request) -> list[Json]:
        program = self._program
        return views.list_channels(program.messenger, program.shared, _is_admin(request))

    def _rules(self) -> list[Json]:
        return views.list_rules(self._agent, self._program.alerts, self._program.shared)


def _is_admin(request: Request) -> bool:
    return request.auth is Permission.COMMAND


def _encode_nodes(nodes: Iterator[Json]) -> Iterator[bytes]:
    """Yield the body of /v1/nodes, a few nodes at a time."""
    yield b'{"nodes":['
    separator = b""
    while batch := [*islice(nodes, NODES_PER_BATCH)]:
        yield separator + JSONResponse(batch).body[1:-1]  # without the list's brackets
        separator = b","
    yield b"]}"


def _read_period(request: Request, latest: float | None = None) -> Period:
    """Return the period in a request for history, which may end at `latest`, by default now."""
    now = time.time()
    return Period(
        number_parameter(request, "seconds", 3600, MAX_PERIOD_SECONDS),
        number_parameter(request, "until", now, latest or now),
        ceil(number_parameter(request, "points", 300, MAX_POINTS)),
    )


def _notices(program: Components) -> list[Json]:
    """Return everything that needs attention, the worst first."""
    return [*program.alerts.notices(), *program.slow_line_notices.notices()]


def _check_rows(program: Components) -> list[CheckView]:
    """Return the rows of all checks. If that fails, the machines must still be shown."""
    try:
        return program.checks.rows()
    except Exception as error:
        program.supervisor.record_failure("list of checks", error)
        return []


def _overview(program: Components) -> Json:
    _, overview = Overview().changes_since(
        0, program.agent, _notices(program), program.alerts.exempt, _check_rows(program)
    )
    return overview


def _wrap_handler(
    handler: Callable[[Request], Any], program: Components, is_durable: bool
) -> Callable[[Request], Awaitable[Response]]:
    """Adapt a handler to Starlette. With `is_durable`, wait until changes are on disk."""

    async def respond(request: Request) -> Response:
        try:
            result = handler(request)
            if isawaitable(result):
                result = await result
        except (FieldError, DefinitionError) as error:
            reason = "; ".join(str(error).splitlines())
            return JSONResponse({"error": reason, "field": error.field}, 400)
        except RejectedField as error:
            return JSONResponse({"error": error.detail, "field": error.field}, error.status_code)
        if is_durable and request.method not in ("GET", "HEAD"):
            failure = await program.shared_state.commit()
            if failure is not None:
                problem = "the change is in effect, but this machine could not save it"
                raise HTTPException(507, f"{problem}: {failure}; check its state folder")
        return result if isinstance(result, Response) else JSONResponse(result)

    return respond


def create_app(
    program: Components,
    tokens: Tokens,
    events: EventSource,
    leave: Callable[[], None],
    extra_routes: Sequence[BaseRoute] = (),
) -> App:
    """Create an agent's ASGI application. `leave` starts its shutdown and returns immediately."""
    api = Api(program, tokens, events, leave)
    features = [
        api,
        ChannelsApi(program),
        ChecksApi(program),
        ConfigurationApi(program),
        HeartbeatsApi(program),
        RecentApi(program),
        SilencesApi(program),
        SettingsApi(program),
        InventoryApi(program, api.require_machine),
    ]
    by_class = {type(feature).__name__: feature for feature in features}
    routes: list[BaseRoute] = []
    deprecated_routes = []
    # The error for an unknown path lists all routes, and should start with the common ones.
    for method, path, name in sorted(ROUTES, key=lambda route: not route[2].startswith("Api.")):
        class_name, _, method_name = name.partition(".")
        respond = getattr(by_class[class_name], method_name)
        handler = _wrap_handler(respond, program, path.startswith(DURABLE_PATHS))
        routes.append(Route(path, handler, methods=[method]))
        for old_path, new_path in deprecated.PATHS.items():
            if new_path == path:
                deprecated_routes.append(Route(old_path, handler, methods=[method]))
    pages = Pages(lambda: _overview(program), tokens)
    routes += [*deprecated_routes, *pages.routes, *extra_routes]
    status_page = Middleware(StatusPageMiddleware, program=program)
    return build_app(
        routes, events, tokens, Permission.READ, error_response, ERROR_STATUSES, [status_page]
    )
