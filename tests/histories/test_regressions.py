"""Histories in which alerting has failed before. Add those that `--shrink` prints."""

import pytest

from tests.histories.history import CHANNELS, History
from tests.histories.player import play

pytestmark = pytest.mark.verify

# Each history comes with the rules of the alerts that it must cause.
CASES = {
    "a machine boots twice in 1970 before NTP answers": (
        History(
            "a1 a2",
            [
                *[("crash", "a2"), ("clock", "a2", "1970"), ("start", "a2"), ("wait", 10)] * 2,
                ("clock", "a2", "right"),
            ],
        ),
        set(),
    ),
    "the only machine boots in 1970 while an alert is pending": (
        History(
            "a1",
            [
                ("memory", "a1", 99),
                ("wait", 9),
                ("stop", "a1"),
                ("clock", "a1", "1970"),
                ("start", "a1"),
            ],
        ),
        {"memory_full"},
    ),
    "a machine boots a year ahead and stays there": (
        History("a1 a2", [("stop", "a2"), ("clock", "a2", "a year ahead"), ("start", "a2")]),
        {"clock_wrong"},
    ),
    "a job fails during a partition, after a clock was ahead": (
        History(
            "a1 a2",
            [
                ("clock", "a1", "a year ahead"),
                ("wait", 3),
                ("backup", "a1", "success"),
                ("clock", "a1", "right"),
                ("wait", 5),
                ("isolate", "a2"),
                *[("backup", "a1", "success")] * 3,
                ("backup", "a2", "failure"),
                ("heal",),
            ],
        ),
        {"heartbeat_failed"},
    ),
    "a rule that has fired becomes unreadable": (
        History(
            "a1",
            [("disk", "a1", "/", 70), ("wait", 45), ("garble", "a1", "disk_full"), ("wait", 90)],
        ),
        {"disk_full"},
    ),
    "the file with a failing check is lost": (
        History(
            "a1",
            [
                ("shop", "fails"),
                ("wait", 60),
                ("crash", "a1"),
                ("damage", "a1", "store-config.json*"),
                ("start", "a1"),
                ("wait", 120),
            ],
        ),
        {"check_down"},
    ),
    "a guest leaves, and starts again in isolation": (
        History(
            "a1 guest1",
            [("stop", "guest1"), ("wait", 6), ("isolate", "a1"), ("start", "guest1"), ("settle",)],
        ),
        set(),
    ),
    "one channel fails and the sender dies": (
        History(
            "a1 a2 a3",
            [
                ("break", "pager", "refuses"),
                ("backup", "a1", "failure"),
                ("crash_sender", 12),
                ("mend", "pager"),
            ],
        ),
        {"heartbeat_failed", "down"},
    ),
    "an array gets worse and recovers while the filter changes on the other side": (
        History(
            "a1 a2 a3",
            [
                ("filter", "a1", "chat", "critical"),
                ("array", "a3", "warning"),
                ("wait", 60),
                ("isolate", "a3"),
                ("array", "a3", "failing"),
                ("filter", "a1", "chat", "outages"),
                ("wait", 90),
                ("heal",),
                ("array", "a3", "ok"),
            ],
        ),
        {"array_degraded"},
    ),
    "a job that has just recovered fails again at another agent": (
        History(
            "a1 a2 a3",
            [
                ("backup", "a3", "failure"),
                ("wait", 246),
                ("backup", "a2", "success"),
                ("wait", 2),
                ("backup", "a1", "success"),
                ("wait", 15),
                ("isolate", "a2"),
                ("wait", 10),
                ("backup", "a1", "failure"),
                ("settle",),
            ],
        ),
        {"heartbeat_failed"},
    ),
    "an agent is stopped while it sends": (
        History("a1 a2", [("backup", "a1", "failure"), ("stop_sender",)]),
        {"heartbeat_failed"},
    ),
    "a site hangs briefly as the laptops that probe it leave": (
        History(
            "a1 laptop1 laptop2",
            [
                ("shop", "hangs"),
                ("wait", 15),
                ("isolate", "laptop1", "laptop2"),
                ("wait", 62),
                ("shop", "works"),
                ("settle",),
            ],
        ),
        {"check_down", "cut-off"},
    ),
    "the only agent with a rule dies": (
        History("a1 a2 a3", [("memory", "a2", 85), ("wait", 40), ("crash", "a3"), ("wait", 420)]),
        {"memory_full", "down"},
    ),
    "the agent that raised an alert dies, and one with a stricter rule sees the recovery": (
        History(
            "a1 b1",
            [
                ("memory", "b1", 99),
                ("wait", 25),
                ("crash", "a1"),
                ("memory", "b1", 40),
                ("settle",),
            ],
        ),
        {"memory_full", "down"},
    ),
    "the agent with the stricter rule dies, and another one sees the recovery": (
        History(
            "a1 a2 a3",
            [
                ("memory", "a1", 99),
                ("wait", 25),
                ("crash", "a3"),
                ("memory", "a1", 40),
                ("settle",),
            ],
        ),
        {"memory_full", "down"},
    ),
    "two of three die and then a site fails": (
        History("a1 a2 a3", [("crash", "a2"), ("crash", "a3"), ("wait", 60), ("shop", "fails")]),
        {"cut-off", "check_down"},
    ),
    "a channel is removed and the key changes during a partition": (
        History(
            "a1 a2 a3",
            [
                ("isolate", "a3"),
                ("wait", 10),
                ("remove", "a1", "pager"),
                ("wait", 5),
                ("change_key", "rotation", "reload"),
                ("wait", 5),
                ("heal",),
                ("wait", 60),
                ("backup", "a2", "failure"),
            ],
        ),
        {"heartbeat_failed", "down"},
    ),
    "a silence covers a lost majority": (
        History(
            "a1 a2 a3",
            [
                ("silence", "a1", "a3", 200),
                ("wait", 10),
                ("isolate", "a3"),
                ("wait", 90),
                ("remove", "a1", "pager"),
                ("change_key", "rotation", "reload"),
                ("wait", 90),
            ],
        ),
        set(),
    ),
    "the key is rotated by quick restarts": (
        History("a1 a2", [*[("change_key", "rotation", "restart")] * 3, ("crash", "a2")]),
        {"down"},
    ),
    "the only copy of the configuration is damaged": (
        History("a1", [("stop", "a1"), ("damage", "a1", "store-config.json"), ("start", "a1")]),
        set(),
    ),
    "two laptops sleep and then a job fails": (
        History(
            "a1 laptop1 laptop2",
            [
                ("suspend", "laptop1"),
                ("suspend", "laptop2"),
                ("wait", 90),
                ("backup", "a1", "failure"),
                ("settle",),
            ],
        ),
        {"heartbeat_failed"},
    ),
    "a laptop wakes up away from home": (
        History(
            "a1 laptop1",
            [
                ("suspend", "laptop1"),
                ("isolate", "laptop1"),
                ("wait", 30),
                ("start", "laptop1"),
                ("wait", 180),
            ],
        ),
        set(),
    ),
    "incidents begin and end during an outage of the uplink": (
        History(
            "a1 a2 a3",
            [
                *[("break", channel, "refuses") for channel in CHANNELS],
                ("crash", "a3"),
                ("shop", "fails"),
                ("backup", "a1", "failure"),
                ("wait", 180),
                ("start", "a3"),
                ("shop", "works"),
                ("backup", "a1", "success"),
                ("wait", 150),
            ],
        ),
        {"down", "check_down", "heartbeat_failed"},
    ),
    "a disk is freed just before a power cut": (
        History(
            "a1",
            [
                ("wait", 15),
                ("disk", "a1", "/var", 99),
                ("wait", 40),
                ("disk", "a1", "/var", 40),
                ("crash", "a1"),
                ("start", "a1"),
            ],
        ),
        {"disk_full"},
    ),
    "two machines lose each other again before their resolutions are due": (
        History(
            "a1 a2",
            [
                ("isolate", "a2"),
                ("wait", 45),
                ("heal",),
                ("wait", 40),
                ("isolate", "a2"),
                ("settle",),
            ],
        ),
        {"down"},
    ),
    "a job succeeds and fails again while one machine is cut off": (
        History(
            "a1 a2 a3",
            [
                ("backup", "a1", "failure"),
                ("wait", 30),
                ("backup", "a1", "success"),
                ("wait", 5),
                ("isolate", "a3"),
                ("backup", "a2", "failure"),
                ("settle",),
            ],
        ),
        {"heartbeat_failed"},
    ),
    "a check becomes unreadable while its host is silenced": (
        History(
            "a1 a2 a3",
            [
                ("depend", "a1", "a1"),
                ("wait", 20),
                ("silence", "a2", "a1", 120),
                ("shop", "fails"),
                ("wait", 45),
                ("garble", "a1", "shop"),
                ("wait", 30),
                ("ungarble", "a1"),
                ("settle",),
            ],
        ),
        {"check_down"},
    ),
    "a machine restarts alone while a past outage of a peer is still open": (
        History(
            "a1 a2 a3",
            [
                ("crash", "a1"),
                ("wait", 25),
                ("start", "a1"),
                ("wait", 45),
                ("isolate", "a1", "a2"),
                ("stop", "a3"),
                ("start", "a3"),
                ("settle",),
            ],
        ),
        {"down", "cut-off"},
    ),
    "the only running machine loses its state just as the other returns": (
        History(
            "a1 a2",
            [
                ("crash", "a2"),
                ("wait", 90),
                ("start", "a2"),
                ("crash", "a1"),
                ("damage", "a1", "*"),
                ("start", "a1"),
            ],
        ),
        {"down"},
    ),
    "a site fails while the only clock is ahead, which is corrected during a suspend": (
        History(
            "a1",
            [("clock", "a1", "a year ahead"), ("shop", "fails"), ("wait", 35), ("sleep", 700)],
        ),
        {"check_down"},
    ),
    "the link between two sites drops again and again": (
        History(
            "a1 a2 b1",
            [("isolate", "b1"), ("wait", 70), ("heal",), ("wait", 25)] * 2
            + [("isolate", "b1"), ("wait", 200)],
        ),
        {"down", "cut-off"},
    ),
}


@pytest.mark.parametrize("name", CASES)
def test_history(name):
    history, rules = CASES[name]
    judge = play(history)
    assert not list(map(str, judge.violations))
    assert rules <= judge.alerts.keys()
