"""The endpoint for renaming. docs/reference/http-api.md describes it."""

from __future__ import annotations

from starlette.exceptions import HTTPException
from starlette.requests import Request

from priomon_core.errors import FieldError
from priomon_monitor.configuration.completeness import Completeness
from priomon_monitor.configuration.plan import DocumentError
from priomon_monitor.renaming.machines import Renamer
from priomon_node.runtime.types import Json
from priomon_node.web.endpoints import endpoint, read_json_body
from priomon_node.web.registry import Registry


class RenamingApi:
    """The request handler."""

    def __init__(self, renamer: Renamer, completeness: Completeness) -> None:
        self._renamer = renamer
        self._completeness = completeness

    def register(self, registry: Registry) -> None:
        """Add the endpoint."""
        registry.endpoints.append(self)
        registry.durable_paths.append("/v1/renames")

    @endpoint("POST /v1/renames")
    async def rename(self, request: Request) -> Json:
        """Rename a check, a heartbeat or a machine that is gone: {"old": "media", "new": "tv"}."""
        match {"dry_run": False} | await read_json_body(request):
            case {"old": str(old), "new": str(new), "dry_run": bool(dry_run), **others} if (
                not others
            ):
                await self._completeness.require_sync()
            case _:
                raise HTTPException(400, 'expected {"old": NAME, "new": NAME, "dry_run": false}')
        try:
            moved, warnings = self._renamer.rename(old, new, dry_run)
        except DocumentError as error:
            raise FieldError("new", "; ".join(error.problems)) from None
        return {"moved": moved, "warnings": warnings + self._completeness.find_unreadable()}
