"""Reports afterwards that all permanent machines were off at the same time, as in a power cut.

An agent that starts publishes a `Gap`: the period in which it was not running. If every permanent
machine has one, their intersection is an outage of the whole cluster. One agent records it as an
episode that has already ended, so each channel gets one message. Agents then withdraw their gaps,
and they also do so if some machine has none, because that machine has been running for longer.
After an ordinary start, the gaps just expire, because every withdrawal is sent to every machine.

A gap is shared as a duration and an entry's age, so the machines' clocks need not agree.
"""

from __future__ import annotations

from collections.abc import Sequence
from contextlib import suppress
from typing import NamedTuple

from priomon_core.alerting.episodes import Episode
from priomon_core.alerting.freshness import Standing
from priomon_core.alerting.incidents import DOWN, Incident, Subject
from priomon_core.cluster.live_nodes import rank_of, turn_delay
from priomon_core.cluster.members import RETURN_TIMEOUT_SECONDS
from priomon_core.config import NEVER, SECOND
from priomon_core.helpers.formatting import format_duration, format_names
from priomon_core.shared.entry import Entry
from priomon_core.shared.store import Store, StoreFullError
from priomon_core.state.identity import origin_key
from priomon_monitor.alerts.downtime import Downtime
from priomon_monitor.alerts.evaluation.evaluator import AlertEvaluator
from priomon_monitor.alerts.wording import Reason
from priomon_node.agent import Agent
from priomon_node.settings.rules import AWAY, CLUSTER_DOWN, Rule

INCIDENT = Incident(CLUSTER_DOWN, Subject.of_cluster("cluster", "cluster")).key
GAP_PREFIX, OUTAGE_PREFIX = "gap:", "outage:"  # of keys in the incident store
MIN_OUTAGE_NS = 60 * SECOND
GAP_ARRIVAL_NS = 45 * SECOND  # by then, the gap of a machine that has just started has arrived
SEARCH_NS = 600 * SECOND  # by then, NTP has shown a machine without a clock how long it was off
MAX_LINGER_NS = 120 * SECOND  # a gap that expires this soon is not withdrawn
GAP_LIFETIME_NS = SEARCH_NS + MAX_LINGER_NS  # a longer search publishes the gap again
OUTAGE_LIFETIME_NS = 90 * 24 * 3600 * SECOND  # as long as the status page looks back
TOLERANCE_NS = 5 * SECOND  # ages are rounded to seconds


class Gap(NamedTuple):
    """A period on this agent's clock (ns) in which an agent was off. `start` may be unknown."""

    start: int | None
    end: int
    was_planned: bool

    @property
    def duration(self) -> int:
        """The length in ns, or 0 if it is unknown."""
        return 0 if self.start is None else self.end - self.start

    @classmethod
    def from_entry(cls, entry: Entry, now: int) -> Gap:
        """Parse an entry "SECONDS HOW", which is as old as its writer's run."""
        seconds, _, how = entry.text.partition(" ")
        end = now - entry.age * SECOND
        start = end - int(seconds) * SECOND if _is_seconds(seconds) else None
        return cls(start, end, how == "stopped")


def _is_seconds(text: str) -> bool:
    return text.isdecimal() and len(text) <= 10


def _intersect(gaps: Sequence[Gap]) -> Gap:
    start = max((gap.start for gap in gaps if gap.start is not None), default=None)
    return Gap(start, min(gap.end for gap in gaps), all(gap.was_planned for gap in gaps))


def list_outages(incidents: Store, now: int) -> list[tuple[int, int]]:
    """Return the start and end of each recent outage, in Unix seconds and in order."""
    outages: list[tuple[int, int]] = []
    for entry in incidents.find(OUTAGE_PREFIX, now):
        start, end = entry.key.removeprefix(OUTAGE_PREFIX), entry.text
        # Two agents may have recorded the same outage.
        if _is_seconds(start) and _is_seconds(end) and (not outages or int(start) > outages[-1][1]):
            outages.append((int(start), int(end)))
    return outages


