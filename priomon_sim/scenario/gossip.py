"""The `metrics`, `gossip`, `detection` and `measure` of a scenario: what is published, how it
travels, who is alive, what is recorded.

Defaults and reasons are the core's.
"""

from __future__ import annotations

from collections.abc import Callable
from dataclasses import fields, replace
from typing import Annotated, Any, Literal

from pydantic import ConfigDict, Field, ValidationInfo, field_validator

from priomon_core.config import (
    DETECTORS,
    FILTERS,
    NO_LIMIT,
    SEAL_OVERHEAD,
    SECOND,
    STRATEGIES,
    DetectionSettings,
    GossipSettings,
)
from priomon_core.errors import SettingError
from priomon_core.metrics import BUILT_IN, Metric, Priority, Scale
from priomon_sim.scenario.fields import (
    ClassName,
    OrAuto,
    OrNone,
    OrPriority,
    Settings,
    yaml_default,
)
from priomon_sim.scenario.units import DURATION, SIZE, Duration, PositiveDuration, Size

MAX_UDP_PAYLOAD_BYTES = 65_507  # bytes of one UDP datagram over IPv4
# Strategies that only the simulator has.
SIMULATOR_STRATEGIES = {"demon": "priomon_sim.strategies.demon:Demon"}
Filter = Annotated[str, ClassName(FILTERS)]
ALL_STRATEGIES = replace(STRATEGIES, built_in={**STRATEGIES.built_in, **SIMULATOR_STRATEGIES})


def _drop_required(schema: dict[str, Any]) -> None:
    del schema["required"]  # only new metrics need a unit and a bound; the built-in ones have them


class MetricSettings(Settings):
    """One metric. What a built-in metric does not say stays as it is built in."""

    model_config = ConfigDict(json_schema_extra=_drop_required)

    enabled: bool = True
    """Measure and publish it; false switches a built-in metric off. Default: true."""
    unit: str = Field(min_length=1)
    """Unit of its values, as shown in tables and plots. No default for new metrics."""
    bound: float = Field(gt=0)
    """Error that observers accept: in the unit on a linear scale, a factor above 1 on a log scale.
    It decides how much is published. No default for new metrics."""
    priority: Literal["critical", "high", "medium", "low"] = "medium"
    """How fast a change has to travel, and how old an unchanged value may look. Default: medium."""
    scale: Scale = "linear"
    """linear: errors are differences; log: errors are factors, for values over many magnitudes such
    as rates.

    Default: linear.
    """
    floor: float = Field(default=1.0, gt=0)
    """On a log scale, values up to the floor are not told apart and are shown as 0, in the unit.

    Default: 1.
    """
    signed: bool = False
    """Values may be negative (temperatures, offsets). Default: false."""
    silence: OrPriority[PositiveDuration] = yaml_default("priority")
    """Longest time without a publication while the value stays within its bound; priority: 10 s, 30
    s, 1 min or 5 min from critical to low. Default: priority."""
    alarm: OrNone[float] = yaml_default("none")
    """A sample that crosses this value is published whatever its error, in the unit; none: no
    alarm.

    Default: none.
    """
    filter: Filter
    """Which samples are published (see the scenario's filter). Default: the scenario's filter."""

    def metric(self, name: str) -> Metric:
        """The metric that the core knows.

        Raises `SettingError` for values that do not go together.
        """
        values = {
            field: getattr(self, field) for field in type(self).model_fields if field != "enabled"
        }
        silence = None if self.silence is None else self.silence / SECOND
        return Metric(
            name=name, **values | {"priority": Priority[self.priority.upper()], "silence": silence}
        )


# The fields of MetricSettings in which built-in metrics differ from its defaults.
BUILT_IN_METRICS: dict[str, dict[str, Any]] = {
    metric.name: {name: getattr(metric, name) for name in ("unit", "bound", "scale", "floor")}
    | {"priority": metric.priority.name.lower()}
    for metric in BUILT_IN
}


def _from(core: Any) -> Callable[..., Any]:
    """A function that makes a field with the default and the reason of a setting of the core's
    dataclass `core`.
    """
    settings = {setting.name: setting for setting in fields(core)}

    def field(name: str, write: Callable[[Any], Any] = int, also: str = "", **limits: Any) -> Any:
        default = write(settings[name].default)
        return Field(
            default,
            description=f"{settings[name].metadata['reason']}{also} Default: {default}.",
            **limits,
        )

    return field


_gossip, _detection = _from(GossipSettings), _from(DetectionSettings)


