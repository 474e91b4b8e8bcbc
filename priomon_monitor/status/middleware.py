"""Serves /status and everything below it, ahead of access control and the API's router.

These requests never reach code that reads credentials, sets cookies or explains errors, so a
response depends on nothing but the report and the path. Visitors also do not count towards the
limit on concurrent API requests.
"""

from __future__ import annotations

import asyncio
import re
from concurrent.futures import Future
from functools import partial

from starlette.requests import Request
from starlette.responses import PlainTextResponse, RedirectResponse, Response
from starlette.types import ASGIApp, Receive, Scope, Send

from priomon_core.config import SECOND
from priomon_monitor.alerts.evaluation.evaluator import AlertEvaluator
from priomon_monitor.checks.service import CheckService
from priomon_monitor.status.rendering import PAGE_PATH, Document, render_documents
from priomon_monitor.status.report import build_report
from priomon_node.agent import Agent
from priomon_node.runtime.concurrency import Worker

CACHE_SECONDS = 5
ACCEPTS_GZIP = re.compile(r"\bgzip(?!\s*;\s*q=0(\.0*)?\s*(,|$))", re.IGNORECASE)  # q=0 refuses it
HEADERS = {
    "cache-control": f"max-age={CACHE_SECONDS}",
    "cross-origin-resource-policy": "cross-origin",  # other sites embed the badges
    "referrer-policy": "no-referrer",
    "vary": "accept-encoding",
    "x-content-type-options": "nosniff",
}


class StatusPageMiddleware:
    """Answers requests for the status page, and passes all others on to `app`.

    The documents are rendered in a thread, at most once in `CACHE_SECONDS`, and only on demand.
    """

    def __init__(
        self, app: ASGIApp, agent: Agent, evaluator: AlertEvaluator, checks: CheckService
    ) -> None:
        self._app = app
        self._agent = agent
        self._evaluator = evaluator
        self._checks = checks
        self._worker = Worker()
        self._rendering: Future[dict[str, Document]] | None = None  # None while the page is off
        self._expires_at: int | None = None  # on the agent's clock (ns)

    async def __call__(self, scope: Scope, receive: Receive, send: Send) -> None:
        if scope["type"] != "http" or not f"{scope['path']}/".startswith(f"{PAGE_PATH}/"):
            await self._app(scope, receive, send)
            return
        response = await self._respond(Request(scope))
        response.headers.update(HEADERS)
        await response(scope, receive, send)

    async def _respond(self, request: Request) -> Response:
        if request.method not in ("GET", "HEAD"):
            return PlainTextResponse("Method not allowed\n", 405, {"allow": "GET, HEAD"})
        path = request.scope["path"]
        if path == f"{PAGE_PATH}/":
            return RedirectResponse(f"..{PAGE_PATH}")
        document = (await self._documents()).get(path)
        if document is None:
            return PlainTextResponse("Not found\n", 404)
        if ACCEPTS_GZIP.search(request.headers.get("accept-encoding", "")):
            headers = document.headers | {"content-encoding": "gzip"}
            return Response(document.gzipped, document.status, headers)
        return Response(document.body, document.status, document.headers)

    async def _documents(self) -> dict[str, Document]:
        now = self._agent.now_ns()
        if self._expires_at is None or now >= self._expires_at:
            report = build_report(
                self._agent, self._evaluator, self._checks, self._agent.unix_time()
            )
            render = partial(render_documents, report)
            self._rendering = self._worker.submit(render) if report.services else None
            self._expires_at = now + CACHE_SECONDS * SECOND
        return {} if self._rendering is None else await asyncio.wrap_future(self._rendering)
