"""The endpoints for Prometheus."""

from __future__ import annotations

from collections.abc import Callable, Mapping, Sequence
from dataclasses import dataclass
from itertools import chain

from starlette.requests import Request
from starlette.responses import JSONResponse, Response

from priomon_core.state.identity import Address
from priomon_node.agent import Agent
from priomon_node.cluster.data_usage import DataUsage
from priomon_node.measure.samples import Sampler
from priomon_node.settings.target import MAX_PORT
from priomon_node.settings.values import HTTP_PORT
from priomon_node.web import prometheus
from priomon_node.web.chunked import ChunkedResponse
from priomon_node.web.endpoints import endpoint, number_parameter
from priomon_node.web.registry import Registry


@dataclass
class MetricsApi:
    """The request handlers. `counters` return the counters of components other than the agent."""

    get_agent: Callable[[], Agent]
    get_http: Callable[[], Address | None]
    samples: Sampler
    data_usage: DataUsage
    counters: Sequence[Callable[[], Mapping[str, int]]]
    registry: Registry

    @endpoint("GET /metrics")
    def export_metrics(self, request: Request) -> Response:
        """Return all values in the Prometheus text format."""
        agent = self.get_agent()
        counters = {
            **agent.counters,
            **{name: count for read in self.counters for name, count in read().items()},
            "data_spent": self.data_usage.spent_bytes,
            "data_budget": self.data_usage.budget,
        }
        machine = self.samples.machine
        extra = chain(*(collect() for collect in self.registry.metrics))
        chunks = prometheus.render_chunks(agent, counters, machine, extra)
        return ChunkedResponse(map(str.encode, chunks), prometheus.CONTENT_TYPE)

    @endpoint("GET /v1/http_sd")
    def list_targets(self, request: Request) -> Response:
        """Return the live nodes for Prometheus service discovery: ?port=9100."""
        http = self.get_http()
        own_port = HTTP_PORT if http is None else http.port
        port = int(number_parameter(request, "port", own_port, MAX_PORT))
        return JSONResponse(prometheus.discovery_targets(self.get_agent(), port))