class Gossip(Settings):
    """How knowledge travels. Defaults and reasons are the core's."""

    strategy: Annotated[str, ClassName(ALL_STRATEGIES)] = _gossip(
        "strategy", str, also=" demon: the prototype's (all counters, JSON over HTTP)."
    )
    period: PositiveDuration = _gossip("period", DURATION.format)
    fanout: int = _gossip("fanout", ge=1)
    sealed: bool = False
    """Encrypted datagrams, as agents with a key send them: 33 B more each, within the datagram
    limit. Streams (demon) stay as they are. Default: false."""
    datagram_limit: OrNone[Size] = _gossip("datagram_limit", SIZE.format)
    burst: OrAuto[Annotated[int, Field(ge=1)]] = _gossip("burst", lambda _: "auto")
    settling: int = _gossip("settling", ge=0)
    ageing: PositiveDuration = _gossip("ageing", DURATION.format)
    flushes: int = _gossip("flushes", ge=1)
    repair: int = _gossip("repair", ge=1)
    hot: int = _gossip("hot", ge=1)
    degree: int = _gossip("degree", ge=2)

    @field_validator("datagram_limit")
    @classmethod
    def _one_datagram(cls, limit: int | None, info: ValidationInfo) -> int | None:
        if limit is not None:
            seal = SEAL_OVERHEAD if info.data.get("sealed") else 0
            try:
                GossipSettings(datagram_limit=limit - seal)  # the core knows the smallest
            except SettingError as error:
                raise SettingError(
                    f"{error} without the seal's {seal} B" if seal else str(error)
                ) from None
            if limit > MAX_UDP_PAYLOAD_BYTES:
                raise SettingError(
                    f"found {SIZE.format(limit)}, expected at most {MAX_UDP_PAYLOAD_BYTES} B, "
                    "what UDP carries, or none"
                )
        return limit

    def settings(self) -> GossipSettings:
        """These settings as the core has them."""
        limit = NO_LIMIT if self.datagram_limit is None else self.datagram_limit
        values = {setting.name: getattr(self, setting.name) for setting in fields(GossipSettings)}
        if self.burst is None:
            del values["burst"]
        return GossipSettings(
            **values
            | {
                "datagram_limit": limit,
                "strategy": SIMULATOR_STRATEGIES.get(self.strategy, self.strategy),
            }
        )


class Detection(Settings):
    """How nodes find out who is alive."""

    detector: Annotated[str, ClassName(DETECTORS)] = "none"
    """swim probes in every exchange, and asks other nodes before it suspects; phi suspects unusual
    silence; count counts failed exchanges in a row; MODULE:CLASS: your own; none: no detection.
    Default: none."""
    probe_timeout: PositiveDuration = _detection("probe_timeout", DURATION.format)
    indirect_probes: int = _detection("indirect_probes", ge=0)
    suspicion: int = _detection("suspicion", ge=1)
    longest_suspicion: int = _detection("longest_suspicion", ge=1)
    retransmissions: int = _detection("retransmissions", ge=1)
    phi_threshold: float = _detection("phi_threshold", float, ge=0.5, le=300)
    heartbeat: PositiveDuration = _detection("heartbeat", DURATION.format)
    failures: int = _detection("failures", ge=1)
    reconnect: PositiveDuration = _detection("reconnect", DURATION.format)
    tombstone: PositiveDuration = _detection("tombstone", DURATION.format)

    def settings(self) -> DetectionSettings:
        """What the core is told."""
        return DetectionSettings(**{name: getattr(self, name) for name in type(self).model_fields})


class Measure(Settings):
    """How closely a run is watched; it changes what is known of the run, not the run."""

    after: OrAuto[Duration] = yaml_default("auto")
    """Length of the start, which all rates and percentiles leave out, up to the next probe. auto:
    until traffic and lag have settled, but not beyond the first fault; 0 s: nothing is left out.
    Default: auto."""
    every: PositiveDuration = yaml_default("900 ms")
    """Time between two probes of all nodes. Default: 900 ms, out of step with rounds of 1 s: probes
    that always come as long after them would miss whatever is faster."""
    spread_every: PositiveDuration = yaml_default("100 ms")
    """Time between two looks at who holds which update in a live run: the resolution of its
    dissemination times. Simulated ones are exact. Default: 100 ms."""
    spread_origins: int = Field(default=32, ge=1)
    """Origins whose updates are followed, evenly over all (all, if there are fewer): following more
    costs time and says little new. Default: 32."""
    alarm_within: PositiveDuration = yaml_default("5 s")
    """Within which time operators want to know of an alarm: the results say how many were in time.

    Default: 5 s.
    """
    deadline: PositiveDuration = yaml_default("5 s")
    """The delivery rate is the share of updates that reach a node within this time.

    Default: 5 s.
    """
