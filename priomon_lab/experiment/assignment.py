"""The part that an orchestrator assigns to an agent in an experiment.

It has everything that defines a simulated node: seed, peers in order, samples, links and faults. So
the agent draws the same random numbers as its simulated twin.
"""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import dataclass
from ipaddress import ip_address

from priomon_core.config import SECOND, DetectionSettings, GossipSettings
from priomon_core.errors import SettingError
from priomon_core.identity import Address, Identity, format_description
from priomon_core.metrics import MAX_METRICS, Metric
from priomon_core.strategy import needs_streams
from priomon_lab.experiment.json_fields import from_json, reject_value
from priomon_sim.faults.actions import SkewClock, StartNode, TimedAction, change_links
from priomon_sim.network.links import UNREACHABLE, LinkModel, Links

MAX_DURATION_NS = 3600 * SECOND
MAX_TIMEOUT_NS = 300 * SECOND
# Between two samples, looks or rounds: without a limit an agent would do nothing else.
MIN_INTERVAL_NS = SECOND // 1000


@dataclass(frozen=True, slots=True, kw_only=True)
class Assignment:
    """One node's part in a run. Times are nanoseconds since the run's start; `start` is Unix time
    in ns.

    Nodes are numbers: `nodes` are their addresses, and `node` is this one, called `name`. Datagrams
    of another `run` are ignored. The node stops after `duration`, and the experiment ends after
    `patience` without a request from the orchestrator.

    The node samples the rows of `samples`, one per `sample_every`, and starts again after the last;
    None: it measures its machine. It records what it knows every `follow_every`, and also what it
    did every `probe_every`.

    Outgoing links follow the model `link`, or one by target in `links`. `lines` are those of this
    node as in `Links`, if they are not like the others. `hops` is the number of links to every
    node, None if it is always one. `actions` are the faults that concern this node.
    """

    run: str
    start: int
    duration: int
    patience: int
    seed: int
    name: str
    node: int
    nodes: tuple[Address, ...]
    peers: tuple[int, ...]
    metrics: tuple[Metric, ...]
    gossip: GossipSettings
    detection: DetectionSettings
    sealed: bool
    sample_every: int
    samples: tuple[tuple[float, ...], ...] | None
    follow_every: int
    probe_every: int
    link: LinkModel
    links: Mapping[int, LinkModel]
    lines: Mapping[int, LinkModel]
    hops: tuple[int, ...] | None
    actions: tuple[TimedAction, ...]

    @property
    def address(self) -> Address:
        """The address of this node."""
        return self.nodes[self.node]

    def new_links(self) -> Links:
        """The links that start at this node. Raises `SettingError`."""
        hops = self.hops
        own = {(self.node, target): model for target, model in self.links.items()}
        return Links(
            len(self.nodes),
            self.seed,
            self.link,
            own,
            None if hops is None else lambda _, target: hops[target],
            lines=self.lines,
        )


def read_assignment(document: object, may_import: bool = False) -> Assignment:
    """The inverse of `to_json`. Raises `SettingError`, which names the missing or wrong field.

    Only with `may_import` can it name classes as MODULE:CLASS, because importing a module runs it.
    """
    assignment: Assignment = from_json("assignment", document, Assignment)
    for name in (
        assignment.gossip.strategy,
        assignment.detection.detector,
        *(metric.filter for metric in assignment.metrics),
    ):
        if ":" in name and not may_import:
            raise SettingError(
                f"this agent imports no {name} for an experiment; "
                "install a package there that offers it by name, "
                "or let `python -m priomon_lab cluster` start the agents"
            )
    _check(assignment)
    return assignment


def _check(one: Assignment) -> None:
    """Check that the fields of an assignment fit each other."""
    for host, port in one.nodes:
        try:
            ip_address(host)  # datagrams are sent without looking up a name
        except ValueError:
            reject_value("nodes", host, "an IP address")
        if not 0 < port < 65536:
            reject_value("nodes", port, "a port from 1 to 65535")
    count = len(one.nodes)
    if len(set(one.nodes)) < count or not 0 <= one.node < count:
        reject_value("node", one.node, f"one of {count} nodes with different addresses")
    if not {*one.peers} <= {*range(count)} - {one.node}:
        reject_value("peers", one.peers, "numbers of other nodes")
    if one.hops is not None and (
        len(one.hops) != count or not all(0 <= hops <= UNREACHABLE for hops in one.hops)
    ):
        reject_value("hops", one.hops, f"0 to {UNREACHABLE} to each of {count} nodes")
    for name, most in (("duration", MAX_DURATION_NS), ("patience", MAX_TIMEOUT_NS)):
        if not 0 < (found := getattr(one, name)) <= most:
            reject_value(name, found, f"more than 0 and at most {most // SECOND} s, in ns")
    steps = {name: getattr(one, name) for name in ("sample_every", "follow_every", "probe_every")}
    for name, found in (steps | {"gossip.period": one.gossip.period}).items():
        if found < MIN_INTERVAL_NS:
            reject_value(name, found, f"at least {MIN_INTERVAL_NS} ns")
    if needs_streams(one.gossip.strategy):
        reject_value("gossip.strategy", one.gossip.strategy, "one that sends datagrams")
    names = [metric.name for metric in one.metrics]
    if not 0 < len(set(names)) == len(names) <= MAX_METRICS:
        reject_value("metrics", names, f"1 to {MAX_METRICS} with different names")
    if one.samples is not None and {len(row) for row in one.samples} != {len(names)}:
        reject_value(
            "samples", one.samples, f"at least one, each of {len(names)} values, one per metric"
        )
    links = one.new_links()
    for _, action in (0, StartNode(one.node, 1)), *one.actions:
        if isinstance(action, StartNode):
            # Which refuses what cannot be one.
            Identity(one.name, action.generation, one.address, format_description(one.metrics))
        if isinstance(action, SkewClock) and not 0.1 < action.rate < 10:
            reject_value("actions", action, "a rate between 0.1 and 10")
        try:
            change_links(links, action)
        except KeyError:
            reject_value("actions", action, "the end of something that has begun")
