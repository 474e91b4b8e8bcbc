"""Dates the end of an absence: the moment at which a machine was reachable again.

An agent that has watched the machine knows that moment. One that was off or cut off, or is that
machine itself, only knows that it lies in the time that it has missed. If the machine's agent has
started in that time, its start is the evidence. Times are on this agent's clock (ns).
"""

from __future__ import annotations

from collections.abc import Callable, Container

from priomon_core.alerting.episodes import RESOLVE_DELAY_NS, Episode
from priomon_core.alerting.incidents import DOWN, Incident
from priomon_core.config import NEVER, SECOND
from priomon_monitor.alerts.evaluation.lifecycle import Alert
from priomon_monitor.alerts.evaluation.sources import View
from priomon_node.agent import Agent
from priomon_node.cluster.machines import Machine


class ReturnTimes:
    """The ends of the open incidents `down` and `cut-off`, even of those without an alert here."""

    def __init__(
        self,
        agent: Agent,
        find_alert: Callable[[str], Alert | None],
        read_episode: Callable[[str], Episode],
    ) -> None:
        self._agent = agent
        self._find_alert = find_alert
        self._read_episode = read_episode
        self._blind_until = agent.started_ns
        self._ends: dict[str, int] = {}  # by incident
        self._watched: set[str] = set()  # those whose machine has been in sight ever since

    def update(self, reported: Container[str], blind_at: int | None) -> None:
        """Forget closed incidents. At `blind_at`, this agent was suspended or saw no majority."""
        self._ends = {key: end for key, end in self._ends.items() if key in reported}
        self._watched &= self._ends.keys()
        if blind_at is not None and blind_at > self._blind_until:
            self._blind_until, self._watched = blind_at, set()

    def note_absence(self, key: str) -> None:
        """Note that an incident's condition holds again."""
        self._ends.pop(key, None)

    def note_return(self, incident: Incident, machine: Machine, view: View) -> int:
        """Return when the absence of a machine that is alive has ended."""
        end = self.find(incident.key)
        if end is None:
            end = self._ends[incident.key] = self._date(incident, machine, view)
            self._watched.add(incident.key)
        return end

    def find(self, key: str) -> int | None:
        """Return when an incident's condition ended, unless it is not known to have."""
        alert = self._find_alert(key)
        if alert is not None and alert.state != "resolved":
            return None
        ends = (alert.ended_at if alert else None, self._ends.get(key))
        # An earlier end belongs to an earlier episode.
        return next((end for end in ends if end is not None and end >= self._began(key)), None)

    def find_final(self, incident: Incident, view: View) -> int | None:
        """Return an incident's end, unless a peer may have seen a relapse that this one missed."""
        if (end := self.find(incident.key)) is None or incident.key in self._watched:
            return end
        involved = self._agent.identity.name, incident.subject.node
        peers = (each for each in view.machines.values() if each.name not in involved)
        return end if all(self._started(peer) > end for peer in peers) else None

    def _date(self, incident: Incident, machine: Machine, view: View) -> int:
        alert, agent, now = self._find_alert(incident.key), self._agent, view.now
        has_watched = alert is not None and alert.state != "resolved"
        held = alert.last_held if alert and has_watched else self._began(incident.key)
        started = self._started(machine)
        if machine.name == agent.identity.name:  # it may have started without a network
            started = agent.started_ns if now - agent.started_ns < RESOLVE_DELAY_NS else NEVER
        if incident.rule == DOWN and held < started <= now:
            return started
        seen = max(self._blind_until, machine.state_since_ns or -NEVER)
        return max(seen, held) if has_watched or seen > held else now

    def _began(self, key: str) -> int:
        episode = self._read_episode(key)
        return self._from_unix(episode.since) if episode.is_firing else -NEVER

    def _started(self, machine: Machine) -> int:
        return self._from_unix(machine.generation / 1000)  # a generation is a start in Unix ms

    def _from_unix(self, seconds: float) -> int:
        return self._agent.now_ns() - round((self._agent.store_time() - seconds) * SECOND)
