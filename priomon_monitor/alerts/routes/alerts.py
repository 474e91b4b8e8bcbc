"""The endpoints for alerts and their rules."""

from __future__ import annotations

from typing import TYPE_CHECKING

from starlette.exceptions import HTTPException
from starlette.requests import Request

from priomon_core.errors import FieldError
from priomon_monitor.alerts import views
from priomon_node.runtime.types import Json
from priomon_node.settings.values import SettingsError
from priomon_node.web.endpoints import endpoint, is_admin, read_json_body
from priomon_node.web.registry import Registry

if TYPE_CHECKING:
    from priomon_monitor.alerts.delivery.dispatcher import Dispatcher
    from priomon_monitor.alerts.evaluation.evaluator import AlertEvaluator
    from priomon_monitor.alerts.shared_config import SharedConfig
    from priomon_node.agent import Agent


class AlertsApi:
    """The request handlers."""

    def __init__(
        self, agent: Agent, evaluator: AlertEvaluator, dispatcher: Dispatcher, shared: SharedConfig
    ) -> None:
        self._agent = agent
        self._evaluator = evaluator
        self._dispatcher = dispatcher
        self._shared = shared

    def register(self, registry: Registry) -> None:
        """Add the endpoints."""
        registry.endpoints.append(self)
        registry.durable_paths.append("/v1/alerts/rules")

    @endpoint("GET /v1/alerts")
    def list_alerts(self, request: Request) -> Json:
        """Return the alerts, silences, channels and rules, and whether the caller is an admin."""
        return {
            "alerts": views.list_alerts(self._agent, self._evaluator),
            **views.list_silences(self._agent),
            "channels": self._channels(request),
            "rules": self._rules(),
            "may_change": is_admin(request),
        }

    @endpoint("POST /v1/alerts/rules")
    async def change_rules(self, request: Request) -> Json:
        """Change a rule: {"rule": "memory_full", "above": 90} or {"remove": "memory_full"}.

        Both forms accept "nodes" and "subjects".
        """
        body = await read_json_body(request)
        shared = self._shared
        warnings: list[str] = []
        match body:
            case {"remove": str(name)}:
                shared.remove_rule(name, body.get("nodes", ()), body.get("subjects", ()))
            case {"rule": str()}:
                try:
                    warnings = shared.set_rule(body)
                except FieldError:
                    raise  # the response names the field
                except SettingsError as error:
                    raise HTTPException(400, "; ".join(error.problems)) from None
            case _:
                raise HTTPException(400, 'expected {"rule": name, ...} or {"remove": name}')
        return {"rules": self._rules(), "warnings": warnings}

    def _channels(self, request: Request) -> list[Json]:
        return views.list_channels(self._dispatcher, self._shared, is_admin(request))

    def _rules(self) -> list[Json]:
        return views.list_rules(self._agent, self._evaluator, self._shared)
