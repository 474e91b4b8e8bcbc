"""Keeps this agent's verdict on every shared check up to date with the members and their votes.

An agent that sees no majority of the cluster cannot know which machines have died, so it replaces
none of them. Its verdicts count only the machines that it reaches, and trigger no alerts.
"""

from __future__ import annotations

from collections.abc import Mapping, Set
from functools import partial

from priomon_core.alerting.freshness import Freshness
from priomon_core.cluster.verdict import Verdict, collect_ballots, decide
from priomon_core.cluster.votes import Outcome, Vote, published_votes, read_vote, vote_stamp
from priomon_core.shared.status import StatusStore
from priomon_core.state.identity import origin_key
from priomon_core.state.messages import State
from priomon_monitor.checks.candidates import Shortlists, is_running
from priomon_monitor.checks.definitions import CheckDefinition
from priomon_node.agent import Agent
from priomon_node.cluster.machines import Machine


class VerdictTable:
    """This agent's verdict on each check, such as up or down, computed from the machines' votes."""

    def __init__(self, agent: Agent, freshness: Freshness) -> None:
        self.verdicts: Mapping[str, Verdict] = {}
        """The verdict on each check that is not paused. The object is replaced when one changes."""
        self._agent = agent
        self._status = agent.node.stores.status
        self._freshness = freshness
        self._shortlists = Shortlists(agent)

        # The inputs of the last update, so that only what has changed is recomputed
        self._checks: Mapping[str, CheckDefinition] = {}
        self._machines: Mapping[str, Machine] = {}
        self._generations: dict[str, int] = {}  # of the running machines
        self._verdict_inputs: object = None

    def update(
        self,
        checks: Mapping[str, CheckDefinition],
        machines: Mapping[str, Machine],
        sees_majority: bool,
        transient: Set[int] = frozenset(),
    ) -> None:
        """Recompute the verdicts if anything that they depend on has changed.

        `checks` and `machines` must be new objects after each change. `transient` has the keys of
        the machines that are not permanent.
        """
        if checks is not self._checks or machines is not self._machines:
            self._checks, self._machines = checks, machines
            self._shortlists.update(checks, _without_sleepers(machines, transient), sees_majority)
            self._generations = {
                name: machine.generation
                for name, machine in machines.items()
                if is_running(machine)
            }
        shortlists = self._shortlists.by_check
        now = self._agent.now_ns()
        # After a suspend, perhaps of all machines, every vote may be old.
        generations = {} if self._freshness.is_resuming(now) else self._generations
        unsynchronized = self._freshness.new_peers(now)
        votes = published_votes(self._status)
        revisions = [check.revision for check in checks.values()]
        inputs = revisions, shortlists, votes, generations, unsynchronized, sees_majority
        if inputs == self._verdict_inputs:
            return
        self._verdict_inputs = inputs
        verdicts = {}
        for name, candidates in shortlists.items():
            check = checks[name]
            vote_of = partial(_current_vote, self._status, check, generations, unsynchronized)
            find_candidate = partial(self._shortlists.find_candidate, check)
            ballots = collect_ballots(candidates, check.probes, vote_of, find_candidate)
            counted = [each for each in ballots if sees_majority or each.machine in generations]
            verdicts[name] = Verdict(decide(counted), tuple(ballots))
        if verdicts != self.verdicts:
            self.verdicts = verdicts


def _without_sleepers(
    machines: Mapping[str, Machine], transient: Set[int]
) -> Mapping[str, Machine]:
    """Leave out the laptops and guests that do not answer, so that they cannot delay a verdict."""
    if not transient:
        return machines
    return {
        name: machine
        for name, machine in machines.items()
        if machine.state == State.ALIVE or origin_key(name, machine.generation) not in transient
    }


def _current_vote(
    status: StatusStore,
    check: CheckDefinition,
    generations: Mapping[str, int],
    unsynchronized: set[str],
    machine: str,
) -> Vote | None:
    """Return a machine's vote on a check, or None if it has not voted or is not running.

    `generations` has an entry for each running machine. A failing vote from a machine in
    `unsynchronized` may be out of date, so it is downgraded to `RETRYING`.
    """
    if machine not in generations:
        return None
    vote = read_vote(status, machine, check.name, vote_stamp(check.revision, generations[machine]))
    if vote is not None and vote.outcome == Outcome.FAILING and machine in unsynchronized:
        return vote._replace(outcome=Outcome.RETRYING)
    return vote
