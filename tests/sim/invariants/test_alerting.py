"""The alerting chaos test: its checks find each flaw, and real clusters pass them."""

from __future__ import annotations

import json

import pytest
from click.testing import CliRunner

from priomon_core.config import SECOND
from priomon_results.stats.quantiles import median
from priomon_sim.cli.main import main
from priomon_sim.invariants.alerting import (
    FALSE_DEATHS,
    FLAWS,
    AlertingResult,
    Recipients,
    run_chaos_test,
)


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


def test_notification_deadline_is_longer_after_a_power_outage(recipients: Recipients) -> None:
    recipients.node_lost("b", 200 * SECOND, in_outage=True)
    recipients.receive([("down b", True)], 390 * SECOND)
    recipients.node_lost("c", 200 * SECOND, in_outage=True)
    recipients.finish(450 * SECOND)
    assert recipients.result.outage_delays == [190.0] and recipients.result.delays == [10.0]
    assert recipients.result.findings == ["seed 1, 200.0 s, c: lost"]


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


@pytest.mark.verify
def test_chaos_runs_notify_each_incident_once() -> None:
    result = AlertingResult()
    for seed in range(5):
        result.add(run_chaos_test(seed))
    assert len(result.delays) > 90
    assert not any(
        result.counts[f"{end}{flaw}"] for flaw in ("lost", "false") for end in ("", "end ")
    ), result.findings
    assert result.counts["twice"] <= 0.01 * len(result.delays), result.findings
    assert median(result.delays) < 11
    assert max(result.first_try_delays) < 20
    assert max(result.outage_delays) < 240 and result.max_false_ok_seconds < 30
    assert not result.counts[FALSE_DEATHS]


@pytest.mark.verify
def test_incidents_command_summarises_several_runs() -> None:
    output = CliRunner().invoke(main, ["incidents", "--seeds", "1..2", "--quiet"]).output
    assert "incidents in 2 clusters of 20 nodes" in output
    assert all(f"{meaning}: " in output for meaning in FLAWS.values())
    document = json.loads(
        CliRunner().invoke(main, ["incidents", "--seeds", "1..1", "--json"]).output
    )
    assert document["delays"]["p50"] == median(run_chaos_test(1).delays)
