"""Derives from the truth what agents may and must claim about each incident.

This is the specification of alerting, including the majority rule. Where a correct agent can go
either way, as in a tie between two halves of a cluster, it may do both and must do neither.
"""

from collections.abc import Set
from dataclasses import dataclass, replace
from typing import NamedTuple

from tests.histories.history import CHANNELS, MOUNT_POINTS

# The harness sets these.
RULE_WAIT_SECONDS = 10
CRON_INTERVAL_SECONDS = 30
CRON_GRACE_SECONDS = 30
# These are documented, most of them in docs/reference/alert-rules.md.
AWAY_SECONDS = 600
BOOT_SECONDS = 180
CLOCK_WAIT_SECONDS = 300
GUEST_EXPIRY_SECONDS = 3600
PROBING_MACHINES = 3

CLOCK_ERROR_SECONDS = 5
LAG_ROUNDS = 3  # a sample, a second one that ends the wait, and the way to the peers
VERDICT_ROUNDS = 15
LAG_INTERVALS = 4  # in which a machine with a data budget is missed, and cannot refute


class Incident(NamedTuple):
    """`node` is empty for a check or heartbeat, and `name` is empty for a whole machine."""

    rule: str
    node: str
    name: str = ""

    def __str__(self):
        return " ".join(filter(None, self))


# That a group without a majority misses machines. It may say so with `cut-off` or with `down`.
UNREACHABLE = Incident("unreachable", "")


@dataclass
class Condition:
    """What is true of one incident now."""

    may_fire: bool
    """Whether some agent has grounds to raise the alert."""
    may_clear: bool
    """Whether some agent has grounds to say that it has recovered."""
    holds: bool = False
    """What the observers see."""
    observers: Set = frozenset()
    """The machines that must see that sooner or later."""
    witnesses: Set = frozenset()
    """The observers that have no reason to wait, and so must see it within `lag` seconds."""
    lag: float = 30
    wait: float = 0
    """The seconds for which it must have held before it fires."""
    may_fire_as_own_view: bool = False
    may_be_removed: bool = False
    """Whether it may end without a recovery."""


def find_conditions(truth):
    """Return the `Condition` of every incident that can occur."""
    majority = Majority(truth)
    conditions = {
        Incident("check_down", "", "shop"): _check_down(truth, majority),
        Incident("check_unknown", "", "shop"): _check_in_doubt(truth),
        Incident("dns_failing", "", "local"): Condition(bool(truth.without_dns), True, lag=90),
        Incident("heartbeat_failed", "", "backup"): _job_failed(truth, majority),
        Incident("heartbeat_late", "", "cron"): _job_late(truth, majority),
        Incident("dns_failing", "", "a"): _dns_failing(truth),
        Incident("dns_failing", "", "b"): _dns_failing(truth),
        Incident("cluster_down", "", "cluster"): _cluster_down(truth),
        UNREACHABLE: _unreachable(truth, majority),
    }
    for name in CHANNELS:
        conditions[Incident("channel_failing", "", name)] = _channel_failing(truth, name)
    for name, machine in truth.machines.items():
        measured = machine.measured
        conditions |= {
            Incident("down", name): _down(truth, majority, machine),
            Incident("cut-off", name): _cut_off(truth, majority, machine),
            Incident("clock_wrong", name, "clock"): _clock_wrong(truth, machine),
            Incident("memory_full", name): _memory_full(truth, machine),
            Incident("state_failing", name, "state files"): _state_failing(truth, machine),
            Incident("state_failing", name, "configuration"): _state_failing(truth, machine),
            Incident("container_failing", name, "web"): _first_hand(
                truth, machine, measured["container"] != "ok", lag=55
            ),
            Incident("array_degraded", name, "md0"): _first_hand(
                truth, machine, measured["array"] != "ok", lag=55
            ),
        }
        for path in MOUNT_POINTS:
            condition = _first_hand(truth, machine, measured[path] > 60, lag=40)
            conditions[Incident("disk_full", name, path)] = _only(condition, truth.configured)
    for incident, condition in conditions.items():
        condition.lag += truth.allow_rounds(
            VERDICT_ROUNDS if incident.rule == "down" else LAG_ROUNDS
        )
        condition.lag += LAG_INTERVALS * truth.send_interval
        if truth.garbled in incident:
            _only(condition, set())
    return {key: _apply_removals(truth, key, each) for key, each in conditions.items()}


