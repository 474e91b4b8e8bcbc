"""Tests the judge and the shrinker with invented messages, without agents."""

import pytest

from tests.histories.history import CHANNELS, History, generate
from tests.histories.judge import Judge
from tests.histories.shrink import shrink
from tests.histories.truth import CONFIGURATION, Truth


def firing(sender, rule, node, name="", channels=CHANNELS, **fields):
    subject = {"kind": "part" if name else "machine", "name": name or node}
    item = {"rule": rule, "node": node, "subject": subject, "severity": "warning", "text": ""}
    item |= {"state": "firing", "reason": "condition", **fields}
    return "message", channels, {"sender": sender, "alerts": [item]}


def resolved(*arguments, reason="recovered", **fields):
    return firing(*arguments, state="resolved", reason=reason, **fields)


def replay(machines, steps):
    """Return a judge that has seen these steps and messages."""
    truth = Truth(machines.split())
    judge = Judge(truth)
    for step in steps:
        match step:
            case "wait", seconds:
                for _ in range(seconds // 10):
                    truth.advance(truth.now + 10)
                    for machine in truth.running:
                        truth.apply(("cron_ping", machine.name))
                    judge.observe()
            case "message", channels, message:
                for channel in channels:
                    judge.receive(channel, message)
            case _:
                truth.apply(step)
                judge.observe()
    return judge


FULL = [("memory", "a1", 99), ("wait", 20)]
TOLD = [*FULL, firing("a2", "memory_full", "a1")]
FREED = [("memory", "a1", 40), ("wait", 70)]
RESOLVED = resolved("a2", "memory_full", "a1")
LONG = ("wait", 1000)
OUTAGE = [("break", channel, "refuses") for channel in CHANNELS]
REPAIR = [("mend", channel) for channel in CHANNELS]
FILTER = ("filter", "a1", "chat", "critical")
SPLIT = [("isolate", "a3"), ("wait", 60)]

CASES = {
    "an alert and its resolution": ([*TOLD, *FREED, RESOLVED, LONG], set()),
    "no alert": ([*FULL, LONG], {"slow alert", "lost alert"}),
    "one channel is left out": (
        [*FULL, firing("a2", "memory_full", "a1", channels=["chat", "mail"]), LONG],
        {"slow alert", "lost alert"},
    ),
    "a filter leaves a channel out": (
        [FILTER, *FULL, firing("a2", "memory_full", "a1", channels=["pager", "mail"]), LONG],
        set(),
    ),
    "a filter is ignored": ([FILTER, *TOLD], {"ignored filter"}),
    "a new filter holds back a resolution": (
        [
            *TOLD,
            FILTER,
            *FREED,
            resolved("a2", "memory_full", "a1", channels=["pager", "mail"]),
            LONG,
        ],
        {"slow resolution", "lost resolution"},
    ),
    "no resolution": ([*TOLD, *FREED, LONG], {"slow resolution", "lost resolution"}),
    "the sender dies before it can tell a peer": (
        [*FULL, firing("a1", "memory_full", "a1"), ("crash", "a1"), ("start", "a1"), *FREED, LONG],
        set(),
    ),
    "no channel works": ([*OUTAGE, *FULL, LONG], set()),
    "a missed incident is never reported": (
        [*OUTAGE, *FULL, ("wait", 60), *FREED, *REPAIR, LONG],
        {"lost alert"},
    ),
    "a missed incident is reported afterwards": (
        [*OUTAGE, *FULL, ("wait", 60), *FREED, *REPAIR, RESOLVED, LONG],
        set(),
    ),
    "a silence covers the incident": ([("silence", "a1", "*", 2000), *FULL, LONG], set()),
    "a silence is ignored": ([("silence", "a1", "a1", 2000), *TOLD], {"ignored silence"}),
    "an alert without grounds": ([firing("a2", "memory_full", "a1")], {"false alert"}),
    "an old alert comes back": (
        [*TOLD, *FREED, RESOLVED, ("wait", 200), TOLD[-1]],
        {"false alert"},
    ),
    "a resolution without a recovery": ([*TOLD, ("wait", 60), RESOLVED], {"false resolution"}),
    "a dead machine recovers": ([*TOLD, ("crash", "a1"), *FREED, RESOLVED], {"false resolution"}),
    "a resolution of an earlier episode": (
        [*TOLD, *FREED, *FULL, ("wait", 60), RESOLVED],
        {"false resolution"},
    ),
    "a removed machine's incident ends": (
        [
            *TOLD,
            ("stop", "a1"),
            ("remove", "a2", "a1"),
            resolved("a2", "memory_full", "a1", reason="removed"),
        ],
        set(),
    ),
    "a duplicate": ([*TOLD, TOLD[-1]], {"duplicate"}),
    "a duplicate after a crash": ([*TOLD, ("crash", "a3"), TOLD[-1]], set()),
    "a reminder": ([*TOLD, firing("a2", "memory_full", "a1", is_reminder=True)], set()),
    "rising severity": ([*TOLD, firing("a2", "memory_full", "a1", severity="critical")], set()),
    "the majority reports a machine": ([*SPLIT, firing("a1", "down", "a3")], set()),
    "the minority reports a machine": ([*SPLIT, firing("a3", "down", "a1")], {"false alert"}),
    "the majority says that it is cut off": (
        [*SPLIT, firing("a1", "cut-off", "a1")],
        {"false alert"},
    ),
    "the majority resolves a cut-off": (
        [*SPLIT, firing("a3", "cut-off", "a3"), ("wait", 60), resolved("a1", "cut-off", "a3")],
        {"false resolution"},
    ),
    "a survivor says nothing": ([("crash", "a2"), ("crash", "a3"), LONG], {"lost alert"}),
    "a removed channel gets a message": (
        [("remove", "a1", "pager"), *TOLD],
        {"revived configuration"},
    ),
}


@pytest.mark.parametrize("name", CASES)
def test_judge_finds_exactly_these_violations(name):
    steps, kinds = CASES[name]
    assert {each.kind for each in replay("a1 a2 a3", steps).violations} == kinds


def test_sleeping_laptops_raise_no_alert_and_do_not_excuse_the_server():
    asleep = [("suspend", "laptop1"), ("suspend", "laptop2"), ("wait", 60)]
    steps = [*asleep, firing("a1", "cut-off", "a1"), ("shop", "fails"), LONG]
    violations = replay("a1 laptop1 laptop2", steps).violations
    assert {"false alert", "lost alert"} <= {each.kind for each in violations}


@pytest.mark.parametrize(
    ("steps", "warnings", "kinds"),
    [
        ([], ["The file is damaged."], {"lost configuration"}),
        ([("damage", "a1", "*")], [], {"silent loss"}),
        ([("damage", "a1", "*")], ["The file is damaged."], set()),
    ],
)
def test_agent_that_lacks_a_channel_needs_a_reason_and_must_say_so(steps, warnings, kinds):
    judge = replay("a1", steps)
    judge.inspect(judge.truth.machines["a1"], set(CONFIGURATION) - {"chat"}, warnings)
    assert {each.kind for each in judge.violations} == kinds


def test_shrinking_keeps_only_the_steps_and_machines_that_matter():
    needed = [("crash", "a3"), ("heal",)]
    steps = [("wait", 1), needed[0], ("stop", "a2"), ("wait", 2), ("wait", 3), needed[1]]
    shrunk = shrink(History("a1 a2 a3", steps), lambda each: set(needed) <= set(each.steps))
    assert shrunk == History("a1 a3", needed)


def test_history_prints_as_source_that_recreates_it():
    assert eval(str(generate(1))) == generate(1)
