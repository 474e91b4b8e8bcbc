"""The `network` of a scenario: what happens to a datagram on a link."""

from __future__ import annotations

import math
from abc import abstractmethod
from collections.abc import Callable, Sequence
from pathlib import Path
from random import Random
from typing import Annotated, Any, Literal

from pydantic import (
    Field,
    SerializerFunctionWrapHandler,
    ValidationInfo,
    field_validator,
    model_serializer,
)

from priomon_core.errors import SettingError
from priomon_sim.faults.targets import parse_targets
from priomon_sim.network import links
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
    yaml_default,
)
from priomon_sim.scenario.trace import read_delays
from priomon_sim.scenario.units import DURATION, Duration, PositiveDuration, Rate, Share, Size

QUEUE_NEEDS_BANDWIDTH = (
    "found a queue without a bandwidth, expected both: without one nothing ever waits"
)

Locate = Callable[[str], Path]  # from a file as the scenario names it to where it is


class Delay(Settings):
    """A distribution of delays."""

    @abstractmethod
    def row(self, locate: Locate) -> Distribution:
        """The distribution as links read it. Raises `TraceError` for a bad file."""


class Constant(Delay):
    """The same delay for every datagram; a plain duration means this."""

    kind: Literal["constant"] = "constant"
    value: Duration
    """The delay. No default."""

    def row(self, locate: Locate) -> Distribution:
        return CONSTANT, self.value


class Uniform(Delay):
    """Any delay between two limits, equally likely."""

    kind: Literal["uniform"]
    low: Duration
    """The shortest delay. No default."""
    high: Annotated[Duration, at_least("low", DURATION.format)]
    """The longest delay. No default."""

    def row(self, locate: Locate) -> Distribution:
        return UNIFORM, self.low, self.high - self.low


class Normal(Delay):
    """Delays around a mean, cut at a minimum."""

    kind: Literal["normal"]
    mean: Duration
    """The mean delay. No default."""
    deviation: Duration
    """The standard deviation of the delay. No default."""
    minimum: Duration = yaml_default("0 s")
    """Shorter delays become this one: no datagram outruns light. Default: 0 s."""

    def row(self, locate: Locate) -> Distribution:
        return NORMAL, self.mean, self.deviation, self.minimum


class Lognormal(Delay):
    """Mostly short delays with a long tail, as measured on wide-area paths."""

    kind: Literal["lognormal"]
    median: PositiveDuration
    """Half of the datagrams are faster. No default."""
    sigma: float = Field(gt=0, le=2)
    """Standard deviation of the delay's natural logarithm: 0.5 puts 1 % of the datagrams above 3.2
    medians.

    No default.
    """

    def row(self, locate: Locate) -> Distribution:
        return LOGNORMAL, math.log(self.median), self.sigma


class Empirical(Delay):
    """Delays drawn from a measured list."""

    kind: Literal["empirical"]
    file: FilePath
    """A CSV file with a header and milliseconds in its column latency_ms, relative to the scenario
    file.

    No default.
    """

    def row(self, locate: Locate) -> Distribution:
        return EMPIRICAL, *read_delays(locate(self.file))


Latency = Annotated[
    Constant | Uniform | Normal | Lognormal | Empirical,
    Field(discriminator="kind"),
    Shorthand("value", Duration, (("kind", "constant"),)),
]


class Bernoulli(Settings):
    """Every datagram is lost with the same probability, whatever happened to the others; a plain
    share means this.
    """

    kind: Literal["bernoulli"] = "bernoulli"
    share: Share
    """Probability that a datagram is lost. No default."""

    def model(self, names: Sequence[str]) -> links.Loss:
        """The loss as links know it; `names` are those of all nodes."""
        return links.Loss(self.share)


