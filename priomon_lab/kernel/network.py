"""Builds a `Layout` from namespaces, veth pairs, `tc tbf` and nftables, and reads its counters.

    control bridge --- host 0 --- router 0 === other routers
                   `-- host 1 --- router 1 === other routers

An agent runs in each *host* namespace. Its gossip leaves through its router, so that the queue is
in another device, as it is with a modem, and never blocks the agent's socket. The orchestrator
reaches the hosts over a bridge that is not shaped.
"""

import json
from collections import Counter
from collections.abc import Iterator
from contextlib import ExitStack, closing, contextmanager
from ipaddress import IPv4Address
from pathlib import Path
from typing import NamedTuple

from priomon_lab.kernel.layout import Conditions, Drop, Layout, Shaper
from priomon_lab.kernel.namespaces import KernelError, Namespace
from priomon_sim.network.routes import Pair

BRIDGE_ADDRESS = IPv4Address("10.1.0.1")
FIRST_GOSSIP_ADDRESS = IPv4Address("10.2.0.1")
# Without ARP, an interface sends frames to its own address, so both ends of a cable share one.
CABLE_MAC = "02:00:00:00:00:01"
ETHERNET_HEADER_BYTES = 14  # a scenario's bandwidth counts IP packets
UNLIMITED = Shaper(bandwidth=10**9, burst=10**7, queue=10**7)
LOSS_RESOLUTION = 10**6
NFT_TABLE = (
    "add table ip lab",
    "add counter ip lab loss",
    "add counter ip lab unreachable",
    "add chain ip lab drops { type filter hook prerouting priority 0; }",
    "flush chain ip lab drops",
)


class Counters(NamedTuple):
    """The packets dropped so far, by cause, and the bytes sent by each node's shaped uplink."""

    lost: dict[str, int]
    bytes_sent: dict[int, int]


def gossip_address(node: int) -> str:
    """Return a node's IP address on the shaped network."""
    return str(FIRST_GOSSIP_ADDRESS + node)


def control_address(node: int) -> str:
    """Return a node's IP address on the control bridge."""
    return str(BRIDGE_ADDRESS + 1 + node)


@contextmanager
def build_network(layout: Layout) -> Iterator[KernelNetwork]:
    """Build a network, and move this thread to its control bridge. Raises `PriomonError`."""
    layout.check_shapers()
    with ExitStack() as namespaces:
        try:
            network = KernelNetwork(layout, namespaces)
        except OSError as error:
            raise KernelError(f"cannot build the kernel network: {error}") from error
        with network.control.entered():
            yield network


