"""The HTTP interface of an agent, in the agent's own event loop.

Each method of `Api` answers the path that stands above it. Answers are JSON; an error is {"error":
reason}. What is not a GET needs a command token, see access.py. pages.py has the paths for people.
"""

from __future__ import annotations

import json
import time
from collections.abc import Awaitable, Callable, Sequence
from contextlib import suppress
from functools import partial
from inspect import isawaitable
from math import ceil
from typing import TYPE_CHECKING, Any, TypeVar

from starlette.convertors import PathConvertor, register_url_convertor
from starlette.datastructures import QueryParams
from starlette.exceptions import HTTPException
from starlette.requests import Request
from starlette.responses import JSONResponse, PlainTextResponse, Response
from starlette.routing import BaseRoute, Route

from priomon_core import __version__
from priomon_core.config import SECOND
from priomon_core.errors import MemberError, QueryError, SettingError
from priomon_core.explain import format_explanation
from priomon_core.nat_addresses import nat_group_of
from priomon_core.reads import parse_level
from priomon_core.shared.entry import MAX_LIFE_SECONDS
from priomon_core.shared.store import StoreFullError
from priomon_node import machines as view
from priomon_node.alerts import views
from priomon_node.alerts.silences import Silence, end_silence, start_silence
from priomon_node.data_usage import ResourceUsage
from priomon_node.health import find_problems, stuck_reason
from priomon_node.history.blocks import TIERS
from priomon_node.machines import Json, OverviewTracker, build_overview, collect_machines
from priomon_node.measure import AccessDenied
from priomon_node.network.invitations import InvitationError
from priomon_node.network.nat import answers_ping
from priomon_node.network.tokens import Permission, Tokens
from priomon_node.settings import deprecated
from priomon_node.settings.rules import normalize_mount_point
from priomon_node.settings.values import HTTP_PORT, SettingsError
from priomon_node.slow_lines import slow_lines
from priomon_node.web import prometheus
from priomon_node.web.pages import Pages, error_response
from priomon_node.web.server import App, build_app, read_body
from priomon_node.web.streams import EventSource, Stream, event_stream, live_updates

if TYPE_CHECKING:
    from priomon_node.agent import Agent
    from priomon_node.history.service import History
    from priomon_node.network.keys import Key
    from priomon_node.run import Program

MAX_BODY_BYTES = 4 << 10  # bytes
MAX_QUERY_SECONDS = 60.0  # seconds
MAX_HISTORY_SECONDS = 100 * 365 * 86_400.0  # seconds
MAX_POINTS = 2000
DAY_SECONDS = 86_400.0  # seconds
ERROR_STATUSES: dict[type[Exception], int] = {
    SettingError: 400,
    StoreFullError: 409,
    MemberError: 409,
    QueryError: 409,
    InvitationError: 409,
}
# Changes here are confirmed once they are on disk.
DURABLE_PATHS = ("/v1/alerts/channels", "/v1/alerts/rules", "/v1/silences", "/v1/nodes/")

Handler = TypeVar("Handler", bound=Callable[..., Any])
ROUTES: list[tuple[str, str, str]] = []  # method, path, and the name of what answers


def endpoint(asked: str) -> Callable[[Handler], Handler]:
    """Let a method of `Api` answer what is `asked`, such as "GET /v1/nodes"."""
    method, path = asked.split()

    def note(handler: Handler) -> Handler:
        ROUTES.append((method, path, handler.__name__))
        return handler

    return note


class MachineNameConvertor(PathConvertor):
    """A name in a path.

    Browsers take /.. for the way up, so agent.js writes a slash behind such a name.
    """

    def convert(self, value: str) -> str:
        return value.removesuffix("/") if value in ("./", "../") else value


register_url_convertor("machine", MachineNameConvertor())


