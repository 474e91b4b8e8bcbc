"""Serves the orchestrator's web UI and HTTP API.

    GET  /                    the live view of the current run
    GET  /start               the form to start a run
    POST /start               start a run; the fields are scenario, seed and set (form or JSON)
    POST /repeat              start the latest run again
    POST /stop                stop the run
    POST /act                 act on a node of the run; the fields are action and node
    GET  /login               the login form; ?token= from the printed link skips it
    POST /login               log in with the token
    GET  /runs                all results
    GET  /runs/{name}         the results in one directory
    GET  /runs/{name}/{id}    the scenario of a live run in the database
    GET  /runs/{name}/{path}  a report or plot
    GET  /api/state           the state of the run as JSON
    GET  /api/events          server-sent `state` events, at most one per second
    GET  /healthz             the health check, which needs no token

Browsers get HTML and other clients get JSON. An error is {"error": reason}, with status 400 for an
invalid scenario, 404 for an unknown one, and 409 during a run. `priomon_node.web.access` implements
authentication.
"""

import asyncio
import json
from pathlib import Path
from typing import Any
from urllib.parse import parse_qsl

import yaml
from starlette.concurrency import run_in_threadpool
from starlette.requests import Request
from starlette.responses import (
    FileResponse,
    JSONResponse,
    PlainTextResponse,
    RedirectResponse,
    Response,
)
from starlette.routing import Route

from priomon_core.errors import SettingError
from priomon_core.helpers.yaml_text import Dumper
from priomon_lab.orchestrator import form
from priomon_lab.orchestrator.agents import AgentError
from priomon_lab.orchestrator.archive import Archive, NotFoundError
from priomon_lab.orchestrator.controls import ActionError
from priomon_lab.orchestrator.login import log_in
from priomon_lab.orchestrator.pages import render_error, render_page
from priomon_lab.orchestrator.pool import Capacity
from priomon_lab.orchestrator.records import name_player
from priomon_lab.orchestrator.runs import ConflictError, RunManager
from priomon_lab.orchestrator.scenarios import find_scenario, list_scenarios
from priomon_node.client.http_client import ClientError
from priomon_node.network.tokens import Permission, Tokens
from priomon_node.web.event_source import EventSource
from priomon_node.web.responses import accepts_html, static_files
from priomon_node.web.server import App, build_app, read_body
from priomon_node.web.streams import event_stream
from priomon_results.files import OutputError
from priomon_results.plots.colours import PRIORITY_COLOURS
from priomon_results.recording import drawing_module
from priomon_sim.inputs.csv_file import TraceError
from priomon_sim.network.topology import TopologyError
from priomon_sim.scenario.document import load
from priomon_sim.scenario.errors import ScenarioError

PUBLISH_INTERVAL_SECONDS = 1.0
MAX_FORM_BYTES = 64 << 10
MAIN_OVERLAYS = ("priorities", "traffic")  # shown first
STATIC = Path(__file__).parent / "page" / "static"
RESULTS_LINK = b'<nav><a href="/runs">&larr; Results</a></nav>'
# Content security policies. Reports and the player are self-contained files.
RESULT_POLICY = (
    "default-src 'none'; style-src 'unsafe-inline'; img-src 'self' data:; frame-ancestors 'none'"
)
PLAYER_POLICY = (
    "sandbox allow-scripts; default-src 'none'; style-src 'unsafe-inline'; "
    "script-src 'unsafe-inline'; img-src data:"
)
ERROR_STATUS: dict[type[Exception], int] = {
    ActionError: 409,
    ConflictError: 409,
    NotFoundError: 404,
    ScenarioError: 400,
    SettingError: 400,
    TopologyError: 400,
    TraceError: 400,
    OutputError: 503,
    AgentError: 502,
    ClientError: 502,
}


