"""Measures the real network between this agent and the others, before an experiment."""

import asyncio
from dataclasses import dataclass

from priomon_core.config import SECOND
from priomon_core.state.identity import Address
from priomon_lab.experiment.assignment import check_addresses
from priomon_lab.experiment.json_fields import reject_value
from priomon_node.agent import Agent, Tracer
from priomon_node.network.round_trips import PathProbes, RoundTrips

PROBES_PER_SECOND = 20  # with the responses to other agents, about 25 kbit/s in each direction
MAX_DURATION_NS = 30 * SECOND


@dataclass(frozen=True, slots=True)
class ProbeRequest:
    """Asks an agent to probe the gossip addresses `peers` for `duration` ns."""

    peers: tuple[Address, ...]
    duration: int


class _ResponseTracer(Tracer):
    def __init__(self, round_trips: RoundTrips) -> None:
        self._round_trips = round_trips

    def on_path_response(self, response: bytes) -> None:
        self._round_trips.receive(response)


async def probe_peers(agent: Agent, request: ProbeRequest) -> dict[str, PathProbes]:
    """Return the results for the peers that answered, by address. Raises `SettingError`."""
    check_addresses("peers", request.peers)
    if not 0 < request.duration <= MAX_DURATION_NS:
        expected = f"more than 0 and at most {MAX_DURATION_NS // SECOND} s, in ns"
        reject_value("duration", request.duration, expected)
    peers = {str(address): address for address in request.peers}
    round_trips = RoundTrips(agent, lambda: peers, 1 / PROBES_PER_SECOND)
    tracer = _ResponseTracer(round_trips)
    agent.tracers += (tracer,)
    try:
        await asyncio.sleep(request.duration / SECOND)
    finally:
        round_trips.stop()
        agent.tracers = tuple(each for each in agent.tracers if each is not tracer)
    return round_trips.read()