class Majority:
    """Sorts the groups of machines that reach each other by what they are entitled to claim."""

    def __init__(self, truth):
        self._truth = truth
        groups = truth.groups
        self.possible = [group for group in groups if self._may_be_majority(group)]
        self.certain = [group for group in groups if self._is_majority(group)]
        self.observers = {each for group in self.certain for each in _permanent(group)}
        """The permanent machines that have a majority."""
        self.witnesses = set(filter(self._is_steady, self.observers))
        self.others = {each for each in _permanent(truth.configured) if each not in self.observers}
        """The permanent machines that may lack one."""

    def write_off_absent_machines(self):
        """Let each possible majority discount the machines that it can report as down."""
        truth = self._truth
        for group in truth.groups:
            written_off = set().union(*(each.written_off for each in group))
            if group in self.possible:
                written_off |= set(truth.machines.values()) - group
            for machine in group:
                machine.written_off = written_off - truth.in_sync(machine)

    def _may_be_majority(self, group):
        if not group <= self._truth.configured:
            return True  # it may not know which machines are laptops
        present = _permanent(group)
        for machine in group:
            missing = _permanent(machine.members) - group
            missing = {each for each in missing if each.name not in self._truth.removed}
            if not present and not missing:
                return True  # as far as it knows, there are no permanent machines
            if present and len(present) >= len(missing - machine.written_off):
                return True
        return False

    def _is_majority(self, group):
        present = _permanent(group)
        if not present or not group <= self._truth.configured:
            return False
        missing = self.missing_from(group)
        return len(present) > len(missing) or len(present) == len(missing) == 1

    def missing_from(self, group):
        """Return the permanent machines outside a group, except those that it knows have left."""
        missing = set()
        for machine in _permanent(self._truth.machines.values()) - group:
            facts = filter(None, (machine.departure, self._truth.removed.get(machine.name)))
            if not any(group <= fact.holders for fact in facts):
                missing.add(machine)
        return missing

    def _is_steady(self, machine):
        """Return whether a machine is in sync with its group, and waits for none to boot."""
        truth = self._truth
        group = set(machine.contacts)
        has_all = len(group) == len(truth.machines)
        has_booted = all(truth.now - each.started >= BOOT_SECONDS for each in group)
        return truth.in_sync(machine) == group and (has_all or has_booted)


def _permanent(machines):
    return {machine for machine in machines if machine.is_permanent}


def _only(condition, machines):
    """Return a condition that no other machines than these have to see."""
    condition.observers = condition.observers & machines
    condition.witnesses = condition.witnesses & machines
    return condition


def _first_hand(truth, machine, holds, lag):
    """Return a condition that a machine measures itself, and that needs no majority."""
    return Condition(holds, not holds, holds, set(machine.contacts), truth.in_sync(machine), lag)


def _clock_wrong(truth, machine):
    holds = machine.measured["clock"] != "right"
    condition = _first_hand(truth, machine, holds, lag=CLOCK_WAIT_SECONDS + 30 if holds else 30)
    if holds and not machine.knows_time:
        condition.may_clear = machine.measured["clock"] != "1970"
        return _only(condition, set())
    return condition