def parse_start_request(body: Any) -> tuple[str, list[tuple[str, str]]]:
    """Return the scenario name and the (path, value) overrides of a start request.

    `body` has the keys scenario, seed and set. `set` is a list of PATH=VALUE strings, or text
    with one per line. Raises `SettingError`.
    """
    if not isinstance(body, dict) or not isinstance(body.get("scenario"), str):
        raise SettingError(
            "scenario: expected a scenario name, such as live10; GET /start lists them"
        )
    if unknown := body.keys() - {"scenario", "seed", "set"}:
        raise SettingError(f"{min(unknown)}: unknown field; expected scenario, seed, set")
    lines = body.get("set", "")
    if isinstance(lines, str):
        lines = lines.splitlines()
    if not isinstance(lines, list):
        raise SettingError("set: expected a list of PATH=VALUE")
    settings = []
    for line in filter(None, (str(line).strip() for line in lines)):
        path, _, text = line.partition("=")
        if not path or "=" not in line:
            raise SettingError(
                f"set: expected PATH=VALUE, such as network.loss=20%, found {line!r}"
            )
        settings.append((path.strip(), text.strip()))
    seed = str(body.get("seed", "")).strip()
    return body["scenario"], [*settings, ("seed", seed)] if seed else settings


class Site:
    """The HTTP request handlers of the orchestrator's web UI and API."""

    def __init__(
        self, runs: RunManager, scenarios: Path, results: Path, events: EventSource, tokens: Tokens
    ) -> None:
        self._runs = runs
        self._scenarios = scenarios
        self._archive = Archive(results)
        self._events = events
        self._tokens = tokens
        self._entered: dict[str, dict[str, str]] = {}  # the form's changed fields, by scenario

    async def healthz(self, request: Request) -> Response:
        return JSONResponse({"healthy": True})

    async def live(self, request: Request) -> Response:
        return render_page("live", colours=PRIORITY_COLOURS)

    def drawing_code(self, request: Request) -> Response:
        return Response(drawing_module(), media_type="text/javascript")

    async def state(self, request: Request) -> Response:
        return JSONResponse(self._runs.progress.document())

    async def events(self, request: Request) -> Response:
        return event_stream(self._events)

    def start_form(self, request: Request) -> Response:
        if not accepts_html(request):
            capacity = None if self._runs.pool else Capacity()  # a program's run waits for agents
            return JSONResponse({"scenarios": list_scenarios(self._scenarios, capacity)})
        name = request.query_params.get("scenario", self._runs.progress.scenario)
        entered = {} if "defaults" in request.query_params else self._entered.get(name, {})
        return self._render_form(self._survey(), entered | {"scenario": name})

    async def start(self, request: Request) -> Response:
        fields = await _read_fields(request)
        if accepts_html(request):
            return await run_in_threadpool(self._start_from_form, fields)
        scenario, overrides = parse_start_request(fields)
        progress = await run_in_threadpool(
            lambda: self._runs.start(find_scenario(self._scenarios, scenario), overrides)
        )
        return JSONResponse(progress.document(), 202)

    def _start_from_form(self, fields: dict[str, Any]) -> Response:
        """Start a run, or show the form again with the reason why it cannot run."""
        capacity = self._survey()
        try:
            others = {name: fields[name] for name in fields if not name.startswith(form.PREFIX)}
            name, typed = parse_start_request(others)
            path = find_scenario(self._scenarios, name)
            overrides = capacity.fit(path, [*form.read_form(path, fields), *typed])
            capacity.check(load(path, overrides, trusted=False))
            self._runs.start(path, overrides)
            self._entered[name] = form.remember_fields(path, fields, capacity)
        except ConflictError as error:
            return self._render_form(capacity, fields, 409, str(error))
        except ScenarioError as error:
            return self._render_form(capacity, fields, 400, form.describe_error(error))
        except SettingError as error:
            return self._render_form(capacity, fields, 400, str(error))
        return RedirectResponse("/", 303)

    def _survey(self) -> Capacity:
        return self._runs.pool.survey() if self._runs.pool else Capacity()

    def _render_form(
        self, capacity: Capacity, fields: dict[str, Any], status: int = 200, problem: str = ""
    ) -> Response:
        content = form.describe_form(self._scenarios, capacity, str(fields.get("scenario")), fields)
        content["is_real"] = self._runs.pool is not None and self._runs.pool.real
        return render_page(
            "start", status, problem=problem, progress=self._runs.progress, **content
        )

    async def act(self, request: Request) -> Response:
        fields = await _read_fields(request)
        action, node = (str(fields.get(name, "")) for name in ("action", "node"))
        return JSONResponse({"message": await run_in_threadpool(self._runs.act, action, node)}, 202)

    def repeat(self, request: Request) -> Response:
        return _acknowledge(request, self._runs.repeat().document())

    async def stop(self, request: Request) -> Response:
        self._runs.stop()
        return _acknowledge(request, {"stopping": True})

    def runs(self, request: Request) -> Response:
        all_results = self._archive.all()
        if accepts_html(request):
            return render_page("runs", all=all_results)
        rows = [
            {
                "name": results.name,
                "runs": len(results.runs),
                "live_runs": len(results.live_runs()),
                "problem": results.problem,
            }
            for results in all_results
        ]
        return JSONResponse({"results": rows})

    def results(self, request: Request) -> Response:
        results = self._archive.results(request.path_params["name"])
        pictures = [
            file for file in results.files if file.startswith("compare/") and file.endswith(".svg")
        ]
        pictures.sort(key=lambda file: (Path(file).stem not in MAIN_OVERLAYS, file))
        return render_page(
            "results", results=results, comparison=results.comparison(), pictures=pictures
        )

    def scenario(self, request: Request) -> Response:
        results = self._archive.results(request.path_params["name"])
        settings = dict(results.find_run(request.path_params["id"]).parameters)
        return PlainTextResponse(yaml.dump(settings, Dumper=Dumper, sort_keys=False))

    def result(self, request: Request) -> Response:
        path, media_type = self._archive.file(
            request.path_params["name"], request.path_params["path"]
        )
        is_player = path.match("play.html") or path.match(name_player("*"))
        headers = {"content-security-policy": PLAYER_POLICY if is_player else RESULT_POLICY}
        if media_type == "text/html" and not is_player:
            # The stored file has no such link, because it is also read without this server.
            page = path.read_bytes().replace(b"<body>", b"<body>" + RESULTS_LINK, 1)
            return Response(page, media_type=media_type, headers=headers)
        return FileResponse(path, media_type=media_type, headers=headers)

    async def login_form(self, request: Request) -> Response:
        if "token" in request.query_params:
            return log_in(request, self._tokens, request.query_params["token"])
        return render_page("login", problem=None)

    async def login(self, request: Request) -> Response:
        token = str((await _read_fields(request)).get("token", "")).strip()
        return log_in(request, self._tokens, token)


