"""The section `network` of a scenario: latency, packet loss, bandwidth and NAT."""

import math
from abc import abstractmethod
from collections.abc import Callable, Sequence
from pathlib import Path
from random import Random
from typing import Annotated, Any, Literal, Self

from pydantic import (
    Field,
    SerializerFunctionWrapHandler,
    ValidationInfo,
    field_validator,
    model_serializer,
    model_validator,
)

from priomon_core.errors import SettingError
from priomon_sim.faults.targets import parse_targets
from priomon_sim.inputs.trace import read_delays
from priomon_sim.network import links
from priomon_sim.network.conditions import NS_PER_DATAGRAM, LinkChange
from priomon_sim.network.latency import (
    CONSTANT,
    EMPIRICAL,
    LOGNORMAL,
    NORMAL,
    UNIFORM,
    Distribution,
)
from priomon_sim.scenario.fields import (
    FilePath,
    OrNone,
    Settings,
    Shorthand,
    Targets,
    at_least,
    omit_if_empty,
    yaml_default,
)
from priomon_sim.scenario.units import DURATION, Duration, PositiveDuration, Rate, Share, Size

QUEUE_NEEDS_BANDWIDTH = "a queue has no effect without a bandwidth; set both or neither"

MIN_BURST_CYCLE_NS = 10_000  # a run draws every burst, also between datagrams

type Locate = Callable[[str], Path]  # resolves a file path that is relative to the scenario file


class Delay(Settings):
    """A distribution of delays."""

    @abstractmethod
    def distribution(self, locate: Locate) -> Distribution:
        """Return the distribution in the form that links use.

        Raises `TraceError` for a bad file.
        """


class Constant(Delay):
    """The same delay for every datagram. A plain duration is short for this."""

    kind: Literal["constant"] = "constant"
    value: Duration
    """The delay. No default."""

    def distribution(self, locate: Locate) -> Distribution:
        return CONSTANT, self.value


class Uniform(Delay):
    """Uniformly distributed delays between two limits."""

    kind: Literal["uniform"]
    low: Duration
    """The shortest delay. No default."""
    high: Annotated[Duration, at_least("low", DURATION.format)]
    """The longest delay. No default."""

    def distribution(self, locate: Locate) -> Distribution:
        return UNIFORM, self.low, self.high - self.low


class Normal(Delay):
    """Normally distributed delays with a lower limit."""

    kind: Literal["normal"]
    mean: Duration
    """The mean delay. No default."""
    deviation: Duration
    """The standard deviation of the delay. No default."""
    minimum: Duration = yaml_default("0 s")
    """The lower limit. Default: 0 s."""

    def distribution(self, locate: Locate) -> Distribution:
        return NORMAL, self.mean, self.deviation, self.minimum


class Lognormal(Delay):
    """Mostly short delays with a long tail."""

    kind: Literal["lognormal"]
    median: PositiveDuration
    """The median delay. No default."""
    sigma: float = Field(gt=0, le=2)
    """The standard deviation of the delay's natural logarithm.

    No default.
    """

    def distribution(self, locate: Locate) -> Distribution:
        return LOGNORMAL, math.log(self.median), self.sigma


class Empirical(Delay):
    """Delays sampled from a file of measurements."""

    kind: Literal["empirical"]
    file: FilePath
    """A CSV file with delays in milliseconds in the column latency_ms.

    No default.
    """

    def distribution(self, locate: Locate) -> Distribution:
        return EMPIRICAL, *read_delays(locate(self.file))


Latency = Annotated[
    Constant | Uniform | Normal | Lognormal | Empirical,
    Field(discriminator="kind"),
    Shorthand("value", Duration, (("kind", "constant"),)),
]


class Bernoulli(Settings):
    """Independent losses with a fixed probability. A plain percentage is short for this."""

    kind: Literal["bernoulli"] = "bernoulli"
    share: Share
    """The packet loss. No default."""

    def model(self, names: Sequence[str]) -> links.Loss:
        """Return the loss model that links use. `names` lists all nodes."""
        return links.Loss(self.share)