class Bursts(Settings):
    """Losses in bursts, as on a bad access line: for a while, much of what crosses it is lost, and
    then all is well again.

    The bursts are the same whatever is sent, so strategies can be compared. Their lengths are
    exponential (Gilbert 1960, Elliott 1963).
    """

    kind: Literal["bursts"]
    lasts: PositiveDuration
    """How long a burst takes on average. No default."""
    apart: PositiveDuration
    """Time between two bursts, on average. No default."""
    heavy: Share = yaml_default("100 %")
    """Probability that a datagram is lost during a burst. Default: 100 %."""
    usual: Share = yaml_default("0 %")
    """Probability that a datagram is lost in any case. Default: 0 %."""
    of: (
        Literal["node", "link"] | Annotated[tuple[Targets, ...], Field(strict=False, min_length=1)]
    ) = "node"
    """What has bursts of its own. node: each node's line, so a burst hits all that the node sends
    and receives; link: each link, in each direction; or a list of groups, such as [node1*, node2*]:
    a burst hits all that any node of the group sends and receives. Default: node."""
    together: bool = False
    """Whether all of them have their bursts at the same time. Default: false."""

    def model(self, names: Sequence[str]) -> links.Loss:
        """The loss as links know it; `names` are those of all nodes.

        Raises `SettingError` for names that nobody has.
        """
        rhythm = self.usual, self.heavy, self.lasts, self.apart
        if not isinstance(self.of, tuple):
            return links.Loss(*rhythm, self.of, together=self.together)
        return links.Loss(
            *rhythm,
            groups=tuple(self._members(group, names) for group in self.of),
            together=self.together,
        )

    @staticmethod
    def _members(group: str | int, names: Sequence[str]) -> frozenset[int]:
        return frozenset(
            parse_targets(str(group)).choose(names, [True] * len(names), Random(f"group {group}"))
        )


class GilbertElliott(Settings):
    """Losses in bursts that are counted in datagrams: each link is good or bad, and may change with
    every datagram that it gets.

    The more a protocol sends, the shorter its bursts, so strategies are compared better with
    `bursts`.
    """

    kind: Literal["gilbert-elliott"]
    good_loss: Share = yaml_default("0 %")
    """Probability that a good link loses a datagram. Default: 0 %."""
    bad_loss: Share = yaml_default("100 %")
    """Probability that a bad link loses a datagram. Default: 100 %."""
    to_bad: Share
    """Probability per datagram that a good link turns bad. No default."""
    to_good: Annotated[Share, Field(gt=0)]
    """Probability per datagram that a bad link turns good; a burst lasts 1/to_good datagrams on
    average.

    No default.
    """

    def model(self, names: Sequence[str]) -> links.Loss:
        """The loss as links know it: bursts in a time that a link's datagrams count.

        It is at the same place in the same chain.
        """
        (usual, ends), (worst, returns) = sorted(
            [(self.good_loss, self.to_bad), (self.bad_loss, self.to_good)]
        )
        if usual == worst or not ends or not returns:
            return links.Loss(worst if ends else usual)
        # A chance of change per datagram, as a rate: 1 - exp(-rate).
        both = min(ends + returns, 0.999_999)
        lasts, apart = (
            round(links.NS_PER_DATAGRAM * (ends + returns) / each / -math.log1p(-both))
            for each in (returns, ends)
        )
        return links.Loss(usual, 1 - (1 - worst) / (1 - usual), lasts, apart, "link", counted=True)


Loss = Annotated[
    Bernoulli | Bursts | GilbertElliott,
    Field(discriminator="kind"),
    Shorthand("share", Share, (("kind", "bernoulli"),)),
]


class Reorder(Settings):
    """Some datagrams are held back and so overtaken by later ones."""

    share: Share
    """Probability that a datagram is held back. No default."""
    extra: PositiveDuration
    """How much later it arrives. No default."""


