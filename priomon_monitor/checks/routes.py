"""The endpoints for checks. docs/reference/http-api.md describes them."""

from __future__ import annotations

import shlex
from collections.abc import Container
from dataclasses import dataclass, replace
from itertools import count
from math import ceil

from starlette.exceptions import HTTPException
from starlette.requests import Request
from starlette.responses import Response

from priomon_core.cluster.votes import Outcome
from priomon_core.errors import FieldError
from priomon_core.state.identity import truncate_utf8
from priomon_monitor.checks.definitions import MAX_CHECKS, CheckDefinition, parse_definition
from priomon_monitor.checks.prometheus import check_families
from priomon_monitor.checks.removal import remove_subject
from priomon_monitor.checks.service import CheckService
from priomon_monitor.checks.shared_rows import shared_check_row
from priomon_monitor.checks.views import CheckView
from priomon_monitor.configuration.edits import pop_flag, refuse_clash
from priomon_monitor.configuration.names import MAX_NAME_BYTES, suggest_or
from priomon_monitor.configuration.service import Configuration
from priomon_node.agent import Agent
from priomon_node.cluster.encrypted_table import MAX_RECORD_BYTES
from priomon_node.runtime.supervisor import Supervisor
from priomon_node.runtime.types import Json
from priomon_node.settings.values import SettingsError, truncate_problems
from priomon_node.web.endpoints import endpoint, is_admin, read_json_body
from priomon_node.web.registry import Registry

# JSON escapes make text outside ASCII up to three times as long.
MAX_DEFINITIONS_BYTES = 4 * MAX_CHECKS * MAX_RECORD_BYTES
STEP_SECONDS = 120  # of the recent uptime
STEPS = 30
SETTLING_SECONDS = 10  # a step is listed once some of it has been recorded


