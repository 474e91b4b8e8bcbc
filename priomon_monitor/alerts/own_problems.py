"""The source of alerts about an agent's own problems, such as a state file that it cannot write.

Each agent publishes its problems in the status store, and all agents raise alerts from that. The
alert is therefore sent even if the affected agent cannot read the cluster's channels.
"""

from __future__ import annotations

import json
from collections.abc import Callable, Iterable, Iterator
from typing import NamedTuple

from priomon_core.alerting.episodes import Evidence
from priomon_core.alerting.incidents import Incident, Subject
from priomon_core.shared.status import (
    DECODE_ERRORS,
    StatusItem,
    StatusStore,
    clean_text,
    decode_text,
    encode_json,
)
from priomon_monitor.alerts.evaluation.sources import Clear, Holds, Observation, Unknown, View
from priomon_monitor.alerts.wording import Reason, Statement
from priomon_node.settings.rules import AGENT_RULES, STATE_FAILING

AGENT = "agent"  # the kind of subject
TOPIC = "problems"
IMPORTANCE = 100
MAX_DETAILS_BYTES = 400


class _Watch(NamedTuple):
    rule: str
    find: Callable[[], Statement | None]
    recovery: Statement


class OwnProblems:
    """The `AlertSource` for the problems that agents find in themselves."""

    rules = tuple(rule.name for rule in AGENT_RULES)

    def __init__(self, status: StatusStore) -> None:
        self._status = status
        self._watches: dict[str, _Watch] = {}  # by the name of the subject

    def watch(
        self, rule: str, name: str, find: Callable[[], Statement | None], recovery: Statement
    ) -> None:
        """Raise an alert about this agent's part `name` while `find` returns a problem."""
        self._watches[name] = _Watch(rule, find, recovery)

    def watch_state(self, name: str, warnings: Callable[[], Iterable[str]]) -> None:
        """Raise `state_failing` while there are warnings about some stored data."""

        def find() -> Statement | None:
            details = " ".join(warnings())
            return problem.with_detail(details) if details else None

        problem = Statement("PrioMon", f"has a problem with its {name}")
        recovery = Statement("PrioMon", f"no longer has a problem with its {name}")
        self.watch(STATE_FAILING, name, find, recovery)

    def candidates(self, view: View) -> Iterator[Incident]:
        """Publish this agent's problems, and yield those of all agents."""
        items = {
            name: StatusItem(_encode(problem), IMPORTANCE)
            for name, watch in self._watches.items()
            if (problem := watch.find())
        }
        self._status.publish(TOPIC, items, view.now)
        for subject in self.subjects():
            if subject.name in self._watches:
                yield Incident(self._watches[subject.name].rule, subject)

    def observe(self, incident: Incident, view: View) -> Observation:
        """Return whether an agent says that it has a problem."""
        machine, _, name = incident.subject
        if name not in self._watches:
            return Unknown("only a later release knows this problem")
        text = self._status.get(machine, TOPIC).get(name)
        version = self._status.version(machine, TOPIC, name)
        if not version and machine != self._status.own_name():  # not even a tombstone
            return Unknown("the machine's report has not arrived")
        evidence = Evidence(series=1, version=version) if version else Evidence()
        if text is None:
            return Clear(Reason.RECOVERED, self._watches[name].recovery, evidence)
        try:
            return Holds(Statement(*map(decode_text, json.loads(text)[:3])), evidence=evidence)
        except DECODE_ERRORS:
            return Unknown("the machine's report cannot be read")

    def subjects(self) -> Iterator[Subject]:
        """Yield the parts of agents that have a problem."""
        for machine in self._status.machines_with(TOPIC):
            for name in self._status.get(machine, TOPIC):
                yield Subject.part(machine, AGENT, name)


def _encode(problem: Statement) -> str:
    return encode_json([clean_text(part, MAX_DETAILS_BYTES) for part in problem])