class Bursts(Settings):
    """Bursty loss: periods of heavy loss alternate with normal ones.

    Their lengths are exponentially distributed (Gilbert 1960, Elliott 1963). They do not depend on
    the traffic, so different strategies face the same bursts.
    """

    kind: Literal["bursts"]
    lasts: PositiveDuration
    """The mean length of a burst. No default."""
    apart: PositiveDuration
    """The mean time between two bursts. No default."""
    heavy: Share = yaml_default("100%")
    """The packet loss during a burst. Default: 100%."""
    usual: Share = yaml_default("0%")
    """The background loss, which applies at all times. Default: 0%."""
    of: (
        Literal["node", "link"] | Annotated[tuple[Targets, ...], Field(strict=False, min_length=1)]
    ) = "node"
    """The scope of a burst. node: all traffic to and from one node; link: one direction of one
    link; a list of groups, such as [node1*, node2*]: all traffic to and from one group.

    Default: node.
    """
    together: bool = False
    """Whether all nodes, links or groups have their bursts at the same time. Default: false."""

    @model_validator(mode="after")
    def _check_cycle(self) -> Self:
        if self.lasts + self.apart < MIN_BURST_CYCLE_NS:
            raise SettingError(
                "expected lasts and apart to add up to at least 10 us; "
                "for shorter bursts, give the loss as a percentage"
            )
        return self

    def model(self, names: Sequence[str]) -> links.Loss:
        """Return the loss model that links use. Raises `SettingError` for an unknown node name."""
        parameters = self.usual, self.heavy, self.lasts, self.apart
        if not isinstance(self.of, tuple):
            return links.Loss(*parameters, self.of, together=self.together)
        groups = tuple(self._select_group(group, names) for group in self.of)
        return links.Loss(*parameters, groups=groups, together=self.together)

    @staticmethod
    def _select_group(group: str | int, names: Sequence[str]) -> frozenset[int]:
        running = [True] * len(names)
        return frozenset(parse_targets(str(group)).choose(names, running, Random(f"group {group}")))


class GilbertElliott(Settings):
    """Bursty loss in which a link can switch between a good and a bad state with each datagram.

    The more a protocol sends, the sooner its bursts end. To compare strategies, use `bursts`.
    """

    kind: Literal["gilbert-elliott"]
    good_loss: Share = yaml_default("0%")
    """The packet loss in the good state. Default: 0%."""
    bad_loss: Share = yaml_default("100%")
    """The packet loss in the bad state. Default: 100%."""
    to_bad: Share
    """The probability per datagram of switching to the bad state. No default."""
    to_good: Annotated[Share, Field(gt=0)]
    """The probability per datagram of switching to the good state.

    No default.
    """

    def model(self, names: Sequence[str]) -> links.Loss:
        """Return the equivalent burst model, whose clock advances with each datagram on a link."""
        # Order the two states by their loss, in case the "good" one loses more.
        states = sorted([(self.good_loss, self.to_bad), (self.bad_loss, self.to_good)])
        (low_loss, to_high), (high_loss, to_low) = states
        if low_loss == high_loss or not to_high or not to_low:
            return links.Loss(high_loss if to_high else low_loss)  # the loss ends up constant
        # A Markov chain that switches with probability p per step has the rate -ln(1 - p).
        switching = to_high + to_low
        rate = -math.log1p(-min(switching, 0.999_999))
        lasts, apart = (
            round(min(NS_PER_DATAGRAM * switching / chance / rate, float(DURATION.maximum)))
            for chance in (to_low, to_high)
        )
        burst_loss = 1 - (1 - high_loss) / (1 - low_loss)  # applies on top of the low loss
        return links.Loss(low_loss, burst_loss, lasts, apart, "link", counted=True)


Loss = Annotated[
    Bernoulli | Bursts | GilbertElliott,
    Field(discriminator="kind"),
    Shorthand("share", Share, (("kind", "bernoulli"),)),
]


class Reorder(Settings):
    """Some datagrams get an extra delay, so that later ones overtake them."""

    share: Share
    """The probability that a datagram is delayed. No default."""
    extra: PositiveDuration
    """The extra delay. No default."""


class Conditions(Settings):
    """The network conditions in one direction of a link."""

    latency: Latency = yaml_default("1 ms")
    """The one-way delay.

    Default: 1 ms, as in a data centre.
    """
    loss: Loss = yaml_default("0%")
    """The packet loss: a percentage for independent losses, or a burst model.

    Default: 0%.
    """
    bandwidth: OrNone[Rate] = yaml_default("none")
    """The bandwidth of each node's connection in each direction.

    In an underlay, it is the bandwidth of each edge, shared by all traffic that crosses it. none:
    unlimited. Default: none.
    """
    queue: Size = yaml_default("256 kB")
    """The size of the queue in front of a limited connection.

    Default: 256 kB, as in a home router.
    """
    burst: OrNone[Size] = yaml_default("none")
    """The bytes that a limited connection sends at once after it was idle, as with a token bucket.

    Default: none.
    """
    duplicate: Share = yaml_default("0%")
    """The share of datagrams that arrive twice. Default: 0%."""
    reorder: OrNone[Reorder] = yaml_default("none")
    """Extra reordering.

    Default: none.
    """

    @property
    def given(self) -> list[str]:
        """The conditions that the scenario sets here."""
        return [key for key in Conditions.model_fields if key in self.model_fields_set]

    @model_serializer(mode="wrap")
    def _omit_unused(self, handler: SerializerFunctionWrapHandler) -> dict[str, Any]:
        unused = self._unused_keys()
        return {key: value for key, value in handler(self).items() if key not in unused}

    def _unused_keys(self) -> set[str]:
        """Return the keys that have no effect, and are left out of dumps and the hash."""
        return Conditions.model_fields.keys() - self.given

    def change(self, locate: Locate, names: Sequence[str] = ()) -> LinkChange:
        """Return the conditions that are set, as a layer. Raises `PriomonError`."""
        keys = [*self.given, "reorder_delay"] if "reorder" in self.given else self.given
        return LinkChange(self.model(locate, names=names), frozenset(keys))

    def model(
        self, locate: Locate, hop: Latency | None = None, names: Sequence[str] = ()
    ) -> links.LinkModel:
        """Convert these conditions to a `LinkModel`. Raises `PriomonError`.

        `hop`, if given, is a per-hop latency to use instead of `latency`. `names` lists all nodes.
        """
        return links.LinkModel(
            latency=(hop or self.latency).distribution(locate),
            loss=self.loss.model(names),
            bandwidth=None if self.bandwidth is None else round(self.bandwidth * 8),
            queue=self.queue,
            burst=self.burst or 0,
            duplicate=self.duplicate,
            reorder=0.0 if self.reorder is None else self.reorder.share,
            reorder_delay=0 if self.reorder is None else self.reorder.extra,
        )


