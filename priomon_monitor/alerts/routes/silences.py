"""The endpoints for silences and maintenance. docs/reference/http-api.md describes them."""

from __future__ import annotations

import re
from collections.abc import Sequence
from dataclasses import replace
from typing import TYPE_CHECKING

from starlette.exceptions import HTTPException
from starlette.requests import Request

from priomon_core.errors import FieldError, SettingError
from priomon_core.shared.entry import MAX_LIFE_SECONDS
from priomon_monitor.alerts import maintenance, views
from priomon_monitor.alerts.sections.silences import SilenceSection
from priomon_monitor.alerts.silences import (
    Silence,
    active_silences,
    end_silence,
    start_silence,
    validate_silence,
)
from priomon_monitor.configuration.service import Configuration
from priomon_node.network.tokens import Permission
from priomon_node.runtime.types import Json
from priomon_node.settings.rules import normalize_mount_point
from priomon_node.web.endpoints import RejectedField, endpoint, read_json_body
from priomon_node.web.registry import Registry

if TYPE_CHECKING:
    from priomon_monitor.alerts.evaluation.evaluator import AlertEvaluator
    from priomon_node.agent import Agent

SCHEDULE_KEYS = ("at", "cron", "timezone")
_SEPARATOR = re.compile(r",(?![^\[]*\])")  # a comma, except in a pattern such as web-[1,2]


class SilencesApi:
    """The request handlers for silences."""

    def __init__(
        self, agent: Agent, evaluator: AlertEvaluator, configuration: Configuration
    ) -> None:
        self._agent = agent
        self._evaluator = evaluator
        self._configuration = configuration
        self._section = SilenceSection(agent, evaluator)

    def register(self, registry: Registry) -> None:
        """Add the endpoints."""
        registry.endpoints.append(self)
        registry.durable_paths.append("/v1/silences")

    @endpoint("GET /v1/silences")
    def list_silences(self, request: Request) -> Json:
        """Return all silences and plans, or with ?node=web-3 those that cover one node."""
        listed = views.list_silences(self._agent, request.query_params.get("node"))
        return listed | {"may_change": request.auth is Permission.COMMAND}

    @endpoint("POST /v1/silences")
    async def change_silence(self, request: Request) -> Json:
        """Add a silence: {"nodes": "db-*", "seconds": 7200, "reason": "upgrade"}.

        "subject" and "rule" narrow it down, and "at" or "cron" plan it. 0 seconds ends what is in
        effect, and "remove" removes plans.
        """
        body = await read_json_body(request)
        silences = self._read_silences(body)
        result: Json = {}
        if body.get("remove"):
            self._remove(silences, body.get("id"))
        elif silences[0].seconds == 0:
            self._end(silences)
        else:
            for silence in silences:
                if typo := views.find_typo(self._agent, self._evaluator, silence):
                    raise RejectedField(404, typo.field, typo.message)
                validate_silence(silence)
            if any(body.get(key) for key in SCHEDULE_KEYS):
                result = self._plan(silences, {key: body.get(key) for key in SCHEDULE_KEYS})
            else:
                self._start(silences)
        self._agent.flush()
        return views.list_silences(self._agent) | result

    def _read_silences(self, body: Json) -> list[Silence]:
        """Return a silence for each target in a request."""
        nodes, reason = body.get("nodes"), body.get("reason", "")
        seconds = body.get("seconds", 0 if body.get("remove") else None)
        targets = self._split_targets(nodes) if isinstance(nodes, str) else []
        if not (targets and isinstance(seconds, int | float) and isinstance(reason, str)):
            expected = '{"nodes": pattern, "seconds": number, "reason": text}'
            raise HTTPException(400, f"expected {expected}")
        if not 0 <= seconds <= MAX_LIFE_SECONDS:
            raise FieldError("seconds", f"expected 0 to {MAX_LIFE_SECONDS}, found {seconds}")
        subject = normalize_mount_point(str(body.get("subject") or ""))
        rule = str(body.get("rule") or "")
        return [Silence(target, seconds, reason, subject, rule) for target in targets]

    def _split_targets(self, text: str) -> list[str]:
        """Split a list of targets, unless it is the name of one machine or silence."""
        silenced = (each.nodes for each in active_silences(self._agent.node, self._agent.now_ns()))
        if text in self._evaluator.machines or text in silenced:
            return [text]
        return list(dict.fromkeys(filter(None, map(str.strip, _SEPARATOR.split(text)))))

    def _start(self, silences: Sequence[Silence]) -> None:
        agent = self._agent
        for nodes, seconds, reason, subject, rule in silences:
            start_silence(agent.node, nodes, seconds, reason, agent.now_ns(), subject, rule)

    def _plan(self, silences: Sequence[Silence], schedule: Json) -> Json:
        """Store a plan for each silence, and return their ids with any warnings."""
        unix_now = self._agent.unix_time()
        plans = []
        for nodes, seconds, reason, subject, rule in silences:
            fields = {"nodes": nodes, "for": seconds, "reason": reason, "subject": subject}
            plans.append(maintenance.parse_plan(fields | schedule | {"rule": rule}, unix_now))
        if any(map(self._section.is_over, plans)):
            raise FieldError("at", "this maintenance would be over already")
        self._configuration.change("silences", plans)
        warnings = dict.fromkeys(
            text for plan in plans for text in self._section.find_warnings(plan)
        )
        return {"planned": [plan.id for plan in plans], "warnings": list(warnings)}

    def _plans_of(self, silence: Silence) -> list[maintenance.Plan]:
        plans = maintenance.list_plans(self._agent.node.stores.config, self._agent.now_ns())
        return [plan for plan in plans if plan.silence.key == silence.key]

    def _end(self, silences: Sequence[Silence]) -> None:
        """End the silences and the open windows that have these targets, all or none."""
        node, now, unix_now = self._agent.node, self._agent.now_ns(), self._agent.unix_time()
        in_effect = self._evaluator.silences()
        for silence in silences:
            if all(each.key != silence.key for each in in_effect):
                advice = f"silenced now: {', '.join(map(str, in_effect)) or 'nothing'}"
                if self._plans_of(silence):
                    advice = "its planned silence has not begun; cancel that with --remove"
                raise SettingError(f"there is no silence for {str(silence)!r}; {advice}")
        for silence in silences:
            if node.stores.config.get(silence.key, now) is not None:
                end_silence(node, silence.nodes, now, silence.subject, silence.rule)
            for plan in self._plans_of(silence):
                if plan.is_open(unix_now) and plan.cron:  # it keeps its later windows
                    ended = replace(plan, skip_until=int(unix_now))
                    self._configuration.change("silences", [ended])
                elif plan.is_open(unix_now):
                    self._configuration.change("silences", remove=[self._section.label(plan)])

    def _remove(self, silences: Sequence[Silence], plan_id: object) -> None:
        """Remove the plans that have these targets, or the one with this id."""
        plans = []
        for silence in silences:
            found = [plan for plan in self._plans_of(silence) if plan_id in (None, plan.id)]
            if not found:
                which = "no silence" if plan_id is None else f"no silence {plan_id}"
                raise HTTPException(404, f"{which} is planned for {str(silence)!r}")
            plans += found
        self._configuration.change("silences", remove=[*map(self._section.label, plans)])
