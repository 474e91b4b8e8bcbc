"""Runs alerting on every node of a simulated cluster, and tells the recipients the truth."""

from collections.abc import Callable, Collection, Sequence
from functools import partial
from itertools import groupby
from operator import itemgetter
from random import Random
from typing import NamedTuple

from priomon_core.alerting.delivery import Notification
from priomon_core.alerting.incidents import Incident
from priomon_core.alerting.outages import is_majority
from priomon_core.alerting.receipts import Kind
from priomon_core.budget.data_budget import send_interval
from priomon_core.config import SECOND
from priomon_sim.alerts.agents import AlertingAgent, SavedState
from priomon_sim.alerts.recipients import SETTLE_NS, Change, Deadlines, Recipients
from priomon_sim.alerts.sides import find_largest_side
from priomon_sim.engine.clock import Scheduled
from priomon_sim.engine.driver import Driver
from priomon_sim.faults.actions import (
    Action,
    DegradeEdges,
    DegradeLinks,
    StopNode,
    drops_everything,
)
from priomon_sim.planning.timeline import Timeline

ARRIVAL_SECONDS = (0.05, 1.0)  # the shortest and longest time until a message arrives
RESPONSE_SECONDS = (0.02, 0.1)  # and from then until its sender knows


class Message(NamedTuple):
    """A message that arrived `at` (ns). A summary is about incidents that were over by then."""

    at: int
    sender: str
    changes: Sequence[Change]
    is_summary: bool