class Api:
    """Answers for the agent of `program`. `leave` makes it leave and returns at once."""

    def __init__(
        self, program: Program, tokens: Tokens, events: EventSource, leave: Callable[[], None]
    ) -> None:
        self._program = program
        self._tokens = tokens
        self._changes = OverviewTracker()
        self._cost = ResourceUsage()
        self._events = events
        self._leave = leave
        self._leaving = False

    @property
    def _agent(self) -> Agent:
        return self._program.agent

    @property
    def _history(self) -> History:
        if self._program.history is None:
            raise HTTPException(
                409, "this agent keeps no history; set state_dir, and history to a size"
            )
        return self._program.history

    @endpoint("GET /healthz")
    def healthz(self, request: Request) -> Response:
        """It gossips: 200, or 503 with the reason (no token needed)."""
        reason = stuck_reason(self._agent)
        told = (
            {"healthy": True}
            if reason is None
            else {"healthy": False, "error": f"unhealthy: {reason}"}
        )
        # For pages of other agents.
        return JSONResponse(
            told, 200 if reason is None else 503, {"access-control-allow-origin": "*"}
        )

    @endpoint("GET /readyz")
    def readyz(self, request: Request) -> Response:
        """It has values to share: 200, or 503 with the reason (no token needed)."""
        reason = "it is leaving" if self._leaving else view.unready_reason(self._agent)
        if reason is not None:
            return JSONResponse({"ready": False, "error": f"not ready: {reason}"}, 503)
        # No status of 503: a partition must not restart every agent. No peers either, because
        # anybody may ask.
        return JSONResponse(
            {
                "ready": True,
                "problems": [
                    f"{problem.what}: {problem.likely}" for problem in find_problems(self._agent)
                ],
            }
        )

    @endpoint("GET /v1/overview")
    def overview(self, request: Request) -> Json:
        """All nodes at a glance, and what needs somebody."""
        return build_overview(self._agent, _notices(self._program), self._program.alerts.exempt) | {
            "cost": self._cost(self._agent)
        }

    @endpoint("GET /v1/live")
    def live(self, request: Request) -> Json | Response:
        """The same as server-sent events: all of it, then what changes, once a second; with ?once
        as JSON.
        """
        look = partial(self._news, request.scope.get("since"), request.scope.get("key"))
        return (
            look(0)[1]
            if "once" in request.query_params
            else Stream(live_updates(look), self._program.stop)
        )

    def _news(self, since: float | None, key: Key | None, turn: int) -> tuple[int, Json]:
        turn, news = self._changes.changes_since(
            turn, self._agent, _notices(self._program), self._program.alerts.exempt
        )
        return turn, news | {
            "version": __version__,
            "cost": self._cost(self._agent),
            "data": self._program.data_usage.status(),
            "has_history": self._program.history is not None,
            "ticket": self._tokens.issue_ticket(since, key),
            "port": self._program.http and self._program.http.port,
        }

    @endpoint("GET /v1/nodes")
    def nodes(self, request: Request) -> Json:
        """The known nodes with their values, the age and the error bound of each."""
        return {"nodes": view.describe_nodes(self._agent)}

    @endpoint("GET /v1/nodes/{name:machine}")
    def node(self, request: Request) -> Json:
        """The same of one node."""
        return {"nodes": view.describe_nodes(self._agent, self._known(request))}

    @endpoint("DELETE /v1/nodes/{name:machine}")
    def forget(self, request: Request) -> Json:
        """End the membership of a machine that is not there."""
        agent, name = self._agent, request.path_params["name"]
        if name == agent.identity.name:
            advice = f"`priomon down`, on {name} itself, ends its agent"
            raise HTTPException(
                409, f"{name} is the machine that you asked, so it is not gone; {advice}"
            )
        if name not in agent.registry.members:
            raise self._unknown(name)
        agent.registry.remove(name, agent.now_ns())
        agent.flush()
        return {"forgotten": name}

    @endpoint("GET /v1/why/{name:machine}")
    def why(self, request: Request) -> Json:
        """Why a node counts as alive, suspect or dead."""
        reasons = view.explain_state(self._agent, name := request.path_params["name"])
        if reasons is None:
            raise HTTPException(409, "failure detection is off (detector: none)")
        if reasons["state"] == "unknown":
            raise self._unknown(name)
        return {"why": reasons, "told": format_explanation(reasons)}

    @endpoint("GET /v1/query/{name:machine}")
    async def query(self, request: Request) -> Json:
        """A node's values, read through other nodes: ?level=majority&deadline=2."""
        name, asked = self._known(request), request.query_params
        within = _number(asked, "deadline", 2, MAX_QUERY_SECONDS)
        outcome = await self._agent.query(
            name, parse_level(asked.get("level", "majority")), round(within * SECOND)
        )
        return {"query": view.describe_query(self._agent, name, outcome)}

    def _known(self, request: Request) -> str:
        """The name in a path, of a node that is known."""
        name: str = request.path_params["name"]
        if name not in self._names():
            raise self._unknown(name)
        return name

    def _unknown(self, name: str) -> HTTPException:
        from difflib import get_close_matches  # costs memory, and few mistype a name

        near = get_close_matches(name, self._names(), 1)
        hint = f"; did you mean {near[0]!r}?" if near else "; `priomon nodes` shows all"
        return HTTPException(404, f"no node {name!r} is known here{hint}")

    def _names(self) -> list[str]:
        return [machine.name for machine in collect_machines(self._agent).values()]

    @endpoint("GET /v1/history/{name:machine}")
    async def history(self, request: Request) -> Json:
        """A node's values over time: ?seconds=3600&until=UNIX&points=300&metric=cpu."""
        name, asked, history = request.path_params["name"], request.query_params, self._history
        seconds = _number(asked, "seconds", 3600, MAX_HISTORY_SECONDS)
        until = _number(asked, "until", now := time.time(), now)
        points = ceil(_number(asked, "points", 300, MAX_POINTS))
        answer = await history.query_node(name, until - seconds, until, points, asked.get("metric"))
        return answer if answer["metrics"] or answer["events"] or self._known(request) else {}

    @endpoint("GET /v1/happened")
    async def happened(self, request: Request) -> Json:
        """What happened to all nodes: ?seconds=86400&until=UNIX."""
        asked = request.query_params
        until = _number(asked, "until", now := time.time(), now)
        return await self._history.events(
            until - _number(asked, "seconds", DAY_SECONDS, MAX_HISTORY_SECONDS), until
        )

    @endpoint("GET /v1/history")
    async def span(self, request: Request) -> Json:
        """For other agents, see history/backfill.py."""
        asked, tiers = request.query_params, {tier.name: tier for tier in TIERS}
        if (tier := tiers.get(asked.get("tier", ""))) is None:
            raise HTTPException(400, f"tier: expected one of {', '.join(tiers)}")
        before = _number(asked, "before", now := time.time(), 2 * now)
        return await self._history.export_span(tier, before)

    @endpoint("GET /v1/status")
    def status(self, request: Request) -> Json:
        """The agent itself."""
        program = self._program
        unmeasured = [
            {"what": what, "why": why, "broken": not isinstance(why, AccessDenied)}
            for what, why in program.samples.missing.items()
        ]
        return view.describe_agent(self._agent) | {
            "machine": view.describe_capacity(program.samples.machine),
            "unmeasured": unmeasured,
            "history": None if program.history is None else program.history.status(),
            "state_dir_trouble": program.state.failure,
            "failing": program.supervisor.status(),
            "channels": program.messenger.status(program.messenger.channels),
            "data": program.data_usage.status(),
            "slow_lines": slow_lines(self._agent),
            "paths": {
                str(announced): str(used)
                for announced, used in self._agent.routes.paths.alternatives().items()
            },
        }

    @endpoint("GET /v1/events")
    def events(self, request: Request) -> Response:
        """Server-sent events."""
        return event_stream(self._events)

    @endpoint("GET /metrics")
    def metrics(self, request: Request) -> Response:
        """For Prometheus."""
        data, parts = self._program.data_usage, self._program.supervisor.counters()
        counters = {
            **self._agent.counters,
            **self._events.counters(),
            **parts,
            "data_spent": data.spent_bytes,
            "data_budget": data.budget,
        }
        page = prometheus.render_metrics(self._agent, counters, self._program.samples.machine)
        return PlainTextResponse(page, headers={"content-type": prometheus.CONTENT_TYPE})

    @endpoint("GET /v1/http_sd")
    def http_sd(self, request: Request) -> Response:
        """The living nodes as targets for Prometheus: ?port=9100."""
        own = HTTP_PORT if self._program.http is None else self._program.http.port
        return JSONResponse(
            prometheus.discovery_targets(
                self._agent, int(_number(request.query_params, "port", own, 65535))
            )
        )

    @endpoint("GET /v1/reach/{name:machine}")
    async def reach(self, request: Request) -> Json:
        """Whether a node answers a machine that it never wrote to."""
        target = self._agent.replica.latest.current(name := request.path_params["name"])
        if target is None:
            raise self._unknown(name)
        address = self._agent.routes.reached_at(target.address)
        is_behind_nat = nat_group_of(target.address.host) is not None
        return {
            "reached": not is_behind_nat and await answers_ping(self._agent, address),
            "address": str(address),
        }

    @endpoint("GET /v1/invitations")
    def invitations(self, request: Request) -> Json:
        """The open invitations, without their codes."""
        return {"invitations": self._program.invitations.list_open()}

    @endpoint("POST /v1/invitations")
    async def invite(self, request: Request) -> Json:
        """A line that makes another machine join: {seconds, uses}."""
        asked = await _body(request)
        try:
            seconds, uses = float(asked["seconds"]), int(asked["uses"])
        except (ArithmeticError, LookupError, TypeError, ValueError):
            raise HTTPException(400, 'expected {"seconds": 3600, "uses": 10}') from None
        return {"invitation": self._program.invitations.invite(seconds, uses)}

    @endpoint("DELETE /v1/invitations")
    def end_invitations(self, request: Request) -> Json:
        """End all invitations."""
        return {"ended": self._program.invitations.revoke_all()}

    @endpoint("POST /v1/reload")
    def reload(self, request: Request) -> Json:
        """Read settings, keys and tokens again, as after a SIGHUP."""
        if mistakes := self._program.reload():
            raise HTTPException(409, f"not reloaded: {'; '.join(mistakes)}")
        return {
            "reloaded": True,
            "warnings": self._program.reload_warnings,
            "restart_needed": self._program.restart_needed,
        }

    @endpoint("POST /v1/leave")
    def leave(self, request: Request) -> Response:
        """Leave the cluster for good, and end."""
        agent, self._leaving = self._agent, True
        with suppress(MemberError):  # it has just started, and nobody knows it
            agent.registry.remove(agent.identity.name, agent.now_ns())
            agent.flush()
        self._leave()
        return JSONResponse({"leaving": True}, 202)

    @endpoint("GET /v1/alerts")
    def alerts(self, request: Request) -> Json:
        """The alerts, silences, channels and rules, and whether the caller may change them."""
        shown = views.list_alerts(self._agent, self._program.alerts)
        return {
            "alerts": shown,
            **self._silences(),
            **self._channels(),
            **self._rules(),
            "may_change": request.auth is Permission.COMMAND,
        }

    @endpoint("POST /v1/alerts/test")
    async def test(self, request: Request) -> Json:
        """Send a test message: {"channel": NAME}, or {} for all channels."""
        name, messenger = (await _body(request)).get("channel"), self._program.messenger
        listed = zip(messenger.channels, self._channels()["channels"], strict=True)
        channels = [
            channel
            for channel, shown in listed
            if name is None or name in (str(channel), channel.name, shown["id"], shown["label"])
        ]
        if not messenger.channels:
            raise HTTPException(
                404, "this agent has no channel; add one with `priomon alerts notify`"
            )
        if not channels:
            raise HTTPException(
                404, f"no channel {name!r} here; there is {', '.join(map(str, messenger.channels))}"
            )
        await messenger.send_test(channels)
        return {"channels": messenger.status(channels)}

    @endpoint("POST /v1/alerts/channels")
    async def channels(self, request: Request) -> Json:
        """Tell people from all machines: {"add": "ntfy:TOPIC"}, or no longer: {"remove":
        "ntfy:TOPIC"}.
        """
        match await _body(request):
            case {"add": str(line)}:
                self._program.shared.add_channel(line)
            case {"remove": str(line)}:
                self._program.shared.remove_channel(line)
            case _:
                raise HTTPException(400, 'expected {"add": channel} or {"remove": channel}')
        return self._channels()

    def _channels(self) -> Json:
        return {"channels": views.list_channels(self._program.messenger, self._program.shared)}

    @endpoint("POST /v1/alerts/rules")
    async def rules(self, request: Request) -> Json:
        """Change a rule: {"rule": "memory_full", "above": 90}, or {"remove": "memory_full"}; both
        take "nodes" and "subjects".
        """
        asked, shared = await _body(request), self._program.shared
        match asked:
            case {"remove": str(name)}:
                shared.remove_rule(name, asked.get("nodes", ()), asked.get("subjects", ()))
            case {"rule": str()}:
                try:
                    shared.set_rule(asked)
                except SettingsError as error:
                    raise HTTPException(400, "; ".join(error.problems)) from None
            case _:
                raise HTTPException(
                    400, 'expected {"rule": name} with its keys, or {"remove": name}'
                )
        return self._rules()

    def _rules(self) -> Json:
        return {"rules": views.list_rules(self._agent, self._program.alerts, self._program.shared)}

    @endpoint("GET /v1/silences")
    def silences(self, request: Request) -> Json:
        """The silences, or with ?node=web-3 those that cover it; and whether who asks may change
        them.
        """
        return self._silences(request.query_params.get("node")) | {
            "may_change": request.auth is Permission.COMMAND
        }

    def _silences(self, node: str | None = None) -> Json:
        return {"silences": views.list_silences(self._agent, node)}

    @endpoint("POST /v1/silences")
    async def silence(self, request: Request) -> Json:
        """Begin a silence: {"nodes": "db-*", "seconds": 7200, "reason": "upgrade"}, optionally with
        "subject" and "rule"; 0 ends it.
        """
        asked, agent = await _body(request), self._agent
        nodes, seconds, reason = asked.get("nodes"), asked.get("seconds"), asked.get("reason", "")
        if not (
            isinstance(nodes, str)
            and nodes
            and isinstance(seconds, int | float)
            and isinstance(reason, str)
        ):
            raise HTTPException(
                400, 'expected {"nodes": pattern, "seconds": number, "reason": text}'
            )
        if not 0 <= seconds <= MAX_LIFE_SECONDS:
            raise HTTPException(400, f"seconds: expected 0 to {MAX_LIFE_SECONDS}, found {seconds}")
        subject, rule = (
            normalize_mount_point(str(asked.get("subject") or "")),
            str(asked.get("rule") or ""),
        )
        if seconds == 0:
            end_silence(agent.node, nodes, agent.now_ns(), subject, rule)
        elif typo := views.find_typo(
            agent, self._program.alerts, Silence(nodes, seconds, reason, subject, rule)
        ):
            raise HTTPException(404, typo)
        else:
            start_silence(agent.node, nodes, seconds, reason, agent.now_ns(), subject, rule)
        agent.flush()
        return self._silences()