class OutageReporter:
    """Finds out whether the whole cluster was off before this agent started."""

    def __init__(self, agent: Agent, evaluator: AlertEvaluator, downtime: Downtime) -> None:
        self._agent = agent
        self._evaluator = evaluator
        self._downtime = downtime
        self._store = agent.node.stores.incidents
        self._is_finished = False
        self._give_up_at = NEVER
        self._report_at = NEVER
        self._lacking_since: dict[str, int] = {}  # of the live machines that have no gap

    def poll(self) -> None:
        """Compare the gaps, until the question is settled. Call this once a second."""
        if self._is_finished or self._agent.last_round is None:
            return
        now, key = self._agent.now_ns(), GAP_PREFIX + self._agent.identity.name
        with suppress(StoreFullError):  # the page shows that
            self._publish(key, now)
            if self._evaluator.freshness.standing(now) is not Standing.CURRENT:
                self._give_up_at = self._report_at = NEVER
            elif self._settle(now):
                self._withdraw(key, now)
                self._is_finished = True
        if self._agent.node.outbox:
            self._agent.flush()

    def _publish(self, key: str, now: int) -> None:
        seconds = self._downtime.seconds
        how = "stopped" if self._downtime.was_planned else "crashed"
        own = self._find_gap(self._agent.identity.name, self._agent.identity.generation, now)
        is_known = seconds is not None
        if (
            own is None
            or (own.start is not None) != is_known
            or abs(own.duration - (seconds or 0) * SECOND) > TOLERANCE_NS
        ):
            text = f"{seconds if is_known else 'unknown'} {how}"
            uptime_seconds = (now - self._agent.started_ns) // SECOND
            self._store.put({key: text}, now, GAP_LIFETIME_NS, uptime_seconds)

    def _withdraw(self, key: str, now: int) -> None:
        entry = self._store.get(key, now)
        if entry is not None and entry.life * SECOND > MAX_LINGER_NS:
            self._store.remove([key], now)

    def _find_gap(self, name: str, generation: int, now: int) -> Gap | None:
        entry = self._store.get(GAP_PREFIX + name, now)
        if entry is None or entry.writer != origin_key(name, generation):
            return None
        return Gap.from_entry(entry, now)

    def _settle(self, now: int) -> bool:
        """Record an outage if that is due. Return whether there is nothing left to find out."""
        self._give_up_at = min(self._give_up_at, now + SEARCH_NS)
        if (self._downtime.seconds or 0) * SECOND < MIN_OUTAGE_NS:
            return now >= self._give_up_at  # the outage is no longer than this agent's gap
        machines = self._evaluator.permanent_machines()
        # A member that has not been heard from counts as live for a while.
        present = [each for each in machines if each.is_live and each.version]
        gaps = {each.name: self._find_gap(each.name, each.generation, now) for each in present}
        self._lacking_since = {
            name: self._lacking_since.get(name, now) for name, gap in gaps.items() if gap is None
        }
        if self._lacking_since or not gaps:
            return now - min(self._lacking_since.values(), default=now) >= GAP_ARRIVAL_NS
        outage = _intersect(list(filter(None, gaps.values())))
        absent = sorted(each.name for each in machines if each.name not in gaps)
        may_be_booting = absent and now - outage.end < RETURN_TIMEOUT_SECONDS * SECOND
        if outage.duration < MIN_OUTAGE_NS or may_be_booting:
            return now >= self._give_up_at
        node = self._agent.node
        self._report_at = min(self._report_at, now + TOLERANCE_NS + turn_delay(node, rank_of(node)))
        if now >= self._report_at:
            unsure = sorted(name for name, gap in gaps.items() if gap and gap.start is None)
            self._record(outage, _describe_doubts(absent, unsure), now)
        return now >= self._report_at

    def _record(self, outage: Gap, doubts: Sequence[str], now: int) -> None:
        evaluator = self._evaluator
        ended = round(self._agent.unix_time() - (now - outage.end) / SECOND)
        since = ended - outage.duration // SECOND
        if any(start < ended and since < end for start, end in list_outages(self._store, now)):
            return  # another agent has been quicker
        if rule := self._find_rule(outage):
            title = f"PrioMon was down on all machines for about {format_duration(ended - since)}"
            episode = Episode(
                phase=evaluator.ledger.episode(INCIDENT).phase + 2,
                severity=rule.severity,
                since=since,
                ended=ended,
                is_due=not evaluator.is_silenced(INCIDENT, evaluator.silences()),
                is_own_view=bool(doubts),
                reason=Reason.RECOVERED.value,
                problem=title,
                title=title,
                details=" ".join([_describe(outage), *doubts, rule.advice]).rstrip(),
            )
            evaluator.ledger.put_episodes({INCIDENT: episode}, now)
        self._store.put({f"{OUTAGE_PREFIX}{since}": str(ended)}, now, OUTAGE_LIFETIME_NS)

    def _find_rule(self, outage: Gap) -> Rule | None:
        """Return the rule if an outage is an incident. It is none if no machine would be missed."""
        rulebook = self._evaluator.rulebook
        name = AWAY if outage.was_planned else DOWN
        absences = (
            rulebook.of_machine(each).get(name) for each in self._evaluator.permanent_machines()
        )
        seconds = outage.duration / SECOND
        is_missed = any(each is not None and seconds >= each.wait for each in absences)
        rule = rulebook.built_in(CLUSTER_DOWN)
        return rule if rule is not None and is_missed and seconds >= rule.wait else None


def _describe(outage: Gap) -> str:
    how = "were stopped" if outage.was_planned else "crashed or lost power"
    return f"The agents {how}, and nothing was monitored in that time."


def _describe_doubts(absent: Sequence[str], unsure: Sequence[str]) -> list[str]:
    """Return sentences about the machines that cannot confirm an outage."""
    reasons = ((absent, "cannot be reached"), (unsure, "cannot tell when the outage began"))
    return [
        f"{format_names(names)} {reason}, and may have run for longer."
        for names, reason in reasons
        if names
    ]
