"""Removes a check or heartbeat together with what would otherwise refer to nothing."""

from __future__ import annotations

from typing import Any

from priomon_monitor.alerts.silences import active_silences
from priomon_monitor.configuration.plan import Plan
from priomon_monitor.configuration.section import Section
from priomon_monitor.configuration.service import Configuration
from priomon_node.agent import Agent
from priomon_node.runtime.types import Json


def remove_subject(configuration: Configuration, agent: Agent, key: str, name: str) -> Json:
    """Remove an item of the section `key`, its silences, and its name from all lists of names.

    What may mean a machine of the same name stays. Return {removed}, with any other `changes`.
    """
    plan = configuration.plan()
    plan.drop(plan.sections[key], name)
    is_machine = name in agent.registry.members
    for section in plan.sections.values():
        for label, item in list(plan.wanted[section.key].items()):
            if section.is_named_by_subject and section.name(item) == name and not is_machine:
                plan.drop(section, label)
                continue
            keys = section.list_check_fields(item) + (() if is_machine else section.subject_fields)
            if any(name in section.dump(item).get(each, ()) for each in keys):
                _replace(plan, section, label, section.without_subject(item, name))
    changes = configuration.execute(plan, estimates_room=False)
    if not is_machine:
        silences = active_silences(agent.node, agent.now_ns())
        ended = [silence.key for silence in silences if silence.nodes == name]
        agent.node.stores.config.remove(ended, agent.now_ns())
        agent.flush()
    others = [each.describe() for each in changes if each.after or each.section.key != key]
    return {"removed": name, "changes": others} if others else {"removed": name}


def _replace(plan: Plan, section: Section[Any], label: str, item: Any) -> None:
    """Plan to replace an item, or to remove it if `item` is None or would displace another."""
    if item is not None:
        new_label = section.label(item)
        if new_label == label or new_label not in plan.wanted[section.key]:
            plan.put(section, item, (section.key, section.name(item)))
    plan.drop(section, label)
