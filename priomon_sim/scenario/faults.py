"""The sections `faults` and `queries` of a scenario."""

import math
from abc import abstractmethod
from typing import Annotated, Literal, Self

import numpy as np
from numpy.typing import NDArray
from pydantic import Field, field_validator, model_validator

from priomon_core.errors import SettingError
from priomon_core.reads import parse_level
from priomon_sim.scenario.fields import (
    MetricValue,
    OrNone,
    Settings,
    Shorthand,
    Targets,
    omit_if_empty,
    yaml_default,
)
from priomon_sim.scenario.network import Conditions
from priomon_sim.scenario.units import Duration, PositiveDuration, Share


class Fault(Settings):
    """The settings that all faults have."""

    at: Duration
    """The time at which the fault starts. No default."""
    nodes: Targets
    """The affected nodes.

    Select them by name (`node3`), by patterns (`node1*, node2*`), as a random sample of the running
    nodes (`3`, `20%`, `20% of node1*`), by exclusion (`not node3`), or with `all` or `down`. No
    default.
    """

    @property
    def subject(self) -> str:
        """The affected part of the cluster, as the scenario names it."""
        return str(self.nodes)


class TimedFault(Fault):
    """The settings of faults that can end."""

    lasts: OrNone[PositiveDuration] = yaml_default("none")
    """The duration of the fault; none: until the end of the run. Default: none."""


class Crash(Fault):
    """Nodes stop without warning and lose their state."""

    kind: Literal["crash"]
    back_after: OrNone[PositiveDuration] = yaml_default("none")
    """The time until they restart as a new generation; none: never. Default: none."""


class Leave(Fault):
    """Nodes announce that they are leaving, and then stop."""

    kind: Literal["leave"]
    back_after: OrNone[PositiveDuration] = yaml_default("none")
    """The time until they restart as a new generation; none: never. Default: none."""
    removed: bool = False
    """Whether they also stop being members, as guests do. The others then no longer call them,
    unless one is the seed.

    Default: false.
    """


class Join(Fault):
    """Nodes that did not exist before start."""

    kind: Literal["join"]
    at: PositiveDuration
    """The time at which the nodes start. No default."""
    nodes: Targets
    """The new nodes. A share refers to all nodes, including those of other joins. No default."""


class Restart(Fault):
    """Nodes that are down restart as a new generation. `nodes: down` selects all of them."""

    kind: Literal["restart"]


class Pause(TimedFault):
    """Nodes are suspended, as by SIGSTOP. They keep their state and buffer incoming datagrams."""

    kind: Literal["pause"]


class Starve(TimedFault):
    """Nodes get CPU time only occasionally, as in the Lifeguard paper (Dadgar et al., 2018)."""

    kind: Literal["starve"]
    blocked: PositiveDuration
    """The mean time for which a node is blocked, exponentially distributed. No default."""
    running: PositiveDuration
    """The mean time for which it then runs, exponentially distributed. No default."""


class NetworkFault(TimedFault):
    """The settings of faults that affect the links of nodes, a site's line, or one edge."""

    nodes: OrNone[Targets] = yaml_default("none")  # type: ignore[assignment]
    """The affected nodes. Set one of nodes, site and edge.

    Default: none.
    """
    site: OrNone[Annotated[int, Field(ge=1)]] = yaml_default("none")
    """The site whose line is affected, where 1 is the first of topology.remote. Default: none."""
    edge: Annotated[tuple[str | int, ...], Field(strict=False)] = ()
    """The two ends of the affected edge, such as [node0, node3]. An underlay routes around a cut.

    Default: none.
    """
    direction: Literal["both", "out", "in"] = "both"
    """The affected direction. out: only datagrams from the nodes, the site or the edge's first end;
    in: only datagrams to them. To degrade one direction, name a site or an edge.

    Default: both.
    """

    @property
    def subject(self) -> str:
        if self.edge:
            return f"edge {self.edge[0]}, {self.edge[1]}"
        return f"site {self.site}" if self.site else super().subject

    @model_validator(mode="after")
    def _check_subject(self) -> Self:
        if sum(map(bool, (self.nodes, self.site, self.edge))) != 1:
            raise SettingError("expected exactly one of the keys nodes, site and edge")
        if len(self.edge) not in (0, 2):
            raise SettingError("expected an edge with two ends, such as [node0, node3]")
        return self

    _omit_unused = omit_if_empty("nodes", "site", "edge")


