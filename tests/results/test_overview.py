"""The sentences and rows that describe a run's network and its bottleneck."""

from dataclasses import replace

import pytest

from priomon_results.measure.traffic_cut import Figures, TrafficCut
from priomon_results.overview.run import describe_scope, list_warnings, sentences
from priomon_results.overview.tables import error_section, metric_section, overview_rows


@pytest.fixture
def run(make_run):
    return make_run(seconds=2, nodes=8).run


def changed(run, **summary):
    return replace(run, summary=run.summary | summary)


@pytest.mark.parametrize(
    ("network", "conditions"),
    [
        ({"loss": {"kind": "bernoulli", "share": "0 %"}}, " and no packet loss"),
        ({"loss": {"kind": "bernoulli", "share": "20 %"}}, " and 20% packet loss"),
        ({"loss": {"kind": "bursts"}}, " and packet loss in bursts"),
        ({"latency": {"low": "1 ms", "high": "9 ms"}}, " and 1 ms to 9 ms of latency"),
        ({"latency": {"mean": "5 ms", "low": "0 s"}}, " and 5 ms of latency"),
        ({"latency": {"median": "5 ms"}, "bandwidth": "none"}, " and 5 ms of latency"),
        (
            {"latency": {"value": "1 s"}, "bandwidth": "500 B/s"},
            ", 1 s of latency and 4 kbit/s links",
        ),
        ({"bandwidth": "2 kB/s"}, " and 16 kbit/s links"),
        ({"bandwidth": "2 MB/s"}, " and 16 Mbit/s links"),
        ({"bandwidth": "3 kbit/s"}, " and 3 kbit/s links"),
    ],
)
def test_first_sentence_describes_the_network(run, network, conditions):
    first = sentences(replace(run, parameters={"network": network}))[0]
    assert first == f"8 nodes gossiped for 2 s with the scuttlebutt strategy{conditions} (seed 1)."


def link(**fields):
    busy = {"node": "oslo", "direction": "upload", "bits_per_second": 8000, "utilization": 0.7}
    return busy | {"queue_loss": 0, "saturated": True} | fields


def delivery(run, **priorities):
    usual = {"count": 9, "rate": 1.0, "p50": 2.0, "p99": 3.0, "longest": 30.0}
    by_priority = {name: usual | fields for name, fields in priorities.items()}
    return run.summary["delivery"] | {"by_priority": by_priority}


BUSY = "the 8 kbit/s upload of oslo was busy 70% of the time"
CUT = TrafficCut(Figures(100, 0.9), Figures(300, 0.95))
ON_TIME = {"late_share": 0, "longest_delay_seconds": 0}
DROPS = "full queues dropped 5% of the datagrams"


@pytest.mark.parametrize(
    ("bottleneck", "signs"),
    [
        (link(saturated=False), ""),
        (link(), BUSY),
        (link(queue_loss=0.05), f"{BUSY}, and {DROPS}"),
        (link(node=None, queue_loss=0.05), DROPS),
    ],
)
def test_saturated_link_is_named_with_its_signs(run, bottleneck, signs):
    run = changed(run, bottleneck=bottleneck, delivery=delivery(run))
    assert list_warnings(run) == [f"Bandwidth was the bottleneck: {signs}."] * bool(signs)


@pytest.mark.parametrize(
    ("priorities", "starts"),
    [
        ({"critical": {"rate": 0.9}}, ["Critical updates took 2 s."]),
        ({"critical": {"rate": 0.89}}, ["Even critical updates did not fit: only 89% arrived"]),
        ({"high": {}, "low": {"count": 0}}, ["High-priority values were 2 s behind"]),
        ({"critical": {}, "low": {"p50": None}}, ["Low-priority values were over 30 s", "Crit"]),
    ],
)
def test_bottleneck_is_followed_by_its_effect_on_each_priority(run, priorities, starts):
    effects = sentences(changed(run, bottleneck=link(), delivery=delivery(run, **priorities)))[5:]
    assert [text[: len(start)] for text, start in zip(effects, starts, strict=True)] == starts


