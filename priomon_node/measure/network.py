"""Measures network throughput without counting any traffic twice.

Traffic through a bridge, bond, VLAN or veth pair also passes through a network adapter, so only
adapters are counted, meaning interfaces that have a device in sysfs. A container has no adapters,
so the interfaces of its default routes are counted instead. psutil cannot tell adapters from
virtual interfaces, so on systems other than Linux they are recognised by name.
"""

from __future__ import annotations

import math
from collections.abc import Iterable, Mapping, Set
from pathlib import Path

from priomon_core.helpers.devices import select_cards
from priomon_core.metrics import NETWORK
from priomon_node.measure import (
    SLOW_INTERVAL_NS,
    Collector,
    KernelFile,
    RateCounter,
    Value,
    parse_lines,
    portable,
    read_or_empty,
)
from priomon_node.measure.stepped_counter import SteppedCounter
from priomon_node.platform import IS_WINDOWS

RTF_REJECT = 0x200  # flags an unreachable route, such as the IPv6 default route without IPv6
# Interface types in sysfs.
LOOPBACK_TYPE = "772"
MONITOR_TYPES = ("801", "802", "803")  # monitor mode, which duplicates a wireless adapter's traffic
MAX_BYTES_PER_SECOND = 200e9  # 1.6 Tbit/s, the fastest Ethernet


class Network(Collector):
    """Network throughput in bytes per second, received plus sent."""

    measures = (NETWORK,)
    is_quick = not IS_WINDOWS  # listing the adapters there would stall the event loop
    in_containers = True

    def prepare(self) -> None:
        self._file = KernelFile(self._root / "proc/self/net/dev")
        self._rate_counter = RateCounter(MAX_BYTES_PER_SECOND)
        self._counters: dict[str, SteppedCounter] = {}
        self._read_at = 0
        self._all_names: Set[str] = set()
        self._selected: Set[str] = set()
        self._next_selection = 0

    def read(self, now: int) -> Mapping[str, Value]:
        totals = self._read_totals()
        if not totals:
            return {NETWORK.name: "the kernel lists no network interfaces"}
        if now >= self._next_selection or totals.keys() != self._all_names:
            self._next_selection = now + SLOW_INTERVAL_NS
            self._all_names = totals.keys()
            self._selected = set(self._interfaces) or self._select_cards(totals)
        counts = {}  # directions wrap separately if the counters have 32 bits, as on macOS
        for name in totals.keys() & self._selected:
            counts[f"{name} received"], counts[f"{name} sent"] = totals[name]
        if self._interfaces and not counts:
            return {NETWORK.name: f"there is no interface {' or '.join(self._interfaces)}"}
        return {NETWORK.name: self._measure_rate(counts, now)}

    def _measure_rate(self, counts: Mapping[str, int], now: int) -> float:
        rates = self._rate_counter.rates(counts, now)
        self._counters = {
            name: self._counters.get(name) or SteppedCounter(self._read_at) for name in rates or ()
        }
        self._read_at = now
        if rates is None:
            return math.nan
        return math.fsum(self._counters[name].correct(rate, now) for name, rate in rates.items())

    def average(self, name: str, value: float, now: int) -> float:
        """Add up the counters' own means, because a step also corrects the time before it."""
        if math.isnan(value):
            return value
        return sum(counter.mean.read() for counter in self._counters.values())

    def _read_totals(self) -> dict[str, tuple[int, int]]:
        """Return the bytes received and the bytes sent, by interface."""
        if not self._is_linux:
            return portable.interface_bytes()
        lines = self._file.read("utf-8", "surrogateescape").splitlines()[2:]
        return dict(parse_lines(lines, _parse_interface))

    def _select_cards(self, names: Iterable[str]) -> Set[str]:
        if not self._is_linux:
            return select_cards(names)
        # /proc/self is visible even where the rest of /proc is hidden.
        return select_interfaces(names, self._root / "sys/class/net", self._root / "proc/self/net")


def _parse_interface(line: str) -> tuple[str, tuple[int, int]]:
    """Return the name, the bytes received and the bytes sent from a line of /proc/net/dev."""
    name, _, numbers = line.rpartition(":")
    columns = numbers.split()
    return name.strip(), (int(columns[0]), int(columns[8]))


def select_interfaces(interfaces: Iterable[str], sys: Path, proc: Path) -> Set[str]:
    """Return the interfaces whose traffic counts. `sys` and `proc` are the `net` directories."""
    names = frozenset(interfaces)
    cards = {name for name in names if _is_card(sys / name)}
    if cards:
        return cards
    with_default_route, with_ipv4_route = _read_routes(proc)
    routed = names & with_default_route or names & with_ipv4_route
    if routed:
        return routed
    return {name for name in names - {"lo"} if read_or_empty(sys / name / "type") != LOOPBACK_TYPE}


def _is_card(interface: Path) -> bool:
    """Return whether an interface is a network adapter whose traffic no other adapter counts."""
    return (
        (interface / "device").exists()
        # Some clouds attach one adapter to another as its master. A bond master has no device.
        and not (interface / "master/device").exists()
        # Skip the uplink of a switch chip, because the chip's ports count as adapters.
        and not (interface / "dsa").exists()
        and read_or_empty(interface / "type") not in MONITOR_TYPES
    )


def _read_routes(proc: Path) -> tuple[set[str], set[str]]:
    """Return the interfaces that have a default route, and those that have any IPv4 route."""
    ipv4 = list(parse_lines(read_or_empty(proc / "route").splitlines()[1:], _parse_ipv4_route))
    ipv6 = list(parse_lines(read_or_empty(proc / "ipv6_route").splitlines(), _parse_ipv6_route))
    return {name for name, is_default in ipv4 + ipv6 if is_default}, {name for name, _ in ipv4}


def _parse_ipv4_route(line: str) -> tuple[str, bool]:
    """Return a route's interface, and whether it is a default route."""
    name, destination, *_, mask, _, _, _ = line.split()
    return name, int(destination, 16) == int(mask, 16) == 0


def _parse_ipv6_route(line: str) -> tuple[str, bool]:
    """Return a route's interface, and whether it is a usable default route."""
    destination, prefix_length, *_, flags, name = line.split()
    is_default = int(destination, 16) == int(prefix_length, 16) == 0
    return name, is_default and not int(flags, 16) & RTF_REJECT
