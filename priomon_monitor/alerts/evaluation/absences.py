"""The source of the alerts `down`, `away` and `cut-off`, and this machine's part in the majority.

A machine is *permanent* unless it is a guest or its `down` rule is off. Only permanent machines
count towards the majority and report others as down. If there are none, all machines do.

An alert can come about 10 s late if its sender crashes just before it is due, or if many machines
return together, which slows the probes down.
"""

from __future__ import annotations

from collections.abc import Iterable, Iterator
from dataclasses import replace

from priomon_core.alerting.freshness import CATCH_UP_NS, Freshness
from priomon_core.alerting.incidents import CUT_OFF, DOWN, Incident, Subject
from priomon_core.alerting.ledger import Ledger
from priomon_core.alerting.outages import Outages
from priomon_core.cluster.members import GUEST_TAG, RETURN_TIMEOUT_SECONDS
from priomon_core.config import NEVER, SECOND
from priomon_core.state.identity import origin_key
from priomon_core.state.messages import State
from priomon_monitor.alerts import wording
from priomon_monitor.alerts.evaluation.return_times import ReturnTimes
from priomon_monitor.alerts.evaluation.rulebook import Rulebook
from priomon_monitor.alerts.evaluation.sources import Clear, Holds, Observation, Unknown, View
from priomon_monitor.alerts.wording import Reason, Statement
from priomon_node.agent import Agent
from priomon_node.cluster.diagnosis import NO_ANSWER_CAUSES, find_problems
from priomon_node.cluster.machines import Machine, Machines
from priomon_node.network.errors import UNREADABLE
from priomon_node.network.firewalls import is_blocked, name_lost_hubs
from priomon_node.settings.rules import AWAY, Rule

RULE_BY_STATE = {State.DEAD: DOWN, State.LEFT: AWAY}  # both rules share the incident `down`
REFUTATION_NS = 5 * SECOND  # how long a machine that sends again may take to refute its death
DETECTION_PERIODS = 10  # a running machine is heard within this time