class AlertingRun:
    """Alerting on the nodes of `driver`, to one channel that all of them can always reach.

    Call `follow` after each fault. See `OutageAlerts` for `reports_cut_off`.

    Attributes:
        agents: Those of the running nodes, by node.
        booting: The nodes that are on their way back from a power failure, and are not missed.
        log: What happened, for debugging.
    """

    def __init__(self, driver: Driver, seed: int, reports_cut_off: bool = True) -> None:
        self.recipients = Recipients(seed, _choose_deadlines(driver))
        self.messages: list[Message] = []
        self.agents: dict[int, AlertingAgent] = {}
        self.booting: set[int] = set()
        self.log: list[str] = []
        self._driver = driver
        self._reports_cut_off = reports_cut_off
        self._channel_random = Random(f"{seed} channels")
        self._names = driver.generations.names
        self._labels = dict(zip(driver.generations.identity_names, self._names, strict=True))

        # By node.
        self._saved: dict[int, SavedState] = {}
        self._in_flight: dict[int, Sequence[Change]] = {}
        self._left: set[int] = set()  # the nodes whose latest stop was graceful
        self._lost_at = [0] * len(self._names)
        self._returned_at = [-SETTLE_NS] * len(self._names)
        self._rejoined_at = [-SETTLE_NS] * len(self._names)  # the returns without a restart
        self._upgraded_at = [-SETTLE_NS] * len(self._names)  # the returns after a goodbye
        self._connected = find_largest_side(driver)
        self._members = set(self._connected)  # the nodes that have ever been connected
        self._follow_agents()

    def follow_timeline(self, timeline: Timeline) -> None:
        """Call `follow` after each of the faults that the driver has been given."""
        call_at = self._driver.clock.call_at
        for at, group in groupby(timeline.actions, key=itemgetter(0)):
            call_at(at, partial(self._follow_actions, [action for _, action in group]))
        for (node, _), at in timeline.removals.items():
            call_at(max(at - 1, 0), partial(self._retire, node))

    def _follow_actions(self, actions: Sequence[Action], event: Scheduled) -> None:
        leaving = [each.node for each in actions if isinstance(each, StopNode) and each.announced]
        changes = [each for each in actions if isinstance(each, DegradeLinks | DegradeEdges)]
        self.follow(leaving, is_only_lossy=not all(map(drops_everything, changes)))

    def _retire(self, node: int, event: Scheduled) -> None:
        if self._driver.is_awake(node):
            self.agents[node].retire()

    def _call_after(self, seconds: float, callback: Callable[[], None]) -> None:
        self._driver.clock.call_at(self._driver.now + round(seconds * SECOND), lambda _: callback())

    def _log(self, text: str) -> None:
        self.log.append(f"{self._driver.now / SECOND:7.2f} {text}")

    # The truth

    def follow(self, leaving: Collection[int] = (), is_only_lossy: bool = False) -> None:
        """Notice which nodes have stopped, started or been cut off.

        A notification is optional for the nodes that are `leaving`, and with `is_only_lossy`, for
        those that now lose most of their datagrams.
        """
        now, recipients = self._driver.now, self.recipients
        self._follow_agents(leaving)
        before, self._connected = self._connected, find_largest_side(self._driver)
        self._members |= self._connected
        for node in sorted(before - self._connected):
            self._report_lost(node, is_only_lossy and self._driver.is_awake(node))
        for node in sorted(self._connected - before):
            self._report_return(node)

        absent = sorted(self._members - self._connected)
        # As for the agents, a node that left or was reported as down no longer counts.
        counted = [
            node
            for node in absent
            if not (self._has_left(node) or recipients.is_reported(self._names[node]))
        ]
        keys = {node: self._driver.nodes[node].replica.key for node in (*self._connected, *counted)}
        has_majority = is_majority([keys[node] for node in self._connected], keys.values())
        if recipients.has_majority and not has_majority:
            recipients.majority_lost("" if is_only_lossy else self._describe_collapse(before), now)
        elif has_majority and not recipients.has_majority:
            recipients.majority_returned(now)
            for node in self._connected:
                self._rejoined_at[node] = self._returned_at[node] = now
        for node in absent:  # those that were lost while no majority could report them
            if has_majority and node not in self.booting:
                recipients.node_lost(self._names[node], now, True, self._has_left(node))

    def _follow_agents(self, leaving: Collection[int] = ()) -> None:
        for node, agent in list(self.agents.items()):
            if not agent.is_running:
                self._saved[node] = self.agents.pop(node).save()
                self.recipients.send_failed(self._in_flight.pop(node, ()), unrecorded=True)
                self._left.discard(node)
        self._left.update(leaving)
        for node, is_running in enumerate(self._driver.running):
            if is_running and node not in self.agents:
                saved = self._saved.get(node, SavedState())
                self.agents[node] = AlertingAgent(self._driver, node, saved, self._reports_cut_off)
                self._poll_after(self._channel_random.random(), self.agents[node])

    def _has_left(self, node: int) -> bool:
        return node in self._left and not self._driver.running[node]

    def _report_lost(self, node: int, is_lossy: bool) -> None:
        now, recipients = self._driver.now, self.recipients
        self._lost_at[node] = now
        recipients.send_failed(self._in_flight.get(node, ()), unrecorded=True)
        if node not in self.booting:
            # Shortly after an upgrade, the others may not know yet that the node had come back.
            is_away = now - self._upgraded_at[node] < recipients.deadlines.grace
            is_optional = is_lossy or is_away or self._has_left(node)
            recipients.node_lost(self._names[node], now, graceful=is_optional)

    def _report_return(self, node: int) -> None:
        now = self._returned_at[node] = self._driver.now
        if self.agents[node].started_at < now:
            self._rejoined_at[node] = now
        elif node in self._left:
            self._upgraded_at[node] = now
        self.recipients.node_returned(self._names[node], now)

    def _describe_collapse(self, before: Collection[int]) -> str:
        """Return the name of the outage that has cost the majority, or "" if no node runs."""
        if not self._connected or not self._reports_cut_off:
            return ""
        failed = [node for node in sorted(before) if not self._driver.is_awake(node)]
        return ", ".join(self._names[node] for node in failed) or "the majority"

    def _is_cut_off(self, node: int) -> bool:
        """Return whether a node cannot share its records with the majority, or just could not."""
        recipients = self.recipients
        is_catching_up = self._driver.now - self._rejoined_at[node] < recipients.deadlines.grace
        return node not in self._connected or not recipients.has_majority or is_catching_up

    # Sending

    def _poll_after(self, seconds: float, agent: AlertingAgent) -> None:
        """Evaluate a node's alerts later, and then once a second. A pause delays that."""

        def poll(_: int) -> None:
            if items := agent.poll():
                self._send(agent, items)
            self._inspect(agent)
            self._poll_after(1.0, agent)

        self._driver.members[agent.index].call_later(round(seconds * SECOND), poll)

    def _send(self, agent: AlertingAgent, items: Sequence[Notification]) -> None:
        node, outbox = agent.index, agent.alerts.outbox
        changes = [(self._relabel(item.incident), item.episode.is_firing) for item in items]
        self._in_flight[node] = changes
        fails = self._draw_failure()
        arrival_delay = self._channel_random.uniform(*ARRIVAL_SECONDS)
        response_delay = arrival_delay + self._channel_random.uniform(*RESPONSE_SECONDS)
        self._log(f"{self._names[node]} sends {changes}")
        if fails:
            self._log("the attempt will fail")
            self.recipients.send_failed(changes, unrecorded=False)

        def arrive() -> None:
            if agent.is_running and not fails:
                self._deliver(node, changes, items[0].kind == Kind.MISSED)

        def handle_response(now: int) -> None:
            self._in_flight.pop(node, None)
            if fails:
                outbox.abandon(now)
                outbox.back_off(now)
            else:
                outbox.delivered(items, None, now)

        self._call_after(arrival_delay, arrive)
        self._driver.members[node].call_later(round(response_delay * SECOND), handle_response)
        self._disturb(agent, arrival_delay, response_delay)

    def _deliver(self, sender: int, changes: Sequence[Change], is_summary: bool) -> None:
        now = self._driver.now
        self._log(f"recipients get {changes}")
        self.messages.append(Message(now, self._names[sender], changes, is_summary))
        if is_summary:
            self.recipients.receive_summary(changes, now)
        else:
            self.recipients.receive(changes, now, unrecorded=self._is_cut_off(sender))

    def _relabel(self, incident: str) -> str:
        """Return an incident with the scenario's name for its node."""
        rule, subject = Incident.parse(incident)
        return Incident(rule, subject._replace(node=self._labels[subject.node])).key

    # For the chaos test

    def _inspect(self, agent: AlertingAgent) -> None:
        """Look at a node that has just evaluated its alerts."""

    def _draw_failure(self) -> bool:
        """Return whether the next attempt to send fails."""
        return False

    def _disturb(self, agent: AlertingAgent, arrival_delay: float, response_delay: float) -> None:
        """Plan a fault of a node that has begun to send. The delays are in seconds."""


def _choose_deadlines(driver: Driver) -> Deadlines:
    budgets = [budget for budget in driver.traffic.budgets if budget]
    interval = send_interval(min(budgets), len(driver.nodes), len(budgets)) if budgets else 0
    return Deadlines.of_fleet(driver.settings.period, interval)
