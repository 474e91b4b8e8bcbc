"""The endpoints that control the agent: discarding shared state, reloading and leaving."""

from __future__ import annotations

from collections.abc import Callable
from contextlib import suppress
from typing import TYPE_CHECKING

from starlette.exceptions import HTTPException
from starlette.requests import Request
from starlette.responses import JSONResponse, Response

from priomon_core.errors import MemberError
from priomon_node.runtime.types import Json
from priomon_node.web.access import RELOAD_PATH
from priomon_node.web.endpoints import endpoint

if TYPE_CHECKING:
    from priomon_node.agent import Agent
    from priomon_node.cluster.joining import Joining
    from priomon_node.cluster.shared_state import SharedState
    from priomon_node.settings.reloading import Reloader


class AgentApi:
    """The request handlers. `leave` starts the agent's shutdown and returns immediately."""

    def __init__(
        self,
        get_agent: Callable[[], Agent],
        shared_state: SharedState,
        joining: Joining,
        reloader: Reloader,
        reload: Callable[[], list[str]],
        leave: Callable[[], None],
    ) -> None:
        self._get_agent = get_agent
        self._shared_state = shared_state
        self._joining = joining
        self._reloader = reloader
        self._reload = reload
        self._leave = leave
        self.is_leaving = False

    @endpoint("DELETE /v1/unreadable")
    def discard_unreadable(self, request: Request) -> Json:
        """Remove the configuration entries that this agent cannot read, on all machines."""
        return {"discarded": self._shared_state.discard_unreadable()}

    @endpoint("DELETE /v1/shared-state")
    async def set_shared_state_aside(self, request: Request) -> Json:
        """Empty the stores of an agent that has no peers, so that it can join a cluster."""
        if not self._get_agent().peers.is_alone:
            advice = "stop the agent, and run `priomon join --replace`"
            raise HTTPException(409, f"this machine is in a cluster; {advice}")
        return {"left_behind": await self._joining.prepare_to_join()}

    @endpoint(f"POST {RELOAD_PATH}")
    def reload(self, request: Request) -> Json:
        """Reload settings, keys and tokens, as SIGHUP does."""
        if errors := self._reload():
            raise HTTPException(409, f"not reloaded: {'; '.join(errors)}")
        return {
            "reloaded": True,
            "warnings": self._reloader.warnings,
            "restart_needed": self._reloader.restart_needed,
        }

    @endpoint("POST /v1/leave")
    def leave(self, request: Request) -> Response:
        """Remove this machine from the cluster and stop the agent."""
        agent = self._get_agent()
        self.is_leaving = True
        with suppress(MemberError):  # an agent that has just started is not a member yet
            agent.registry.remove(agent.identity.name, agent.now_ns())
            agent.flush()
        self._leave()
        return JSONResponse({"leaving": True}, 202)
