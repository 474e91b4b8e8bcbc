"""Tests for the long-run test's judge, using short, fixed event histories."""

import pytest

from tests.longrun.judge import DAY, NO_INTERNET, Alert, Check, Fact, Notification, Rule, judge

DISK = Alert("disk_full", "nas", "/srv")
DOWN = Alert("down", "nas")
SHOP = Alert("check_down", "", "shop")
SET_UP = [Fact(0, "joined", "nas"), Fact(0, "rule", "disk_full", Rule("storage", 95, 60))]


def disk(time, percent):
    return Fact(time, "value", ("nas", "storage", "/srv"), percent)


def shop(time, is_failing):
    return Fact(time, "check", "shop", Check(is_public=True, is_failing=is_failing))


def fired(time, alert=DISK, severity="warning"):
    return Notification(time, alert, True, severity, "web")


def resolved(time, alert=DISK):
    return Notification(time, alert, False, "warning", "web")


FULL_THEN_FREED = [disk(100, 99), disk(400, 40)]
CRASH = [Fact(100, "state", "nas", "crashed")]
CASES = {
    "alert and resolution on time": (FULL_THEN_FREED, [fired(170), resolved(470)], []),
    "alert never sent": (FULL_THEN_FREED, [], ["lost"]),
    "alert sent late": (FULL_THEN_FREED, [fired(300), resolved(470)], ["lost"]),
    "resolution never sent": (FULL_THEN_FREED, [fired(170)], ["lost"]),
    "condition shorter than the rule's time": ([disk(100, 99), disk(130, 40)], [], []),
    "alert before the rule's time": (FULL_THEN_FREED, [fired(110), resolved(470)], ["false"]),
    "condition that measurements can take for long enough": (
        [disk(100, 99), disk(152, 40)],
        [fired(165), resolved(230)],
        [],
    ),
    "condition too short for any measurement": (
        [disk(100, 99), disk(140, 40)],
        [fired(165), resolved(230)],
        ["false"],
    ),
    "break too short to be measured": (
        [*FULL_THEN_FREED, disk(130, 40), disk(139, 99)],
        [fired(170), resolved(470)],
        [],
    ),
    "break long enough to be measured": (
        [*FULL_THEN_FREED, disk(130, 40), disk(141, 99)],
        [fired(170), resolved(470)],
        ["false"],
    ),
    "resolution while the condition holds": (
        FULL_THEN_FREED,
        [fired(170), resolved(350)],
        ["false"],
    ),
    "alert sent twice": (FULL_THEN_FREED, [fired(170), fired(180), resolved(470)], ["duplicate"]),
    "resolution without an alert": ([], [resolved(100)], ["duplicate"]),
    "escalation": (CRASH, [fired(110, DOWN), fired(200, DOWN, "critical")], []),
    "daily reminder": (CRASH, [fired(110, DOWN), fired(110 + DAY, DOWN)], []),
    "silenced alert withheld": (
        [*FULL_THEN_FREED, Fact(50, "silence", ("nas", "/srv"), 600)],
        [],
        [],
    ),
    "silenced alert sent": (
        [disk(100, 99), Fact(50, "silence", ("nas", ""), 600)],
        [fired(170)],
        ["false"],
    ),
    "alert owed after a silence": (
        [disk(100, 99), Fact(50, "silence", ("nas", "/srv"), 600)],
        [],
        ["lost"],
    ),
    "alert delayed by an outage": (
        [disk(100, 99), Fact(90, "blocked", "outage"), Fact(500, "unblocked", "outage")],
        [fired(550)],
        [],
    ),
    "alert owed after an outage": (
        [disk(100, 99), Fact(90, "blocked", "outage"), Fact(500, "unblocked", "outage")],
        [],
        ["lost"],
    ),
    "resolution owed after a power cut": (
        [*FULL_THEN_FREED, Fact(350, "blocked", "power cut"), Fact(600, "unblocked", "power cut")],
        [fired(170)],
        ["lost"],
    ),
    "machine reported while the others boot": (
        [Fact(99, "blocked", "power cut"), *CRASH, Fact(600, "unblocked", "power cut")],
        [fired(550, DOWN)],
        ["false"],
    ),
    "machine reported after the others have booted": (
        [Fact(99, "blocked", "power cut"), *CRASH, Fact(600, "unblocked", "power cut")],
        [fired(790, DOWN)],
        [],
    ),
    "removed machine never resolved": (
        [*CRASH, Fact(300, "removed", "nas")],
        [fired(110, DOWN)],
        ["lost"],
    ),
    "site outage on time": (
        [shop(100, True), shop(400, False)],
        [fired(160, SHOP), resolved(500, SHOP)],
        [],
    ),
    "site outage never sent": ([shop(100, True)], [], ["lost"]),
    "working site reported as down": ([shop(100, False)], [fired(990, SHOP)], ["false"]),
    "removed check never resolved": (
        [shop(100, True), Fact(300, "check", "shop", None)],
        [fired(160, SHOP)],
        ["lost"],
    ),
    "site outage hidden by an internet outage": (
        [Fact(50, "internet", value=False), shop(100, True)],
        [fired(120, NO_INTERNET)],
        [],
    ),
}


@pytest.mark.parametrize(("arrival", "expected"), [(0.1, []), (10, ["lost"])])
def test_alert_that_was_sent_before_a_pause_counts_as_a_recurrence(arrival, expected):
    """A recurrence doubles the delay, so its resolution may take 270 s instead of 210 s."""
    resumed = 2 * DAY
    pause = [Fact(565, "blocked", "quiet days"), Fact(resumed, "unblocked", "quiet days")]
    facts = [*SET_UP, Fact(0, "joined", "web"), *FULL_THEN_FREED, *pause]
    facts += [disk(500, 99), disk(resumed + 100, 40)]
    notifications = [fired(170), resolved(470), fired(resumed + arrival), resolved(resumed + 350)]
    verdict = judge(facts, notifications, resumed + 1000)
    assert [finding.kind for finding in verdict.findings] == expected


@pytest.mark.parametrize(("facts", "notifications", "expected"), CASES.values(), ids=CASES)
def test_judge_reports_the_expected_findings_for_given_events_and_notifications(
    facts, notifications, expected
):
    end = max([1000, *(notification.time for notification in notifications)])
    verdict = judge([*SET_UP, *facts], notifications, end)
    assert [finding.kind for finding in verdict.findings] == expected
