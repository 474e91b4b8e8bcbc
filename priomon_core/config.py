"""Every setting of the protocol, with its unit, default and reason. The reference in
docs/settings.md is generated from here.

Some settings name a class: a strategy, a detector or a filter. They hold the name of a built-in
one, a name that an installed package offers (an entry point), or MODULE:CLASS for any class that
Python can import.
"""

from __future__ import annotations

import re
from collections.abc import Mapping
from dataclasses import dataclass, field, fields
from importlib import import_module
from typing import Any

from priomon_core.errors import SettingError

CLASS_PATH = re.compile(r"\w+(\.\w+)*:\w+")


@dataclass(frozen=True)
class PluginKind:
    """What a setting may name: `built_in` classes as MODULE:CLASS by name, and those that packages
    offer in the entry point `group`.
    """

    group: str
    built_in: Mapping[str, str]

    def installed(self) -> dict[str, str]:
        """The classes of installed packages, as MODULE:CLASS by name."""
        from importlib.metadata import (
            entry_points,  # late: it imports 66 more modules, and few settings need it
        )

        return {point.name: point.value for point in entry_points(group=self.group)}

    def resolve(self, name: str, setting: str = "") -> str:
        """Where the class called `name` is, as MODULE:CLASS; nothing is imported.

        Raises `SettingError` for an unknown name. Its message begins with `setting`.
        """
        if CLASS_PATH.fullmatch(name):
            return name
        place = self.built_in.get(name)
        if place is None:
            offered = self.installed()
            if name not in offered:
                raise SettingError(
                    f"{setting}expected {', '.join([*self.built_in, *offered])} or MODULE:CLASS, "
                    f"found {name!r}"
                )
            place = offered[name]
        return place

    def load(self, name: str) -> Any:
        """The class called `name`. Raises `SettingError` if there is none."""
        module, _, attribute = self.resolve(name).partition(":")
        try:
            return getattr(import_module(module), attribute)
        except (ImportError, AttributeError) as error:
            raise SettingError(
                f"{name} cannot be loaded: {error}; {module} must be on Python's path and define "
                f"{attribute}"
            ) from error


STRATEGIES = PluginKind(
    "priomon.strategies",
    {
        "scuttlebutt": "priomon_core.repair:Scuttlebutt",
        "rumor": "priomon_sim.strategies.rumor:Rumor",
        "tree": "priomon_core.tree:Tree",
    },
)
DETECTORS = PluginKind(
    "priomon.detectors",
    {
        "swim": "priomon_core.swim:Swim",
        "phi": "priomon_sim.strategies.phi:Phi",
        "count": "priomon_sim.strategies.count:Count",
        "none": "",  # switches detection off
    },
)
FILTERS = PluginKind(
    "priomon.filters",
    {
        "none": "priomon_core.filter:Filter",
        "schedule": "priomon_sim.strategies.schedule:Schedule",
        "bounded": "priomon_core.filter:Bounded",
    },
)


SECOND = 1_000_000_000  # time inside is integer nanoseconds
UDP_IPV4_HEADERS = 28  # bytes that every datagram costs beside its payload
# Bytes that encryption adds to a payload: format, key id, sender, counter and tag.
SEAL_OVERHEAD = 33
NO_LIMIT = 1 << 40
NEVER = 1 << 62  # a time that does not come


class AutomaticBurst(int):
    """The default of `GossipSettings.burst`.

    It counts as its number, except that the pushes of a large cluster may exceed it.
    """


def setting(default: Any, unit: str, reason: str) -> Any:
    """A dataclass field that carries its own documentation."""
    return field(default=default, metadata={"unit": unit, "reason": reason})


