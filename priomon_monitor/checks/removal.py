"""Removes a check or heartbeat together with what would otherwise refer to nothing."""

from __future__ import annotations

from dataclasses import replace

from priomon_monitor.alerts.silences import active_silences
from priomon_monitor.configuration.service import Configuration
from priomon_node.agent import Agent
from priomon_node.runtime.types import Json


def remove_subject(configuration: Configuration, agent: Agent, key: str, name: str) -> Json:
    """Remove an item of the section `key`, its silences, and its name from all dependencies.

    Those stay if a machine has the same name. Return {removed}, with any other `changes`.
    """
    plan = configuration.plan()
    plan.drop(plan.sections[key], name)
    is_machine = name in agent.registry.members
    for section in () if is_machine else plan.sections.values():
        for label, item in list(plan.wanted[section.key].items()):
            if section.has_subjects and name in item.depends:
                depends = tuple(each for each in item.depends if each != name)
                plan.put(section, replace(item, depends=depends), (section.key, label))
            elif section.key == "silences" and section.name(item) == name:
                plan.drop(section, label)
    changes = configuration.execute(plan, estimates_room=False)
    if not is_machine:
        silences = active_silences(agent.node, agent.now_ns())
        keys = [silence.key for silence in silences if silence.nodes == name]
        agent.node.stores.config.remove(keys, agent.now_ns())
        agent.flush()
    others = [each.describe() for each in changes if each.after or each.section.key != key]
    return {"removed": name, "changes": others} if others else {"removed": name}