class Partition(NetworkFault):
    """All datagrams between the selected nodes and the others, or on one line, are dropped."""

    kind: Literal["partition"]
    peers: Targets = "all"
    """The nodes on the other side of the partition. Default: all."""

    @model_validator(mode="after")
    def _check_peers(self) -> Self:
        if self.peers != "all" and not self.nodes:
            raise SettingError("peers only applies with nodes; remove it")
        return self


class Degrade(NetworkFault):
    """The links of the selected nodes, or one line, get different network conditions."""

    kind: Literal["degrade"]
    conditions: Conditions
    """The conditions, as under network.

    Omitted keys keep the values that each link has. No default.
    """

    @model_validator(mode="after")
    def _check_direction(self) -> Self:
        if self.direction != "both" and self.nodes:
            raise SettingError("direction only applies with a site or an edge; remove it")
        return self


class Lifetime(Settings):
    """A distribution of the time for which a node stays up."""

    mean: PositiveDuration
    """The mean time for which a node stays up. No default."""

    @abstractmethod
    def draw(self, random: np.random.Generator, count: int) -> NDArray[np.float64]:
        """Return `count` random lifetimes (ns)."""

    @abstractmethod
    def draw_ongoing(self, random: np.random.Generator, count: int) -> NDArray[np.float64]:
        """Return the whole lifetimes (ns) of nodes that are up at a random moment.

        The moment falls into a lifetime with a chance in proportion to its length.
        """


class Exponential(Lifetime):
    """Lifetimes of nodes that are equally likely to go at any age. A duration is short for this."""

    kind: Literal["exponential"] = "exponential"

    def draw(self, random: np.random.Generator, count: int) -> NDArray[np.float64]:
        return random.exponential(self.mean, count)

    def draw_ongoing(self, random: np.random.Generator, count: int) -> NDArray[np.float64]:
        return random.gamma(2, self.mean, count)


class Weibull(Lifetime):
    """Lifetimes with a Weibull distribution."""

    kind: Literal["weibull"]
    shape: float = Field(ge=0.1)
    """The shape. Below 1, most nodes go soon and a few stay long; 1 is exponential. No default."""

    def draw(self, random: np.random.Generator, count: int) -> NDArray[np.float64]:
        return random.weibull(self.shape, count) * self.mean / math.gamma(1 + 1 / self.shape)

    def draw_ongoing(self, random: np.random.Generator, count: int) -> NDArray[np.float64]:
        power = 1 / self.shape
        return random.gamma(1 + power, size=count) ** power * self.mean / math.gamma(1 + power)


class Pareto(Lifetime):
    """Lifetimes with a Pareto distribution, of at least mean * (shape - 1) / shape."""

    kind: Literal["pareto"]
    shape: float = Field(gt=1, le=1e6)
    """The tail index. Near 1, the tail is heavy. No default."""

    def draw(self, random: np.random.Generator, count: int) -> NDArray[np.float64]:
        return (1 + random.pareto(self.shape, count)) * self.mean * (self.shape - 1) / self.shape

    def draw_ongoing(self, random: np.random.Generator, count: int) -> NDArray[np.float64]:
        excess = random.pareto(self.shape - 1, count).clip(max=1e100)  # overflows near a shape of 1
        return (1 + excess) * self.mean * (self.shape - 1) / self.shape


AnyLifetime = Annotated[
    Exponential | Weibull | Pareto,
    Field(discriminator="kind"),
    Shorthand("mean", PositiveDuration, (("kind", "exponential"),)),
]


