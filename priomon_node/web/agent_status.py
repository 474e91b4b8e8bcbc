"""The endpoint for the status of the agent and its components."""

from __future__ import annotations

from collections.abc import Callable, Iterable
from dataclasses import dataclass

from starlette.requests import Request

from priomon_node.agent import Agent
from priomon_node.client.peers import PeerClient
from priomon_node.cluster.data_usage import DataUsage
from priomon_node.cluster.slow_lines import slow_lines
from priomon_node.cluster.views import describe_agent, describe_capacity, describe_traffic
from priomon_node.measure.samples import Sampler
from priomon_node.network.peers import live_peers
from priomon_node.runtime.supervisor import Supervisor
from priomon_node.runtime.types import Json
from priomon_node.state.directory import StateDirectory
from priomon_node.web.endpoints import endpoint
from priomon_node.web.registry import Registry


@dataclass
class StatusApi:
    """The request handler."""

    get_agent: Callable[[], Agent]
    samples: Sampler
    state: StateDirectory
    supervisor: Supervisor
    data_usage: DataUsage
    problem_sources: Iterable[Callable[[], Iterable[str]]]
    registry: Registry
    peer_client: PeerClient

    @endpoint("GET /v1/status")
    def get_status(self, request: Request) -> Json:
        """Return the state of the agent and of each of its components."""
        agent = self.get_agent()
        missing = self.samples.missing.items()
        paths = agent.routes.paths.alternatives()
        return describe_agent(agent) | {
            "machine": describe_capacity(self.samples.machine),
            "unmeasured": [{"what": what, "why": why, "broken": True} for what, why in missing],
            "checks": [check.describe() for check in self.samples.checks.values()],
            "state_dir_trouble": self.state.failure,
            "failing": self.supervisor.status(),
            "warnings": [text for source in self.problem_sources for text in source()],
            "data": self.data_usage.status(),
            "traffic_by_purpose": describe_traffic(agent),
            "slow_lines": slow_lines(agent),
            "paths": {str(announced): str(used) for announced, used in paths.items()},
            "http_ports": {it.name: self.peer_client.find_port(it) for it in live_peers(agent)},
            **{key: describe(request) for key, describe in self.registry.status.items()},
        }
