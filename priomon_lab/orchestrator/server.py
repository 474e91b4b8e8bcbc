"""The orchestrator's pages and API: start a run, watch it, and read the results.

    GET  /                     the live page of the current run
    GET  /start                the form; POST /start begins a run: scenario, seed, set (PATH=VALUE, one a line), as a form or as JSON
    POST /stop                 end the run
    GET  /login                the form for the token; POST /login takes it
    GET  /runs                 results of earlier runs; /runs/{name} those of one folder, /runs/{name}/{path} its report and pictures
    GET  /api/state            the run as JSON: phase, progress, nodes, curves, log
    GET  /api/events           server-sent events `state` with what changed, at most one a second
    GET  /healthz              the process answers (no token needed)

Browsers get pages, programs JSON; an error is {"error": reason}: 409 while a run goes on, 404 for
an unknown scenario, 400 for a wrong one, with every mistake and its line. See access.py for who may
ask.
"""

from __future__ import annotations

import asyncio
import json
from pathlib import Path
from typing import Any
from urllib.parse import parse_qsl

from starlette.concurrency import run_in_threadpool
from starlette.requests import Request
from starlette.responses import FileResponse, JSONResponse, RedirectResponse, Response
from starlette.routing import Route

from priomon_core.errors import SettingError
from priomon_lab.orchestrator.archive import Archive, NotFoundError
from priomon_lab.orchestrator.pages import render_error, render_page
from priomon_lab.orchestrator.runs import ConflictError, RunManager
from priomon_lab.orchestrator.scenarios import find_scenario, list_scenarios
from priomon_node.network.tokens import Permission, Tokens
from priomon_node.web.access import set_login_cookie
from priomon_node.web.pages import accepts_html, static_files
from priomon_node.web.server import App, build_app, read_body
from priomon_node.web.streams import EventSource, event_stream
from priomon_results.files import OutputError
from priomon_sim.scenario.errors import ScenarioError

PUBLISH_INTERVAL_SECONDS = 1.0  # seconds between two looks at the run for those who listen
MAX_FORM_BYTES = 64 << 10  # bytes
MAIN_OVERLAYS = ("coverage", "delivery", "traffic")  # shown first
STATIC = Path(__file__).parent / "page" / "static"
# A report is one file.
RESULT_POLICY = (
    "default-src 'none'; style-src 'unsafe-inline'; img-src 'self' data:; frame-ancestors 'none'"
)
PLAYER_POLICY = (
    "sandbox allow-scripts; default-src 'none'; style-src 'unsafe-inline'; "
    "script-src 'unsafe-inline'; img-src data:"
)
ERROR_STATUS: dict[type[Exception], int] = {
    ConflictError: 409,
    NotFoundError: 404,
    ScenarioError: 400,
    SettingError: 400,
    OutputError: 503,
}


def parse_start_request(given: Any) -> tuple[str, list[tuple[str, str]]]:
    """The name of a scenario to run, and changed settings as (path, value). Raises `SettingError`.

    `given` is {scenario, seed, set}, of a form or of JSON; `set` is a list of PATH=VALUE, or text
    with one a line.
    """
    if not isinstance(given, dict) or not isinstance(given.get("scenario"), str):
        raise SettingError(
            "scenario: name the scenario to run, such as live10; GET /start lists them"
        )
    if unknown := given.keys() - {"scenario", "seed", "set"}:
        raise SettingError(f"{min(unknown)}: there is no such field; expected scenario, seed, set")
    lines = given.get("set", "")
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
    seed = str(given.get("seed", "")).strip()
    return given["scenario"], [*settings, ("seed", seed)] if seed else settings