class Churn(TimedFault):
    """Nodes go down and come back at random times. Set either per_minute or lifetime."""

    kind: Literal["churn"]
    nodes: Targets = "all"
    """The nodes that can go down. A random sample is drawn once. Default: all."""
    per_minute: OrNone[Annotated[float, Field(ge=1e-9, le=1e8)]] = yaml_default("none")
    """The mean number of departures per minute in the whole cluster, as a Poisson process.

    Default: none.
    """
    lifetime: OrNone[AnyLifetime] = yaml_default("none")
    """The time for which each node stays up: a mean, or a distribution.

    Default: none.
    """
    leave: Share = yaml_default("0%")
    """The share of departures that are announced. The others are crashes. Default: 0%."""
    down: PositiveDuration = yaml_default("30 s")
    """The mean time until a node restarts as a new generation, exponentially distributed.

    Default: 30 s.
    """
    steady: bool = True
    """Whether to start as if the churn had always gone on, with some nodes down. Otherwise, all
    lifetimes begin together.

    Default: true.
    """

    def steady_rate(self, nodes: int) -> float:
        """Return the departures per ns among `nodes` nodes in the long run."""
        if self.lifetime:
            return nodes / (self.lifetime.mean + self.down)
        assert self.per_minute is not None
        return min(self.per_minute / 60e9, nodes / self.down)

    def draw_first_lifetimes(self, random: np.random.Generator, count: int) -> NDArray[np.float64]:
        """Return the time (ns) from the start of the fault until each of `count` nodes goes."""
        assert self.lifetime is not None
        if self.steady:
            return self.lifetime.draw_ongoing(random, count) * random.random(count)
        return self.lifetime.draw(random, count)

    def draw_initially_down(self, random: np.random.Generator, count: int) -> NDArray[np.bool_]:
        """Return whether each of `count` nodes is down in the steady state."""
        return random.random(count) < self.steady_rate(count) * self.down / count

    @model_validator(mode="after")
    def _check_rate(self) -> Self:
        if (self.per_minute is None) == (self.lifetime is None):
            raise SettingError("expected exactly one of the keys per_minute and lifetime")
        return self

    _omit_unused = omit_if_empty("per_minute", "lifetime")


class Skew(Fault):
    """The clocks of the selected nodes run too fast or too slow from this time on."""

    kind: Literal["skew"]
    rate: float = Field(gt=0.5, lt=2)
    """The relative clock speed, where 1.01 gains one second in 100. No default."""


class Spike(TimedFault):
    """A metric of the selected nodes has a fixed value, for example to raise an alarm."""

    kind: Literal["spike"]
    metric: str
    """The name of the metric. No default."""
    value: MetricValue
    """The value, in the metric's unit. No default."""
    exact: bool = True
    """Whether samples can miss or average the spike, like a real load. Otherwise, a sample sees it
    in full.

    Default: true.
    """


Faults = Annotated[
    tuple[
        Annotated[
            Crash
            | Leave
            | Join
            | Restart
            | Pause
            | Starve
            | Partition
            | Degrade
            | Churn
            | Skew
            | Spike,
            Field(discriminator="kind"),
        ],
        ...,
    ],
    Field(strict=False),
]


class Queries(Settings):
    """Quorum reads: at random times (a Poisson process), a node asks others for a node's state."""

    rate: float = Field(default=1.0, ge=1e-9, le=1e5)
    """The mean number of reads per second in the whole cluster. Default: 1."""
    level: str = "from(3)"
    """The consistency level: local, from(N), agree(N), majority or all.

    Default: from(3).
    """
    targets: Targets = "all"
    """The nodes whose state is read.

    Only running nodes are used. Default: all.
    """
    readers: Targets = Field(default="all", alias="from")
    """The nodes that read. Default: all."""
    deadline: PositiveDuration = yaml_default("2 s")
    """The timeout, after which a read returns what it has.

    No read starts later than this before the end of the run. Default: 2 s.
    """
    after: Duration = yaml_default("0 s")
    """The time at which reads begin. Default: 0 s."""

    @field_validator("level")
    @classmethod
    def _normalise_level(cls, level: str) -> str:
        return str(parse_level(level))
