"""Keeps this agent's verdict on every shared check up to date with the members and their votes.

An agent that sees no majority of the cluster cannot know which machines have died, so it replaces
none of them. Its verdicts count only the machines that it reaches, and trigger no alerts.
"""

from __future__ import annotations

from collections.abc import Mapping
from functools import partial
from typing import NamedTuple

from priomon_core.cluster.assignment import (
    LOCATION_TAG,
    Candidate,
    Tier,
    public_network_of,
    shortlist,
)
from priomon_core.cluster.members import GUEST_TAG
from priomon_core.cluster.verdict import Verdict, collect_ballots, decide
from priomon_core.cluster.votes import (
    Outcome,
    Vote,
    has_opted_out,
    published_votes,
    read_vote,
    vote_stamp,
)
from priomon_core.config import SECOND
from priomon_core.nat_addresses import local_address_of
from priomon_core.shared.status import StatusStore
from priomon_node.agent import Agent
from priomon_node.checks.definitions import CheckDefinition
from priomon_node.machines import Machine
from priomon_node.settings.rules import matches

OLDER_RELEASES = ("0.1.", "0.2.")  # these have no shared checks
DEPARTURE_GRACE_NS = 30 * SECOND  # long enough to restart an agent; see `Tier.DEPARTED`
# This agent's copy of a machine's votes may be old when either of them has just started, resumed or
# returned from a partition. Failing votes count only once the stores have had time to synchronize.
SYNC_TIME_NS = 15 * SECOND


class _Member(NamedTuple):
    """The properties of a machine that decide which checks it gets."""

    labels: tuple[str, ...]
    location: str
    hosts: tuple[str, ...]  # the host names and addresses by which a check may refer to it
    is_metered: bool
    has_departed: bool


def location_of(machine: Machine) -> str:
    """Return a machine's tag `location`, or else its public network, or else ""."""
    return machine.tags.get(LOCATION_TAG) or public_network_of(machine.address.host)


class VerdictTable:
    """The verdicts of one agent."""

    def __init__(self, agent: Agent) -> None:
        self.verdicts: Mapping[str, Verdict] = {}
        """The verdict on each check that is not paused. The object is replaced when one changes."""
        self._agent = agent
        self._status = agent.node.stores.status
        self._live_since: dict[str, int] = {}  # by machine
        self._updated_at = 0

        # The inputs and results of the last update, so that only what has changed is recomputed
        self._checks: Mapping[str, CheckDefinition] = {}
        self._machines: Mapping[str, Machine] = {}
        self._members: dict[str, _Member] = {}
        self._generations: dict[str, int] = {}  # of the running machines
        self._shortlists: dict[str, list[Candidate]] = {}  # by check
        self._verdict_inputs: object = None

    def update(
        self,
        checks: Mapping[str, CheckDefinition],
        machines: Mapping[str, Machine],
        sees_majority: bool,
    ) -> None:
        """Recompute the verdicts if anything that they depend on has changed.

        The caller must replace `checks` and `machines` when they change, not modify them.
        """
        now = self._agent.now_ns()
        members = self._members
        if machines is not self._machines:
            self._machines = machines
            self._generations = {
                name: machine.generation
                for name, machine in machines.items()
                if _is_running(machine)
            }
            members = self._find_members(machines, sees_majority, now)
        if checks is not self._checks or members != self._members:
            self._checks, self._members = checks, members
            self._verdict_inputs = None
            self._shortlists = {
                name: shortlist(name, _candidates_for(check, members), check.probes)
                for name, check in checks.items()
                if not check.paused
            }
        generations = self._generations
        unsynchronized = self._track_arrivals(generations, now)
        inputs = published_votes(self._status), generations, unsynchronized, sees_majority
        if inputs == self._verdict_inputs:
            return
        self._verdict_inputs = inputs
        verdicts = {}
        for name, candidates in self._shortlists.items():
            check = checks[name]
            vote_of = partial(_current_vote, self._status, check, generations, unsynchronized)
            ballots = collect_ballots(candidates, check.probes, vote_of)
            counted = [each for each in ballots if sees_majority or each.machine in generations]
            verdicts[name] = Verdict(decide(counted), tuple(ballots))
        if verdicts != self.verdicts:
            self.verdicts = verdicts

    def _track_arrivals(self, live: Mapping[str, int], now: int) -> set[str]:
        """Return the other machines whose votes may be out of date; see `SYNC_TIME_NS`."""
        if now - self._updated_at > SYNC_TIME_NS:  # this machine was suspended
            self._live_since = {}
        self._updated_at = now
        self._live_since = {name: self._live_since.get(name, now) for name in live}
        recent = {name for name, since in self._live_since.items() if now - since < SYNC_TIME_NS}
        return recent - {self._agent.identity.name}

    def _find_members(
        self, machines: Mapping[str, Machine], sees_majority: bool, now: int
    ) -> dict[str, _Member]:
        """Return the machines that can be assigned checks, by name."""
        members = {}
        for name, machine in machines.items():
            has_departed = sees_majority and not _is_running(machine)
            if has_departed and now - (machine.state_since_ns or 0) >= DEPARTURE_GRACE_NS:
                continue
            if not _supports_checks(machine) or has_opted_out(self._status, name):
                continue
            identity = self._agent.replica.latest.current(name)
            members[name] = _Member(
                machine.labels,
                location_of(machine),
                (name.lower(), local_address_of(machine.address).host),
                is_metered=identity is not None and identity.budget > 0,
                has_departed=has_departed,
            )
        return members


def _is_running(machine: Machine) -> bool:
    """Return whether a machine is live and has been heard from since this agent started."""
    return machine.is_live and machine.release is not None


def _supports_checks(machine: Machine) -> bool:
    if machine.release is None:  # nothing was heard from it, or it runs release 0.1
        return bool(machine.filesystems)  # older releases publish no status
    return not machine.release.startswith(OLDER_RELEASES)


def _candidates_for(check: CheckDefinition, members: Mapping[str, _Member]) -> list[Candidate]:
    allowed = {
        name: member
        for name, member in members.items()
        if not check.nodes or matches(check.nodes, member.labels)
    }
    # One HTTPS probe a minute takes hundreds of megabytes a month.
    has_unmetered = any(not member.is_metered for member in allowed.values())
    candidates = []
    for name, member in allowed.items():
        if member.is_metered and has_unmetered:
            continue
        tier = Tier.PREFERRED
        if member.has_departed:
            tier = Tier.DEPARTED
        elif GUEST_TAG in member.labels or check.target.host.lower() in member.hosts:
            tier = Tier.AVOIDED
        candidates.append(Candidate(name, member.location, tier))
    return candidates


def _current_vote(
    status: StatusStore,
    check: CheckDefinition,
    generations: Mapping[str, int],
    unsynchronized: set[str],
    machine: str,
) -> Vote | None:
    """Return a machine's vote, or None if it has none or is not among the live `generations`."""
    if machine not in generations:
        return None
    vote = read_vote(status, machine, check.name, vote_stamp(check.revision, generations[machine]))
    if vote is not None and vote.outcome == Outcome.FAILING and machine in unsynchronized:
        return vote._replace(outcome=Outcome.RETRYING)
    return vote
