"""Runs the shared checks on one agent, and describes all checks for the API and the page."""

from __future__ import annotations

import asyncio
from collections.abc import Callable, Iterable, Iterator, Mapping
from contextlib import suppress
from functools import partial

from priomon_core.alerting.incidents import Incident, Subject
from priomon_core.cluster.verdict import Ballot, Status, Verdict
from priomon_core.cluster.votes import (
    Outcome,
    publish_opt_out,
    publish_votes,
    read_vote,
    vote_stamp,
)
from priomon_core.config import SECOND
from priomon_core.state.messages import State
from priomon_monitor.alerts.evaluation.evaluator import AlertEvaluator
from priomon_monitor.checks.alerts import CHECK, LOCATION, CheckAlerts, down_incident
from priomon_monitor.checks.candidates import is_running, location_of
from priomon_monitor.checks.catalog import CheckCatalog
from priomon_monitor.checks.connectivity import ConnectivityTester
from priomon_monitor.checks.definitions import CheckDefinition
from priomon_monitor.checks.dns_alerts import DnsAlerts
from priomon_monitor.checks.hosts import MemberHosts
from priomon_monitor.checks.instruments import shared_check_instrument
from priomon_monitor.checks.local import local_check_rows
from priomon_monitor.checks.local_alerts import LocalCheckAlerts
from priomon_monitor.checks.probing import run_probe
from priomon_monitor.checks.recording import subject_kind
from priomon_monitor.checks.scheduler import Scheduler
from priomon_monitor.checks.shared_rows import StateTimes, shared_check_row
from priomon_monitor.checks.trials import RESULT_POLL_SECONDS, RESULT_WAIT_SECONDS, Trials
from priomon_monitor.checks.uptime import UptimeLog
from priomon_monitor.checks.verdicts import VerdictTable
from priomon_monitor.checks.views import CheckView
from priomon_node.agent import Agent
from priomon_node.cluster.machines import Machine
from priomon_node.network.keys import Keyring
from priomon_node.probes.guard import NetworkPolicy
from priomon_node.probes.result import Cause, ProbeResult
from priomon_node.settings.rules import matches

# A state that is reached this soon after the agent's start probably began before it.
STARTUP_NS = 60 * SECOND
# A machine's last vote keeps an alert open for at least this long, so that a reboot or an upgrade
# does not end the alert and raise it again.
TAKEOVER_NS = 300 * SECOND


