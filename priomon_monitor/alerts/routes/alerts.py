"""The endpoints for alerts and their rules."""

from __future__ import annotations

from dataclasses import dataclass

from starlette.exceptions import HTTPException
from starlette.requests import Request
from starlette.responses import Response

from priomon_core.errors import FieldError
from priomon_monitor.alerts import views
from priomon_monitor.alerts.delivery.dispatcher import Dispatcher
from priomon_monitor.alerts.evaluation.evaluator import AlertEvaluator
from priomon_monitor.alerts.shared_config import SharedConfig, read_scope
from priomon_monitor.alerts.shared_store import describe_scope
from priomon_monitor.configuration.edits import pop_flag, refuse_clash
from priomon_node.agent import Agent
from priomon_node.runtime.types import Json
from priomon_node.settings.rules import Rule
from priomon_node.settings.values import SettingsError
from priomon_node.web.endpoints import endpoint, is_admin, read_json_body
from priomon_node.web.registry import Registry


@dataclass(frozen=True)
class AlertsApi:
    """The request handlers."""

    agent: Agent
    evaluator: AlertEvaluator
    dispatcher: Dispatcher
    shared: SharedConfig

    def register(self, registry: Registry) -> None:
        """Add the endpoints."""
        registry.endpoints.append(self)
        registry.durable_paths.append("/v1/alerts/rules")

    @endpoint("GET /v1/alerts")
    def list_alerts(self, request: Request) -> Json:
        """Return the alerts, silences, channels and rules, and whether the caller is an admin."""
        return {
            "alerts": views.list_alerts(self.agent, self.evaluator),
            **views.list_silences(self.agent),
            "channels": views.list_channels(self.dispatcher, self.shared, is_admin(request)),
            "rules": self._rules(),
            "may_change": is_admin(request),
        }

    @endpoint("POST /v1/alerts/rules")
    async def change_rules(self, request: Request) -> Json | Response:
        """Change a rule: {"rule": "memory_full", "above": 90} or {"remove": "memory_full"}.

        Both forms accept "nodes" and "subjects". With "replace": false, the rule must be new.
        "edits" has the name, nodes and subjects of a rule that it takes the place of.
        """
        body = await read_json_body(request)
        may_replace = pop_flag(body, "replace", default=True)
        match body:
            case {"remove": str(name)}:
                self.shared.remove_rule(name, body.get("nodes", ()), body.get("subjects", ()))
                return {"rules": self._rules(), "warnings": []}
            case {"rule": str()}:
                return self._set_rule(body, may_replace)
        raise HTTPException(400, 'expected {"rule": name, ...} or {"remove": name}')

    def _set_rule(self, body: Json, may_replace: bool) -> Json | Response:
        """Add or change a rule. `replaced` in the answer has the values that it no longer has."""
        edits = body.pop("edits", None)
        if not (edits is None or (isinstance(edits, dict) and "rule" in edits)):
            raise FieldError("edits", 'expected {"rule": name, "nodes": ..., "subjects": ...}')
        wanted, edited = read_scope(body), read_scope(edits) if edits else None
        self.shared.apply()
        before = self._find_rule(wanted)
        if before and not may_replace and not (edited and edited.scope == wanted.scope):
            reason = f"the rule {describe_scope(wanted)} exists; choose another name, or edit it"
            return refuse_clash("rule", reason, before)
        try:
            warnings = self.shared.set_rule(body, inherits=may_replace, edits=edited)
        except FieldError:
            raise  # the response names the field
        except SettingsError as error:
            raise HTTPException(400, "; ".join(error.problems)) from None
        after = self._find_rule(wanted)
        replaced = {key: value for key, value in before.items() if after.get(key) != value}
        return {"rules": self._rules(), "replaced": replaced, "warnings": warnings}

    def _find_rule(self, wanted: Rule) -> Json:
        """Return the row of the rule that is in effect for a scope, or {}."""
        rows = zip(self.evaluator.rules, self._rules(), strict=True)
        return next((row for rule, row in rows if rule.scope == wanted.scope), {})

    def _rules(self) -> list[Json]:
        return views.list_rules(self.agent, self.evaluator, self.shared)
