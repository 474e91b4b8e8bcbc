"""Every guard of `SendPolicy`, as a table."""

from unittest.mock import Mock

import pytest

from priomon_core.alerting.delivery import Notification
from priomon_core.alerting.episodes import Cleared, Episode, Firing
from priomon_core.alerting.freshness import Freshness
from priomon_core.alerting.ledger import Stamp
from priomon_core.alerting.receipts import Kind, Receipt
from priomon_core.config import SECOND
from priomon_monitor.alerts.delivery.policy import SendPolicy

NOW = 10_000 * SECOND
FIRING, RESOLVED, MISSED, REMINDER = Kind
VERDICTS = {
    "holds": Firing(Episode()),
    "clear": Cleared("recovered"),
    "unknown": None,
    "back but suspected": None,
}


def decide(
    kind,
    sees,
    incident="disk_full b",
    age=0,
    alone=None,
    silenced=False,
    own_view=False,
    held=False,
):
    """Return what the agent "a" allows. It has been `alone` for some seconds, if at all."""
    agent = Mock(now_ns=lambda: NOW)
    agent.identity.name = "a"
    evaluator = Mock(
        freshness=Freshness(Mock(), started=0),
        verdicts={incident: VERDICTS[sees]} if sees in VERDICTS else {},
        holds=lambda key: sees == "holds",
        has_cleared=lambda key: sees in ("clear", "back but suspected"),
        is_silenced=lambda *_, **__: silenced,
    )
    evaluator.muting.holds_back.return_value = held
    evaluator.ledger.episode_stamp.return_value = Stamp(at=NOW - age * SECOND)
    if alone is not None:
        evaluator.freshness.set_majority(False, NOW - alone * SECOND)
    episode = Episode(1 if kind in (FIRING, REMINDER) else 2, is_own_view=own_view)
    policy, item = SendPolicy(agent, evaluator), Notification(kind, incident, episode, Receipt())
    return policy.allows(item), policy.allows_repeat(item)


@pytest.mark.parametrize(
    ("kind", "sees", "situation", "is_allowed"),
    [
        (FIRING, "holds", {}, True),
        (FIRING, "holds", {"silenced": True}, False),
        (FIRING, "holds", {"age": 60, "alone": 30}, True),
        (FIRING, "holds", {"held": True}, False),
        (RESOLVED, "clear", {"held": True}, True),
        (FIRING, "not evaluated", {}, False),
        (FIRING, "clear", {"age": 19}, True),
        (FIRING, "clear", {"age": 20}, False),
        (FIRING, "back but suspected", {"age": 60}, False),
        (FIRING, "unknown", {"age": 60}, True),
        (FIRING, "unknown", {"age": 30, "alone": 30}, True),
        (FIRING, "unknown", {"age": 700, "alone": 599}, False),
        (FIRING, "unknown", {"age": 700, "alone": 600}, True),
        (FIRING, "unknown", {"incident": "cut-off b"}, False),
        (FIRING, "unknown", {"incident": "cut-off b", "alone": 30}, True),
        (FIRING, "unknown", {"incident": "cut-off b", "alone": 30, "age": 60}, False),
        (FIRING, "unknown", {"incident": "cut-off a", "alone": 30}, False),
        (FIRING, "unknown", {"own_view": True}, False),
        (FIRING, "unknown", {"own_view": True, "alone": 30}, True),
        (RESOLVED, "clear", {}, True),
        (RESOLVED, "not evaluated", {}, True),
        (RESOLVED, "holds", {}, False),
        (RESOLVED, "clear", {"silenced": True}, False),
        (RESOLVED, "clear", {"age": 60, "alone": 30}, False),
        (MISSED, "clear", {}, True),
        (MISSED, "holds", {}, False),
    ],
)
def test_news(kind, sees, situation, is_allowed):
    assert decide(kind, sees, **situation) == (is_allowed, is_allowed)


@pytest.mark.parametrize(
    ("sees", "situation", "reminds", "keeps_alive"),
    [
        ("holds", {}, True, True),
        ("holds", {"alone": 30}, True, True),
        ("holds", {"silenced": True}, False, True),
        ("clear", {"age": 60}, False, True),
        ("unknown", {}, True, True),
        ("unknown", {"alone": 30}, False, False),
        ("unknown", {"alone": 30, "own_view": True}, False, False),
    ],
)
def test_reminder(sees, situation, reminds, keeps_alive):
    assert decide(REMINDER, sees, **situation) == (reminds, keeps_alive)