class KernelNetwork:
    """The namespaces of one run, which exist until `cleanup` is closed."""

    def __init__(self, layout: Layout, cleanup: ExitStack) -> None:
        def create() -> Namespace:
            return cleanup.enter_context(closing(Namespace()))

        self.layout = layout
        self.slowdown = 1
        self.control = create()
        self.hosts = [create() for _ in range(layout.nodes)]
        self._routers = [create() for _ in layout.graph]
        self._shapers: dict[Pair, Shaper] = {}
        self._rules: dict[int, list[str]] = {}  # by router
        self.control.run("ip -batch -", self._create_interfaces())
        for node, host in enumerate(self.hosts):
            host.run("ip -batch -", _configure_host(node))
        for number, router in enumerate(self._routers):
            router.run("ip -batch -", self._configure_router(number))
            with router.entered():
                settings = Path("/proc/sys/net/ipv4")
                (settings / "ip_forward").write_text("1")
                for inherited in settings.glob("conf/*/rp_filter"):
                    inherited.write_text("0")
        self.apply(layout.timeline[0])

    def slow_down(self, factor: int) -> None:
        """Divide all rates by `factor`, before a run on a slow clock. Raises `SettingError`."""
        self.layout.check_rates(factor)
        self.slowdown = factor
        self.apply(self.layout.timeline[0])

    def apply(self, conditions: Conditions) -> None:
        """Change the shapers and the drop rules. Queued packets and counters are kept."""
        for source, target in self.layout.shaped_edges:
            shaper = conditions.shapers.get((source, target), UNLIMITED).slowed(self.slowdown)
            if shaper != self._shapers.get((source, target)):  # a change refills the bucket
                self._shapers[source, target] = shaper
                self._routers[source].run(
                    f"tc qdisc replace dev {_interface(target)} root handle 1: "
                    f"stab overhead -{ETHERNET_HEADER_BYTES} "
                    f"tbf rate {shaper.bandwidth}bit burst {shaper.burst} limit {shaper.queue}"
                )
        for number, router in enumerate(self._routers):
            rules = [_format_rule(drop) for drop in conditions.drops if drop.edge[1] == number]
            if rules != self._rules.get(number, []):
                self._rules[number] = rules
                router.run("nft --file -", [*NFT_TABLE, *rules])

    def read_counters(self) -> Counters:
        """Return the kernel's counters."""
        lost = Counter(loss=0, queue=0, unreachable=0)
        bytes_sent = {}
        for router in {source for source, _ in self._shapers}:
            for qdisc in json.loads(self._routers[router].run("tc -json -statistics qdisc show")):
                if qdisc["kind"] == "tbf":
                    lost["queue"] += qdisc["drops"]
                    if self.layout.hub not in (None, router):
                        bytes_sent[router] = qdisc["bytes"]
        for router in self._rules:
            listing = json.loads(self._routers[router].run("nft --json list counters"))
            for entry in listing["nftables"]:
                if counter := entry.get("counter"):
                    lost[counter["name"]] += counter["packets"]
        return Counters(dict(lost), bytes_sent)

    def _create_interfaces(self) -> Iterator[str]:
        yield "link add name control up type bridge"
        yield f"address add {BRIDGE_ADDRESS}/16 dev control"
        for node, host in enumerate(self.hosts):
            yield f"link add name host{node} type veth peer name control netns {host.path}"
            yield f"link set dev host{node} master control up"
            yield _add_cable(host, "gossip", self._routers[node], "host")
        for a, b in self.layout.graph.edges:
            yield _add_cable(self._routers[a], _interface(b), self._routers[b], _interface(a))

    def _configure_router(self, router: int) -> Iterator[str]:
        routes = {
            node: "host" if node == router else _interface(self.layout.paths[router][node][1])
            for node in range(self.layout.nodes)
        }
        for interface in set(routes.values()):
            yield from _bring_up(interface)
        for node, interface in routes.items():
            yield f"route add {gossip_address(node)} dev {interface}"


def _interface(neighbour: int) -> str:
    """Return the name of the interface that leads to a neighbouring router."""
    return f"router{neighbour}"


def _add_cable(a: Namespace, name_in_a: str, b: Namespace, name_in_b: str) -> str:
    return (
        f"link add name {name_in_a} address {CABLE_MAC} netns {a.path} type veth "
        f"peer name {name_in_b} address {CABLE_MAC} netns {b.path}"
    )


def _bring_up(interface: str) -> Iterator[str]:
    """Enable an interface without ARP and IPv6 discovery, so that it carries only gossip."""
    if Path("/proc/sys/net/ipv6").exists():
        yield f"link set dev {interface} addrgenmode none"
    yield f"link set dev {interface} arp off multicast off up"


def _configure_host(node: int) -> Iterator[str]:
    yield "link set dev lo up"
    yield "link set dev control up"
    yield f"address add {control_address(node)}/16 dev control"
    yield from _bring_up("gossip")
    yield f"address add {gossip_address(node)}/16 dev gossip"


def _format_rule(drop: Drop) -> str:
    matches = [] if drop.edge[0] is None else [f"iifname {_interface(drop.edge[0])}"]
    for field, nodes in (("saddr", drop.sources), ("daddr", drop.targets)):
        if nodes:
            matches.append(f"ip {field} {{ {', '.join(map(gossip_address, sorted(nodes)))} }}")
    if drop.share < 1:
        matches.append(f"numgen random mod {LOSS_RESOLUTION} < {int(drop.share * LOSS_RESOLUTION)}")
    return f'add rule ip lab drops {" ".join(matches)} counter name "{drop.cause}" drop'
