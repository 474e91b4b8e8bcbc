"""The API's endpoints for accepted problems and for the busiest processes."""

from __future__ import annotations

from collections.abc import Callable
from typing import TYPE_CHECKING, Protocol

from starlette.exceptions import HTTPException
from starlette.requests import Request

from priomon_node.inventory import accepting
from priomon_node.machines import Json
from priomon_node.network.tokens import Permission
from priomon_node.web.endpoints import endpoint, read_json_body

if TYPE_CHECKING:
    from priomon_node.agent import Agent
    from priomon_node.inventory.service import Inventory


class InventoryComponents(Protocol):
    """The parts of a running agent that these endpoints use."""

    agent: Agent
    inventory: Inventory


class InventoryApi:
    """The request handlers. `require_machine` raises a 404 for an unknown machine's name."""

    def __init__(
        self, program: InventoryComponents, require_machine: Callable[[str], object]
    ) -> None:
        self._program = program
        self._require_machine = require_machine

    @endpoint("GET /v1/accepted")
    def list_accepted(self, request: Request) -> Json:
        """Return the accepted problems, and whether the caller may change them."""
        agent = self._program.agent
        return {
            "accepted": accepting.list_accepted(agent.node.stores, agent.now_ns()),
            "may_change": request.auth is Permission.COMMAND,
        }

    @endpoint("POST /v1/accepted")
    async def change_accepted(self, request: Request) -> Json:
        """Accept a problem: {"node": "nas", "name": "md0"}. "kind" and "undo" are optional."""
        match {"kind": "", "undo": False} | await read_json_body(request):
            case {"node": str(node), "kind": str(kind), "name": str(name), "undo": bool(undo)}:
                pass
            case _:
                expected = '{"node": text, "name": text}, and optionally "kind" and "undo": true'
                raise HTTPException(400, f"expected {expected}")
        if not undo:
            self._require_machine(node)
        agent = self._program.agent
        change = accepting.undo_acceptance if undo else accepting.accept_item
        item = change(agent.node.stores, node, kind, name, agent.now_ns())
        agent.flush()
        changed = {"kind": item.kind, "name": item.name, "reason": item.reason}
        return self.list_accepted(request) | {"item": changed}

    @endpoint("GET /v1/busiest")
    async def get_own_busiest(self, request: Request) -> Json:
        """Return the busiest processes of this machine. Other agents call this."""
        return await self._describe_busiest(self._program.agent.identity.name)

    @endpoint("GET /v1/busiest/{name:machine}")
    async def get_busiest(self, request: Request) -> Json:
        """Return the busiest processes of any machine."""
        name = request.path_params["name"]
        self._require_machine(name)
        return await self._describe_busiest(name)

    async def _describe_busiest(self, name: str) -> Json:
        return {"node": name, "busiest": await self._program.inventory.busiest.describe(name)}