class Site:
    """The handlers, one per path."""

    def __init__(
        self, runs: RunManager, scenarios: Path, results: Path, events: EventSource, tokens: Tokens
    ) -> None:
        self._runs = runs
        self._scenarios = scenarios
        self._archive = Archive(results)
        self._events = events
        self._tokens = tokens

    async def healthz(self, request: Request) -> Response:
        return JSONResponse({"healthy": True})

    async def live(self, request: Request) -> Response:
        return render_page("live")

    async def state(self, request: Request) -> Response:
        return JSONResponse(self._runs.progress.document())

    async def events(self, request: Request) -> Response:
        return event_stream(self._events)

    def start_form(self, request: Request) -> Response:
        found = list_scenarios(self._scenarios)
        if not accepts_html(request):
            return JSONResponse({"scenarios": found})
        return render_page(
            "start", choices=found, folder=self._scenarios, progress=self._runs.progress
        )

    async def start(self, request: Request) -> Response:
        scenario, overrides = parse_start_request(await _fields(request))
        begun = await run_in_threadpool(
            lambda: self._runs.start(find_scenario(self._scenarios, scenario), overrides)
        )
        return (
            RedirectResponse("/", 303)
            if accepts_html(request)
            else JSONResponse(begun.document(), 202)
        )

    async def stop(self, request: Request) -> Response:
        self._runs.stop()
        return (
            RedirectResponse("/", 303)
            if accepts_html(request)
            else JSONResponse({"stopping": True}, 202)
        )

    def runs(self, request: Request) -> Response:
        found = self._archive.all()
        if not accepts_html(request):
            return JSONResponse(
                {
                    "results": [
                        {"name": one.name, "runs": len(one.runs), "problem": one.problem}
                        for one in found
                    ]
                }
            )
        return render_page("runs", all=found)

    def results(self, request: Request) -> Response:
        found = self._archive.results(request.path_params["name"])
        pictures = [
            file for file in found.files if file.startswith("compare/") and file.endswith(".svg")
        ]
        pictures.sort(key=lambda file: (Path(file).stem not in MAIN_OVERLAYS, file))
        return render_page(
            "results", results=found, comparison=found.comparison(), pictures=pictures
        )

    def result(self, request: Request) -> Response:
        path, media_type = self._archive.file(
            request.path_params["name"], request.path_params["path"]
        )
        policy = PLAYER_POLICY if path.name == "play.html" else RESULT_POLICY
        return FileResponse(
            path, media_type=media_type, headers={"content-security-policy": policy}
        )

    async def login_form(self, request: Request) -> Response:
        return render_page("login", problem=None)

    async def login(self, request: Request) -> Response:
        given = (await _fields(request)).get("token", "").strip()
        if self._tokens.permission_of(given) is None:
            return render_page("login", 401, problem="This is not the token.")
        answer = RedirectResponse("/", 303)
        set_login_cookie(request, answer, given)
        return answer


async def _fields(request: Request) -> dict[str, Any]:
    """The fields of a form, or a JSON object. Raises `SettingError`."""
    body = await read_body(request, MAX_FORM_BYTES)
    try:
        if request.headers.get("content-type", "").startswith("application/json"):
            given = json.loads(body)
            return given if isinstance(given, dict) else {}
        pairs = parse_qsl(body.decode(), keep_blank_values=True)
        fields = dict(pairs)
        if "set" in fields:  # it may be repeated, like --set
            fields["set"] = "\n".join(value for name, value in pairs if name == "set")
        return fields
    except (ValueError, RecursionError):
        raise SettingError("the body is neither a form nor a JSON object") from None


async def publish_progress(
    runs: RunManager, events: EventSource, every: float = PUBLISH_INTERVAL_SECONDS
) -> None:
    """Publish changes of the run, at most once a second, so that the thread that runs never waits
    for a reader.
    """
    told = runs.progress
    while True:
        await asyncio.sleep(every)
        if runs.progress is not told:
            told = runs.progress
            events.publish("state", **told.update_document())


def create_app(
    runs: RunManager, scenarios: Path, results: Path, events: EventSource, tokens: Tokens
) -> App:
    """The application. Without `tokens`, only programs on this machine may use it."""
    site = Site(runs, scenarios, results, events, tokens)
    routes = [
        Route("/", site.live),
        Route("/start", site.start_form),
        Route("/start", site.start, methods=["POST"]),
        Route("/stop", site.stop, methods=["POST"]),
        Route("/runs", site.runs),
        Route("/runs/{name}", site.results),
        Route("/runs/{name}/{path:path}", site.result),
        Route("/login", site.login_form),
        Route("/login", site.login, methods=["POST"]),
        Route("/api/state", site.state),
        Route("/api/events", site.events),
        Route("/healthz", site.healthz),
        static_files(STATIC),
    ]

    return build_app(routes, events, tokens, Permission.COMMAND, render_error, ERROR_STATUS)
