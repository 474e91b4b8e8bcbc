"""The endpoints for the overview of the cluster, and for the stream of its changes."""

from __future__ import annotations

import asyncio
from collections.abc import Callable
from dataclasses import dataclass
from functools import partial

from starlette.requests import Request
from starlette.responses import Response

from priomon_core import __version__
from priomon_core.state.identity import Address
from priomon_monitor.alerts.evaluation.evaluator import AlertEvaluator
from priomon_monitor.checks.views import CheckView
from priomon_monitor.overview.combined import Overview
from priomon_node.agent import Agent
from priomon_node.cluster.data_usage import DataUsage, ResourceUsage
from priomon_node.cluster.slow_lines import SlowLineNotices
from priomon_node.network.tokens import Holder, Permission, Tokens
from priomon_node.runtime.types import Json
from priomon_node.web.endpoints import endpoint, is_admin
from priomon_node.web.streams import Stream, live_updates


@dataclass
class LiveApi:
    """The request handlers. Streams end when `stop` is set."""

    get_agent: Callable[[], Agent]
    get_http: Callable[[], Address | None]
    evaluator: AlertEvaluator
    list_checks: Callable[[], list[CheckView]]
    slow_lines: SlowLineNotices
    data_usage: DataUsage
    tokens: Tokens
    stop: asyncio.Event
    has_history: bool

    def __post_init__(self) -> None:
        self._tracker = Overview()
        self._resource_usage = ResourceUsage()

    @property
    def _agent(self) -> Agent:
        return self.get_agent()

    @endpoint("GET /v1/overview")
    def get_overview(self, request: Request) -> Json:
        """Return a summary of all machines and the current problems."""
        return self.build_overview() | {"cost": self._resource_usage(self._agent)}

    @endpoint("GET /v1/live")
    def stream_overview(self, request: Request) -> Json | Response:
        """Stream the overview and then its changes. With ?once, return the first event as JSON."""
        poll = partial(self._live_update, request)
        if "once" in request.query_params:
            _, update = poll(0)
            return update
        return Stream(live_updates(poll), self.stop)

    def _live_update(self, request: Request, revision: int) -> tuple[int, Json]:
        holder = request.scope.get("holder") or Holder(Permission.READ)
        revision, changes = self._changes_since(self._tracker, revision)
        http = self.get_http()
        return revision, changes | {
            "version": __version__,
            "cost": self._resource_usage(self._agent),
            "data": self.data_usage.status(),
            "has_history": self.has_history,
            "is_catching_up": not self.evaluator.freshness.may_act(self._agent.now_ns()),
            "may_change": is_admin(request),
            "login": holder.login and ("reader" if holder.role is Permission.READ else "admin"),
            "ticket": self.tokens.issue_ticket(holder),
            "port": http and http.port,
        }

    def build_overview(self) -> Json:
        """Return the complete overview."""
        _, overview = self._changes_since(Overview(), 0)
        return overview

    def _changes_since(self, tracker: Overview, revision: int) -> tuple[int, Json]:
        notices = [*self.evaluator.notices(), *self.slow_lines.notices()]  # the worst first
        return tracker.changes_since(
            revision, self._agent, notices, self.evaluator.exempt, self.list_checks()
        )
