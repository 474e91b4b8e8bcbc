"""Clusters tell people of each incident once, whatever happens to the nodes that tell them."""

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
def people() -> Recipients:
    """People who heard after 10 s that the node `a` is down."""
    people = Recipients(seed=1)
    people.node_lost("a", 100 * SECOND)
    people.receive([("down a", True)], 110 * SECOND)
    return people


def test_what_is_told_once_has_no_flaw(people: Recipients) -> None:
    people.node_returned("a", 200 * SECOND)
    people.receive([("down a", False), ("cut-off", True)], 260 * SECOND)
    people.finish(1000 * SECOND)
    assert people.result == AlertingResult(
        delays=[10.0], first_try_delays=[10.0], counts=people.result.counts
    )
    assert people.result.counts == {"messages": 2}


def test_a_node_that_does_not_come_back_with_the_power_may_take_longer(people: Recipients) -> None:
    people.node_lost("b", 200 * SECOND, powerless=True)
    people.receive([("down b", True)], 390 * SECOND)
    people.node_lost("c", 200 * SECOND, powerless=True)
    people.finish(450 * SECOND)
    assert people.result.outage_delays == [190.0] and people.result.delays == [10.0]
    assert people.result.findings == ["seed 1, 200.0 s, c: lost"]


def test_each_flaw_is_found(people: Recipients) -> None:
    people.receive([("down a", True), ("down b", True)], 111 * SECOND)
    people.send_failed([("down a", True)], unnoted=True)
    people.receive([("down a", True)], 112 * SECOND)
    people.node_returned("a", 120 * SECOND)
    people.node_lost("c", 130 * SECOND)
    people.finish(1000 * SECOND)
    found = ["111.0 s, a: twice", "111.0 s, b: false", "112.0 s, a: twice, unnoted"]
    found += ["120.0 s, a: end lost", "0.0 s, b: end lost", "130.0 s, c: lost"]
    assert people.result.findings == [f"seed 1, {finding}" for finding in found]


def test_a_message_of_a_node_that_is_cut_off_explains_why_people_hear_twice(
    people: Recipients,
) -> None:
    people.node_returned("a", 120 * SECOND)
    people.receive([("down a", False)], 180 * SECOND, unnoted=True)
    people.receive([("down a", False)], 190 * SECOND)
    people.receive([("down a", False)], 200 * SECOND)
    assert people.result.findings == [
        "seed 1, 190.0 s, a: end twice, unnoted",
        "seed 1, 200.0 s, a: end twice",
    ]


@pytest.mark.verify
def test_hundreds_of_incidents_are_told_once() -> None:
    heard = AlertingResult()
    for seed in range(5):
        heard.add(run_chaos_test(seed))
    assert len(heard.delays) > 90
    assert not any(
        heard.counts[f"{end}{flaw}"] for flaw in ("lost", "false") for end in ("", "end ")
    ), heard.findings
    assert heard.counts["twice"] <= 0.01 * len(heard.delays), heard.findings
    assert median(heard.delays) < 11
    assert max(heard.first_try_delays) < 20
    assert max(heard.outage_delays) < 240 and heard.max_false_ok_seconds < 30
    assert not heard.counts[FALSE_DEATHS]


@pytest.mark.verify
def test_the_verb_sums_up_many_runs() -> None:
    told = CliRunner().invoke(main, ["incidents", "--seeds", "1..2", "--quiet"]).output
    assert "incidents in 2 clusters of 20 nodes" in told
    assert all(f"{meaning}: " in told for meaning in FLAWS.values())
    document = json.loads(
        CliRunner().invoke(main, ["incidents", "--seeds", "1..1", "--json"]).output
    )
    assert document["delays"]["p50"] == median(run_chaos_test(1).delays)