class Absences:
    """The `AlertSource` for machines that are down, and for this machine being cut off."""

    rules = (DOWN, CUT_OFF)

    def __init__(
        self,
        agent: Agent,
        rulebook: Rulebook,
        freshness: Freshness,
        ledger: Ledger,
        returns: ReturnTimes,
    ) -> None:
        self.outages = Outages(agent.node, agent.registry, freshness)
        self.is_cut_off: bool | None = False
        """Whether this agent sees no majority, or None while that is undecided."""
        self._agent = agent
        self._rulebook = rulebook
        self._freshness = freshness
        self._ledger = ledger
        self._returns = returns
        self._inputs: object = None  # from which the two sets below were computed
        self._permanent: set[str] = set()
        self._transient_keys: set[int] = set()
        self._address = agent.identity.address
        self._moved_at = agent.started_ns  # when this machine got its address
        self._heard_permanent_at = -1
        self._silent_at: dict[str, int] = {}  # when each dead machine last sent nothing

    @property
    def is_permanent(self) -> bool:
        """Whether this machine counts towards the majority."""
        return self._agent.identity.key not in self.outages.transient

    def update(self, by_key: Machines, now: int) -> None:
        """Decide whether this agent sees a majority of these machines."""
        self._silent_at = {
            machine.name: self._silent_at.get(machine.name, -NEVER) if machine.only_sends else now
            for machine in by_key.values()
            if machine.state == State.DEAD
        }
        inputs = self._rulebook.changes, list(by_key)
        if inputs != self._inputs:
            self._inputs = inputs
            self._permanent, self._transient_keys = set(), set()
            for machine in by_key.values():
                if GUEST_TAG in machine.labels or DOWN not in self._rulebook.of_machine(machine):
                    self._transient_keys.add(origin_key(machine.name, machine.generation))
                else:
                    self._permanent.add(machine.name)
        self.outages.transient = self._transient_keys if self._permanent else frozenset()
        self.outages.is_offline = any(
            self._agent.datagram_errors.lacks_route(str(machine.address))
            for machine in by_key.values()
            if machine.state == State.DEAD and machine.name in self._permanent
        )
        self.is_cut_off = self.outages.evaluate(now).get(CUT_OFF, False)
        blind_at = now if self.outages.lacks_majority else self._freshness.resumed_at
        self._returns.update(self._ledger.firing, blind_at)
        address = self._agent.identity.address
        if address != self._address:
            self._address, self._moved_at = address, now
        if not self.is_permanent and self._agent.detection is not None:
            heard = self._agent.detection.direct
            times = (at for key, at in heard.items() if key not in self._transient_keys)
            self._heard_permanent_at = max(self._heard_permanent_at, max(times, default=-1))

    def _has_moved(self) -> bool:
        """Return whether this machine has started, slept or changed networks, and has heard no
        permanent machine since. The permanent machines are then probably fine.
        """
        return self._heard_permanent_at < max(self._moved_at, self._freshness.resumed_at or 0)

    def candidates(self, view: View) -> Iterator[Incident]:
        """Yield an incident for each machine that is not alive, and one if this one is cut off."""
        if self.is_cut_off:
            yield Incident(CUT_OFF, Subject(self._agent.identity.name))
        for name, machine in view.members.items():
            if machine.state != State.ALIVE:
                yield Incident(DOWN, Subject(name))

    def observe(self, incident: Incident, view: View) -> Observation:
        """Return whether a machine is down or cut off."""
        name = incident.subject.node
        if incident.rule == CUT_OFF and name == self._agent.identity.name and self.is_cut_off:
            self._returns.note_absence(incident.key)
            return self._describe_cut_off(incident, view)
        if not view.has_majority:
            return Unknown("this machine sees no majority")
        machine = view.members.get(name)
        if machine is None:  # an old cut-off names no machine
            return Clear(Reason.RECOVERED)
        if name == self._agent.identity.name and self._has_lost_all_peers(view):
            return Unknown("no other machine can confirm that this one is reachable")
        if machine.state == State.ALIVE:
            # Until it last came back, the machine may have been cut off again.
            back_at = machine.state_since_ns if incident.rule == CUT_OFF else None
            end = self._returns.note_return(incident, machine, view)
            return Clear(Reason.RECOVERED, last_held=back_at, since=end)
        if incident.rule == CUT_OFF or machine.state not in RULE_BY_STATE:
            return Unknown("the machine does not answer")
        if self._agent.registry.is_held_by_copy(name):  # the original has an incident of its own
            return Unknown("only a copy of the machine is known to have stopped")

        rule = self._rulebook.of_machine(machine).get(RULE_BY_STATE[machine.state])
        if rule is None or rule.metric:
            return Clear(Reason.RULE_OFF)
        if not machine.version and self._awaits_first_contact(view.now):
            return Unknown("only the saved state says that the machine is missing")
        since = machine.state_since_ns or 0
        is_recovering = (
            incident.key in view.reported and self._returns.find(incident.key) is not None
        )
        if is_recovering and machine.state == State.LEFT and view.now - since < rule.wait * SECOND:
            return Unknown("the machine was stopped after its return, and may be restarting")
        self._returns.note_absence(incident.key)
        if view.now - self._silent_at.get(name, -NEVER) <= REFUTATION_NS:
            machine = machine._replace(only_sends=False)  # it may just be coming back
        episode = self._ledger.firing.get(incident.key)
        if episode is not None and is_blocked(self._agent, machine.address):
            # Only the machines that reach it can tell whether the host still responds.
            machine = machine._replace(host_responds=episode.reason == Reason.AGENT_DEAD)
        elif episode is not None and episode.reason == Reason.AGENT_DEAD:
            is_closed = self._agent.closed_ports.presume(machine.address)
            machine = machine._replace(host_responds=is_closed)
        reason, statement = wording.describe_absence(machine)
        if reason == Reason.MISSING and episode and episode.reason == Reason.UNREACHABLE:
            # This agent has started since, and knows less than the one that saw the machine fail.
            predicate = episode.problem.removeprefix(f"{name} ")
            reason, statement = Reason.UNREACHABLE, Statement("", predicate, episode.details)
        if reason == Reason.AGENT_DEAD and "severity" not in rule.explicit_keys:
            rule = replace(rule, severity="warning")
        holds = Holds(statement, None, since, reason, rule=rule, may_report=view.is_permanent)
        started = self._agent.started_ns
        if machine.state == State.LEFT and since < started:
            # The whole cluster may have been shut down, so the machine gets time to boot.
            return holds._replace(not_before=started + RETURN_TIMEOUT_SECONDS * SECOND)
        return holds._replace(began=machine.failed_at_ns)

    def _awaits_first_contact(self, now: int) -> bool:
        """Return whether this agent has started too recently to know which members are running."""
        timeout = DETECTION_PERIODS * self._agent.period if self._agent.is_alone else 0
        return now - self._agent.started_ns < max(timeout, CATCH_UP_NS)

    def _has_lost_all_peers(self, view: View) -> bool:
        """Return whether other permanent machines should be running, but none is alive."""
        peers = self._permanent - {self._agent.identity.name}
        states = {view.members[name].state for name in peers} - {State.LEFT}
        return bool(states) and State.ALIVE not in states

    def _describe_cut_off(self, incident: Incident, view: View) -> Holds:
        agent = self._agent
        own_name = agent.identity.name
        counted = [
            machine
            for machine in view.members.values()
            if machine.name != own_name
            and (machine.name in self._permanent or not self.outages.transient)
        ]
        running = [machine for machine in counted if machine.state != State.LEFT]
        peers = running or counted
        unreachable = sorted(peer.name for peer in peers if peer.state != State.ALIVE)
        causes = (
            problem.likely
            for problem in find_problems(agent)
            if problem.what != UNREADABLE and problem.likely != NO_ANSWER_CAUSES
        )
        hubs = [name for name in dict.fromkeys(name_lost_hubs(agent)) if name in view.members]
        cause = next(causes, "")
        statement = wording.describe_cut_off(own_name, unreachable, len(peers), cause, hubs)
        may_report = incident.key in view.reported or not any(
            machine.is_live and Incident(CUT_OFF, Subject(name)).key in view.reported
            for name, machine in view.members.items()
        )
        if not view.is_permanent:
            may_report &= len(unreachable) == len(peers) and not self._has_moved()
        rule = Rule(CUT_OFF, "critical")
        holds = Holds(statement, since=agent.last_heard, rule=rule, may_report=may_report)
        return holds if running else holds._replace(not_before=self._return_deadline(counted))

    def _return_deadline(self, stopped: Iterable[Machine]) -> int:
        """Return when the rule `away` fires for the first of these machines (ns), if ever."""
        rules = ((machine, self._rulebook.of_machine(machine).get(AWAY)) for machine in stopped)
        deadlines = (
            (machine.state_since_ns or 0) + round(rule.wait * SECOND)
            for machine, rule in rules
            if rule is not None
        )
        return min(deadlines, default=NEVER)

    def subjects(self) -> list[Subject]:
        """Return nothing, because silences know the machines anyway."""
        return []