async def _body(request: Request) -> Json:
    """The JSON object in a request."""
    try:
        document = json.loads(await read_body(request, MAX_BODY_BYTES) or b"{}")
    except (ValueError, RecursionError):
        document = None
    if not isinstance(document, dict):
        raise HTTPException(400, "expected an object in JSON")
    return document


def _number(asked: QueryParams, name: str, otherwise: float, most: float) -> float:
    """A number in a request, above 0 and at most `most`."""
    text = asked.get(name, str(otherwise))
    try:
        number = float(text)
    except ValueError:
        number = 0.0
    if not 0 < number <= most:
        raise HTTPException(
            400, f"{name}: expected more than 0 and up to {most:.10g}, found {text!r}"
        )
    return number


def _as_response(
    handler: Callable[[Request], Any], program: Program, is_saved: bool
) -> Callable[[Request], Awaitable[Response]]:
    async def answer(request: Request) -> Response:
        found = handler(request)
        found = await found if isawaitable(found) else found
        if (
            request.method not in ("GET", "HEAD")
            and is_saved
            and (reason := await program.shared_state.commit()) is not None
        ):
            raise HTTPException(
                507,
                (
                    f"the change is in effect, but this machine could not save it: {reason}; "
                    "check its state folder"
                ),
            )
        return found if isinstance(found, Response) else JSONResponse(found)

    return answer


def _notices(program: Program) -> list[Json]:
    """Return everything that needs attention, the worst first."""
    return [*program.alerts.notices(), *program.slow_line_notices.notices()]


def create_app(
    program: Program,
    tokens: Tokens,
    events: EventSource,
    leave: Callable[[], None],
    more: Sequence[BaseRoute] = (),
) -> App:
    """The application for the agent of `program`, with `more` routes.

    `leave` makes the agent leave and returns at once.
    """
    api = Api(program, tokens, events, leave)
    paths = [
        (method, path, _as_response(getattr(api, name), program, path.startswith(DURABLE_PATHS)))
        for method, path, name in ROUTES
    ]
    paths += [
        (method, former_path, answer)
        for method, path, answer in paths
        for former_path, now in deprecated.PATHS.items()
        if now == path
    ]
    routes = [Route(path, answer, methods=[method]) for method, path, answer in paths]
    pages = Pages(
        lambda: build_overview(program.agent, _notices(program), program.alerts.exempt), tokens
    )
    return build_app(
        [*routes, *pages.routes, *more],
        events,
        tokens,
        Permission.READ,
        error_response,
        ERROR_STATUSES,
    )
