"""Measures the real network between the agents of a run, and describes it to the simulator."""

from collections.abc import Iterable, Iterator, Mapping, Sequence
from concurrent.futures import ThreadPoolExecutor
from copy import copy
from hashlib import blake2b
from itertools import combinations, combinations_with_replacement
from pathlib import Path
from random import Random

import networkx as nx

from priomon_core.config import SECOND
from priomon_core.helpers.formatting import format_names
from priomon_lab.experiment.json_fields import to_json
from priomon_lab.experiment.probing import PROBES_PER_SECOND, ProbeRequest
from priomon_lab.orchestrator.agents import AgentError, Member, retry
from priomon_lab.orchestrator.script import format_selector
from priomon_node.client.http_client import REQUEST_TIMEOUT_SECONDS
from priomon_node.network.round_trips import PathProbes, decode_path
from priomon_node.network.sites import MeasuredNetwork
from priomon_node.runtime.types import Json
from priomon_results.files import replace_file
from priomon_results.formatting import format_number, format_percent
from priomon_sim.network.rng import delay_quantile
from priomon_sim.planning.plan import create_plan
from priomon_sim.scenario.document import Scenario
from priomon_sim.scenario.network import Network

FULL_SECONDS = 10  # for a network that is simulated
BRIEF_SECONDS = 2  # for one that only has to be negligible
MIN_PROBES_PER_PEER = 6  # in a large cluster, each agent probes only some of the others
# A network is negligible up to this loss, and up to either of these one-way delays.
NEGLIGIBLE_LOSS = 0.01
NEGLIGIBLE_DELAY_MS = 2
NEGLIGIBLE_SHARE_OF_DELAY = 0.1
NOT_MEASURED = (
    "Not measured: bandwidth (unlimited in the simulation), the MTU, bursts of loss, differences "
    "between the two directions, and changes during the run."
)
UNREACHABLE_ADVICE = (
    "check that UDP can reach these addresses and that all agents have the same key, "
    "or choose other addresses with the agents' --advertise"
)