class Link(Conditions):
    """The conditions of particular links in one direction. Omitted keys keep their values.

    With * at one end, the bandwidth applies to the other node's whole connection.
    """

    source: str = Field(alias="from", min_length=1)
    """The name of the sending node, or * for any. No default."""
    target: str = Field(alias="to", min_length=1)
    """The name of the receiving node, or * for any. No default."""


class Group(Settings):
    """Nodes whose connections have their own bandwidth."""

    nodes: Targets
    """The nodes. A percentage refers to all nodes that match, and is drawn from those that are in
    no earlier group.

    No default.
    """
    bandwidth: OrNone[Rate]
    """The bandwidth of each node's connection in each direction; none: unlimited. No default."""
    upload: OrNone[Rate] = yaml_default("none")
    """The bandwidth at which each node sends, if it is different. Default: none."""


class Regions(Settings):
    """A matrix of the latencies between regions. A plain path is short for this."""

    file: FilePath
    """A CSV file with the regions' names in its first row and column, and the latency from
    each row's region to each column's.

    No default.
    """
    unit: Literal["us", "ms", "s"] = "ms"
    """The unit of the numbers in the file that have none of their own. Default: ms."""
    round_trip: bool = False
    """Whether the file has round-trip times, which are halved. Default: false."""
    jitter: Share = yaml_default("0%")
    """The standard deviation of each latency in the file, as a percentage of it. The delays are
    lognormal, and keep their mean.

    Default: 0%.
    """
    nodes: dict[str, Targets] = yaml_default({})
    """The nodes of each region, selected as in groups, such as {europe: 40%}. The other nodes are
    dealt in turn to the regions that are not listed.

    Default: none.
    """
    loss: dict[str, dict[str, Share]] = yaml_default({})
    """The packet loss between regions or within one, such as {europe: {asia: 2%}}. It replaces
    network.loss, in both directions unless the other one is listed too.

    Default: none.
    """

    _omit_unused = omit_if_empty("loss")


class Network(Conditions):
    """The default conditions of all links, with exceptions and NAT routers."""

    links: Annotated[tuple[Link, ...], Field(strict=False)] = ()
    """Exceptions for one direction each. For each key, the last match wins.

    Default: none.
    """
    routers: Annotated[tuple[Targets, ...], Field(strict=False)] = ()
    """NAT routers, each given by the nodes behind it, such as [node1*, 20%]. Only replies get in
    from outside.

    Default: none.
    """
    groups: Annotated[tuple[Group, ...], Field(strict=False)] = ()
    """Bandwidth classes in an overlay. Default: none."""
    regions: OrNone[Annotated[Regions, Shorthand("file", str)]] = yaml_default("none")
    """The latencies between regions in an overlay, which replace latency. Default: none."""
    tcp: bool = False
    """Whether reliable messages have TCP's slow start, restart after idleness and response to loss.

    Default: false, which sends them as fast as the path allows.
    """

    def _unused_keys(self) -> set[str]:
        unused = {key for key in ("burst", "groups", "regions", "tcp") if not getattr(self, key)}
        # Links and graph edges that have a bandwidth inherit this queue.
        if self.bandwidth is None and self.queue == Conditions().queue:
            unused.add("queue")
        return unused

    def nat_groups(self, names: Sequence[str], seed: int) -> list[int] | None:
        """Return the number of each node's router (0 for none), or None if there are no routers.

        Raises `SettingError` for an unknown node name.
        """
        if not self.routers:
            return None
        groups = [0] * len(names)
        for number, targets in enumerate(self.routers, start=1):
            unassigned = [group == 0 for group in groups]
            random = Random(f"{seed} router {number}")
            for node in parse_targets(str(targets)).choose(names, unassigned, random):
                groups[node] = number
        return groups

    @field_validator("links")
    @classmethod
    def _inherit_conditions(cls, links: tuple[Link, ...], info: ValidationInfo) -> tuple[Link, ...]:
        """Let the omitted attributes of a rule read as the network's. They still count as unset."""
        completed = []
        for link in links:
            own = {name: getattr(link, name) for name in link.model_fields_set}
            completed.append(Link.model_construct(set(own), **(dict(link) | info.data | own)))
        return tuple(completed)
