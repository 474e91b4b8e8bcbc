"""The section `groups` of a scenario: the kinds of machines in a fleet.

A group is only a name for some nodes. planning/fleet_network.py turns its keys into links and
firewalls.
"""

import re
from collections.abc import Mapping
from hashlib import blake2b
from typing import Annotated, Any, Literal

from pydantic import AfterValidator, BeforeValidator, Field, PositiveFloat

from priomon_core.errors import SettingError
from priomon_sim.faults.targets import MemberNames
from priomon_sim.network.links import MAX_NODES
from priomon_sim.scenario.fields import (
    Keyword,
    OrAuto,
    OrNone,
    Settings,
    omit_if_empty,
    yaml_default,
)
from priomon_sim.scenario.gossip import MetricSettings
from priomon_sim.scenario.units import Budget, Duration, PositiveDuration, Rate, Share
from priomon_sim.scenario.workload import Workload

NAME = re.compile(r"[a-z][a-z0-9_]*")  # no hyphens, so that web-* cannot match web-eu-0
RESERVED_NAME = re.compile(r"all|down|not|of|none|auto|kind|node\d*")
MAX_GROUPS = 100  # the network has a model for each pair of groups
PROTOCOL_KEYS = {"data", "metrics"}  # the other keys describe the machines and their lines
UNLIMITED = 0  # the value of `bandwidth: none`
# Keys that users expect a group to have, each with the alternative.
REFUSED_KEYS = {
    **dict.fromkeys(
        ("period", "interval", "gossip"),
        "all groups share the section gossip, and a longer period for one would save it nothing; "
        "to lower a group's traffic, give it a budget, such as data: 500 MB/month",
    ),
    **dict.fromkeys(
        ("filter", "detection", "sample_every"),
        "all groups share this setting, so move it to the top level; "
        "a group can have its own values, with the key workload",
    ),
    **dict.fromkeys(
        ("priority", "silence", "jump"),
        "set it for a metric, as in metrics: {cpu: {priority: low}}",
    ),
    "faults": "list faults at the top level, with the group's name under nodes",
    "network": "write latency, loss and bandwidth directly in the group",
    "queue": "set network.queue, which applies to the line of every member",
    "jitter": "a group's latency is a constant; give network.latency a distribution",
    "groups": "groups cannot be nested; list each kind of machine once",
}
SHARED_METRIC_KEY = (
    "a group can change only a metric's priority, silence and jump. Values are stored in units of "
    "the bound, so all nodes share the other keys; set this one under the top-level metrics"
)
BY_PRIORITY = 0  # the value of `silence: priority`
NO_JUMP = 0  # the value of `jump: none`

Bandwidth = Annotated[Rate | None, Keyword("auto", (("none", UNLIMITED),))]


def _split_names(names: Any) -> Any:
    return [name.strip() for name in names.split(",")] if isinstance(names, str) else names


def _refuse_model(value: Any) -> Any:
    if isinstance(value, dict):
        raise SettingError(
            "a group takes a plain value; set a distribution or bursts under network, "
            "or for a pair of groups under network.links"
        )
    return value


class GroupMetric(Settings):
    """The settings of a metric in which a group differs from the scenario."""

    priority: OrAuto[Literal["critical", "high", "medium", "low"]] = yaml_default("auto")
    """The priority of the members' values. auto: the scenario's. Default: auto."""
    silence: Annotated[PositiveDuration | None, Keyword("auto", (("priority", BY_PRIORITY),))] = (
        yaml_default("auto")
    )
    """The maximum time between two publications of an unchanged value. priority: the usual one for
    the group's priority; auto: the scenario's setting.

    Default: auto.
    """
    jump: Annotated[PositiveFloat | None, Keyword("auto", (("none", NO_JUMP),))] = yaml_default(
        "auto"
    )
    """The size of a change that travels like an alarm. auto: the scenario's. Default: auto."""

    def override(self, shared: MetricSettings) -> MetricSettings:
        """Return the scenario's settings of the metric, with the group's changes."""
        # `BY_PRIORITY` and `NO_JUMP` are 0, for which the scenario's settings have None.
        changes = {key: value or None for key, value in self if value is not None}
        return shared.model_copy(update=changes)


