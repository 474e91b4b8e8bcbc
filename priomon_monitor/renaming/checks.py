"""Renames a check or heartbeat, and keeps its history.

The renaming is recorded like that of a machine, with the keys that the history has for checks.
"""

from __future__ import annotations

from collections.abc import Iterable
from dataclasses import dataclass
from typing import Any

from priomon_core.cluster import renames
from priomon_core.errors import FieldError
from priomon_monitor.checks.service import CheckService
from priomon_monitor.checks.uptime_renames import KINDS, REMOVED_SUFFIX, Renames
from priomon_monitor.configuration.plan import Change, Plan
from priomon_monitor.configuration.section import Section
from priomon_monitor.configuration.service import Configuration
from priomon_monitor.heartbeats.service import HeartbeatService
from priomon_monitor.history.timeline import subject_key
from priomon_monitor.renaming.references import NameChange, Renamed
from priomon_node.agent import Agent


@dataclass(frozen=True)
class CheckRenamer:
    """Renames the checks and heartbeats in `configuration`."""

    agent: Agent
    configuration: Configuration
    checks: CheckService
    heartbeats: HeartbeatService

    def exists(self, name: str) -> bool:
        """Return whether a check or heartbeat exists, even if this agent cannot read it."""
        return self.checks.catalog.exists(name) or self.heartbeats.is_stored(name)

    def rename(self, old: str, new: str, unix_now: float, dry_run: bool) -> Renamed:
        """Rename a check or heartbeat, and all references to it. Raises `PriomonError`."""
        if self.exists(new):
            raise FieldError("new", f"there is a check or heartbeat named {new!r} already")
        agent, configuration = self.agent, self.configuration
        plan = configuration.plan()
        section = _find_section(plan, old)
        renamed = section.parse(new, section.dump(plan.current[section.key][old]))
        plan.put(section, renamed, (section.key, new))
        plan.drop(section, old)
        change = NameChange(old, new, is_machine=False, is_shared=old in agent.registry.members)
        result = change.plan_references(plan, agent)
        configuration.execute(plan, dry_run)
        if not dry_run:
            change.move_silences(agent)
            keys = subject_key(section.noun, old), subject_key(section.noun, new)
            rename = renames.Rename(*keys, int(unix_now))
            renames.record_rename(agent.node.stores.config, rename, agent.now_ns())
            agent.flush()
        return result

    def set_aside_removed(self, changes: Iterable[Change]) -> None:
        """Rename the removed checks and heartbeats whose names these changes use again.

        The new ones then start without a past, and nothing is deleted. Raises `StoreFullError`.
        """
        agent = self.agent
        config, now, unix_now = agent.node.stores.config, agent.now_ns(), agent.unix_time()
        for section, before, after in changes:
            if before is not None or section.noun not in KINDS:
                continue
            name = section.name(after)
            if self.exists(name) or not self.checks.uptime.has_record(name):
                continue
            for kind in KINDS:
                old, new = subject_key(kind, name), subject_key(kind, name + REMOVED_SUFFIX)
                # A name that is used again and again must not crowd out the other renamings.
                recorded = renames.list_renames(config, now)
                related = [each for each in recorded if old in (each.old, each.new)]
                if all(each.new == new for each in related):
                    config.remove([each.key for each in related], now)
                renames.record_rename(config, renames.Rename(old, new, int(unix_now)), now)
            self.move_uptime(unix_now)

    def move_uptime(self, unix_now: float) -> None:
        """Give each check and heartbeat the uptime that this agent has under its former names."""
        recorded = renames.list_renames(self.agent.node.stores.config, self.agent.now_ns())
        names = [*self.checks.catalog.definitions, *self.heartbeats.heartbeats]
        self.checks.uptime.follow_renames(Renames(recorded, names), unix_now)


def _find_section(plan: Plan, name: str) -> Section[Any]:
    for key in ("checks", "heartbeats"):
        if name in plan.current[key]:
            return plan.sections[key]
    raise FieldError("old", f"this agent cannot read {name}; see `priomon doctor`")
