"""The settings of installed agents, which a scenario has unless it says `defaults: simulator`.

The simulator cannot import the agent, so a test compares them with a default agent's export.
"""

from functools import cache
from typing import Any

from priomon_core.alarm_checks import MEAN_METRICS
from priomon_core.config import DetectionSettings
from priomon_core.metrics import DEFAULT_FILTER, MEMORY, NETWORK, STORAGE
from priomon_results.settings import read_setting
from priomon_results.stored_settings import predates_merging
from priomon_sim.scenario.gossip import Gossip
from priomon_sim.scenario.merging import merge
from priomon_sim.scenario.workload import Synthetic

NETWORK_LASTING_ERROR = "3 s"
WATCHED_METRICS = (MEMORY.name, STORAGE.name)  # agents do not delay what an alert rule watches
SYNTHETIC_STEP = "1 s"


def add_defaults(given: dict[str, Any]) -> dict[str, Any]:
    """Return a scenario's settings, which may be invalid, with the agents' for the omitted keys."""
    strategy = read_setting(given, "gossip", "strategy")
    if given.get("defaults") == "simulator":
        return given
    if isinstance(strategy, str) and Gossip.model_construct(strategy=strategy).level != "replica":
        return {"defaults": "simulator"} | given
    defaults = {
        "gossip": {"sealed": True},
        "detection": {"detector": DetectionSettings().detector},
        "metrics": _choose_metric_defaults(given),
        **_choose_workload_defaults(given),
    }
    if str(strategy).lower() == "demon":  # it has neither, and agents cannot run it
        del defaults["gossip"], defaults["detection"]
    if isinstance(groups := given.get("groups"), dict):
        defaults["groups"] = {name: _choose_workload_defaults(groups[name]) for name in groups}
    merged: dict[str, Any] = merge(defaults, given)
    return merged


@cache
def create_default_workload(defaults: str | None) -> Synthetic:
    """Return the built-in models, at the speed that the setting `defaults` gives them."""
    every = "sample" if defaults == "simulator" else SYNTHETIC_STEP
    return Synthetic.model_validate({"kind": "synthetic", "every": every})


def find_undelayed_metrics(given: dict[str, Any]) -> list[str]:
    """Return the metrics that are given a low priority, and get the filter that never delays."""
    owners = [given, *(given.get("groups") or {}).values()]
    return [
        name
        for name, defaults in _choose_metric_defaults(given).items()
        if "filter" in defaults
        and any(read_setting(owner, "metrics", name, "priority") == "low" for owner in owners)
        and read_setting(given, "metrics", name, "filter") is None
    ]


def _choose_metric_defaults(given: dict[str, Any]) -> dict[str, Any]:
    metrics: dict[str, Any] = {name: {"average": True} for name in MEAN_METRICS}
    if read_setting(given, "metrics", NETWORK.name, "scale") != "linear":
        metrics[NETWORK.name]["lasting_error"] = NETWORK_LASTING_ERROR
    is_default = str(given.get("filter", DEFAULT_FILTER)).lower() == DEFAULT_FILTER
    if is_default and not ("filter" in given and predates_merging(given)):
        metrics |= {name: {"filter": "bounded"} for name in WATCHED_METRICS}
    return metrics


def _choose_workload_defaults(given: Any) -> dict[str, Any]:
    """Give a workload a speed of its own, because real machines do not follow the period."""
    if read_setting(given, "workload") is None:
        return {}
    is_trace = read_setting(given, "workload", "kind") == "trace"
    return {"workload": {"every": "recorded" if is_trace else SYNTHETIC_STEP}}
