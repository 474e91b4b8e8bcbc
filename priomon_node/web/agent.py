"""The endpoints that control the agent: discarding shared state, reloading and leaving."""

from __future__ import annotations

from collections.abc import Awaitable, Callable
from contextlib import suppress
from dataclasses import dataclass

from starlette.exceptions import HTTPException
from starlette.requests import Request
from starlette.responses import JSONResponse, Response

from priomon_core.errors import MemberError
from priomon_node.agent import Agent
from priomon_node.cluster.joining import Joining
from priomon_node.cluster.shared_state import SharedState
from priomon_node.runtime.types import Json
from priomon_node.settings.reloading import Reloader
from priomon_node.web.access import RELOAD_PATH
from priomon_node.web.endpoints import endpoint


@dataclass
class AgentApi:
    """The request handlers. `stop` starts the agent's shutdown and returns immediately."""

    get_agent: Callable[[], Agent]
    shared_state: SharedState
    joining: Joining
    reloader: Reloader
    reload_settings: Callable[[], list[str]]
    revoke_invitations: Callable[[], Awaitable[None]]
    stop: Callable[[], None]
    is_leaving: bool = False

    @endpoint("DELETE /v1/unreadable")
    def discard_unreadable(self, request: Request) -> Json:
        """Remove the configuration entries that this agent cannot read, on all machines."""
        return {"discarded": self.shared_state.discard_unreadable()}

    @endpoint("DELETE /v1/shared-state")
    async def set_shared_state_aside(self, request: Request) -> Json:
        """Empty the stores of an agent that has no peers, so that it can join a cluster."""
        if not self.get_agent().peers.is_alone:
            advice = "stop the agent, and run `priomon join --replace`"
            raise HTTPException(409, f"this machine is in a cluster; {advice}")
        return {"left_behind": await self.joining.prepare_to_join()}

    @endpoint(f"POST {RELOAD_PATH}")
    def reload(self, request: Request) -> Json:
        """Reload settings, keys and tokens, as SIGHUP does."""
        if errors := self.reload_settings():
            raise HTTPException(409, f"not reloaded: {'; '.join(errors)}")
        return {
            "reloaded": True,
            "warnings": self.reloader.warnings,
            "restart_needed": self.reloader.restart_needed,
        }

    @endpoint("POST /v1/leave")
    async def leave(self, request: Request) -> Response:
        """Remove this machine from the cluster and stop the agent."""
        await self.revoke_invitations()
        agent = self.get_agent()
        self.is_leaving = True
        with suppress(MemberError):  # an agent that has just started is not a member yet
            agent.registry.remove(agent.identity.name, agent.now_ns())
            agent.flush()
        self.stop()
        return JSONResponse({"leaving": True}, 202)