def _memory_full(truth, machine):
    percent = machine.measured["memory"]
    condition = _first_hand(truth, machine, percent >= 80, lag=RULE_WAIT_SECONDS + 15)
    condition.wait = RULE_WAIT_SECONDS - CLOCK_ERROR_SECONDS
    strict = {each for each in truth.machines.values() if each.has_strict_rule}
    # The rule ends with the machine whose settings file has it.
    condition.may_be_removed = any(each.name in truth.removed for each in strict)
    if 80 <= percent < 95:
        # If the usual rule raised the alert, it may also end it.
        condition.may_clear = machine.memory_peak >= 95
        return _only(condition, strict)
    if percent < 80 and not strict <= condition.observers:
        # Only an agent that has the rule can tell that it no longer holds.
        return _only(condition, set()) if machine.has_been_nearly_full else condition
    return condition


def _cluster_down(truth):
    """Return the condition of `cluster_down`. Agents cannot ask the machines that they miss."""
    is_off = [not each.is_running for each in _permanent(truth.machines.values())]
    return Condition(all(is_off), True, lag=60, wait=25, may_fire_as_own_view=any(is_off))


def _channel_failing(truth, channel):
    """Return the condition of `channel_failing`, which holds only while something is owed."""
    is_broken = channel in truth.broken
    is_whole = [len(group) for group in truth.groups] == [len(truth.machines)]
    return Condition(
        is_broken, True, False, truth.configured if is_whole and not is_broken else set()
    )


def _state_failing(truth, machine):
    """Return the condition of `state_failing`. A damaged file may have been one without content."""
    former = truth.machines.get(truth.former_names.get(machine.name), machine)
    is_damaged = max(machine.damaged_at, former.damaged_at) >= 0
    return Condition(is_damaged or truth.garbled is not None, True, wait=240)


def _job_failed(truth, majority):
    outcome, ping = truth.backup
    holds = outcome == "failure"
    observers = ping.holders & truth.configured
    if not holds:
        # The job may since have reported a new failure to its usual machine. A side that has
        # neither that machine nor a majority cannot know, so it may keep the alert open.
        observers &= set().union(*majority.certain, truth.backup_receiver.contacts)
    witnesses = {each for each in observers if each in truth.in_sync(each)}
    return Condition(holds, not holds, holds, observers, witnesses, lag=20)


def _job_late(truth, majority):
    limit = CRON_INTERVAL_SECONDS + CRON_GRACE_SECONDS
    pinged_at, receiver = truth.cron_pinged
    holds = truth.now - pinged_at > limit

    def seems_late(group):
        last_ping = max(machine.last_cron_ping for machine in group)
        return truth.now - last_ping > limit - CLOCK_ERROR_SECONDS

    informed = {each for each in truth.running if each.last_cron_ping == pinged_at}
    observers = majority.observers
    if holds:
        observers = observers | (majority.others & {receiver})
    condition = Condition(
        may_fire=any(map(seems_late, majority.possible)),
        may_clear=truth.now - pinged_at <= limit + CLOCK_ERROR_SECONDS,
        holds=holds,
        observers=observers,
        witnesses=majority.witnesses,
        lag=40,
        may_fire_as_own_view=any(seems_late(each.contacts) for each in majority.others),
    )
    return _only(condition, informed)


def _check_down(truth, majority):
    holds = truth.shop != "works"
    observers = majority.observers
    # A machine without a majority must take a timeout for a fault of its own network.
    if truth.shop == "fails" and len(truth.machines) <= PROBING_MACHINES:
        observers = observers | majority.others
    condition = Condition(
        may_fire=holds and bool(majority.possible),
        may_clear=not holds,
        holds=holds,
        observers=observers,
        witnesses=majority.witnesses,
        lag=75,
        may_fire_as_own_view=holds and bool(majority.others),
    )
    return _only(condition, set()) if truth.without_dns else condition


def _check_in_doubt(truth):
    """Return the condition of `check_unknown`, which may hold while any machine cannot vote."""
    in_doubt = not _all_can_vote(truth)
    return Condition(in_doubt, True, False, set() if in_doubt else truth.configured, wait=240)


