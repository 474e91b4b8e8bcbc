"""The alerting chaos test: its checks find each flaw, and real clusters pass them."""

from __future__ import annotations

import json
import re
from collections import Counter
from functools import cache

import pytest
from click.testing import CliRunner

from priomon_core.config import SECOND
from priomon_results.stats.quantiles import median
from priomon_sim.alerts.recipients import FALSE_DEATHS, FLAWS, AlertingResult, Recipients
from priomon_sim.cli.main import main
from priomon_sim.invariants import alerting
from priomon_sim.invariants.alerting import ChaosRun, run_chaos_test


@pytest.fixture
def recipients() -> Recipients:
    """Return recipients who were notified after 10 s that node `a` is down."""
    recipients = Recipients(seed=1)
    recipients.node_lost("a", 100 * SECOND)
    recipients.receive([("down a", True)], 110 * SECOND)
    return recipients


def test_alerting_check_passes_with_exactly_one_notification_per_state_change(
    recipients: Recipients,
) -> None:
    recipients.node_returned("a", 200 * SECOND)
    recipients.receive([("down a", False), ("cut-off", True)], 260 * SECOND)
    recipients.finish(1000 * SECOND)
    assert recipients.result == AlertingResult(
        delays=[10.0], first_try_delays=[10.0], counts=recipients.result.counts
    )
    assert recipients.result.counts == {"messages": 2}


def test_delay_after_a_failed_attempt_is_not_a_first_try(recipients: Recipients) -> None:
    recipients.node_lost("b", 200 * SECOND)
    recipients.send_failed([("down b", True)], unrecorded=False)
    recipients.receive([("down b", True)], 225 * SECOND)
    assert (recipients.result.delays, recipients.result.first_try_delays) == ([10, 25], [10])


def test_notification_deadline_is_longer_after_a_power_outage(recipients: Recipients) -> None:
    recipients.node_lost("b", 200 * SECOND, in_outage=True)
    recipients.receive([("down b", True)], 390 * SECOND)
    recipients.node_lost("c", 200 * SECOND, in_outage=True)
    recipients.finish(450 * SECOND)
    assert recipients.result.outage_delays == [190.0] and recipients.result.delays == [10.0]
    assert recipients.result.findings == ["seed 1, 200.0 s, c: lost"]


def test_node_that_was_down_before_a_power_outage_may_be_reported_after_it(recipients):
    for name in "bc":
        recipients.node_lost(name, 200 * SECOND)
    recipients.power_failed()
    recipients.node_returned("c", 300 * SECOND)
    recipients.receive([("down b", True), ("down c", True)], 320 * SECOND)
    assert recipients.result.findings == ["seed 1, 320.0 s, c: false"]


def test_duplicate_from_a_sender_that_is_cut_off_is_counted_separately(recipients):
    recipients.receive([("down a", True)], 112 * SECOND, unrecorded=True)
    assert recipients.result.findings == ["seed 1, 112.0 s, a: twice, unnoted"]


def test_duplicate_false_and_missing_notifications_are_found(recipients: Recipients) -> None:
    recipients.receive([("down a", True), ("down b", True)], 111 * SECOND)
    recipients.send_failed([("down a", True)], unrecorded=True)
    recipients.receive([("down a", True)], 112 * SECOND)
    recipients.node_returned("a", 120 * SECOND)
    recipients.node_lost("c", 130 * SECOND)
    recipients.finish(1000 * SECOND)
    found = ["111.0 s, a: twice", "111.0 s, b: false", "112.0 s, a: twice, unnoted"]
    found += ["120.0 s, a: end lost", "0.0 s, b: end lost", "130.0 s, c: lost"]
    assert recipients.result.findings == [f"seed 1, {finding}" for finding in found]


def test_duplicate_of_a_notification_that_its_sender_did_not_record_is_counted_separately(
    recipients: Recipients,
) -> None:
    recipients.node_returned("a", 120 * SECOND)
    recipients.receive([("down a", False)], 180 * SECOND, unrecorded=True)
    recipients.receive([("down a", False)], 190 * SECOND)
    recipients.receive([("down a", False)], 200 * SECOND)
    assert recipients.result.findings == [
        "seed 1, 190.0 s, a: end twice, unnoted",
        "seed 1, 200.0 s, a: end twice",
    ]