class Survey:
    """The network between `members`, which probe it for `seconds`. Raises `ClientError`.

    `names` has the name of each member's node.
    """

    def __init__(self, members: Sequence[Member], names: Sequence[str], seconds: int) -> None:
        self._members = dict(zip(names, members, strict=True))
        self._seconds = seconds
        count = min(len(names) - 1, seconds * PROBES_PER_SECOND // MIN_PROBES_PER_PEER)
        self._peers = {
            name: Random(name).sample([peer for peer in names if peer != name], count)
            for name in names
        }
        with ThreadPoolExecutor(len(names)) as threads:
            self._paths = dict(zip(names, threads.map(self._probe_from, names), strict=True))
        self._network = MeasuredNetwork(self._paths)

    def _probe_from(self, name: str) -> Mapping[str, PathProbes]:
        peers = {self._members[peer].gossip: peer for peer in self._peers[name]}
        request = to_json(ProbeRequest(tuple(peers), self._seconds * SECOND))
        timeout = self._seconds + REQUEST_TIMEOUT_SECONDS
        client = self._members[name].client
        answer = retry(client.request, "POST", "/v1/experiment/probes", "paths", request, timeout)
        paths = answer["paths"]
        return {peer: decode_path(paths[str(at)]) for at, peer in peers.items() if str(at) in paths}

    def select(self, names: Sequence[str]) -> Survey:
        """Return the part between the first members, whose nodes now have these `names`."""
        renamed = dict(zip(self._members, names, strict=False))
        part = copy(self)
        part._members, part._peers, part._paths = {}, {}, {}
        for old, new in renamed.items():
            part._members[new] = self._members[old]
            part._peers[new] = [renamed[peer] for peer in self._peers[old] if peer in renamed]
            paths = self._paths[old].items()
            part._paths[new] = {renamed[peer]: path for peer, path in paths if peer in renamed}
        part._network = MeasuredNetwork(part._paths)
        return part

    def count_unreached(self) -> int:
        """Return the number of probed peers that never answered, summed over all agents."""
        return sum(len(self._peers[name]) - len(self._paths[name]) for name in self._members)

    def check_connected(self) -> None:
        """Raise `AgentError` if an agent is cut off from all others."""
        if problem := self._describe_isolated():
            raise AgentError(problem)

    def apply(self, scenario: Scenario, folder: Path) -> Scenario:
        """Return the scenario with the measured network, whose file, if any, goes into `folder`."""
        matrix = self._network.format_round_trips().encode()
        # Earlier runs in the folder still refer to their own files.
        path = folder.resolve() / f"round-trips-{blake2b(matrix, digest_size=4).hexdigest()}.csv"
        if len(self._network.sites) > 1:
            replace_file(path, matrix)
        names = list(self._members)
        settings = self._network.format_settings(
            str(path), lambda site: format_selector(names, map(names.index, site))
        )
        return scenario.model_copy(update={"network": Network.model_validate(settings)})

    def describe(self) -> str:
        """Return a phrase such as "round trips of 81 ms and 10% packet loss"."""
        paths = list(self._list_paths())
        round_trips = sorted(path["round_trip_seconds"] for path in paths)
        ends = dict.fromkeys(format_number(1000 * round_trips[end]) for end in (0, -1))
        paths.sort(key=lambda path: path["loss"])
        losses = dict.fromkeys(format_percent(round(paths[end]["loss"], 3)) for end in (0, -1))
        phrase = f"round trips of {' to '.join(ends)} ms and {' to '.join(losses)} packet loss"
        if len(losses) == 1:
            return phrase
        larger, smaller = (
            self._name_agents(self._network.named_sites[site]) for site in paths[-1]["sites"]
        )
        place = f"between {larger}" if larger == smaller else f"from {smaller} to {larger} and back"
        return f"{phrase} (highest {place})"

    def summarise(self) -> Json:
        """Return the measurements for the summary of a run."""
        return {
            "seconds": self._seconds,
            "probes": self._network.counted_probes,
            "sites": self._network.named_sites,
            "jitter": self._network.jitter(),
            "paths": list(self._list_paths()),
        }

    def list_notes(self) -> Iterator[str]:
        """Yield the notes for a run whose simulation has this network."""
        yield (
            f"The agents used their real network, with {self.describe()}. In the simulation, "
            f"it replaces the scenario's section `network`. {NOT_MEASURED}"
        )

    def list_gaps(self) -> Iterator[str]:
        """Yield a warning if the network is split, or if some pairs cannot reach each other."""
        graph = nx.Graph({name: list(paths) for name, paths in self._paths.items()})
        groups = [self._name_agents(group) for group in nx.connected_components(graph)]
        silent = [
            f"{self._members[a].name} with {self._members[b].name}"
            for a, b in combinations(self._members, 2)
            if (b in self._peers[a] or a in self._peers[b]) and not graph.has_edge(a, b)
        ]
        if len(groups) > 1:
            problem = f"the network is split into {len(groups)} groups ({'; '.join(groups)})"
        elif silent:
            problem = f"no probe connected {format_names(silent)}"
        else:
            return
        yield f"{problem}, but in the simulation all nodes reach each other; {UNREACHABLE_ADVICE}"

    def list_warnings(self, scenario: Scenario) -> Iterator[str]:
        """Yield the warnings for a run that emulates the scenario's network on top of this one."""
        if problem := self._describe_isolated():
            yield problem
            return
        yield from self.list_gaps()
        latency = tuple(map(float, create_plan(scenario).network.default.latency))
        emulated_ms = delay_quantile(latency, 0.5) / 1e6
        real_ms = max(1000 * path["round_trip_seconds"] / 2 for path in self._list_paths())
        is_slow = real_ms > max(NEGLIGIBLE_DELAY_MS, NEGLIGIBLE_SHARE_OF_DELAY * emulated_ms)
        if is_slow or max(path["loss"] for path in self._list_paths()) > NEGLIGIBLE_LOSS:
            advice = "" if scenario.groups else "; use --network real"  # which refuses groups
            yield (
                f"the agents' real network has {self.describe()}, which add to the scenario's "
                f"and are missing from the simulation{advice}"
            )

    def _name_agents(self, nodes: Iterable[str]) -> str:
        return format_names(sorted(self._members[node].name for node in nodes))

    def _list_paths(self) -> Iterator[Json]:
        network, is_uniform = self._network, self._network.has_uniform_loss()
        for (a, near), (b, far) in combinations_with_replacement(network.named_sites.items(), 2):
            if a != b or len(near) > 1:
                loss = network.mean_loss() if is_uniform else network.loss(near, far)
                round_trip = network.round_trip_ms(near, far) / 1000
                yield {"sites": [a, b], "round_trip_seconds": round_trip, "loss": loss}

    def _describe_isolated(self) -> str | None:
        connected = {name for site in self._network.sites for name in site}
        isolated = [
            f"{member.name} at {member.gossip}"
            for name, member in self._members.items()
            if name not in connected
        ]
        if not isolated:
            return None
        return f"no other agent could reach {format_names(isolated)}; {UNREACHABLE_ADVICE}"