def _dns_failing(truth):
    """Return the condition of a location's `dns_failing`, which depends on its probing machines."""
    observers = truth.configured if _all_can_vote(truth) else set()
    return Condition(bool(truth.without_dns), True, False, observers)


def _all_can_vote(truth):
    is_whole = [len(group) for group in truth.groups] == [len(truth.machines)]
    return is_whole and not truth.without_dns


def _down(truth, majority, machine):
    absence = truth.now - machine.since
    is_away = machine.state == "stopped" and absence < AWAY_SECONDS
    accusers = [group for group in majority.possible if machine not in group]
    if machine.is_laptop:
        accusers = [group for group in accusers if not group <= truth.configured]
    # A machine that missed the clean stop takes it for a crash. A cause is reported early.
    has_dependants = truth.host is not None and machine.name.startswith(truth.host)
    may_be_cause = has_dependants and truth.last_trouble_of_dependants > truth.now - 60
    if is_away and absence < AWAY_SECONDS - CLOCK_ERROR_SECONDS and not may_be_cause:
        accusers = [group for group in accusers if not group <= machine.departure.holders]
    condition = Condition(bool(accusers), machine.is_running, lag=90, wait=2)
    outside = {each for each in majority.observers if machine not in each.contacts}
    if not outside:
        condition.observers = majority.observers
        if find_unreachable(truth, machine) and _permanent(machine.contacts) <= {machine}:
            condition.observers = set()  # it cannot tell whether the others would reach it
    elif not (machine.is_laptop or is_away):
        condition.holds = True
        condition.observers = {each for each in outside if machine in each.members}
    if machine.is_running or truth.now - machine.farewell_at >= AWAY_SECONDS:
        condition.witnesses = majority.witnesses & condition.observers
    return condition


def _cut_off(truth, majority, machine):
    group = frozenset(machine.contacts)
    if machine.is_permanent or machine not in truth.configured:
        may_fire = machine.is_running and group not in majority.certain
    else:
        may_fire = machine.is_running and not _permanent(group) and not machine.has_slept_alone
    has_company = not machine.is_permanent and bool(_permanent(group))
    observers = group if group in majority.certain else set()
    return Condition(may_fire, group in majority.possible or has_company, False, observers, wait=2)


def _unreachable(truth, majority):
    observers = {each for each in majority.others if find_unreachable(truth, each)}
    return Condition(False, False, True, observers)


def find_unreachable(truth, machine):
    """Return the permanent members that a machine has lost, unless they were shut down."""
    return {
        each
        for each in _permanent(machine.members) - machine.contacts.keys()
        if each.state != "stopped" and each.name not in truth.removed
    }


def _apply_removals(truth, incident, condition):
    """Return the condition of an incident whose rule, check, job or machine may be gone."""
    machine = truth.machines.get(incident.node)
    names = ("shop",) if incident.rule == "dns_failing" else incident
    removals = [truth.removed[name] for name in names if name in truth.removed]
    if machine is not None and machine.is_guest:
        if machine.departure is not None:
            removals.append(machine.departure)
        elif _may_have_expired(truth, machine):
            return _only(replace(condition, may_be_removed=True), set(machine.contacts))
    if not removals:
        return condition
    informed = removals[0].holders
    is_whole = len(truth.running) * 2 > len(truth.machines) and len(truth.groups) == 1
    return Condition(
        may_fire=condition.may_fire and not informed.issuperset(truth.running),
        may_clear=condition.may_clear,
        observers=_permanent(informed & truth.configured) if is_whole else set(),
        may_fire_as_own_view=condition.may_fire_as_own_view,
        may_be_removed=True,
    )


def _may_have_expired(truth, guest):
    """Return whether some machine has had no contact with a guest for about an hour."""
    limit = GUEST_EXPIRY_SECONDS - BOOT_SECONDS
    return any(
        truth.now - each.last_contact.get(guest, truth.now) > limit
        for each in truth.machines.values()
    )