@pytest.mark.parametrize(
    ("summary", "text"),
    [
        ({"narrowest_line": {"where": "to oslo", "bits_per_second": 64e3}}, "oslo, has 64 kbit/s."),
        ({"timers": ON_TIME | {"skipped_snapshots": 1200}}, "skipped 1,200 of their snapshots"),
        ({"faults": 2}, "strategy and 2 faults (seed 1)"),
        ({"within_bound": {"share": 0.95}}, "accuracy was 95% against the samples"),
        (
            {"traffic_cut": CUT.document()},
            "With the filter, a node sends 3 times less than without",
        ),
        ({"spreads_metrics": False, "step_seconds": 0.01}, "in steps of 10 ms;"),
    ],
)
def test_sentence_appears_only_with_its_measure(run, summary, text):
    assert text in " ".join(sentences(changed(run, **summary)))
    assert text not in " ".join(sentences(run))


def test_cluster_that_started_converged_has_no_convergence_time(run):
    known = changed(run, start="known")
    assert [text for text in sentences(run) if text not in sentences(known)] == [
        "Every node knew every other node after 14 s."
    ]
    assert overview_rows(known) == overview_rows(run)[1:]


def results(priority="high", accuracy=0.8):
    return {
        "priority": priority,
        "unit": "%",
        "accuracy": accuracy,
        "beyond_bound": {"sampling": 0.12, "filter": 0.05, "network": 0.03},
        "error": {"mean": 1, "rms": 2, "p99": 3},
        "changes": 20,
        "missed": 4,
        "reaction_seconds": {"count": 9, "p50": None, "p99": None, "longest": 30},
    }


TRUTH = results() | {
    "against": "workload",
    "origins": 8,
    "alarms": None,
    "priorities": {},
    "metrics": {"cpu": results()},
}


def test_lost_accuracy_is_split_by_cause(run):
    run = changed(run, truth=TRUTH)
    section = metric_section(run)
    assert section.rows == [["cpu", "high", "over 30 s", "over 30 s", "4 of 20", "80%"]]
    assert "sampling causes 60% of the rest, the filter 25% and the network 15%" in section.note
    assert error_section(run).rows == [["cpu", "%", "1", "2", "3", "12%", "5%", "3%"]]


def test_short_table_keeps_the_most_urgent_and_the_least_accurate_metric(run):
    metrics = {"a": results(), "b": results("low", 0.1), "c": results("critical", 1)}
    section = metric_section(changed(run, truth=TRUTH | {"metrics": metrics}), 2)
    assert [row[0] for row in section.rows] == ["c", "b"]


def test_summary_shows_the_weak_side(run):
    metrics = {"a": results(), "b": results("low", 0.1) | {"held_by_filter": 3}}
    run = changed(run, truth=TRUTH | {"metrics": metrics}, busiest_node_name="oslo")
    run = changed(run, busiest_node_bytes_per_second=3000)
    rows = {name: cells for name, *cells in overview_rows(run)}
    assert rows["Accuracy"] == ["80%", "mean; the least accurate, b, has 10%"]
    assert rows["Traffic"][1] == "mean; the busiest, oslo, sent 3 kB/s"
    assert [row[4] for row in metric_section(run).rows] == ["4 of 20", "4 of 20 (+3 held)"]


@pytest.mark.parametrize(
    ("limit", "text"),
    [
        ({"against": "samples"}, "against the samples"),
        ({"origins": 3}, "of 3 nodes"),
        ({"alarms": {"untracked": 2}}, "2 alarms beyond the limit"),
    ],
)
def test_limit_of_the_measures_is_stated_only_where_it_applies(run, limit, text):
    run = changed(run, truth=TRUTH, within_bound={"share": 1})
    assert text not in " ".join(describe_scope(run))
    assert text in " ".join(describe_scope(changed(run, truth=TRUTH | limit)))


@pytest.mark.parametrize(
    ("priorities", "summary", "is_said"),
    [
        (["high", "low"], {}, True),
        (["critical", "low"], {}, False),
        (["high", "low"], {"bottleneck": link()}, False),
        (["high", "low"], {"budget_used": {"max": 50}}, False),
    ],
)
def test_note_says_which_priorities_share_rounds(run, priorities, summary, is_said):
    truth = TRUTH | {"priorities": dict.fromkeys(priorities)}
    note = metric_section(changed(run, truth=truth, **summary)).note
    assert ("The priorities high and low share rounds." in note) is ("rounds" in note) is is_said
