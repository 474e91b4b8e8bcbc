"""The endpoints for silences and maintenance. docs/reference/http-api.md describes them."""

from __future__ import annotations

import re
from collections.abc import Sequence
from dataclasses import replace

from starlette.exceptions import HTTPException
from starlette.requests import Request
from starlette.responses import Response

from priomon_core.errors import FieldError, SettingError
from priomon_core.helpers.formatting import format_duration, format_exact_duration
from priomon_core.shared.entry import MAX_LIFE_SECONDS
from priomon_monitor.alerts import maintenance, views
from priomon_monitor.alerts.evaluation.evaluator import AlertEvaluator
from priomon_monitor.alerts.maintenance import Plan
from priomon_monitor.alerts.sections.silences import SilenceSection
from priomon_monitor.alerts.silence_fields import MAX_DAYS
from priomon_monitor.alerts.silences import (
    Silence,
    active_silences,
    start_silence,
    validate_silence,
)
from priomon_monitor.configuration.edits import pop_flag, refuse_clash
from priomon_monitor.configuration.service import Configuration
from priomon_node.agent import Agent
from priomon_node.runtime.types import Json
from priomon_node.settings.rules import normalize_mount_point
from priomon_node.web.endpoints import RejectedField, endpoint, is_admin, read_json_body
from priomon_node.web.registry import Registry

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
        self._section = SilenceSection(agent)

    def register(self, registry: Registry) -> None:
        """Add the endpoints."""
        registry.endpoints.append(self)
        registry.durable_paths.append("/v1/silences")

    @endpoint("GET /v1/silences")
    def list_silences(self, request: Request) -> Json:
        """Return all silences and plans, or with ?node=web-3 those that cover one node."""
        listed = views.list_silences(self._agent, request.query_params.get("node"))
        return listed | {"may_change": is_admin(request)}

    @endpoint("POST /v1/silences")
    async def change_silence(self, request: Request) -> Json | Response:
        """Add a silence: {"nodes": "db-*", "seconds": 7200, "reason": "upgrade"}.

        "subject" and "rule" narrow it down, and "at" or "cron" plan it. 0 seconds ends what is in
        effect, and "remove" removes plans. A silence with the same target and start is only ever
        extended, unless "replace" is true. If that is false, the request is refused. "edits" is the
        silence or plan that the new ones take the place of.
        """
        body = await read_json_body(request)
        silences = self._read_silences(body)
        result: Json = {}
        if body.get("remove"):
            self._remove(silences, body.get("id"))
        elif silences[0].seconds == 0:
            self._end(silences)
        else:
            may_replace = pop_flag(body, "replace") if "replace" in body else None
            plans = self._prepare(silences, {key: body.get(key) for key in SCHEDULE_KEYS})
            existing = [self._find(plan.id) for plan in plans]
            edited = self._find_edited(body.get("edits"))
            others = (old for old in existing if old and not (edited and old.id == edited.id))
            if may_replace is False and (clash := next(others, None)):
                return self._refuse(clash)
            result = self._save(plans, existing, bool(may_replace or edited))
            if edited and all(plan.id != edited.id for plan in plans):
                self._discard(edited)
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
            raise FieldError("seconds", f"expected a length of up to {MAX_DAYS} days")
        subject = normalize_mount_point(str(body.get("subject") or ""))
        rule = str(body.get("rule") or "")
        return [Silence(target, seconds, reason, subject, rule) for target in targets]

    def _split_targets(self, text: str) -> list[str]:
        """Split a list of targets, unless it is the name of one machine or silence."""
        silenced = (each.nodes for each in active_silences(self._agent.node, self._agent.now_ns()))
        if text in self._evaluator.machines or text in silenced:
            return [text]
        return list(dict.fromkeys(filter(None, map(str.strip, _SEPARATOR.split(text)))))

    def _prepare(self, silences: Sequence[Silence], schedule: Json) -> list[Plan]:
        """Validate silences, and return a plan for each. Without a schedule, it has no start."""
        for silence in silences:
            if typo := views.find_typo(self._agent, self._evaluator, silence):
                raise RejectedField(404, *typo)
            validate_silence(silence)
        if not any(schedule.values()):
            return list(map(Plan, silences))
        unix_now = self._agent.unix_time()
        plans = []
        for nodes, seconds, reason, subject, rule in silences:
            fields = {"nodes": nodes, "for": seconds, "reason": reason, "subject": subject}
            plans.append(maintenance.parse_plan(fields | schedule | {"rule": rule}, unix_now))
        if any(map(self._section.is_over, plans)):
            raise FieldError("at", "this maintenance would be over already")
        return plans

    def _find_edited(self, row: object) -> Plan | None:
        """Return the silence or plan that a row of GET /v1/silences describes, if one is given."""
        match row:
            case None:
                return None
            case {"id": str(plan_id)}:
                found = self._find(plan_id)
            case {"nodes": str(nodes), "subject": str(subject), "rule": str(rule)}:
                found = self._find(Plan(Silence(nodes, 0, "", subject, rule)).id)
            case _:
                raise FieldError("edits", "expected the id of a plan, or nodes, subject and rule")
        if found is None:
            raise HTTPException(404, "the edited silence has ended, or was removed")
        return found

    def _discard(self, plan: Plan) -> None:
        if plan.is_planned:
            self._configuration.change("silences", remove=[self._section.label(plan)])
        else:
            self._agent.node.stores.config.remove([plan.silence.key], self._agent.now_ns())

    def _find(self, plan_id: str) -> Plan | None:
        """Return the silence with the target and start that an id stands for."""
        running = map(Plan, active_silences(self._agent.node, self._agent.now_ns()))
        return next(
            (each for each in (*running, *self._section.read()) if each.id == plan_id), None
        )

    def _refuse(self, clash: Plan) -> Response:
        existing = clash.silence._asdict()
        if clash.is_planned:
            plans = views.list_silences(self._agent)["maintenance"]
            existing = next(each for each in plans if each["id"] == clash.id)
        return refuse_clash("nodes", f"{_describe(clash)}; edit that silence instead", existing)

    def _save(
        self, wanted: Sequence[Plan], existing: Sequence[Plan | None], may_shorten: bool
    ) -> Json:
        """Start or plan silences. Return the ids of the plans, and what became of existing ones."""
        agent, plans, warnings = self._agent, [], []
        for plan, old in zip(wanted, existing, strict=True):
            if old is None:
                plans.append(plan)
            elif may_shorten:  # an edit, which leaves an ended window closed
                plans.append(replace(plan, skip_until=old.skip_until))
            elif old.silence.seconds > plan.silence.seconds:
                warnings.append(f"{_describe(old)}, and stays so; to shorten that, end it first")
            else:
                silence = plan.silence._replace(reason=plan.silence.reason or old.silence.reason)
                plans.append(replace(plan, silence=silence))
                if silence != old.silence:
                    warnings.append(f"{_describe(old)}; this replaces that silence")
        if not wanted[0].is_planned:
            for plan in plans:
                start_silence(agent.node, plan.silence, agent.now_ns())
            return {"warnings": warnings}
        self._configuration.change("silences", plans)
        warnings += dict.fromkeys(it for plan in plans for it in self._section.find_warnings(plan))
        return {"planned": [plan.id for plan in wanted], "warnings": warnings}

    def _plans_of(self, silence: Silence) -> list[Plan]:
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
            node.stores.config.remove([silence.key], now)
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


def _describe(plan: Plan) -> str:
    silence = plan.silence
    text = f"{silence} is already silenced for {format_duration(silence.seconds)}"
    if plan.is_planned:
        text = f"{silence} already has a silence of {format_exact_duration(silence.seconds)} then"
    return f"{text} ({silence.reason})" if silence.reason else text