def _acknowledge(request: Request, document: dict[str, Any]) -> Response:
    return RedirectResponse("/", 303) if accepts_html(request) else JSONResponse(document, 202)


async def _read_fields(request: Request) -> dict[str, Any]:
    """Parse the request body as a form or a JSON object. Raises `SettingError`."""
    body = await read_body(request, MAX_FORM_BYTES)
    try:
        if request.headers.get("content-type", "").startswith("application/json"):
            document = json.loads(body)
            return document if isinstance(document, dict) else {}
        pairs = parse_qsl(body.decode(), keep_blank_values=True)
        fields = dict(pairs)
        if "set" in fields:  # it may be repeated, like --set
            fields["set"] = "\n".join(value for name, value in pairs if name == "set")
        return fields
    except ValueError, RecursionError:
        raise SettingError("the body is neither a form nor a JSON object") from None


async def publish_progress(
    runs: RunManager, events: EventSource, every: float = PUBLISH_INTERVAL_SECONDS
) -> None:
    """Check the run's state at an interval of `every` seconds, and publish any change.

    Polling ensures that the run's thread never waits for a client.
    """
    published = runs.progress
    while True:
        await asyncio.sleep(every)
        if runs.progress is not published:
            published = runs.progress
            events.publish("state", **published.update_document())


def create_app(
    runs: RunManager, scenarios: Path, results: Path, events: EventSource, tokens: Tokens
) -> App:
    """Create the web application, for clients that have one of the `tokens`."""
    site = Site(runs, scenarios, results, events, tokens)
    routes = [
        Route("/", site.live),
        Route("/start", site.start_form),
        Route("/start", site.start, methods=["POST"]),
        Route("/repeat", site.repeat, methods=["POST"]),
        Route("/stop", site.stop, methods=["POST"]),
        Route("/runs", site.runs),
        Route("/runs/{name}", site.results),
        Route("/runs/{name}/{id:int}", site.scenario),
        Route("/runs/{name}/{path:path}", site.result),
        Route("/act", site.act, methods=["POST"]),
        Route("/login", site.login_form),
        Route("/login", site.login, methods=["POST"]),
        Route("/api/state", site.state),
        Route("/api/events", site.events),
        Route("/healthz", site.healthz),
        Route("/static/replay.js", site.drawing_code),
        static_files(STATIC),
    ]

    return build_app(routes, events, tokens, Permission.READ, render_error, ERROR_STATUS)