@pytest.mark.parametrize(
    ("history", "findings"),
    [
        ("lose 0, return 30", []),
        ("lose 0, return 31", ["0.0 s, a: lost"]),
        ("leave 0, return 99, lose 100, return 131", ["100.0 s, a: lost"]),
        ("lose 0, outage 5, return 99", []),
        ("lose 0, return 5, down 13", []),
        ("lose 0, return 5, down 14", ["14.0 s, a: false"]),
        ("lose 0, down 5, return 6, lose 10, up 18", []),
        ("lose 0, down 5, return 6, lose 10, up 19", ["19.0 s, a: end false"]),
        ("lose 0, down 5, return 10, finish 100", []),
        ("lose 0, down 5, return 10, finish 101", ["10.0 s, a: end lost"]),
        ("lose 0, down 5, return 10, summary 20, finish 999", []),
        ("summary 20", ["20.0 s, a: false"]),
        ("lose 0, return 5, summary 99", []),
        ("lose 0, down 5, return 10, up 70, summary 200", ["200.0 s, a: false"]),
        ("lose 0, down 1, return 2, up 3, lose 4, down 5, return 10, finish 160", []),
    ],
)
def test_notifications_are_judged_with_the_documented_deadlines(history, findings) -> None:
    recipients = Recipients(seed=1)
    actions = {
        "lose": lambda now: recipients.node_lost("a", now),
        "leave": lambda now: recipients.node_lost("a", now, graceful=True),
        "return": lambda now: recipients.node_returned("a", now),
        "outage": lambda now: recipients.power_failed(),
        "down": lambda now: recipients.receive([("down a", True)], now),
        "up": lambda now: recipients.receive([("down a", False)], now),
        "summary": lambda now: recipients.receive_summary([("down a", False)], now),
        "finish": recipients.finish,
    }
    for action, seconds in map(str.split, history.split(", ")):
        actions[action](int(seconds) * SECOND)
    assert recipients.result.findings == [f"seed 1, {finding}" for finding in findings]


def test_small_chaos_run_injects_every_kind_of_fault_and_notices_it(monkeypatch) -> None:
    small = {"NODES": 5, "FAULT_COUNT": 9, "MAX_LOST_NODES": 1, "OUTAGE_SECONDS": (10, 20)}
    frequent = {"PARTITION_SHARE": 0.4, "NOTIFIER_CRASH_SHARE": 0.9, "SEND_FAILURE_SHARE": 0.4}
    for name, value in (small | frequent).items():
        monkeypatch.setattr(alerting, name, value)
    run = ChaosRun(seed=1)
    result = run.run()
    log = "\n".join(run.log)
    for event in ("crashes", "cut off", "heals", "is upgraded", "will fail", "will crash"):
        assert event in log
    assert re.search(r"the power fails\n(.*heals\n)?.*the power is back\n.*stays down\n", log)
    assert len(set(re.findall(r"(\w+) restarts", log.partition("stays down")[2]))) == 4
    assert result.counts.keys().isdisjoint({"false", "end false", FALSE_DEATHS})
    assert result.counts["messages"] == log.count("recipients get")
    assert result.delays
    assert 1 < result.max_false_ok_seconds < 30
    check_fault_schedule([(float(line[:7]), line[8:]) for line in run.log], result)


def check_fault_schedule(log, result) -> None:
    """Check that faults end in time, and that the recipients' clock starts when a node is lost."""
    lost = [at for at, text in log if text.endswith(("crashes", "cut off"))]
    told = [at for at, text in log if text.startswith("recipients get")]
    for delay in result.delays:
        assert any(abs(end - start - delay) < 0.02 for start in lost for end in told)
    due = {}
    for at, text in log:
        names = re.findall(r"node\d", text)
        if text.endswith("crashes"):
            due[names[0]] = (at + 20, at + 80)
        elif text.endswith("upgraded"):
            due[names[0]] = (at + 2, at + 2)
        elif text.endswith("cut off"):
            assert len(names) <= 2 and "partition" not in due  # a majority remains
            due["partition"] = (at + 2, at + 60)
        elif text == "the power fails":
            assert at == 15 + 9 * 15
            break
        elif text.endswith(("restarts", "heals")):
            earliest, latest = due.pop(names[0] if names else "partition")
            assert earliest - 0.01 <= at <= latest + 0.01
    assert 15 <= log[0][0] < 16


