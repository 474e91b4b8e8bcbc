"""The alerts of an agent: what it finds wrong with any machine, evaluated every second.

An agent that does not see a majority of the machines cannot judge the others. It then says that it is cut off, and nothing about them.

Alerts have the states of Prometheus:

    inactive --condition holds--> pending --for the rule's time--> firing --not any more--> resolved --after an hour--> inactive

An inactive alert takes no memory. If a node cannot be judged, because it is dead or has left, its firing alerts stay and its pending ones
end. Those of a forgotten node end without a message.
"""

from __future__ import annotations

import asyncio
import time
from collections.abc import Awaitable, Callable, Container, Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass, replace
from functools import partial
from typing import TYPE_CHECKING, Literal

from priomon_core.config import SECOND
from priomon_core.errors import PriomonError
from priomon_core.incidents import CUT_OFF, Outages, announced
from priomon_core.messages import State
from priomon_core.metrics import ABSENT, STORAGE, Metric
from priomon_core.words import in_words, listed
from priomon_node.alerts.conditions import Conditions, Finding, Forecasts, Read
from priomon_node.alerts.rules import Rule, in_force
from priomon_node.alerts.shared import silences
from priomon_node.health import SILENT, UNHEARD, UNREAD, problems
from priomon_node.waiting import Worker, beat
from priomon_node.web import view
from priomon_node.web.view import Json, Machine, Machines, machines, metrics

if TYPE_CHECKING:
    from priomon_node.agent import Agent
    from priomon_node.measure.samples import Machine as Measured
    from priomon_node.network.peers import Neighbours

SHOWN = 3600 * SECOND  # how long an alert that is over is kept

MOST_DISKS = 5  # machines that are asked at a time
PATIENCE = 3.0  # seconds: a message must not wait for long

LOOK_AHEAD = 10.0  # seconds between two looks for trends
EXPLAINED = 30.0  # seconds until a machine is asked again which of its disks is full
FEW = 4  # machines that are named
MOST_CALLED = 4096  # machines for which it is remembered which rules they have
COLOURS = {"critical": "bad", "warning": "warn"}  # severity of a rule -> of a notice


@dataclass(frozen=True, slots=True)
class Alert:
    """A rule and a node. The condition held from `since` to `held` (ns), when `text` said what was found."""

    rule: Rule
    node: str
    text: str
    since: int
    held: int
    state: Literal["pending", "firing", "resolved"] = "pending"


def follow(
    before: Mapping[str, Alert], found: Mapping[str, Finding], known: Container[str], living: Container[str], now: int
) -> dict[str, Alert]:
    """The alerts at `now` (ns) by incident, from those before and the conditions that hold now.

    `known` are the names of all machines, and `living` those of whom it can be said how they are.
    """
    after = {}
    for incident, finding in found.items():
        alert = before.get(incident)
        since = finding.since if alert is None or alert.state == "resolved" else alert.since
        fires = now - since >= finding.rule.wait * SECOND
        after[incident] = Alert(finding.rule, finding.node, finding.text, since, now, "firing" if fires else "pending")
    for incident, alert in before.items():
        if incident in found or alert.state == "pending" or alert.node not in known:
            continue
        if alert.node not in living:
            after[incident] = alert
        elif now - alert.held < SHOWN:
            after[incident] = replace(alert, state="resolved")
    return after


async def fullest(agent: Agent, machine: Measured, neighbours: Neighbours, node: str) -> str:
    """A sentence about the fullest file system of a node; empty if the node does not tell."""
    if node == agent.identity.name:
        return in_a_sentence(view.machine(machine)["storage"])
    identity = agent.replica.holdings.current(node)
    url = None if identity is None else neighbours.url_of(identity)
    if url is None:
        return ""
    try:
        async with asyncio.timeout(PATIENCE):
            status = await Worker().call(partial(neighbours.ask, url, "/v1/status", "machine"))
        return in_a_sentence(status["machine"]["storage"])
    except (PriomonError, OSError, LookupError, TypeError, ValueError):  # TimeoutError is an OSError
        return ""


def in_a_sentence(storage: Sequence[Json]) -> str:
    """The fullest of some file systems, which are as in `view.machine`; empty if there is none."""
    worst = max((disk for disk in storage if disk["size_bytes"]), key=lambda disk: float(disk["percent"]), default=None)
    if worst is None:
        return ""
    used, size = worst["used_bytes"], worst["size_bytes"]
    left = f"{in_words(size - used, 'B')} are left" if 100 * used / size > worst["percent"] - 1 else "there are too many files"
    return f"{worst['path']} is {worst['percent']:.0f} % full: {left}."