@dataclass(frozen=True, slots=True)
class GossipSettings:
    """How a node gossips. Raises `SettingError` when a value is out of range."""

    strategy: str = setting(
        "tree",
        "",
        "How updates travel. tree: over a tree, to each node once; rumor: to random peers, "
        "until most know them; "
        "scuttlebutt: by comparing versions with random peers; MODULE:CLASS: your own.",
    )
    period: int = setting(
        SECOND,
        "ns",
        "Time between two rounds of a node: halving it halves the lag and doubles the bytes.",
    )
    fanout: int = setting(
        1,
        "peers",
        (
            "Peers contacted per round; two peers cost twice the bytes of one and save a third of "
            "the rounds."
        ),
    )
    datagram_limit: int = setting(
        1200,
        "B",
        (
            "Largest UDP payload: passes IPv6's minimum MTU of 1,280 B without fragments; "
            "a lost fragment would lose all of them."
        ),
    )
    burst: int = setting(
        AutomaticBurst(8),
        "datagrams",
        "Most datagrams that one message may take: a newcomer catches up in a few rounds, "
        "and no queue is flooded. Unless it is set, "
        "pushes may take as many as an update of every node needs.",
    )
    settling: int = setting(
        2,
        "rounds",
        (
            "A digest names its origins until the set of known origins has been stable this long; "
            "then their order names them."
        ),
    )
    ageing: int = setting(
        5 * SECOND,
        "ns",
        (
            "An update that waits this long moves up one priority class, "
            "so that a full packet never starves the low ones."
        ),
    )
    flushes: int = setting(
        2,
        "per round",
        (
            "rumor: how often waiting updates leave. A hop waits half of such an interval; "
            "each flush costs headers."
        ),
    )
    repair: int = setting(
        15,
        "rounds",
        (
            "rumor and tree: once in so many rounds nodes compare everything, "
            "to find what pushes missed. rumor does so more often in a lull."
        ),
    )
    hot: int = setting(
        2,
        "pushes",
        (
            "rumor: a node stops pushing an update after so many useless pushes in a row. "
            "More leave less to repair and cost more."
        ),
    )
    degree: int = setting(
        8,
        "links",
        (
            "tree: most links of a node, and no more than log2 of the nodes. "
            "With fewer the load is more even, with more the lag is shorter."
        ),
    )

    def __post_init__(self) -> None:
        STRATEGIES.resolve(self.strategy, "strategy: ")
        _check(
            self,
            {
                "period": 1,
                "fanout": 1,
                "datagram_limit": 256,
                "burst": 1,
                "settling": 0,
                "ageing": 1,
            }
            | {"flushes": 1, "repair": 1, "hot": 1, "degree": 2},
        )


@dataclass(frozen=True, slots=True)
class DetectionSettings:
    """How a node finds out who is alive. Raises `SettingError` when a value is out of range."""

    detector: str = setting(
        "swim",
        "",
        "swim probes in every exchange, and asks other nodes before it suspects; "
        "phi suspects unusual silence; count, the "
        "prototype's rule, counts failed exchanges in a row; MODULE:CLASS: your own; none: "
        "no detection, on any node.",
    )
    probe_timeout: int = setting(
        SECOND // 2,
        "ns",
        "How long an answer may take before others are asked to probe too: "
        "above nearly every round trip of the network. Half-way the node "
        "pings again.",
    )
    indirect_probes: int = setting(
        3,
        "nodes",
        (
            "Nodes asked at a time to probe one that did not answer: with three, "
            "20 % loss makes one probe in 550,000 fail."
        ),
    )
    suspicion: int = setting(
        3,
        "periods",
        (
            "Shortest time until a suspect is considered dead, "
            "times log10 of the number of nodes: its objection must reach everybody."
        ),
    )
    longest_suspicion: int = setting(
        6,
        "times",
        (
            "How much longer a suspicion lasts if no other node confirms it: "
            "one node's opinion must not kill."
        ),
    )
    retransmissions: int = setting(
        4,
        "times",
        (
            "How often a node passes a claim on, times log10 of the number of nodes: "
            "four reach all but a few in a million."
        ),
    )
    phi_threshold: float = setting(
        8.0,
        "",
        "phi only: a node is suspected when the chance of such a long silence falls below 10^-phi.",
    )
    heartbeat: int = setting(
        5 * SECOND,
        "ns",
        (
            "phi only: longest time between two publications of a node, "
            "so that its silence says something."
        ),
    )
    failures: int = setting(
        3,
        "exchanges",
        "count only: failed exchanges in a row after which a peer is considered dead.",
    )
    reconnect: int = setting(
        2 * SECOND,
        "ns",
        (
            "How often the nodes together try each dead node: "
            "a partition heals within a few of these, at 45 B each."
        ),
    )
    tombstone: int = setting(
        24 * 3600 * SECOND,
        "ns",
        (
            "How long a departed node is remembered, and then refused for as long again: "
            "longer than old news of it can travel."
        ),
    )

    def __post_init__(self) -> None:
        DETECTORS.resolve(self.detector, "detector: ")
        _check(
            self,
            {
                "probe_timeout": 1,
                "indirect_probes": 0,
                "suspicion": 1,
                "longest_suspicion": 1,
                "retransmissions": 1,
                "heartbeat": 1,
                "failures": 1,
                "reconnect": 1,
                "tombstone": 1,
            },
        )
        if not 0.5 <= self.phi_threshold <= 300:
            raise SettingError(f"phi_threshold: expected 0.5 to 300, found {self.phi_threshold}")


def _check(settings: Any, smallest: dict[str, int]) -> None:
    """Raise `SettingError` for the first setting below its smallest value."""
    for name, least in smallest.items():
        if not getattr(settings, name) >= least:
            unit = next(f.metadata["unit"] for f in fields(settings) if f.name == name)
            raise SettingError(
                f"{name}: expected at least {least} {unit}, found {getattr(settings, name)}"
            )
