"""The sections `faults` and `queries` of a scenario."""

from __future__ import annotations

from typing import Annotated, Literal

from pydantic import Field, field_validator

from priomon_core.reads import parse_level
from priomon_sim.scenario.fields import OrNone, Settings, Targets, yaml_default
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


class Partition(TimedFault):
    """All datagrams between the selected nodes and the others are dropped."""

    kind: Literal["partition"]
    direction: Literal["both", "out", "in"] = "both"
    """The direction to block. out: only datagrams from the selected nodes; in: only datagrams to
    them.

    Default: both.
    """
    peers: Targets = "all"
    """The nodes on the other side of the partition. Default: all."""


class Degrade(TimedFault):
    """The links of the selected nodes get different network conditions, in both directions."""

    kind: Literal["degrade"]
    conditions: Conditions
    """The latency, loss, bandwidth and so on, as under network.

    Omitted keys take their default values. No default.
    """


class Churn(TimedFault):
    """Nodes go down and come back at random times (a Poisson process)."""

    kind: Literal["churn"]
    nodes: Targets = "all"
    """The nodes that can go down. Default: all."""
    per_minute: float = Field(gt=0, le=1e6)
    """The mean number of departures per minute in the whole cluster. No default."""
    leave: Share = yaml_default("0%")
    """The share of departures that are announced. The others are crashes. Default: 0%."""
    down: PositiveDuration = yaml_default("30 s")
    """The mean time until a node restarts as a new generation, exponentially distributed.

    Default: 30 s.
    """


class Skew(Fault):
    """The clocks of the selected nodes run too fast or too slow from this time on."""

    kind: Literal["skew"]
    rate: float = Field(gt=0.5, lt=2)
    """The relative clock speed, where 1.01 gains one second in 100. No default."""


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
    """Quorum reads: at random times (a Poisson process), a node asks others for a node's state."""

    rate: float = Field(default=1.0, gt=0, le=1e5)
    """The mean number of reads per second in the whole cluster. Default: 1."""
    level: str = "from(3)"
    """The consistency level. local: use the reader's own copy; from(3): wait for three other nodes
    to answer; agree(3): wait for three identical answers; majority, all: wait for that share of the
    known nodes that have not left.

    Default: from(3).
    """
    targets: Targets = "all"
    """The nodes whose state is read, selected as in faults.

    Only running nodes are used. Default: all.
    """
    readers: Targets = Field(default="all", alias="from")
    """The nodes that read, selected in the same way. Default: all."""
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