class Conditions(Settings):
    """How one direction of a link treats datagrams."""

    latency: Latency = yaml_default("1 ms")
    """Delay of a datagram: a duration, or a distribution by its kind.

    Default: 1 ms, a data centre.
    """
    loss: Loss = yaml_default("0 %")
    """Datagrams lost: a share (each on its own), or a kind of bursts. Default: 0 %."""
    bandwidth: OrNone[Rate] = yaml_default("none")
    """Rate of a node's line, in bit/s or B/s: all that it sends shares one, and all that it
    receives another. Over an underlay: the rate of each cable, in each direction, shared by all
    that crosses it. none: no limit. Default: none."""
    queue: Size = yaml_default("256 kB")
    """Bytes that may wait for a line; a datagram that finds the queue full is dropped.

    Default: 256 kB, a home router.
    """
    duplicate: Share = yaml_default("0 %")
    """Share of datagrams that arrive twice. Default: 0 %."""
    reorder: OrNone[Reorder] = yaml_default("none")
    """Datagrams held back, as {share, extra}; none: only the latency's own spread reorders.

    Default: none.
    """

    @model_serializer(mode="wrap")
    def _without_idle_queue(self, handler: SerializerFunctionWrapHandler) -> dict[str, Any]:
        # A queue without a bandwidth does nothing, so it is no part of what defines a run.
        written: dict[str, Any] = handler(self)
        if self.bandwidth is None:
            del written["queue"]
        return written

    def model(
        self, locate: Locate, hop: Latency | None = None, names: Sequence[str] = ()
    ) -> links.LinkModel:
        """These conditions as links know them; `hop` replaces the latency, and `names` are those of
        all nodes.

        Raises `PriomonError`.
        """
        late = self.reorder
        return links.LinkModel(
            latency=(hop or self.latency).row(locate),
            loss=self.loss.model(names),
            bandwidth=None if self.bandwidth is None else round(self.bandwidth * 8),
            queue=self.queue,
            duplicate=self.duplicate,
            reorder=0.0 if late is None else late.share,
            reorder_delay=0 if late is None else late.extra,
        )


class Link(Conditions):
    """Conditions of some links, in one direction. What it does not say is as in the network around
    it.

    With * at one end, its bandwidth is that of the other node's line; between two nodes, that of a
    line which only this link uses.
    """

    source: str = Field(alias="from", min_length=1)
    """Name of the sending node, or * for any. No default."""
    target: str = Field(alias="to", min_length=1)
    """Name of the receiving node, or * for any. No default."""


class Network(Conditions):
    """Conditions of all links, and the exceptions."""

    links: Annotated[tuple[Link, ...], Field(strict=False)] = ()
    """Exceptions, each for one direction: {from: NAME, to: NAME, loss: ...}; * stands for any node.
    The last match counts. Default: none."""
    routers: Annotated[tuple[Targets, ...], Field(strict=False)] = ()
    """Nodes that can only call out: whom each router has behind it, such as [node1*, 20 %]. They
    reach each other, and from elsewhere only answers come in. Default: none."""

    def nat_groups(self, names: Sequence[str], seed: int) -> list[int] | None:
        """Behind which router each node is (0: none); None without routers.

        Raises `SettingError` for names that nobody has.
        """
        homes = [0] * len(names)
        for number, nodes in enumerate(self.routers, start=1):
            for node in parse_targets(str(nodes)).choose(
                names, [home == 0 for home in homes], Random(f"{seed} router {number}")
            ):
                homes[node] = number
        return homes if self.routers else None

    @field_validator("links")
    @classmethod
    def _complete(cls, links: tuple[Link, ...], info: ValidationInfo) -> tuple[Link, ...]:
        complete = []
        for link in links:
            inherited = {
                name: value
                for name, value in info.data.items()
                if name not in link.model_fields_set
            }
            complete.append(link.model_copy(update=inherited))
            if "queue" in link.model_fields_set and inherited.get("bandwidth", ...) is None:
                raise SettingError(
                    f"link from {link.source!r} to {link.target!r}: {QUEUE_NEEDS_BANDWIDTH}"
                )
        return tuple(complete)