@dataclass(frozen=True)
class ChecksApi:
    """The request handlers for checks."""

    agent: Agent
    service: CheckService
    configuration: Configuration
    supervisor: Supervisor

    def register(self, registry: Registry) -> None:
        """Add the endpoints and the series of checks."""
        registry.endpoints.append(self)
        registry.durable_paths += ["/v1/checks", "/v1/check-definitions"]
        registry.metrics.append(
            lambda: check_families(list_check_rows(self.service, self.supervisor))
        )

    @endpoint("GET /v1/checks")
    def list_checks(self, request: Request) -> Json:
        """Return the shared checks, the heartbeats and the machines' own checks."""
        return {"checks": self.service.rows()}

    @endpoint("GET /v1/checks/{name}")
    def get_check(self, request: Request) -> Json:
        """Return one check. With ?node=web-1, return that machine's own check of this name."""
        row = self._find_row(request)
        result = None if row["node"] else self.service.scheduler.last_result(row["name"])
        return {
            "check": row,
            "found": (result.found or None) if result and is_admin(request) else None,
        }

    @endpoint("POST /v1/checks")
    async def add_check(self, request: Request) -> Json | Response:
        """Add a check, and return its first results: {"target": "https://example.org/"}.

        "name" and the other keys of a definition are optional. Changing an existing check needs
        "replace": true. With ?unless_failing=1, a check that passes on no machine is not saved.
        """
        fields = await read_json_body(request)
        may_replace = pop_flag(fields, "replace")
        name = fields.pop("name", None)
        definition = parse_definition(fields, None if name is None else str(name))
        if name is None:
            definition = replace(definition, name=self._choose_name(definition))
        name, catalog = definition.name, self.service.catalog

        def clashes() -> bool:
            return not may_replace and catalog.definitions.get(name, definition) != definition

        rejection = None if clashes() else await self._try_out(request, definition)
        if clashes():  # also if somebody has added one during the trial
            advice = "choose another name, or change that check"
            return refuse_clash("name", f"a different check named {name} exists; {advice}", name)
        return {"replaced": name in catalog.definitions} | (
            rejection or await self._save(definition)
        )

    @endpoint("PATCH /v1/checks/{name}")
    async def edit_check(self, request: Request) -> Json:
        """Change some fields of a shared check, and return its first results: {"every": "5m"}.

        null or "" resets a field to its default. ?unless_failing=1 works as for a new check.
        """
        changes = await read_json_body(request)
        name, catalog = request.path_params["name"], self.service.catalog
        if self._find_section(request) != "checks":
            raise HTTPException(409, f"{name} is a heartbeat; change it with `priomon heartbeat`")
        if changes.pop("name", name) != name:
            raise FieldError(
                "name", f"to rename the check, run `priomon rename {shlex.quote(name)} NEW`"
            )
        rejection = await self._try_out(request, catalog.with_changes(name, changes))
        # Somebody may have changed the check during the trial.
        return rejection or await self._save(catalog.with_changes(name, changes))

    @endpoint("DELETE /v1/checks/{name}")
    def remove_check(self, request: Request) -> Json:
        """Remove a shared check or a heartbeat, and everything that refers to it."""
        name, key = request.path_params["name"], self._find_section(request)
        return remove_subject(self.configuration, self.agent, key, name)

    @endpoint("POST /v1/checks/{name}/pause")
    async def pause_check(self, request: Request) -> Json:
        """Pause a shared check or a heartbeat, or resume it with {"paused": false}."""
        paused = pop_flag(await read_json_body(request), "paused", default=True)
        key = self._find_section(request)
        item = self.configuration.plan().current[key][request.path_params["name"]]
        self.configuration.change(key, [replace(item, paused=paused)])
        return {"check": self._find_row(request)}

    @endpoint("GET /v1/recent-uptime")
    def list_recent_uptime(self, request: Request) -> Json:
        """Return the uptime of each check in each two minutes of the last hour."""
        until = ceil((self.agent.unix_time() - SETTLING_SECONDS) / STEP_SECONDS) * STEP_SECONDS
        starts = range(until - STEPS * STEP_SECONDS, until, STEP_SECONDS)
        checks = [
            {"name": name, "node": node or None, "uptime": uptimes}
            for (node, name), uptimes in self.service.uptime.by_step(starts)
        ]
        return {"times": list(starts), "checks": checks}

    @endpoint("GET /v1/uptime")
    def export_uptime(self, request: Request) -> Json:
        """Return the uptime records to an agent that fills a gap (checks/uptime_backfill.py)."""
        return self.service.uptime.export(self.agent.unix_time())

    @endpoint("GET /v1/check-definitions")
    def export_definitions(self, request: Request) -> Json:
        """Return the definitions of the shared checks, with *** for their secrets."""
        if not is_admin(request):  # a URL's query may hold a token
            raise HTTPException(403, "exporting checks needs the admin password or an admin token")
        checks = self.service.catalog.definitions
        return {"checks": {name: check.to_redacted_fields() for name, check in checks.items()}}

    @endpoint("POST /v1/check-definitions")
    async def apply_definitions(self, request: Request) -> Json:
        """Add and change several checks: {"checks": {NAME: DEFINITION}}.

        "prune": true removes all other shared checks, and "dry_run": true changes nothing.
        """
        body = await read_json_body(request, MAX_DEFINITIONS_BYTES)
        prune, dry_run = pop_flag(body, "prune"), pop_flag(body, "dry_run")
        checks = body.pop("checks", None)
        if body or not isinstance(checks, dict):
            expected = '{"checks": {NAME: DEFINITION}, "prune": false, "dry_run": false}'
            raise HTTPException(400, f"expected {expected}")
        catalog, definitions = self.service.catalog, []
        for name, fields in checks.items():
            keys = fields if isinstance(fields, dict) else {"target": fields}
            try:
                definitions.append(catalog.prepare(parse_definition(keys, name)))
            except SettingsError as error:
                problems = "; ".join(truncate_problems(error.problems))
                raise HTTPException(400, f"{name}: {problems}") from None
        current = catalog.definitions
        removed = [name for name in current if prune and name not in checks]
        plan = self.configuration.change("checks", definitions, removed, dry_run)
        saved = {after.name for _, _, after in plan.changes() if after is not None}
        return {
            "added": [name for name in checks if name not in current],
            "changed": [name for name in checks if name in current and name in saved],
            "unchanged": [name for name in checks if name not in saved],
            "removed": removed,
            "warnings": plan.find_warnings(),
        }

    async def _try_out(self, request: Request, definition: CheckDefinition) -> Json | None:
        """Return the answer for a check that fails its trial, if the request asks for one."""
        check = self.service.catalog.prepare(definition)
        stored = self.service.catalog.definitions.get(check.name)
        if request.query_params.get("unless_failing") != "1" or (
            stored and stored.probes_like(check)
        ):
            return None
        self.configuration.change("checks", [check], dry_run=True)  # report mistakes at once
        verdict = await self.service.trials.try_out(check)
        if not verdict.ballots or verdict.votes(Outcome.PASSING):
            return None
        return {"check": shared_check_row(check, verdict, True), "saved": False, "warnings": []}

    async def _save(self, definition: CheckDefinition) -> Json:
        """Add or replace a check, and return the answer with its first results."""
        prepared = self.service.catalog.prepare(definition)
        result = self.configuration.change("checks", [prepared]).report_result()
        return {"check": await self.service.first_results(prepared.name), "saved": True, **result}

    def _find_row(self, request: Request) -> CheckView:
        """Return the check named in the request's path, or raise a 404.

        A cluster-wide check is preferred to one of the same name in a machine's settings file.
        """
        name, node = request.path_params["name"], request.query_params.get("node")
        rows = [row for row in self.service.rows() if node in (None, row["node"])]
        if matching := [row for row in rows if row["name"] == name]:
            return min(matching, key=lambda row: row["node"] or "")
        hint = suggest_or(name, [row["name"] for row in rows], "`priomon check list` shows all")
        raise HTTPException(404, f"there is no check named {name!r}; {hint}")

    def _find_section(self, request: Request) -> str:
        """Return the key of the configuration's section that has the requested check.

        Raises a 409 if the check is defined in a machine's settings file.
        """
        row = self._find_row(request)
        if row["node"] is not None:
            problem = f"{row['name']} is defined in the settings file of {row['node']}"
            raise HTTPException(409, f"{problem}; change it there, then run `priomon reload`")
        return "heartbeats" if row["kind"] == "heartbeat" else "checks"

    def _choose_name(self, definition: CheckDefinition) -> str:
        """Return the name of the check that has the same target, or else an unused name."""
        target = definition.target.without_password
        for name, existing in self.service.catalog.definitions.items():
            if existing.target.without_password == target and name.startswith(definition.name):
                return name
        taken = {row["name"] for row in self.service.rows() if row["node"] is None}
        machines, name = self.agent.registry.members, definition.name
        stem = f"{name}-{definition.target.kind}" if name in machines else name
        return _unused_name(truncate_utf8(stem, MAX_NAME_BYTES), {*taken, *machines})


def list_check_rows(checks: CheckService | None, supervisor: Supervisor) -> list[CheckView]:
    """Return the rows of all checks. If that fails, the machines must still be shown."""
    try:
        return [] if checks is None else checks.rows()
    except Exception as error:
        supervisor.record_failure("list of checks", error)
        return []


def _unused_name(stem: str, taken: Container[str]) -> str:
    """Return `stem`, or else the first of STEM-2, STEM-3 and so on that is not taken."""
    if stem not in taken:
        return stem
    short_stem = truncate_utf8(stem, MAX_NAME_BYTES - len("-999"))
    return next(name for number in count(2) if (name := f"{short_stem}-{number}") not in taken)
