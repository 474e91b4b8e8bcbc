"""The endpoints for the cluster's whole configuration.

docs/reference/http-api.md describes them.
"""

from __future__ import annotations

import json
from collections.abc import Callable
from dataclasses import dataclass

from starlette.exceptions import HTTPException
from starlette.requests import Request
from starlette.responses import JSONResponse, Response

from priomon_monitor.configuration import ENCRYPTION_PURPOSE, FORMAT_VERSION
from priomon_monitor.configuration.completeness import Completeness
from priomon_monitor.configuration.plan import DocumentError
from priomon_monitor.configuration.service import Configuration
from priomon_node.network.keys import Keyring
from priomon_node.runtime.types import Json
from priomon_node.settings.values import MAX_FILE_BYTES, truncate_problems
from priomon_node.web.access import ADMIN_REQUIRED_ERROR
from priomon_node.web.endpoints import endpoint, is_admin, read_json_body
from priomon_node.web.registry import Registry

MAX_DOCUMENT_BYTES = 2 * MAX_FILE_BYTES


@dataclass(frozen=True)
class ConfigurationApi:
    """The request handlers."""

    configuration: Configuration
    completeness: Completeness
    keyring: Callable[[], Keyring | None]

    def register(self, registry: Registry) -> None:
        """Add the endpoints."""
        registry.endpoints.append(self)
        registry.durable_paths.append("/v1/configuration")

    @endpoint("GET /v1/configuration")
    async def export(self, request: Request) -> Json:
        """Return the configuration without secrets, and the reasons why it may be incomplete."""
        incomplete = await self._prepare_export(request)
        document = self.configuration.export(with_secrets=False)
        return {
            "version": FORMAT_VERSION,
            "configuration": document,
            "incomplete": incomplete,
            "warnings": [],
        }

    @endpoint("GET /v1/configuration/encrypted")
    async def export_encrypted(self, request: Request) -> Json:
        """Return the configuration with its secrets, encrypted with the cluster key."""
        incomplete = await self._prepare_export(request)
        keyring = self.keyring()
        if keyring is None:
            raise HTTPException(409, "the cluster has no key, and so it has no secrets")
        text = json.dumps(self.configuration.export(with_secrets=True))
        encrypted = keyring.encrypt(text, ENCRYPTION_PURPOSE)
        return {"version": FORMAT_VERSION, "encrypted": encrypted, "incomplete": incomplete}

    @endpoint("POST /v1/configuration")
    async def apply(self, request: Request) -> Json | Response:
        """Apply a document: {"configuration": DOCUMENT, "prune": false, "dry_run": false}."""
        body = await read_json_body(request, MAX_DOCUMENT_BYTES)
        match {"prune": False, "dry_run": False} | body:
            case {
                "configuration": dict(document),
                "prune": bool(prune),
                "dry_run": bool(dry_run),
                **others,
            } if not others:
                await self.completeness.require_sync()
            case _:
                expected = '{"configuration": DOCUMENT, "prune": false, "dry_run": false}'
                raise HTTPException(400, f"expected {expected}")
        try:
            result = self.configuration.apply(document, prune, dry_run)
        except DocumentError as error:
            summary = "; ".join(truncate_problems(error.problems))
            problems = [{"path": path, "message": text} for path, text, _ in error.mistakes]
            return JSONResponse({"error": summary, "problems": problems}, 400)
        result["warnings"] += self.completeness.find_unreadable()
        return result

    async def _prepare_export(self, request: Request) -> list[str]:
        """Return the reasons why this agent may lack a part of the configuration."""
        if not is_admin(request):  # a check's URL may hold a token
            raise HTTPException(403, ADMIN_REQUIRED_ERROR)
        # The last machine of a cluster must still be able to export what it has.
        is_patient = not self.completeness.is_isolated
        problem = await self.completeness.wait_until_in_sync(is_patient)
        unreadable = self.completeness.find_unreadable()
        return [f"this agent {problem}", *unreadable] if problem else unreadable
