"""Keeps a record of past incidents, each with its start and end.

The cluster remembers only the latest episode of each incident. Every agent therefore copies an
episode into its history when that episode ends. All agents make the same row of it, so a backfill
adds no duplicates. A partition causes two exceptions:

- If both sides have opened an episode, the later one survives. The earlier one is recorded as
  lasting until then.
- The other side may end an episode whose alert has returned meanwhile. So while an agent misses a
  peer, it records every end of an alert about its own machine. The latest end counts.

The row is an event without a node, at the time of the end. Timelines ignore such events.

    kind   incident KEY
    text   START SEVERITY REASON TITLE

A second row follows if the incident had a cause, or was silenced throughout.

    kind   context KEY
    text   maintenance|unplanned CAUSE

Pairing the events "fired" and "resolved" instead would have to parse their text, and each agent has
its own times for them.
"""

from __future__ import annotations

from collections.abc import Callable, Iterable, Iterator
from math import inf
from typing import TYPE_CHECKING

from priomon_core.alerting.episodes import Episode
from priomon_core.alerting.incidents import CUT_OFF, DOWN, Incident, rule_of
from priomon_core.alerting.ledger import EPISODE, Ledger
from priomon_core.cluster.renames import NamePeriod
from priomon_monitor.history.blocks import HistoryEvent
from priomon_monitor.history.recoveries import Recoveries, index_healthy_periods, subtract_periods
from priomon_monitor.history.timeline import date_returns, shorten, subject_key
from priomon_node.runtime.concurrency import sleep_until_tick
from priomon_node.runtime.types import Json

if TYPE_CHECKING:
    from priomon_monitor.history.service import History

KIND_PREFIX = "incident "
CONTEXT_PREFIX = "context "
RECOVERED = "recovered"
MAINTENANCE, UNPLANNED = "maintenance", "unplanned"
INTERVAL_SECONDS = 2.0
TOLERANCE_SECONDS = 30  # agents that open one episode at once disagree on its start by less
MAX_INCIDENTS_PER_ANSWER = 1000


class IncidentLog:
    """The open incidents of `ledger`, and the past ones in `history`.

    `read_episode` returns an incident's episode with its times on this agent's clock.
    `find_own_end` returns the Unix time at which a resolved alert about this machine ended, or 0.
    `recoveries` knows the healthy time within open incidents.
    """

    def __init__(
        self,
        ledger: Ledger,
        history: History,
        read_episode: Callable[[str], Episode],
        find_own_end: Callable[[str], float] = lambda incident: 0,
        recoveries: Recoveries | None = None,
    ) -> None:
        self._recoveries = recoveries
        self._relapses: list[HistoryEvent] = []  # not saved yet
        self._find_own_end = find_own_end
        self._read_episode = read_episode
        self._ledger = ledger
        self._history = history
        self._changed_keys = ledger.store.watch()
        self._open: dict[str, Episode] = {}  # as last seen, by incident
        self._own_ends: dict[str, int] = {}  # the latest that was saved, by open incident
        self._clock_jumps = 0

    async def run(self) -> None:
        """Save the episodes that end, until cancelled."""
        while True:
            await sleep_until_tick(INTERVAL_SECONDS)
            await self.save()

    async def save(self) -> None:
        """Save the episodes that have ended. If the disk fails, the next call tries again."""
        keys = {key for key in self._changed_keys if key.startswith(EPISODE)}
        self._changed_keys.clear()
        if self._clock_jumps != self._history.clock_jumps:
            self._clock_jumps, self._open = self._history.clock_jumps, {}
        incidents = (key.removeprefix(EPISODE) for key in keys)
        episodes = {incident: self._read_episode(incident) for incident in incidents}
        own_ends = self._find_own_ends()
        ended = list(own_ends.items())
        for incident, episode in episodes.items():
            ended += [(incident, each) for each in self._find_ended(incident, episode)]
        events = [row for each in ended for row in (encode_episode(*each), *encode_context(*each))]
        relapses = self._relapses + (self._recoveries.pop_relapses() if self._recoveries else [])
        self._relapses = []
        if (events or relapses) and await self._history.add([], events + relapses) is None:
            self._changed_keys.update(keys)
            self._relapses += relapses[-MAX_INCIDENTS_PER_ANSWER:]
        elif episodes or own_ends:
            self._open = {key: it for key, it in (self._open | episodes).items() if it.is_firing}
            self._own_ends |= {incident: each.ended for incident, each in own_ends.items()}
            self._own_ends = {key: end for key, end in self._own_ends.items() if key in self._open}

    def _find_ended(self, incident: str, current: Episode) -> Iterator[Episode]:
        """Yield the episodes that have ended, now that an incident's episode is `current`."""
        previous = self._open.get(incident)
        # With a higher phase, the writer knew of the previous episode, and has recorded its end.
        is_rival = previous is not None and current.phase <= previous.phase + 1
        if previous and is_rival and current.since > previous.since + TOLERANCE_SECONDS:
            yield previous._replace(ended=current.since, reason=RECOVERED)
        if current.ended and not current.is_firing:
            yield current

    def _find_own_ends(self) -> dict[str, Episode]:
        """Return the open episodes whose alerts about this machine have ended unseen by a peer."""
        ends = {}
        for incident, episode in self._open.items() if self._history.gaps.by_node else ():
            end = int(self._find_own_end(incident))
            if end > self._own_ends.get(incident, episode.since) + 1:  # rounding can add a second
                ends[incident] = episode._replace(ended=end, reason=RECOVERED)
        return ends

    async def query(self, since: float, until: float, about: str | None = None) -> Json:
        """Return the incidents that overlap a period (Unix seconds), the latest start first.

        `about` selects those of one machine or check. The result is {incidents, omitted,
        oldest_unix_seconds}. Raises `OSError` if the history cannot be read.
        """
        await self.save()
        found: dict[tuple[str, int], Json] = {}
        for key in list(self._ledger.firing):
            episode = self._read_episode(key)
            found[key, episode.since] = incident = _describe(key, episode)
            end = self._recoveries and self._recoveries.find_end(key)
            if self._recoveries and end and end >= episode.since:  # else it is an earlier episode's
                reason = self._recoveries.find_reason(key)
                incident |= {"ended": end, "is_recovering": reason == RECOVERED}
                incident["reason"] = None if reason == RECOVERED else reason
        await self._adopt_witnessed_returns(found.values())
        # Agents may disagree on an end. The latest counts, because its agent has seen the most.
        rows = await self._history.read_incidents(since)
        for key, episode in _decode_events(rows[::-1]):
            found.setdefault((key, episode.since), _describe(key, episode))
        incidents = [
            each
            for each in found.values()
            if each["started"] < until and (each["ended"] or inf) > since
        ]
        if about is not None:
            keys = about, subject_key("check", about), subject_key("heartbeat", about)
            names = [name for key in keys for name in self._history.find_names(key, 0, until)]
            incidents = [incident for incident in incidents if _belongs_to(incident, names)]
        incidents.sort(key=lambda incident: (-incident["started"], incident["id"]))
        if incidents and (first := incidents[-1]["started"]) < since:
            rows += await self._history.read_incidents(first, since + 1)
        healthy = index_healthy_periods(rows)
        for each in incidents[:MAX_INCIDENTS_PER_ANSWER]:
            whole = each["started"], each["ended"]
            each["periods"] = list(subtract_periods(whole, healthy.get(each["id"], ())))
        return {
            "incidents": incidents[:MAX_INCIDENTS_PER_ANSWER],
            "omitted": max(len(incidents) - MAX_INCIDENTS_PER_ANSWER, 0),
            "oldest_unix_seconds": self._history.status()["oldest_unix_seconds"],
        }

    async def _adopt_witnessed_returns(self, incidents: Iterable[Json]) -> None:
        """End the recovering outages when a witness saw them end. This agent may have been off."""
        outages = [each for each in incidents if each["is_recovering"] and each["rule"] == DOWN]
        if outages:
            since = min(each["started"] for each in outages)
            events, _ = await self._history.read_events(since, self._history.now())
            returns = date_returns(events)
            for each in outages:
                if returns.get(each["node"], 0) > each["started"]:
                    each["ended"] = round(returns[each["node"]])