class Alerts:
    """The alerts of `agent`, by `rules`. `report` is told when one fires and when it is over. Without a `past` nothing is predicted.

    `ask` gives a sentence about the fullest disk of a node.
    """

    def __init__(
        self,
        agent: Agent,
        rules: Sequence[Rule],
        report: Callable[..., None],
        past: Read | None = None,
        ask: Callable[[str], Awaitable[str]] | None = None,
    ) -> None:
        self.alerts: dict[str, Alert] = {}
        """Those that are pending, firing or resolved, by incident."""
        self._agent = agent
        self._own: Sequence[Rule] = rules
        self._shared: Sequence[Rule] = ()
        self._report = report
        self.outages = Outages(agent.node, agent.roll)
        self._seen: Mapping[str, bool | None] = {}  # their opinions at the last evaluation
        self._forecasts = None if past is None else Forecasts(past)
        self._holding: set[str] = set()  # incidents whose condition held at the last evaluation
        self._machines: Machines = {}  # as they were then,
        self._looks: dict[str, tuple[Machine, dict[str, Finding]]] = {}  # and what was found, by name
        self._declared: Sequence[Metric] | None = None  # the metrics for which these rules are in force
        self._in_force: Mapping[str, Sequence[Rule]] = {}
        self._watched = set[str]()  # their metrics
        self._rules_by_machine: dict[tuple[str, ...], dict[str, Rule]] = {}  # which of them are for machines with these names and tags
        self.complaints: list[Callable[[], Iterable[str]]] = []
        """Each tells in sentences what is wrong with a part of this agent."""
        self._ask = ask
        self._disks: dict[str, str] = {}  # what machines say of their full disks

    @property
    def rules(self) -> Sequence[Rule]:
        """All rules, those first that the whole cluster has."""
        return (*self._shared, *self._own)

    def use(self, rules: Sequence[Rule]) -> None:
        """Evaluate these rules of this machine from now on."""
        self._own, self._declared = rules, None

    def share(self, rules: Sequence[Rule]) -> None:
        """Evaluate these rules of the whole cluster from now on."""
        self._shared, self._declared = rules, None

    async def look_ahead(self) -> None:
        """Find trends again and again."""
        while self._forecasts is not None:
            await beat(LOOK_AHEAD)
            before = {**self._forecasts.trends}
            await self._forecasts.refresh(self._in_force, [each for each in self._machines.values() if each.lives], time.time())
            if self._forecasts.trends != before:
                self._looks = {}

    async def explain(self) -> None:
        """Find out again and again which disks are full."""
        while self._ask is not None:
            await beat(EXPLAINED)
            await self.look_at_disks()

    async def look_at_disks(self) -> None:
        """Ask machines with a full disk which one that is."""
        full = {self.alerts[incident].node for incident in self._holding if self.alerts[incident].rule.metric == STORAGE.name}
        if self._ask is not None:
            nodes = sorted(full)[:MOST_DISKS]
            self._disks = dict(zip(nodes, await asyncio.gather(*map(self._ask, nodes)), strict=True))

    def text(self, alert: Alert) -> str:
        """What to say of an alert now."""
        more = self._disks.get(alert.node, "") if alert.rule.metric == STORAGE.name and alert.state != "resolved" else ""
        return f"{alert.text} {more}".rstrip()

    def evaluate(self) -> None:
        """Evaluate all rules; to be called once a second."""
        agent, before = self._agent, self.alerts
        if agent.last_round is None:  # it rests, and knows nothing new
            self.alerts, self._holding, self._seen, self._looks = {}, set(), {}, {}
            return
        now, own = agent.now_ns(), agent.identity.name
        self._machines, self._seen = machines(agent, self._machines), self.outages.opinions(now)
        known, lost = {machine.name: machine for machine in self._machines.values()}, self._seen.get(CUT_OFF, False)  # None: it finds out
        judged = known if lost is False else {own: known[own]}
        living = {name for name, machine in judged.items() if machine.lives}
        found = self._findings(judged, living, now)
        if lost:
            found[CUT_OFF] = self._cut_off(known)
        self.alerts, self._holding = follow(before, found, known, living, now), {*found}
        for incident, alert in self.alerts.items():
            former = before.get(incident)
            is_worse = former is not None and (former.rule.severity, alert.rule.severity) == ("warning", "critical")
            if alert.state != "pending" and (former is None or former.state != alert.state or is_worse):
                event = "alert fires" if alert.state == "firing" else "alert is over"
                self._report(event, name=alert.node, rule=alert.rule.name, text=alert.text)

    def _findings(self, judged: Mapping[str, Machine], living: Container[str], now: int) -> dict[str, Finding]:
        """The conditions that hold. Only machines that have changed are looked at again."""
        if (declared := metrics(self._agent)) != self._declared:
            self._declared, self._in_force, self._looks, self._rules_by_machine = declared, in_force(self.rules, declared), {}, {}
            self._watched = {rule.metric for rules in self._in_force.values() for rule in rules}
        if len(self._rules_by_machine) > MOST_CALLED:  # as machines came and went
            self._rules_by_machine.clear()
        trends = {} if self._forecasts is None else self._forecasts.trends
        conditions, before = Conditions(self._in_force, trends, self._holding, living, now, self._rules_by_machine), self._looks
        self._looks = {}
        for name, machine in judged.items():
            former, found = before.get(name) or (None, {})
            is_same = former is machine or (former is not None and not self._differs(former, machine))
            # a name with @ may be that of another machine, which comes and goes
            self._looks[name] = machine, found if is_same and "@" not in name else conditions.findings(machine)
        return {incident: finding for _, found in self._looks.values() for incident, finding in found.items()}

    def _differs(self, before: Machine, machine: Machine) -> bool:
        """Whether a rule may judge a machine otherwise than before. Most news are of metrics that no rule watches, such as cpu."""
        if not (before.state == machine.state == State.ALIVE and before.generation == machine.generation):
            return True
        for name, (_, level, _) in machine.readings.items():
            former = before.readings.get(name)
            if former is None or (former.level != level and (name in self._watched or max(former.level, level) >= ABSENT)):
                return True
        return False

    def opinions(self) -> dict[str, bool | None]:
        """Whether each incident fires, for the nodes to find out what people should be told; None where that is not sure.

        Silenced incidents are left out.
        """
        agent, own = self._agent, self._agent.identity.name
        opinions: dict[str, bool | None] = {incident: opinion for incident, opinion in self._seen.items() if not opinion}
        for incident, alert in self.alerts.items():
            if incident in self._holding:
                opinions[incident] = True if alert.state == "firing" else None
            elif alert.state == "resolved":
                opinions.setdefault(incident, False)
        for incident in announced(agent.node.notes, now := agent.now_ns()):
            if agent.roll.is_removed(incident.partition(" ")[2], now):
                opinions[incident] = False
        for silence in silences(agent.node.notes, now):
            opinions = {each: opinion for each, opinion in opinions.items() if not silence.covers(each.partition(" ")[2] or own)}
        return opinions

    def notices(self) -> list[Json]:
        """What needs somebody now, the worst first: {node, severity, text, since_seconds, rule, metric, state}.

        `severity` is "bad" or "warn", and `metric` is "" if it is about none. What is wrong already, though people are not told yet, is a
        "warn" that is "pending". What keeps this agent from others is among them, with the rule "agent".
        """
        now = self._agent.now_ns()
        found = [*self._troubles()] + [
            {
                "node": alert.node,
                "severity": COLOURS[alert.rule.severity] if alert.state == "firing" else "warn",
                "text": self.text(alert),
                "since_seconds": (now - alert.since) / SECOND,
                "rule": alert.rule.name,
                "metric": alert.rule.metric,
                "state": alert.state,
            }
            for incident, alert in self.alerts.items()
            if incident in self._holding and (alert.state == "firing" or alert.rule.waits_to_tell)
        ]
        return sorted(found, key=lambda notice: (notice["severity"], notice["since_seconds"], notice["node"]))

    def _cut_off(self, known: Mapping[str, Machine]) -> Finding:
        agent, own = self._agent, self._agent.identity.name
        others = [machine for name, machine in known.items() if name != own and machine.state != State.LEFT]
        silent = sorted(machine.name for machine in others if machine.state != State.ALIVE)
        reason = next((f" Likely {each.likely}." for each in problems(agent) if each.what != UNREAD and each.likely != UNHEARD), "")
        missed = f"{len(others) - len(silent) or 'none'} of the other {len(others)} machines"
        if len(silent) <= FEW:
            missed = f"neither {silent[0]} nor {silent[1]}" if len(silent) == 2 else f"none of {listed(silent)}"
        text = f"{own} reaches {missed}. They are down, or the network of {own} is.{reason}"
        return Finding(Rule(CUT_OFF, "critical"), own, agent.last_heard, text)

    def _troubles(self) -> Iterator[Json]:
        """What keeps this agent from people, and from others that it does not know yet."""
        notice = {"node": self._agent.identity.name, "severity": "warn", "since_seconds": 0.0, "rule": "agent", "state": "firing"}
        alone = len(self._agent.replica.holdings.identities()) == 1
        texts = [
            f"{problem.what.capitalize()} ({problem.peer}): {problem.likely}."
            for problem in problems(self._agent)
            if problem.what != SILENT or alone
        ]
        for text in (*texts, *(text for complaints in self.complaints for text in complaints())):
            yield notice | {"text": text}
