"""The `faults` and `queries` of a scenario: what goes wrong, when and for whom; who reads whose
state, and how often.
"""

from __future__ import annotations

from typing import Annotated, Literal

from pydantic import Field, field_validator

from priomon_core.reads import parse_level
from priomon_sim.scenario.fields import OrNone, Settings, Targets, yaml_default
from priomon_sim.scenario.network import Conditions
from priomon_sim.scenario.units import Duration, PositiveDuration, Share


class Fault(Settings):
    """What all faults have."""

    at: Duration
    """When it begins. No default."""
    nodes: Targets
    """Whom it strikes: `node3`, `node1*, node2*`, `3` (as many, drawn among those that run), `20
    %`, `20 % of node1*`, `not node3`, `all`, `down`. No default."""


class TimedFault(Fault):
    """A fault that ends."""

    lasts: OrNone[PositiveDuration] = yaml_default("none")
    """How long it lasts; none: to the end of the run. Default: none."""


class Crash(Fault):
    """Nodes stop without a word and lose what they know."""

    kind: Literal["crash"]
    back_after: OrNone[PositiveDuration] = yaml_default("none")
    """When they start again, as the next generation; none: never. Default: none."""


class Leave(Fault):
    """Nodes say goodbye and stop."""

    kind: Literal["leave"]
    back_after: OrNone[PositiveDuration] = yaml_default("none")
    """When they start again, as the next generation; none: never. Default: none."""


class Restart(Fault):
    """Nodes that are down start again, as the next generation; nodes: down means all of them."""

    kind: Literal["restart"]


class Pause(TimedFault):
    """Nodes are stopped as by SIGSTOP: they keep what they know, and find their datagrams when they
    go on.
    """

    kind: Literal["pause"]


class Starve(TimedFault):
    """Nodes get the processor only now and then, as in the experiments of Lifeguard (Dadgar et al.,
    2018).
    """

    kind: Literal["starve"]
    blocked: PositiveDuration
    """Mean length of the times (exponential) in which they stand still. No default."""
    running: PositiveDuration
    """Mean length of the times (exponential) in which they run. No default."""


class Partition(TimedFault):
    """No datagram passes between these nodes and all others."""

    kind: Literal["partition"]
    direction: Literal["both", "out", "in"] = "both"
    """Which ones: both; out: only those that these nodes send; in: only those that they should
    receive.

    Default: both.
    """
    peers: Targets = "all"
    """The others, if not all. Default: all."""


class Degrade(TimedFault):
    """Links of these nodes, in both directions, get conditions of their own."""

    kind: Literal["degrade"]
    conditions: Conditions
    """Latency, loss, bandwidth and so on, as under network; what it does not say has the network's
    default.

    No default.
    """


class Churn(TimedFault):
    """Nodes come and go at random, as a Poisson process."""

    kind: Literal["churn"]
    nodes: Targets = "all"
    """Who may be struck. Default: all."""
    per_minute: float = Field(gt=0, le=1e6)
    """Mean number of departures per minute, in all. No default."""
    leave: Share = yaml_default("0 %")
    """Share of departures that are announced; the others are crashes. Default: 0 %."""
    down: PositiveDuration = yaml_default("30 s")
    """Mean time (exponential) until a node is back, as the next generation. Default: 30 s."""


class Skew(Fault):
    """The nodes' clocks run too fast or too slow from now on."""

    kind: Literal["skew"]
    rate: float = Field(gt=0.5, lt=2)
    """How fast: 1.01 gains a second in 100. No default."""


Faults = Annotated[
    tuple[
        Annotated[
            Crash | Leave | Restart | Pause | Starve | Partition | Degrade | Churn | Skew,
            Field(discriminator="kind"),
        ],
        ...,
    ],
    Field(strict=False),
]


class Queries(Settings):
    """Nodes read each other's state at random moments (a Poisson process), by asking several
    others.
    """

    rate: float = Field(default=1.0, gt=0, le=1e5)
    """Mean number of reads per second, in all. Default: 1."""
    level: str = "from(3)"
    """When a read has succeeded. local: at once, with what the reader holds; from(3): three others
    have answered; majority, all: so many of all nodes that the reader knows and that have not left;
    agree(3): three others hold the same. Default: from(3)."""
    targets: Targets = "all"
    """Whose state is read: as in faults, those of them that run. Default: all."""
    readers: Targets = Field(default="all", alias="from")
    """Who reads: likewise. Default: all."""
    deadline: PositiveDuration = yaml_default("2 s")
    """When a read that has not met its level ends with what it has; none begins so late that this
    would be after the run. Default: 2 s."""
    after: Duration = yaml_default("0 s")
    """When the first read may come. Default: 0 s."""

    @field_validator("level")
    @classmethod
    def _known(cls, level: str) -> str:
        return str(parse_level(level))
