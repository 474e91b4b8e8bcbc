"""Moves a machine's configuration and history to its new name.

An agent that starts under a new name may have been renamed, or may be a clone of a machine that
still exists. So it only announces the change at first. Once it is in sync with the cluster, it
completes the renaming if the old name is gone and its address is still the same. In any other case,
an admin decides with `priomon rename`.
"""

from __future__ import annotations

import time
from collections.abc import Collection, Iterator, Sequence
from contextlib import suppress
from typing import Any, NamedTuple

from priomon_core.cluster import acceptances, renames
from priomon_core.errors import MemberError, PriomonError, SettingError
from priomon_core.state.identity import truncate_utf8
from priomon_node.agent import Agent
from priomon_node.alerts.silences import (
    MAX_SILENCE_BYTES,
    Silence,
    active_silences,
    end_silence,
    start_silence,
)
from priomon_node.configuration.plan import Plan
from priomon_node.configuration.section import Components, Section
from priomon_node.configuration.service import Configuration
from priomon_node.runtime.logs import Log
from priomon_node.settings.rules import matches
from priomon_node.state.directory import SavedMembers

# Until its rules and silences follow it, a renamed machine would raise alerts that they mute.
HOLD_SECONDS = 60
HOLD_REASON = "renamed; waiting for its rules and silences"


class Renamed(NamedTuple):
    """The descriptions of what has followed a machine, and warnings about what could not."""

    moved: list[str]
    warnings: list[str]


def announce_new_name(agent: Agent, saved: SavedMembers | None) -> None:
    """Begin a renaming if the agent had another name when it saved the members."""
    name, node, now = agent.identity.name, agent.node, agent.now_ns()
    if saved is None or saved.name.partition("@")[0] == name or saved.name == name:
        return  # during a name conflict, an agent calls itself NAME@ADDRESS
    hosts = [each.parsed_address.host for each in saved.members if each.name == saved.name]
    with suppress(SettingError):  # the store is full, which is reported anyway
        pending = renames.PendingRename(saved.name, name, "".join(hosts))
        renames.begin_rename(node.stores.config, pending, now)
        if node.stores.config.get(Silence(name, 0, "").key, now) is None:
            start_silence(node, name, HOLD_SECONDS, HOLD_REASON, now)


