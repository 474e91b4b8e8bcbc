"""Notes the links and faults that have another meaning than before release 0.5.0."""

from __future__ import annotations

from collections.abc import Iterator
from math import inf

import yaml

from priomon_sim.faults.targets import parse_targets
from priomon_sim.network.conditions import QUEUE_KEYS, LinkChange, LinkModel
from priomon_sim.network.routes import Pair
from priomon_sim.planning.compat.keys_of_0_4 import has_later_key
from priomon_sim.planning.network_notes import find_degrades, list_fault_models
from priomon_sim.planning.network_plan import NetworkPlan
from priomon_sim.planning.timeline import Timeline
from priomon_sim.scenario.errors import join_words
from priomon_sim.scenario.faults import Churn
from priomon_sim.scenario.model import Scenario
from priomon_sim.scenario.network import Conditions, Network

CONDITION = "If this file was written for 0.4.0 or earlier"
CHANGES_EDGES = "applies to the edges at its nodes; before 0.5.0, it applied to their whole paths"


def note_changed_meanings(
    scenario: Scenario, network: NetworkPlan, timeline: Timeline
) -> list[str]:
    """Return the notes, unless the scenario's keys show that it was written later."""
    if has_later_key(scenario):
        return []
    notes = [
        *_note_changed_rules(scenario, network),
        *_note_changed_faults(scenario, network, timeline),
    ]
    return [f"{CONDITION}: {note}" for note in notes]


def _note_changed_rules(scenario: Scenario, network: NetworkPlan) -> Iterator[str]:
    replaced: set[Pair | int] = set(network.blocked)
    for number, rule in reversed(list(enumerate(network.rules))):
        setting, link = f"network.links[{number}]", scenario.network.links[number]
        models = [network.model(pair) for pair in rule.links if pair not in replaced]
        for line in set(rule.lines) & network.lines.keys() - replaced:
            models.append(LinkChange(network.lines[line], QUEUE_KEYS).apply(rule.change.values))
        replaced.update(rule.links, rule.lines)
        if rule.paths:
            yield f"{setting} applies end to end; before 0.5.0, it applied per hop or not at all"
        elif network.is_underlay and rule.links and not network.graph.conditions:
            yield f"{setting} {CHANGES_EDGES}"
        yield from _note_kept_keys(setting, link, scenario.network, rule.change.values, models)


def _note_changed_faults(
    scenario: Scenario, network: NetworkPlan, timeline: Timeline
) -> Iterator[str]:
    for number, churn in enumerate(scenario.faults):
        if isinstance(churn, Churn) and parse_targets(str(churn.nodes)).is_random:
            yield f"faults[{number}].nodes is drawn once; before 0.5.0, any node could go down"
    degrades = [each for each in find_degrades(scenario, timeline) if each[1].nodes]
    for position, (number, fault, active) in enumerate(degrades):
        setting = f"faults[{number}]"
        if network.is_underlay and not network.graph.conditions:
            yield f"{setting} {CHANGES_EDGES}"
        models = list(list_fault_models(active, network))
        for _, earlier, other in degrades[:position]:
            if other.change and (not earlier.lasts or earlier.at + earlier.lasts > fault.at):
                models.append(other.change.values)
        if active.change:
            yield from _note_kept_keys(
                setting, fault.conditions, Network(), active.change.values, models
            )


def _note_kept_keys(
    setting: str,
    conditions: Conditions,
    defaults: Network,
    former: LinkModel,
    models: list[LinkModel],
) -> Iterator[str]:
    """Note the omitted keys in which links differ from the `former` meaning of a setting.

    Those keys used to take their values from `defaults`.
    """
    kept = [
        key
        for key in Conditions.model_fields
        if key not in (*conditions.given, "burst")
        and any(getattr(model, key) != getattr(former, key) for model in models)
    ]
    if kept:
        values = defaults.model_dump(mode="json", by_alias=True, include=set(kept))
        for key, value in values.items():
            if isinstance(value, dict) and value.get("kind") in ("constant", "bernoulli"):
                _, values[key] = value.values()  # the short form, such as `latency: 1 ms`
        keys = yaml.safe_dump(values, default_flow_style=True, sort_keys=False, width=inf).strip()
        yield (
            f"{setting} keeps the {join_words(kept, 'and')} of its links; "
            f"to reset omitted keys as before 0.5.0, add {keys} to its conditions"
        )
