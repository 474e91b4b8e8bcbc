"""The conditions of a link, such as latency, packet loss and bandwidth, and changes to them."""

import math
from array import array
from bisect import bisect_left
from collections.abc import Sequence, Set
from dataclasses import dataclass, field, fields, replace
from reprlib import repr as shortened
from typing import Literal

from priomon_core.errors import SettingError
from priomon_sim.network.latency import CONSTANT, Distribution, check_distribution
from priomon_sim.network.rng import link_id, uniform

MTU = 1500  # the size of the largest packet (B)
NS_PER_DATAGRAM = 1_000_000_000  # burst clock advance per datagram; see `Loss.counted`
# These flag bits keep the IDs of cables, links (see `link_id`) and groups from colliding with each
# other or with node indexes.
CABLE, LINK, GROUP, ALL = (1 << bit for bit in range(32, 36))
QUEUE_KEYS = frozenset({"bandwidth", "queue", "burst"})  # the conditions of a transmit queue


def line_ends(line: int) -> tuple[int, int]:
    """Return the two nodes of a cable, or twice the node of an uplink or a downlink."""
    if line < CABLE:
        return max(line, ~line), max(line, ~line)
    return (line >> 50) << 16 | (line >> 16) & 0xFFFF, ((line >> 42) & 0xFF) << 16 | line & 0xFFFF


def _check_fraction(name: str, value: float) -> None:
    if not 0 <= value <= 1:
        raise SettingError(f"{name} must be between 0 and 1, got {shortened(value)}")


@dataclass(frozen=True, slots=True)
class Loss:
    """Packet loss: independent loss on every hop, plus bursts in the Gilbert-Elliott model.

    See Gilbert (1960) and Elliott (1963). A *channel* is the scope of a burst: all traffic of one
    node, of one link, or of a group of nodes.
    """

    usual: float = 0.0  # the probability of loss on each hop
    heavy: float = 1.0  # the probability of loss on a channel during a burst
    lasts: int = 0  # the mean length of a burst (ns)
    apart: int = 0  # the mean time between bursts (ns); 0 for no bursts
    of: Literal["node", "link"] = "node"  # the scope of a burst, unless `groups` is set
    groups: tuple[frozenset[int], ...] = ()  # groups of nodes that share their bursts
    together: bool = False  # whether all channels have their bursts at the same time
    counted: bool = False  # whether time is counted in datagrams, each `NS_PER_DATAGRAM` long

    def __post_init__(self) -> None:
        for name in ("usual", "heavy"):
            _check_fraction(f"loss.{name}", getattr(self, name))

    @property
    def burst_fraction(self) -> float:
        """The fraction of the time that a channel spends in bursts."""
        return self.lasts / (self.lasts + self.apart) if self.apart else 0.0

    def channels(self, source: int, target: int) -> list[int]:
        """Return the IDs of the channels that a datagram from `source` to `target` crosses.

        Channels with the same ID have their bursts at the same time.
        """
        if self.groups:
            crossed = [
                GROUP | index
                for index, nodes in enumerate(self.groups)
                if source in nodes or target in nodes
            ]
        elif self.of == "node":
            crossed = [source, target]
        else:
            crossed = [LINK | link_id(source, target)]
        return [ALL] * len(crossed) if self.together else crossed

    def mean_loss(self, source: int, target: int) -> float:
        """Return the long-run fraction of datagrams lost on one hop between two nodes."""
        crossed = self.channels(source, target)
        bursting = self.burst_fraction
        survival = 1 - self.usual
        for channel in set(crossed):
            survival *= 1 - bursting + bursting * (1 - self.heavy) ** crossed.count(channel)
        return 1 - survival


class BurstSchedule:
    """The loss bursts of one channel: alternating good and bad periods of exponential length.

    A period's length depends only on its index, so times can be queried in any order.
    """

    def __init__(self, state: int, loss: Loss) -> None:
        self._state = state
        self._loss = loss
        self._starts_in_burst = uniform(state, 0) < loss.burst_fraction
        self._ends = array("q")  # the end time (ns) of each period generated so far

    def in_burst(self, now: int) -> bool:
        """Return whether the channel is in a burst at the time `now` (ns)."""
        ends = self._ends
        while not ends or ends[-1] < now:
            period = len(ends)
            start = ends[-1] if ends else 0
            mean = self._loss.lasts if self._is_burst(period) else self._loss.apart
            ends.append(start - int(math.log(uniform(self._state, period + 1)) * mean))
        return self._is_burst(bisect_left(ends, now))

    def _is_burst(self, period: int) -> bool:
        return self._starts_in_burst == (period % 2 == 0)


@dataclass(frozen=True, slots=True)
class LinkModel:
    """The conditions on one direction of a link."""

    latency: Distribution
    loss: Loss = Loss()
    bandwidth: int | None = None  # in bit/s; None for unlimited
    queue: int = 65_536  # the size of the transmit queue (B); datagrams that do not fit are dropped
    duplicate: float = 0.0  # the fraction of delivered datagrams that arrive twice
    reorder: float = 0.0  # the fraction that arrive `reorder_delay` late
    reorder_delay: int = 0  # ns
    burst: int = field(default=0, metadata={"optional": True})  # the token bucket's size (B)

    def __post_init__(self) -> None:
        check_distribution(self.latency)
        _check_fraction("duplicate", self.duplicate)
        _check_fraction("reorder", self.reorder)
        if self.bandwidth is not None and self.bandwidth <= 0:
            raise SettingError(f"bandwidth must be above 0 bit/s, got {self.bandwidth}")
        for name, size in (("queue", self.queue), ("burst", self.burst)):
            if size < 0:
                raise SettingError(f"{name} must be at least 0 bytes, got {size}")
        if self.reorder_delay < 0 or (self.reorder and not self.reorder_delay):
            raise SettingError(f"reordering needs a delay above 0, got {self.reorder_delay} ns")

    @property
    def simple(self) -> bool:
        """Whether the link has only independent loss and latency, which allows a fast path."""
        return not (self.loss.apart or self.bandwidth or self.duplicate or self.reorder)


ALL_KEYS = frozenset(each.name for each in fields(LinkModel))
IDEAL_LINK = LinkModel((CONSTANT, 0))


@dataclass(frozen=True, slots=True)
class LinkChange:
    """A layer of conditions: the fields of `values` that `keys` names."""

    values: LinkModel
    keys: frozenset[str]

    def __post_init__(self) -> None:
        if unknown := self.keys - ALL_KEYS:
            raise SettingError(f"a link has no condition {shortened(min(unknown))}")

    @staticmethod
    def of(conditions: LinkModel | LinkChange) -> LinkChange:
        """Return `conditions` as a change. A whole model changes every key."""
        return LinkChange(conditions, ALL_KEYS) if isinstance(conditions, LinkModel) else conditions

    def apply(self, model: LinkModel) -> LinkModel:
        """Return `model` with this change. The other keys keep their values."""
        return replace(model, **{key: getattr(self.values, key) for key in self.keys})

    def only(self, keys: Set[str]) -> LinkChange:
        """Return the part of this change that affects `keys`."""
        return LinkChange(self.values, self.keys & keys)


@dataclass(frozen=True, slots=True)
class RegionMap:
    """The region of each node, and the conditions from each region to each other one."""

    of_node: Sequence[int]
    models: Sequence[Sequence[LinkModel]]
    jitter: float = 0.0  # of the latencies in `models`, except the default; see `with_jitter`

    def model(self, source: int, target: int) -> LinkModel:
        """Return the conditions between the regions of two nodes."""
        return self.models[self.of_node[source]][self.of_node[target]]
