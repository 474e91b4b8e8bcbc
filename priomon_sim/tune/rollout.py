"""Divides tuned settings into those for `priomon apply`, and those for each machine."""

from dataclasses import fields, replace
from typing import Any

from priomon_core.config import SECOND, DetectionSettings
from priomon_core.helpers.parameters import read_values
from priomon_core.metrics import DEFAULT_SILENCE_SECONDS, Metric, Priority
from priomon_core.state.description import default_metric
from priomon_sim.scenario.document import Scenario

PUSH_SETTINGS = ("flushes", "repair", "hot", "degree")  # strategy parameters that agents support
DETECTION_TIMES = ("probe_timeout", "tombstone")


def cluster_settings(before: Scenario, after: Scenario) -> dict[str, Any]:
    """Return a document for `priomon apply` that has only the metrics that change.

    An entry replaces the cluster's earlier one, so it repeats a key that is not at its default.
    Unless the scenario was exported, its cluster may also still have the defaults.
    """
    earlier = {metric.name: metric for metric in before.enabled_metrics()}
    metrics = {}
    for metric in after.enabled_metrics():
        default = default_metric(metric.name) or replace(metric, priority=Priority.MEDIUM)
        changed = _find_shared_changes(earlier.get(metric.name, default), metric)
        adjusted = _find_shared_changes(default, metric)
        if changed or (adjusted and after.measured is None):
            metrics[metric.name] = adjusted | changed
    return {"metrics": metrics}


def _find_shared_changes(before: Metric, after: Metric) -> dict[str, Any]:
    old, new = _dump_metric(before), _dump_metric(after)
    return {key: new[key] for key in _list_shared_keys(after) if new[key] != old[key]}


def find_machine_changes(before: Scenario, after: Scenario) -> dict[str, Any]:
    """Return the changed agent settings that `priomon apply` cannot set, by their dotted paths."""
    old, new = list_machine_settings(before), list_machine_settings(after)
    changes = {path: value for path, value in new.items() if value != old.get(path)}
    if "period" in changes and new["sample_every"] != new["period"]:
        changes["sample_every"] = new["sample_every"]  # it would follow the period
    enabled = {metric.name for metric in after.enabled_metrics()}
    if disabled := [each.name for each in before.enabled_metrics() if each.name not in enabled]:
        changes["disable"] = ",".join(disabled)
    return changes


def chooses_detector(scenario: Scenario) -> bool:
    """Return whether the scenario names a detector. By default, only real agents have one."""
    return "detector" in scenario.detection.model_fields_set


def is_detected(metric: Metric) -> bool:
    """Return whether agents measure a metric by themselves, and in this unit and scale."""
    default = default_metric(metric.name)
    return default is not None and (metric.unit, metric.scale) == (default.unit, default.scale)


def _list_shared_keys(metric: Metric) -> tuple[str, ...]:
    """Return the keys of a metric that `priomon apply` can set."""
    return ("bound", "priority") if is_detected(metric) else ("priority",)


def _dump_metric(metric: Metric) -> dict[str, Any]:
    values = {field.name: getattr(metric, field.name) for field in fields(Metric) if field.init}
    del values["name"]
    values["filter_parameters"] = metric.parameter_values
    if metric.silence == DEFAULT_SILENCE_SECONDS[metric.priority]:
        values["silence"] = None
    for key in ("lasting_error", "jump"):
        values[key] = values[key] or "off"
    return values | {"priority": metric.priority.name.lower()}


def list_machine_settings(scenario: Scenario) -> dict[str, Any]:
    """Return the agent settings that `priomon apply` cannot set, by their dotted paths."""
    gossip, detection = scenario.gossip, scenario.detection
    settings = {
        "period": gossip.period / SECOND,
        "sample_every": scenario.sample_interval / SECOND,
        "alarm_every": scenario.alarm_interval / SECOND or "off",
        **{name: getattr(gossip, name) for name in ("strategy", "fanout", *PUSH_SETTINGS)},
        "detector": (detection if chooses_detector(scenario) else DetectionSettings()).detector,
        "suspicion": detection.suspicion,
        "suspicion_unit": (detection.suspicion_unit or 0) / SECOND or "period",
        **{name: getattr(detection, name) / SECOND for name in DETECTION_TIMES},
    }
    if parameters := detection.settings().parameters:
        settings["detector_parameters"] = read_values(parameters)
    for metric in scenario.enabled_metrics():
        for key, value in _dump_metric(metric).items():
            if key not in _list_shared_keys(metric):
                settings[f"metrics.{metric.name}.{key}"] = "default" if value is None else value
    return settings
