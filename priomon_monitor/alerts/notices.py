"""Builds the notices that the web page and `top` show: one for each current problem."""

from __future__ import annotations

from collections.abc import Callable, Iterable, Iterator, Mapping

from priomon_core.alerting.incidents import MACHINE, Subject
from priomon_core.config import SECOND
from priomon_monitor.alerts.evaluation.lifecycle import Alert
from priomon_node.agent import Agent
from priomon_node.cluster.diagnosis import NO_ANSWER, find_problems
from priomon_node.runtime.types import Json

NOTICE_SEVERITIES = {"critical": "bad", "warning": "warn"}  # by the severity of the rule


def subject_json(subject: Subject) -> dict[str, str]:
    """Return a subject as {kind, name}, the form that the API and notifications use."""
    name = subject.node if subject.kind == MACHINE else subject.name
    return {"kind": subject.kind, "name": name}


def alert_notice(alert: Alert, text: str, is_silenced: bool, now: int) -> Json:
    """Return the web page's entry for a pending or firing alert; see `AlertEvaluator.notices`."""
    return {
        "node": alert.node,
        "subject": subject_json(alert.local_check or alert.subject),
        "severity": NOTICE_SEVERITIES[alert.rule.severity] if alert.state == "firing" else "warn",
        "text": text,
        "resolves": alert.resolve_condition,
        "since_seconds": (now - alert.since) / SECOND,
        "rule": alert.rule.name,
        "metric": alert.rule.metric,
        "state": alert.state,
        "reason": alert.reason.value,
        "silenced": is_silenced,
    }


def mark_repeats(notices: Iterable[Json], alerts: Mapping[str, Alert]) -> None:
    """Mark the notices that say again, for another rule, that the same value is too high.

    Each gets the key `repeats`, with the ID of the most serious such notice. `alerts` are by ID.
    """
    first: dict[tuple[Subject, str, bool], str] = {}
    for notice in sorted(notices, key=_rank_by_seriousness):
        alert = alerts[notice["id"]]
        rule = alert.rule
        if rule.metric and rule.below is None and not (rule.within or rule.average):
            kept = first.setdefault((alert.subject, rule.metric, notice["silenced"]), notice["id"])
            if kept != notice["id"]:
                notice["repeats"] = kept


def _rank_by_seriousness(notice: Json) -> tuple[bool, bool, float]:
    return notice["severity"] != "bad", notice["state"] != "firing", -notice["since_seconds"]


def agent_notices(agent: Agent, sources: Iterable[Callable[[], Iterable[str]]]) -> Iterator[Json]:
    """Yield a notice for each problem of the agent itself, such as a failing channel."""
    knows_no_peer = len(agent.replica.latest.identities()) == 1
    texts = [
        f"{problem.what.capitalize()} ({problem.peer}): {problem.likely}."
        for problem in find_problems(agent)
        if problem.what != NO_ANSWER or knows_no_peer
    ]
    for source in sources:
        texts += source()
    for text in texts:
        yield {
            "node": agent.identity.name,
            "severity": "warn",
            "since_seconds": 0.0,
            "rule": "agent",
            "state": "firing",
            "text": text,
        }


def notice_order(notice: Json) -> tuple[bool, float, str]:
    """Return a sort key that puts the worst notices first, and among those the newest."""
    return notice["severity"] != "bad", notice["since_seconds"], notice["node"]