class Renamer:
    """Renames machines in the configuration that `components` hold."""

    def __init__(self, components: Components, log: Log) -> None:
        self._components = components
        self._log = log
        self._asked_about: set[str] = set()  # the old names that were left to an admin
        self._seen_changes = -1

    @property
    def _agent(self) -> Agent:
        return self._components.agent

    def poll(self) -> None:
        """Complete this machine's renaming, and follow those of others. Call this once a second."""
        agent = self._agent
        config, now = agent.node.stores.config, agent.now_ns()
        for pending in renames.list_pending(config, now):
            if pending.new == agent.identity.name and self._components.heartbeats.is_in_sync():
                self._decide(pending)
        if config.changes != self._seen_changes:
            self._seen_changes = config.changes
            for old, new, _ in renames.list_renames(config, now):
                if old not in agent.registry.members:
                    self._components.checks.uptime.rename_machine(old, new, time.time())

    def rename(self, old: str, new: str, dry_run: bool = False) -> Renamed:
        """Give the member `new` all that belongs to `old`, and remove `old` from the cluster.

        Raises `MemberError`, or the errors of `Configuration.execute`.
        """
        agent = self._agent
        registry, config, now = agent.registry, agent.node.stores.config, agent.now_ns()
        self._validate_names(old, new)
        configuration = Configuration(self._components)
        plan = configuration.plan()
        is_shared = old in plan.current["checks"] or old in plan.current["heartbeats"]
        names = [old, new] if is_shared else [new]
        result = Renamed([], [])
        for section in plan.sections.values():
            _plan_section(plan, section, old, names, result)
        silences = [each for each in active_silences(agent.node, now) if each.nodes == old]
        accepted = acceptances.list_acceptances(config, now, old)
        result.moved.extend(f"silence {each}" for each in silences)
        result.moved.extend(f"accepted {item.kind} {item.name} on {old}" for _, item in accepted)
        result.warnings.extend(self._find_silence_patterns(old, new))
        is_pending = renames.is_being_renamed(config, old, now)
        if not (
            result.moved or is_pending or old in registry.members or registry.is_removed(old, now)
        ):
            raise MemberError(f"the cluster has had no machine named {old!r}")
        configuration.execute(plan, dry_run)
        if dry_run:
            return result

        self._end_hold(new)
        self._move_silences(silences, new, keeps_old=is_shared)
        for _, item in accepted:
            acceptances.accept(config, new, item, now)
        acceptances.revoke(config, accepted, now)
        renames.record_rename(config, renames.Rename(old, new, int(time.time())), now)
        if old in registry.members:
            registry.remove(old, now)
        agent.flush()
        return result

    def _validate_names(self, old: str, new: str) -> None:
        registry = self._agent.registry
        if registry.is_present(old):
            raise MemberError(
                f"{old} is running; to rename it, run `priomon up --name {new}` on it and restart "
                "its agent"
            )
        if new not in registry.members or new == old:
            raise MemberError(f"expected another member as the new name, found {new!r}")

    def _decide(self, pending: renames.PendingRename) -> None:
        agent = self._agent
        old, new, host = pending
        if agent.registry.is_present(old):
            # After a crash, the previous run seems alive until the failure detector notices.
            member = agent.registry.members.get(old)
            if member is not None and member.parsed_address != agent.identity.address:
                renames.cancel_rename(agent.node.stores.config, old, agent.now_ns())
                self._end_hold(new)
        elif host == agent.identity.address.host:
            moved, warnings = self.rename(old, new)
            self._log.info("renamed", previous=old, moved=len(moved))
            for warning in warnings:
                self._log.warning("not carried over to the new name", reason=warning)
        elif old not in self._asked_about:
            self._asked_about.add(old)
            self._end_hold(new)
            self._log.warning(
                "not carried over to the new name",
                reason=f"{old} had another address, so this machine may be a copy of it",
                advice=f"if it is the same machine, run `priomon rename {old} {new}`",
            )

    def _end_hold(self, name: str) -> None:
        agent = self._agent
        for silence in active_silences(agent.node, agent.now_ns()):
            if (silence.nodes, silence.reason) == (name, HOLD_REASON):
                end_silence(agent.node, name, agent.now_ns())
                agent.flush()

    def _move_silences(self, silences: Sequence[Silence], new: str, keeps_old: bool) -> None:
        node, now = self._agent.node, self._agent.now_ns()
        for silence in silences:
            old, seconds, reason, subject, rule = silence
            key = silence._replace(nodes=new).key
            existing = node.stores.config.get(key, now)
            if existing is None or existing.life < seconds:
                reason = truncate_utf8(reason, MAX_SILENCE_BYTES - len(key.encode()))
                start_silence(node, new, seconds, reason, now, subject, rule)
            if not keeps_old:
                end_silence(node, old, now, subject, rule)

    def _find_silence_patterns(self, old: str, new: str) -> Iterator[str]:
        for silence in active_silences(self._agent.node, self._agent.now_ns()):
            if silence.nodes != old and _matches_only(silence.nodes, old, new):
                yield f"the silence {silence} refers to {silence.nodes}, but not to {new}"


def _plan_section(
    plan: Plan, section: Section[Any], old: str, names: Sequence[str], result: Renamed
) -> None:
    """Plan to rename a machine in the items of one section.

    `names` ends with the new name. It starts with the old one if a check or job has that name too.
    """
    new, current = names[-1], plan.current[section.key]
    for label, item in current.items():
        title = f"{section.noun} {label}"
        name, fields = section.rename_machine(item, old, new)
        for key in fields.keys() & {*section.machine_fields, *section.subject_fields}:
            replacements = names if key in section.subject_fields else [new]
            fields[key] = _replace_name(fields[key], old, replacements)
        renamed = item
        if (name, fields) != (section.name(item), section.dump(item)):
            try:
                renamed = section.parse(name, fields)
            except PriomonError as error:
                result.warnings.append(f"the {title} cannot be changed: {error}")
                continue
            # An item that was prepared for the new name takes precedence.
            if section.label(renamed) == label or section.label(renamed) not in current:
                plan.put(section, renamed, (section.key, name))
            if not (old in names and section.is_named_by_subject):
                plan.drop(section, label)
            result.moved.append(title)
        for reference in section.list_references(renamed):
            if reference not in names and _matches_only(reference, old, new):
                result.warnings.append(f"the {title} refers to {reference}, but not to {new}")


def _matches_only(pattern: str, old: str, new: str) -> bool:
    return matches([pattern], [old]) and not matches([pattern], [new])


def _replace_name(names: Sequence[str], old: str, replacements: Collection[str]) -> list[str]:
    replaced = (each for name in names for each in (replacements if name == old else [name]))
    return list(dict.fromkeys(replaced))
