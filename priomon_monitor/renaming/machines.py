"""Moves a machine's configuration and history to its new name.

An agent that starts under a new name may have been renamed, or may be a clone of a machine that
still exists. So it only announces the change at first. Once it is in sync with the cluster, it
completes the renaming if no machine has or wants the old name, and its address is still the same.
In any other case, an admin decides with `priomon rename`.
"""

from __future__ import annotations

import shlex
from contextlib import suppress

from priomon_core.cluster import acceptances, renames
from priomon_core.errors import MemberError, SettingError
from priomon_monitor.alerts.silences import Silence, active_silences, start_silence
from priomon_monitor.checks.service import CheckService
from priomon_monitor.configuration.service import Configuration
from priomon_monitor.heartbeats.service import HeartbeatService
from priomon_monitor.renaming.checks import CheckRenamer
from priomon_monitor.renaming.references import NameChange, Renamed
from priomon_node.agent import Agent
from priomon_node.runtime.logs import Log
from priomon_node.state.directory import SavedMembers

# Until its rules and silences follow it, a renamed machine would raise alerts that they mute.
HOLD_SECONDS = 60
HOLD_REASON = "renamed; waiting for its rules and silences"


def announce_new_name(agent: Agent, saved: SavedMembers | None) -> None:
    """Begin a renaming if the agent had another name when it saved the members."""
    name, node, now = agent.identity.name, agent.node, agent.now_ns()
    if saved is None or saved.name.partition("@")[0] == name or saved.name == name:
        return  # during a name conflict, an agent calls itself NAME@ADDRESS
    host = "" if saved.address is None else saved.address.host
    with suppress(SettingError):  # the store is full, which is reported anyway
        pending = renames.PendingRename(saved.name, name, host)
        renames.begin_rename(node.stores.config, pending, now)
        hold = Silence(name, HOLD_SECONDS, HOLD_REASON)
        if node.stores.config.get(hold.key, now) is None:
            start_silence(node, hold, now)


class Renamer:
    """Renames machines, checks and heartbeats in `configuration`."""

    def __init__(
        self,
        agent: Agent,
        configuration: Configuration,
        checks: CheckService,
        heartbeats: HeartbeatService,
        log: Log,
    ) -> None:
        self._agent = agent
        self._configuration = configuration
        self._checks = checks
        self._heartbeats = heartbeats
        self._log = log
        self._check_renamer = CheckRenamer(agent, configuration, checks, heartbeats)
        configuration.before_changes.append(self._check_renamer.set_aside_removed)
        self._asked_about: set[str] = set()  # the old names that were left to an admin
        self._seen_changes = -1

    def poll(self) -> None:
        """Complete this machine's renaming, and follow those of others. Call this once a second."""
        agent = self._agent
        config, now = agent.node.stores.config, agent.now_ns()
        for pending in renames.list_pending(config, now):
            if pending.new == agent.identity.name and self._heartbeats.is_in_sync():
                self._decide(pending)
        if config.changes != self._seen_changes:
            self._seen_changes = config.changes
            for old, new, _ in renames.list_renames(config, now):
                if old not in agent.registry.members:
                    self._checks.uptime.rename_machine(old, new, self._agent.unix_time())
            self._check_renamer.move_uptime(self._agent.unix_time())

    def rename(self, old: str, new: str, dry_run: bool = False) -> Renamed:
        """Rename a machine, check or heartbeat. Raises `PriomonError`.

        If `new` is a member, `old` is taken as a machine, even if a check has that name too.
        """
        is_check = self._check_renamer.exists(old)
        if is_check and new not in self._agent.registry.members:
            return self._check_renamer.rename(old, new, self._agent.unix_time(), dry_run)
        return self._rename_machine(old, new, dry_run)

    def _rename_machine(self, old: str, new: str, dry_run: bool = False) -> Renamed:
        """Give the member `new` all that belongs to `old`, and remove `old` from the cluster.

        Raises `MemberError`, or the errors of `Configuration.execute`.
        """
        agent = self._agent
        registry, config, now = agent.registry, agent.node.stores.config, agent.now_ns()
        self._validate_names(old, new)
        plan = self._configuration.plan()
        is_shared = old in plan.current["checks"] or old in plan.current["heartbeats"]
        change = NameChange(old, new, is_machine=True, is_shared=is_shared)
        result = change.plan_references(plan, agent)
        accepted = acceptances.list_acceptances(config, now, old)
        result.moved.extend(f"accepted {item.kind} {item.name} on {old}" for _, item in accepted)
        is_pending = renames.is_being_renamed(config, old, now)
        if not (
            result.moved or is_pending or old in registry.members or registry.is_removed(old, now)
        ):
            raise MemberError(f"the cluster has had no machine named {old!r}")
        self._configuration.execute(plan, dry_run)
        if dry_run:
            return result

        self._end_hold(new)
        change.move_silences(agent)
        for _, item in accepted:
            acceptances.accept(config, new, item, now)
        acceptances.revoke(config, accepted, now)
        renames.record_rename(config, renames.Rename(old, new, int(self._agent.unix_time())), now)
        if old in registry.members:
            registry.remove(old, now)
        agent.flush()
        return result

    def _validate_names(self, old: str, new: str) -> None:
        registry = self._agent.registry
        registry.catch_up(self._agent.now_ns(), int(self._agent.store_time()))
        if running := next(filter(registry.is_present, (registry.find_original(old), old)), None):
            raise MemberError(
                f"{running} is running; to rename it, run `priomon up --name {shlex.quote(new)}` "
                "on it and restart its agent"
            )
        if new not in registry.members or new == old:
            raise MemberError(
                f"there is no check or heartbeat named {old!r}; for a machine, "
                f"expected another member as the new name, found {new!r}"
            )

    def _decide(self, pending: renames.PendingRename) -> None:
        agent = self._agent
        old, new, host = pending
        if agent.registry.is_present(old):
            # After a crash, the previous run seems alive until the failure detector notices.
            member = agent.registry.members.get(old)
            if member is not None and member.parsed_address != agent.identity.address:
                renames.cancel_rename(agent.node.stores.config, old, agent.now_ns())
                self._end_hold(new)
        elif agent.registry.is_present(agent.registry.find_original(old)):
            # The announcement stays until the original has its name back. Until then, it keeps
            # the configuration of that name from being deleted.
            if host:  # without the address, only an admin can complete it
                config = agent.node.stores.config
                renames.begin_rename(config, pending._replace(host=""), agent.now_ns())
            self._end_hold(new)
        elif host == agent.identity.address.host and not self._has_other_owner(old):
            moved, warnings = self._rename_machine(old, new)
            self._log.info("renamed", previous=old, moved=len(moved))
            for warning in warnings:
                self._log.warning("not carried over to the new name", reason=warning)
        elif old not in self._asked_about:
            self._asked_about.add(old)
            self._end_hold(new)
            self._log.warning(
                "not carried over to the new name",
                reason=f"{old} had another address, so this machine may be a copy of it",
                advice=f"if it is the same machine, run `priomon rename {shlex.join([old, new])}`",
            )

    def _has_other_owner(self, name: str) -> bool:
        registry = self._agent.registry
        is_original = registry.namesakes.originals.get(name) == str(self._agent.identity.address)
        return registry.is_wanted(name) and not is_original

    def _end_hold(self, name: str) -> None:
        agent = self._agent
        for silence in active_silences(agent.node, agent.now_ns()):
            if (silence.nodes, silence.reason) == (name, HOLD_REASON):
                agent.node.stores.config.remove([silence.key], agent.now_ns())
                agent.flush()