class CheckService:
    """The shared checks of one agent.

    `evaluator` supplies the members and raises the alerts. `keyring` returns the cluster's keys,
    and `policy` limits the addresses that this machine probes.
    """

    def __init__(
        self,
        agent: Agent,
        evaluator: AlertEvaluator,
        keyring: Callable[[], Keyring | None],
        policy: NetworkPolicy,
    ) -> None:
        self.catalog = CheckCatalog(agent, keyring)
        self.row_sources: list[Callable[[], Iterable[CheckView]]] = []
        """Callbacks that return the rows of other kinds of checks, such as heartbeats."""
        self.uptime = UptimeLog()
        self._agent = agent
        self._evaluator = evaluator
        self._table = VerdictTable(agent, evaluator.freshness)
        connectivity = ConnectivityTester(
            agent,
            evaluator.outages,
            lambda: evaluator.observer.has_own_view(agent.now_ns()),
            lambda: evaluator.machines,
            self._references,
            self._probe,
        )
        self.scheduler = Scheduler(agent, self._probe, connectivity)
        self._policy = policy
        self._run_probe = partial(run_probe, fallback=self.address_of_member)
        self.trials = Trials(
            agent,
            keyring,
            lambda: evaluator.machines,
            lambda check: self._run_probe(check, self._policy),
        )
        self._slowest: dict[str, float] = {}  # seconds, by check
        self._saw_majority = True
        self._published: object = None  # the inputs of the last `_publish`
        self._state_times = StateTimes()
        self._hosts = MemberHosts()
        evaluator.muting.instruments.append(shared_check_instrument(self.scheduler))
        evaluator.dependencies.sources.append(self._declare_dependencies)
        evaluator.dependencies.exists[CHECK] = self.catalog.exists
        departed = self._departed_ballots
        replaced = partial(departed, is_replaced=True)
        evaluator.add_source(
            CheckAlerts(self._read, self.catalog.exists, departed, self._is_pending, replaced)
        )
        evaluator.add_source(DnsAlerts(self._read, departed))
        evaluator.add_source(LocalCheckAlerts(agent.node.stores.status))

    def set_policy(self, policy: NetworkPolicy) -> None:
        """Apply a new value of the setting `check_networks`."""
        if policy != self._policy:
            self._policy = policy
            self.scheduler.expedite_all()

    def pop_slowest(self) -> Mapping[str, float]:
        """Return this machine's highest response time for each check since the last call."""
        slowest, self._slowest = self._slowest, {}
        return slowest

    def poll(self) -> None:
        """Publish this machine's votes, and start the probes that are due. Call once a second."""
        if self._agent.last_round is None:
            return  # a stopped agent receives no messages, so its view of the cluster is stale
        sees_majority = self._may_judge()
        self._publish()
        self.trials.poll()
        self.scheduler.update(*self._read())
        if sees_majority != self._saw_majority:
            self._saw_majority = sees_majority
            self.scheduler.expedite_all()

    def _may_judge(self) -> bool:
        """Return whether this agent sees a majority, or has long enough been without one."""
        evaluator = self._evaluator
        has_own_view = evaluator.observer.has_own_view(self._agent.now_ns())
        return has_own_view or not evaluator.outages.lacks_majority

    def _publish(self) -> None:
        agent = self._agent
        votes = self.scheduler.votes(self._hosts)
        generation = agent.identity.generation
        inputs = votes, generation, self._policy
        if inputs == self._published:
            return
        self._published = inputs
        status, now = agent.node.stores.status, agent.now_ns()
        stamped = {
            name: (vote_stamp(revision, generation), vote)
            for name, (revision, vote) in votes.items()
        }
        publish_opt_out(status, not self._policy.is_enabled, now)
        publish_votes(status, stamped, now)
        agent.flush()

    def _read(self) -> tuple[Mapping[str, CheckDefinition], Mapping[str, Verdict]]:
        """Return the current definitions and verdicts."""
        checks = self.catalog.definitions
        if checks or self._table.verdicts:  # an agent without checks skips this work
            evaluator = self._evaluator
            self._table.update(
                checks,
                evaluator.machines,
                self._may_judge(),
                evaluator.outages.transient,
            )
        self._state_times.update(checks, self._table.verdicts, self._agent.now_ns())
        return checks, self._table.verdicts

    def verdicts(self) -> Mapping[str, Verdict]:
        """Return the current verdict on each shared check that is not paused."""
        return self._read()[1]

    def awaits_probe(self, name: str) -> bool:
        """Return whether a check was down in maintenance that has ended, and has no new result."""
        return self._evaluator.is_result_from_maintenance(down_incident(name))

    def _declare_dependencies(self) -> dict[Subject, list[str]]:
        """Return the names that each check depends on, starting with the member that it probes."""
        checks, verdicts = self.catalog.definitions, self._table.verdicts
        if checks:
            self._hosts.update(self._evaluator.machines)
        members = self._hosts.locate(checks, verdicts)
        declared = {}
        for name, check in checks.items():
            member = members[name] if name in members else self._recorded_member(name)
            declared[Subject.of_cluster(CHECK, name)] = [*filter(None, [member]), *check.depends]
        return declared

    def _recorded_member(self, name: str) -> str:
        """Return the machine that a check's open outage names as its cause, or ""."""
        episode = self._evaluator.ledger.firing.get(down_incident(name))
        return Incident.parse(episode.cause).subject.node if episode and episode.cause else ""

    async def _probe(self, check: CheckDefinition) -> ProbeResult:
        result = await self._run_probe(check, self._policy)
        clock = self._agent.cluster_clock
        if result.cause == Cause.CERTIFICATE and clock and clock.is_system_clock_wrong:
            # The TLS library compares the certificate's dates with the system clock.
            return ProbeResult(Cause.UNAVAILABLE, f"{result.reason}, but the clock here is wrong")
        if result.cause is None:
            self._slowest[check.name] = max(result.seconds, self._slowest.get(check.name, 0.0))
        return result

    def address_of_member(self, name: str) -> str | None:
        """Return the IP address at which this agent reaches the member of this name, or None."""
        for machine in self._evaluator.machines.values():
            if machine.name.lower() == name.lower():
                return self._agent.routes.reached_at(machine.local_address).host
        return None

    def _references(self, public_only: bool) -> list[CheckDefinition]:
        """Return the checks with which this machine can test its network and its resolver."""
        checks, verdicts = self._read()
        own = self._evaluator.machines.get(self._agent.identity.name)
        labels = () if own is None else own.labels
        names = [
            name
            for name, verdict in verdicts.items()
            if (verdict.may_be_public or not public_only)
            and verdict.status != Status.DOWN
            and self._down_since(name) is None
            and (not checks[name].nodes or matches(checks[name].nodes, labels))
        ]
        names.sort(key=lambda name: -len(verdicts[name].votes(Outcome.PASSING)))
        return [checks[name] for name in names]

    def _down_since(self, name: str) -> int | None:
        """Return when a check's current outage began (ns), or None if it has no active alert.

        The time comes from the check's alert, which is preserved across restarts.
        """
        alert = self._evaluator.alerts.get(down_incident(name))
        return None if alert is None or alert.state == "resolved" else alert.since

    def _departed_ballots(
        self, incident: Incident, checks: Iterable[CheckDefinition], is_replaced: bool = False
    ) -> Iterator[Ballot]:
        """Yield the last votes on `checks` of the machines that went down during an incident.

        These votes no longer count towards a verdict, but remain in the status store.
        `is_replaced` selects the machines from which others have taken over, or else the rest.
        """
        began = self._start_of(incident)
        departed = [
            machine
            for machine in self._evaluator.machines.values()
            if not is_running(machine)
            # A live machine that is not running may still be booting after a power cut.
            and (machine.is_live or (machine.state_since_ns or 0) >= began)
        ]
        status = self._agent.node.stores.status
        for check in checks:
            for machine in departed:
                stamp = vote_stamp(check.revision, machine.generation)
                vote = read_vote(status, machine.name, check.name, stamp)
                if vote and self._is_replaced(machine, check, incident) == is_replaced:
                    yield Ballot(machine.name, location_of(machine), vote)

    def _is_replaced(self, machine: Machine, check: CheckDefinition, incident: Incident) -> bool:
        """Return whether a machine has been gone for long, and others cast all votes on a check."""
        if machine.is_live or self._agent.now_ns() - (machine.state_since_ns or 0) < TAKEOVER_NS:
            return False
        if incident.subject.kind == LOCATION and machine.state != State.LEFT:
            return False  # its silence is just what a location without a connection looks like
        verdict = self._table.verdicts.get(check.name)
        votes = verdict.votes(Outcome.PASSING, Outcome.FAILING) if verdict else ()
        return len(votes) >= check.probes

    def _is_pending(self, incident: Incident) -> bool:
        """Return whether an incident is pending on this agent, and no agent has reported it."""
        alert = self._evaluator.alerts.get(incident.key)
        if alert is None or alert.state != "pending":
            return False
        return incident.key not in self._evaluator.ledger.firing

    def _start_of(self, incident: Incident) -> int:
        """Return when an incident began (ns), or when it was recorded if this agent missed it."""
        if alert := self._evaluator.alerts.get(incident.key):
            return alert.since
        return self._evaluator.ledger.episode_stamp(incident.key).at

    # Rows

    def rows(self) -> list[CheckView]:
        """Return the API rows of all checks: shared ones, machines' own ones, and heartbeats."""
        checks, verdicts = self._read()
        rows = [self._describe(check, verdicts.get(name)) for name, check in checks.items()]
        rows += local_check_rows(self._agent, self._evaluator.machines.values())
        for source in self.row_sources:
            rows += source()
        return self._complete(rows)

    def _complete(self, rows: list[CheckView]) -> list[CheckView]:
        """Fill in the fields that all kinds of rows have in common, and return the rows."""
        evaluator = self._evaluator
        silences = evaluator.silences()
        for row in rows:
            subject = Subject.of_cluster(subject_kind(row), row["name"])
            if row["node"] is None:
                causes = evaluator.dependencies.direct_causes(subject)
                row["depends_on"] = [cause.node or cause.name for cause in causes]
            owner = subject if row["node"] is None else Subject(row["node"])
            row["in_maintenance"] = evaluator.is_in_maintenance(owner, silences)
            if row["node"] is None and row["state"] == "down":
                row["in_maintenance"] |= self.awaits_probe(row["name"])
            self.uptime.fill(row, self._agent.unix_time())
        return rows

    def row(self, name: str) -> CheckView:
        """Return the row of a shared check. Raises `SettingError`."""
        _, verdicts = self._read()
        row = self._describe(self.catalog.get(name), verdicts.get(name))
        return self._complete([row])[0]

    async def first_results(self, name: str) -> CheckView:
        """Return the row of a new or changed check once all its machines have probed it.

        Machines that take too long are listed without a result. Raises `SettingError`.
        """
        timeout = self.catalog.get(name).timeout_seconds + RESULT_WAIT_SECONDS
        with suppress(TimeoutError):
            async with asyncio.timeout(timeout):
                while not self._has_all_results(name):
                    await asyncio.sleep(RESULT_POLL_SECONDS)
        return self.row(name)

    def _has_all_results(self, name: str) -> bool:
        machines = self._evaluator.machines
        verdict = self._read()[1].get(name)
        if verdict is None:  # paused or removed
            return True
        silent = [ballot.machine for ballot in verdict.ballots if ballot.vote is None]
        return bool(machines) and not any(machines[machine].is_live for machine in silent)

    def _describe(self, check: CheckDefinition, verdict: Verdict | None) -> CheckView:
        row = shared_check_row(check, verdict, not self._evaluator.outages.lacks_majority)
        observed = self._state_times.start_of(check.name, row["state"])
        since: int | None = observed
        if observed - self._agent.started_ns < STARTUP_NS:
            since = self._down_since(check.name) if row["state"] == "down" else None
        if since is not None:
            row["since_seconds"] = (self._agent.now_ns() - since) / SECOND
        return row
