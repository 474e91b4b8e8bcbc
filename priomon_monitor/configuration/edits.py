"""Keeps a request that adds an item from replacing one."""

from __future__ import annotations

from starlette.exceptions import HTTPException
from starlette.responses import JSONResponse

from priomon_node.runtime.types import Json


def pop_flag(body: Json, key: str, default: bool = False) -> bool:
    """Remove a key from a request's body, and return its value. Raises a 400 unless it is one."""
    value = body.pop(key, default)
    if not isinstance(value, bool):
        raise HTTPException(400, f"{key}: expected true or false")
    return value


def refuse_clash(field: str, reason: str, existing: object) -> JSONResponse:
    """Return the answer to an addition that clashes. `existing` lets the page edit that item."""
    return JSONResponse({"error": reason, "field": field, "existing": existing}, 409)
