"""The three levels of simulation, and the settings that each of them cannot honour.

The protocol's class selects the level. A setting that has no effect on that level is refused,
because a result would otherwise seem to depend on it.
"""

from collections.abc import Iterator

from priomon_sim.scenario.model import Scenario
from priomon_sim.scenario.workload import Synthetic
from priomon_sim.scenario.yaml_source import YamlPath

LEVEL_NAMES = {"lean": "a protocol with has_replica = False", "array": "an ArrayProtocol"}
SUPPORTED_GOSSIP = ("strategy", "period", "fanout", "sealed", "step", "parameters")
ARRAY_FAULTS = ("crash", "leave", "restart", "churn", "partition")
ALTERNATIVES: dict[YamlPath, str] = {
    ("measure", "after"): "use measure.custom_after",
    ("groups",): "use nodes, and network.regions for their latencies",
}


def find_unsupported(scenario: Scenario) -> Iterator[YamlPath]:
    """Yield the paths of the settings that a protocol without replicas cannot honour."""
    if scenario.defaults == "agent":
        yield ("defaults",)  # instead of the settings that it stands for
        return
    is_set = {
        "filter": scenario.filter not in ("weighted", "bounded"),
        "groups": bool(scenario.groups),
        "data": scenario.data is not None,
        "start": scenario.start != "cold",
        "older": scenario.older is not None,
        "queries": scenario.queries is not None,
    }
    yield from ((name,) for name in is_set if is_set[name])
    yield from find_changed(scenario, "detection")
    yield from find_changed(scenario, "measure", "every", "custom_after")
    yield from find_changed(scenario, "gossip", *SUPPORTED_GOSSIP)
    if scenario.level == "array":
        yield from _unsupported_with_arrays(scenario)
    else:
        for number, fault in enumerate(scenario.faults):
            if fault.kind in ("join", "spike"):
                yield "faults", number, "kind"
    for number, fault in enumerate(scenario.faults):
        if fault.kind == "leave" and fault.removed:
            yield "faults", number, "removed"


def _unsupported_with_arrays(scenario: Scenario) -> Iterator[YamlPath]:
    plain = Scenario.model_validate({"defaults": "simulator", "nodes": 2, "duration": "1 s"})
    default_models = Synthetic.model_validate({"kind": "synthetic"})
    is_set = {
        ("metrics",): scenario.filter == plain.filter
        and _dump_metrics(scenario) != _dump_metrics(plain),
        # `sim.run` fills in the default models.
        ("workload",): scenario.workload is not None
        and getattr(scenario.workload, "metrics", None) != default_models.metrics,
        ("sample_every",): scenario.sample_every is not None,
        ("alarm_every",): bool(scenario.alarm_every),
        ("topology", "role"): scenario.topology.role != "overlay",
        ("network", "loss"): scenario.network.loss.kind != "bernoulli",
        ("network", "regions", "loss"): scenario.network.regions and scenario.network.regions.loss,
    }
    yield from (path for path in is_set if is_set[path])
    yield from find_changed(scenario, "network", "latency", "loss", "regions")
    for number, fault in enumerate(scenario.faults):
        if fault.kind not in ARRAY_FAULTS:
            yield "faults", number, "kind"
        elif fault.kind == "partition" and not fault.nodes:
            yield "faults", number, "site" if fault.site else "edge"


def _dump_metrics(scenario: Scenario) -> dict[str, object]:
    """Return the metrics' settings without `average`, which every shipped scenario has."""
    return {name: each.model_dump(exclude={"average"}) for name, each in scenario.metrics.items()}


def find_changed(scenario: Scenario, section: str, *supported: str) -> Iterator[YamlPath]:
    """Yield the paths of a section's settings that differ from their defaults."""
    settings = getattr(scenario, section)
    for name, default in type(settings)():
        if name not in supported and getattr(settings, name) != default:
            yield section, name
