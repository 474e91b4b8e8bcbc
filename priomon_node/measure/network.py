"""What the network interfaces send and receive, so that traffic counts once.

Traffic through a bridge, bond, VLAN or container's veth also passes a network card. So only cards
count: interfaces with a device in sysfs. A container has none; there, the interfaces of the default
routes count.
"""

from __future__ import annotations

from collections.abc import Iterable, Mapping, Set
from pathlib import Path

from priomon_core.metrics import NETWORK
from priomon_node.measure import (
    SLOW_INTERVAL_NS,
    Collector,
    KernelFile,
    RateCounter,
    Value,
    parse_lines,
    read_or_empty,
)

# Flag of a route that leads nowhere, such as the default route of a machine without IPv6.
RTF_REJECT = 0x200
LOOPBACK_TYPE = "772"  # types of interfaces in sysfs
MONITOR_TYPES = ("801", "802", "803")  # which hear the traffic of a wireless card again
MAX_BYTES_PER_SECOND = 200e9  # bytes a second: 1.6 Tbit/s, the fastest Ethernet


class Network(Collector):
    """Bytes per second, both ways."""

    measures = (NETWORK,)
    is_quick = True
    in_containers = True

    def prepare(self) -> None:
        self._file = KernelFile(self._root / "proc/self/net/dev")
        self._counters = RateCounter(MAX_BYTES_PER_SECOND)
        self._names: Set[str] = set()
        self._counting: Set[str] = set()
        self._due = 0

    def read(self, now: int) -> Mapping[str, Value]:
        lines = self._file.read("utf-8", "surrogateescape").splitlines()[2:]
        counts = dict(parse_lines(lines, _octets))
        if now >= self._due or counts.keys() != self._names:
            self._due, self._names = now + SLOW_INTERVAL_NS, counts.keys()
            # There even where the rest of /proc is hidden.
            sys, proc = self._root / "sys/class/net", self._root / "proc/self/net"
            self._counting = {*self._interfaces} or select_interfaces(counts, sys, proc)
        counting = {name: count for name, count in counts.items() if name in self._counting}
        if self._interfaces and not counting:
            return {NETWORK.name: f"there is no interface {' or '.join(self._interfaces)}"}
        return {NETWORK.name: self._counters.rate(counting, now)}


def _octets(line: str) -> tuple[str, int]:
    """An interface, and the bytes that it received and sent since it exists."""
    name, _, numbers = line.rpartition(":")
    words = numbers.split()
    return name.strip(), int(words[0]) + int(words[8])


def select_interfaces(interfaces: Iterable[str], sys: Path, proc: Path) -> Set[str]:
    """The interfaces whose traffic counts, as sysfs and procfs tell of them."""
    names = frozenset(interfaces)
    if cards := {name for name in names if _is_card(sys / name)}:
        return cards
    default, routed = _routes(proc)
    return (
        names & default
        or names & routed
        or {
            name
            for name in names
            if name != "lo" and read_or_empty(sys / name / "type") != LOOPBACK_TYPE
        }
    )


def _is_card(interface: Path) -> bool:
    """Whether it is a network card, and no other one counts its traffic as well."""
    return (
        (interface / "device").exists()
        # Some clouds have a card behind another card; a bond is no card.
        and not (interface / "master/device").exists()
        and not (interface / "dsa").exists()  # the uplink of a switch, whose ports are cards too
        and read_or_empty(interface / "type") not in MONITOR_TYPES
    )


def _routes(proc: Path) -> tuple[set[str], set[str]]:
    """The interfaces of default routes, and those of any route of IPv4."""
    ipv4 = list(parse_lines(read_or_empty(proc / "route").splitlines()[1:], _ipv4_route))
    ipv6 = parse_lines(read_or_empty(proc / "ipv6_route").splitlines(), _ipv6_route)
    return {name for name, leads_out in (*ipv4, *ipv6) if leads_out}, {name for name, _ in ipv4}


def _ipv4_route(line: str) -> tuple[str, int]:
    name, target, *_, mask, _, _, _ = line.split()
    return name, int(target, 16) == int(mask, 16) == 0


def _ipv6_route(line: str) -> tuple[str, int]:
    target, length, *_, flags, name = line.split()
    return name, int(target, 16) == int(length, 16) == 0 and not int(flags, 16) & RTF_REJECT