class NodeGroup(Settings):
    """The members of the group shops are shops-0, shops-1 and so on."""

    count: int = Field(ge=0)
    """The number of members, which can be 0. No default."""
    latency: Annotated[Duration, BeforeValidator(_refuse_model)] = yaml_default("0 s")
    """The one-way delay of a member's line. A path has network.latency plus that of both ends.

    Default: 0 s.
    """
    loss: Annotated[Share, BeforeValidator(_refuse_model)] = yaml_default("0%")
    """The packet loss of a member's line, in each direction and on top of network.loss.

    Default: 0%.
    """
    line: Literal["each", "shared"] = "each"
    """The owner of the line. each: every member has its own; shared: the members are in one place,
    so traffic between them skips the group's latency and loss.

    Default: each.
    """
    bandwidth: Bandwidth = yaml_default("auto")
    """The bandwidth of each member's line in each direction. none: unlimited; auto: that of
    network.bandwidth.

    Default: auto.
    """
    upload: Bandwidth = yaml_default("auto")
    """The bandwidth at which each member sends. auto: the same as bandwidth. Default: auto."""
    nat: Literal["none", "each", "shared"] = "none"
    """The NAT routers, which let only replies in. each: one per member; shared: one for the group.

    Default: none.
    """
    data: OrNone[Budget] = yaml_default("none")
    """The data budget of each member, such as 2 GB/month. Default: none."""
    reaches: Annotated[
        Annotated[
            tuple[str, ...],
            Field(strict=False, min_length=1),
            BeforeValidator(_split_names, json_schema_input_type=str | list[str]),
        ]
        | None,
        Keyword("all"),
    ] = yaml_default("all")
    """The groups that a firewall lets the members exchange packets with. Both sides must allow it.

    Members reach each other only if they list their own group or share a line. Default: all.
    """
    workload: OrAuto[Workload] = yaml_default("auto")
    """The source of the members' metric values. auto: the scenario's workload. Default: auto."""
    metrics: dict[str, GroupMetric] = yaml_default({})
    """The members' priority, silence and jump, by metric. One word is a priority: {cpu: low}.

    Default: those of the scenario.
    """

    _omit_unused = omit_if_empty("metrics")

    def admits(self, name: str) -> bool:
        """Return whether this group's firewall is open to the group `name`."""
        return self.reaches is None or name in self.reaches


def _check_name(name: str) -> str:
    if not NAME.fullmatch(name):
        raise SettingError(
            f"found {name!r}, expected a name of lowercase letters, digits and '_' that starts "
            "with a letter, such as web_eu"
        )
    if RESERVED_NAME.fullmatch(name):
        raise SettingError(f"{name!r} has another meaning in scenarios; choose another name")
    return name


def _check_size(groups: dict[str, NodeGroup]) -> dict[str, NodeGroup]:
    if len(groups) > MAX_GROUPS:
        raise SettingError(f"found {len(groups):,} groups, expected at most {MAX_GROUPS}")
    if groups and not 2 <= (total := count_members(groups)) <= MAX_NODES:
        raise SettingError(f"the counts add up to {total:,}, expected 2 to {MAX_NODES:,} nodes")
    return groups


Groups = Annotated[
    dict[Annotated[str, AfterValidator(_check_name)], NodeGroup], AfterValidator(_check_size)
]


def count_members(groups: Mapping[str, NodeGroup]) -> int:
    """Return the number of nodes in all groups."""
    return sum(group.count for group in groups.values())


def are_connected(groups: Mapping[str, NodeGroup], first: str, second: str) -> bool:
    """Return whether the firewalls let packets pass between two groups, or within one."""
    if first == second and groups[first].line == "shared":
        return True
    return groups[first].admits(second) and groups[second].admits(first)


def derive_seed(seed: int, name: str) -> int:
    """Return a random number that depends only on a seed and on a group's or a member's name."""
    return int.from_bytes(blake2b(f"{seed} {name}".encode(), digest_size=7).digest())


def deal_members(groups: Mapping[str, NodeGroup], seed: int) -> MemberNames:
    """Give each member a random node index.

    Indexes follow the nodes' keys, which choose the tree's root and the relays. If groups got
    blocks of indexes, the first group would always have those roles.
    """
    members = {
        name: [f"{name}-{number}" for number in range(group.count)]
        for name, group in groups.items()
    }
    names = [name for each in members.values() for name in each]
    return MemberNames(sorted(names, key=lambda name: derive_seed(seed, name)), members)
