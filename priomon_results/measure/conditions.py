"""The conditions under which the built-in measures apply."""

from dataclasses import replace

from priomon_results.measure.caveats import allows_saving
from priomon_results.measure.entry import CatalogEntry, Condition, Missing, Settings
from priomon_results.measure.event_times import list_joins


def only_with(condition: Condition, *entries: CatalogEntry) -> tuple[CatalogEntry, ...]:
    """Return entries that all apply under one condition."""
    return tuple(replace(entry, applies=condition) for entry in entries)


def has_fault(scenario: Settings, kind: str) -> bool:
    """Return whether a scenario has a fault of this kind."""
    return any(fault["kind"] == kind for fault in scenario["faults"])


def _may_be_cut(scenario: Settings) -> bool:
    """Return whether a partition, total loss or a stopped router may separate running nodes."""
    has_routers = scenario["faults"] and scenario["topology"]["role"] == "underlay"
    return bool(has_routers) or has_fault(scenario, "partition") or has_fault(scenario, "degrade")


def has_priority(scenario: Settings, priority: str) -> bool:
    """Return whether a scenario's updates can have this priority. Alarms are critical."""
    if priority == "critical" and _has_thresholds(scenario):
        return True
    return any(
        (metric | group.get("metrics", {}).get(name, {}))["priority"] == priority
        for group in scenario.get("groups", {"": {}}).values()
        for name, metric in scenario["metrics"].items()
        if metric["enabled"]
    )


def _has_thresholds(scenario: Settings) -> bool:
    return any(each["enabled"] and each["alarm"] != "none" for each in scenario["metrics"].values())


def _has_budget(scenario: Settings) -> bool:
    places = [scenario, *scenario.get("groups", {}).values()]
    return any(place.get("data", "none") != "none" for place in places)


COLD_START = Condition(
    lambda run: run.get("start") != "known", lambda scenario: scenario["start"] != "known"
)
WARMUP = Condition(lambda run: run.get("start_up"))
DELIVERIES = Condition(lambda run: run.get("delivery"))
KNOWN_VALUES = Condition(lambda run: run.get("within_bound"), otherwise=Missing.NO_VALUE)
NODE_LAGS = Condition(lambda run: run.get("worst_lag"))
TRUE_VALUES = Condition(lambda run: run.get("truth"))
LIMITED_LINES = Condition(lambda run: run.get("bottleneck"))
DATA_BUDGET = Condition(lambda run: run.get("budget_used"), _has_budget)
DETECTOR = Condition(
    lambda run: run.get("detection"), lambda scenario: scenario["detection"]["detector"] != "none"
)
READS = Condition(lambda run: run.get("queries"), lambda scenario: scenario["queries"] != "none")
ANSWERED_READS = Condition(
    lambda run: (run.get("queries") or {}).get("outdated") is not None,
    READS.to_scenario,
    Missing.NO_VALUE,
)
THRESHOLDS = Condition(
    lambda run: run.get("alarm_seconds"),
    _has_thresholds,
    has_events=lambda run: run["alarm_seconds"]["count"],
)
TRUE_THRESHOLDS = Condition(
    lambda run: run.get("truth", {}).get("alarms"),
    _has_thresholds,
    has_events=lambda run: run["truth"]["alarms"]["count"],
)
HEALED_PARTITION = Condition(lambda run: run.get("recovery"), _may_be_cut)
PARTITION_WITH_DETECTOR = Condition(
    lambda run: any(map((run.get("detection") or {}).get, ("cut_off_deaths", "had_partition"))),
    lambda scenario: DETECTOR.to_scenario(scenario) and _may_be_cut(scenario),
)
FAULTS = Condition(
    lambda run: run.get("agreement"),
    lambda scenario: any(fault["kind"] != "spike" for fault in scenario["faults"]),
)
CHURN = Condition(lambda run: run.get("churn"), lambda scenario: has_fault(scenario, "churn"))
JOINS = Condition(
    lambda run: "fault_groups" in run and list_joins(run),
    lambda scenario: has_fault(scenario, "join"),
)
SPIKES = Condition(
    lambda run: run.get("spike_groups"), lambda scenario: has_fault(scenario, "spike")
)
VALUES_DELIVERED = Condition(
    lambda run: any(run.get("published", {}).values()) and allows_saving(run),
    otherwise=Missing.NO_VALUE,
)
JOB_DONE = Condition(
    lambda run: (
        run.get("prototype_bytes_per_node_per_second")
        and run["bytes_per_node_per_second"]
        and allows_saving(run)
    ),
    otherwise=Missing.NO_VALUE,
)
