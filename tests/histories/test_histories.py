"""Plays random histories, and shows with planted faults that the judge would notice."""

import io

import pytest

from priomon_core.alerting.delivery import Outbox
from priomon_monitor.alerts.delivery import dispatcher
from priomon_monitor.alerts.delivery.inhibition import Inhibitor
from priomon_monitor.alerts.delivery.providers import web
from priomon_monitor.alerts.delivery.routing import Router
from priomon_monitor.alerts.evaluation.muting import Muting
from priomon_node.settings.quiet_hours import QuietHours
from priomon_node.state.directory import StateDirectory
from tests.histories.history import FIRST_SEED_WITH_DEVICES, History, generate
from tests.histories.player import play
from tests.histories.receivers import Receivers

SEEDS = range(100, 130)
QUICK_SEEDS = (114, 116)  # short histories of small clusters


@pytest.mark.parametrize(
    "seed",
    [pytest.param(seed, marks=() if seed in QUICK_SEEDS else pytest.mark.verify) for seed in SEEDS],
)
def test_random_history_keeps_the_invariants(seed):
    violations = play(generate(seed)).violations
    advice = f"run `python -m tests.histories --seeds {seed} --shrink`"
    assert not violations, "\n".join([*map(str, violations), advice])


@pytest.mark.verify
@pytest.mark.parametrize("number", [14, 7, 3, 25, 5, 11])
def test_random_history_with_metered_devices_keeps_the_invariants(number):
    assert play(generate(FIRST_SEED_WITH_DEVICES + number)).violations == []


@pytest.mark.verify
def test_device_that_is_cut_off_with_a_server_does_not_end_its_alert():
    steps = [("wait", 60), ("isolate", "a2", "device2"), ("wait", 240)]
    judge = play(History("a1 a2 device1 device2 device3", steps))
    alerts = [each for message in judge.messages["chat"] for each in message["alerts"]]
    states = [each["state"] for each in alerts if each["rule"] == "cut-off"]
    assert (states, judge.violations) == (["firing", "resolved"], [])
    assert "can reach the other machines again after 2 min" in str(judge.messages["chat"])


@pytest.mark.verify
@pytest.mark.parametrize(("seed", "period"), [(2011, 60), (2009, 60), (2000, 10), (2001, 10)])
def test_random_history_keeps_the_invariants_at_a_long_period(seed, period):
    assert play(generate(seed)._replace(period=period)).violations == []


def test_two_runs_of_a_history_are_identical():
    history = History("a1 a2", [("lose_packets", 5), ("shop", "fails"), ("crash_sender", 0)])
    timelines = [io.StringIO(), io.StringIO()]
    for timeline in timelines:
        play(history, timeline)
    assert "MESSAGE" in timelines[0].getvalue()
    assert timelines[0].getvalue() == timelines[1].getvalue()


def test_agent_that_saves_nothing_is_caught(monkeypatch):
    async def write_nothing(*_):
        pass

    monkeypatch.setattr(StateDirectory, "write", write_nothing)
    judge = play(History("a1", [("stop", "a1"), ("start", "a1"), ("cron", "hangs")]))
    assert "lost configuration" in {each.kind for each in judge.violations}


def test_agent_that_ignores_a_filter_is_caught(monkeypatch):
    monkeypatch.setattr(Router, "accepts", lambda *_: True)
    judge = play(History("a1", [("filter", "a1", "chat", "critical"), ("memory", "a1", 99)]))
    assert {each.kind for each in judge.violations} == {"ignored filter"}


def test_agent_that_sends_twice_is_caught(monkeypatch):
    send = Receivers.send

    async def send_twice(*arguments):
        await send(*arguments)
        return await send(*arguments)

    monkeypatch.setattr(Receivers, "send", send_twice)
    judge = play(History("a1", [("memory", "a1", 99)]))
    assert {each.kind for each in judge.violations} == {"duplicate"}


HOST_DIES = [
    ("depend", "a1", "a2"),
    ("wait", 20),
    ("crash", "a2"),
    ("wait", 150),
    ("shop", "fails"),
]
STOP_SENDER = [("backup", "a1", "failure"), ("stop_sender",)]
A_DAY = [("memory", "a1", 99), ("wait", 30), ("sleep", 90_000)]
CHAT_FAILS = [("break", "chat", "refuses"), ("memory", "a1", 99), ("wait", 60)]
NIGHT = [("quiet", "a1", 2), ("wait", 10), ("memory", "a1", 99)]
REFUSAL = [("restrict", "chat", "rule"), ("memory", "a1", 99), ("wait", 30), ("shop", "fails")]


@pytest.mark.verify
@pytest.mark.parametrize(
    ("fault", "steps", "kind"),
    [
        ((Inhibitor, "_must_wait", lambda *_: False), HOST_DIES, "ignored cause"),
        ((Inhibitor, "_must_wait", lambda *_: True), HOST_DIES, "lost alert"),
        ((dispatcher, "FINISH_TIMEOUT_SECONDS", 0), STOP_SENDER, "duplicate"),
        ((Outbox, "_reminders", lambda *_: []), A_DAY, "lost reminder"),
        ((Outbox, "delivered", lambda outbox, *_: outbox._end_attempt()), CHAT_FAILS, "flood"),
        ((web, "REFUSAL_STATUSES", {}), REFUSAL, "lost alert"),
        ((QuietHours, "contains", lambda *_: False), NIGHT, "ignored quiet hours"),
        ((QuietHours, "contains", lambda *_: True), NIGHT, "lost alert"),
    ],
)
def test_fault_in_delivery_is_caught(monkeypatch, fault, steps, kind):
    monkeypatch.setattr(*fault)
    assert kind in {each.kind for each in play(History("a1 a2", steps)).violations}


def repair_in_silence(target, bad, good):
    return [("silence", "a1", target, 80), ("wait", 20), bad, ("wait", 58), good]


@pytest.mark.verify
@pytest.mark.parametrize(
    ("steps", "kind"),
    [
        (
            repair_in_silence("a2", ("container", "a2", "failing"), ("container", "a2", "ok")),
            "stale alert",
        ),
        (
            [
                ("depend", "a1", "a2", "inferred"),
                ("wait", 50),
                ("stop", "a2"),
                ("cron", "hangs"),
                ("wait", 90),
                ("start", "a2"),
                ("cron", "runs"),
            ],
            "ignored reboot",
        ),
    ],
)
def test_maintenance_is_quiet_only_because_alerts_are_held_back(monkeypatch, steps, kind):
    judge = play(History("a1 a2", steps))
    assert not judge.violations and not judge.alerts
    monkeypatch.setattr(Muting, "set_mutes", lambda *_: None)
    assert kind in {each.kind for each in play(History("a1 a2", steps)).violations}
