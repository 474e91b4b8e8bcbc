"""The endpoints with which orchestrators and load balancers probe an agent."""

from __future__ import annotations

from collections.abc import Callable
from dataclasses import dataclass

from starlette.requests import Request
from starlette.responses import JSONResponse, Response

from priomon_node.agent import Agent
from priomon_node.cluster.diagnosis import find_problems, stuck_reason
from priomon_node.cluster.views import unready_reason
from priomon_node.web.access import is_plain_from_internet
from priomon_node.web.endpoints import endpoint


@dataclass
class LivenessApi:
    """The request handlers."""

    get_agent: Callable[[], Agent]
    is_leaving: Callable[[], bool]

    @endpoint("GET /healthz")
    def check_liveness(self, request: Request) -> Response:
        """Return 200 while the agent gossips, and otherwise 503 with the reason."""
        # Pages served by other agents call this to find an agent to fail over to. They must not
        # choose one that their ticket would reach in clear text over the internet.
        headers = {} if is_plain_from_internet(request) else {"access-control-allow-origin": "*"}
        reason = stuck_reason(self.get_agent())
        if reason is not None:
            return JSONResponse({"healthy": False, "error": f"unhealthy: {reason}"}, 503, headers)
        return JSONResponse({"healthy": True}, 200, headers)

    @endpoint("GET /readyz")
    def check_readiness(self, request: Request) -> Response:
        """Return 200 once the agent has values to share, and otherwise 503 with the reason."""
        agent = self.get_agent()
        reason = "it is leaving" if self.is_leaving() else unready_reason(agent)
        if reason is not None:
            return JSONResponse({"ready": False, "error": f"not ready: {reason}"}, 503)
        # Network problems do not cause a 503, or a partition would restart every agent. Peers'
        # addresses are left out because this endpoint needs no token.
        problems = [f"{problem.what}: {problem.likely}" for problem in find_problems(agent)]
        return JSONResponse({"ready": True, "problems": problems})