def encode_episode(incident: str, episode: Episode) -> HistoryEvent:
    """Return the row of an episode that has ended."""
    text = f"{episode.since} {episode.severity} {episode.reason} {episode.problem}"
    return HistoryEvent(float(episode.ended), "", shorten(KIND_PREFIX + incident), shorten(text))


def encode_context(incident: str, episode: Episode) -> Iterator[HistoryEvent]:
    """Yield the second row of an episode that has ended, if it needs one."""
    is_planned = _was_silenced(incident, episode)
    if is_planned or episode.cause:
        text = f"{MAINTENANCE if is_planned else UNPLANNED} {episode.cause}"
        yield HistoryEvent(
            float(episode.ended), "", shorten(CONTEXT_PREFIX + incident), shorten(text)
        )


def _was_silenced(incident: str, episode: Episode) -> bool:
    # The view of a machine without a majority is never due, with or without a silence.
    can_be_due = episode.problem and not episode.is_own_view and rule_of(incident) != CUT_OFF
    return bool(can_be_due) and not episode.is_due


def _decode_events(events: list[HistoryEvent]) -> Iterator[tuple[str, Episode]]:
    texts = {(event.at, event.kind): event.text for event in events}
    for ended, _, kind, text in events:
        match text.split(" ", 3):
            case [since, severity, reason, title] if since.isdecimal():
                key = kind.removeprefix(KIND_PREFIX)
                plan, _, cause = texts.get((ended, CONTEXT_PREFIX + key), "").partition(" ")
                episode = Episode(0, severity, int(since), int(ended), is_due=plan != MAINTENANCE)
                yield key, episode._replace(reason=reason, problem=title, cause=cause)


def _describe(key: str, episode: Episode) -> Json:
    rule, subject = Incident.parse(key)
    return {
        "id": key,
        "rule": rule,
        "node": subject.node,
        "subject": {"kind": subject.kind, "name": subject.name or subject.node},
        "severity": episode.severity,
        "title": episode.problem or key,  # an episode known only from a receipt has none
        "started": episode.since,
        "ended": None if episode.is_firing else episode.ended,
        "is_recovering": False,
        "reason": None if episode.is_firing else episode.reason,
        "cause": episode.cause or None,
        "in_maintenance": _was_silenced(key, episode),
    }


def _belongs_to(incident: Json, names: list[NamePeriod]) -> bool:
    """Return whether an incident is about the machine or check that has had these names."""
    subject = incident["subject"]
    owner = incident["node"] or subject["name"]
    if not incident["node"] and subject["kind"] in ("check", "heartbeat"):
        owner = subject_key(subject["kind"], owner)
    return any(owner == name and start <= incident["started"] < end for name, start, end in names)