def test_incidents_command_adds_up_its_runs(monkeypatch) -> None:
    def run_once(seed):
        counts = Counter({"lost": 1, "end twice": seed, FALSE_DEATHS: 2})
        return AlertingResult([seed, 4.0], [seed], [], 9.0 - seed, counts, [f"finding {seed}"])

    monkeypatch.setattr("priomon_sim.cli.incidents.run_chaos_test", run_once)
    command = ["incidents", "--seeds", "1..3", "--jobs", "1"]
    assert CliRunner().invoke(main, [*command, "--quiet"]).output.splitlines() == [
        *("finding 1", "finding 2", "finding 3"),
        "6 incidents in 3 clusters of 20 nodes with 20% packet loss",
        "notification delay: median 3.5 s, p99 4.0 s, max 4.0 s",
        "delay if the first attempt to send succeeded: median 2.0 s, p99 3.0 s, max 3.0 s",
        "never sent: 3 alerts, 0 resolutions",
        "false: 0 alerts, 0 resolutions",
        "sent twice: 0 alerts, 6 resolutions",
        f"{FLAWS['twice, unnoted']}: 0 alerts, 0 resolutions",
        "longest time that a dashboard showed no problem while a node was down: 8.0 s",
        "healthy nodes declared dead: 6",
    ]
    document = json.loads(CliRunner().invoke(main, [*command, "--json"]).output)
    assert document["counts"] == {"incidents": 6, "lost": 3, "end twice": 6, FALSE_DEATHS: 6}
    assert (document["direct_delays"]["max"], document["longest_fine_seconds"]) == (3, 8)


chaos_result = cache(run_chaos_test)


@pytest.mark.verify
def test_chaos_runs_notify_each_incident_once() -> None:
    result = AlertingResult()
    for seed in range(10):  # the median of one run varies by a second
        result.add(chaos_result(seed))
    assert len(result.delays) > 180
    assert not any(
        result.counts[f"{end}{flaw}"] for flaw in ("lost", "false") for end in ("", "end ")
    ), result.findings
    assert not result.counts["twice"], result.findings
    assert result.counts["twice, unnoted"] <= 0.05 * len(result.delays), result.findings
    assert median(result.delays) < 12  # 10.4 to 11.2 s, depending on the ten seeds
    assert max(result.outage_delays) < 240 and result.max_false_ok_seconds < 30
    assert not result.counts[FALSE_DEATHS]


@pytest.mark.verify
def test_chaos_runs_notify_within_20_seconds_if_the_first_attempt_succeeds() -> None:
    """docs/reference/failure-modes.md lists the coincidences that take longer."""
    delays = [delay for seed in range(10) for delay in chaos_result(seed).first_try_delays]
    assert sum(delay >= 20 for delay in delays) <= 0.02 * len(delays)


@pytest.mark.verify
def test_incidents_command_summarises_several_runs() -> None:
    output = CliRunner().invoke(main, ["incidents", "--seeds", "1..2", "--quiet"]).output
    assert "incidents in 2 clusters of 20 nodes" in output
    assert all(f"{meaning}: " in output for meaning in FLAWS.values())
    document = json.loads(
        CliRunner().invoke(main, ["incidents", "--seeds", "1..1", "--json"]).output
    )
    assert document["delays"]["p50"] == median(run_chaos_test(1).delays)


@pytest.mark.parametrize("has_booted", [False, True])
def test_retry_after_a_power_cut_is_false_only_if_the_node_has_booted(has_booted):
    recipients = Recipients(seed=1)
    recipients.node_lost("a", 0)
    recipients.send_failed([("down a", True)], unrecorded=False)
    recipients.node_returned("a", 14 * SECOND)
    recipients.power_failed()
    if has_booted:
        recipients.node_returned("a", 400 * SECOND)
    recipients.receive([("down a", True)], 430 * SECOND)
    assert recipients.result.counts["false"] == has_booted
