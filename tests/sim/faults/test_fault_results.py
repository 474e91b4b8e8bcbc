"""Tests that the results of an experiment with faults say what the faults did."""

import sqlite3
from contextlib import closing
from itertools import combinations
from random import Random

import networkx as nx
import pytest
from click.testing import CliRunner

import priomon_sim as sim
from priomon_results.comparison.tolerances import compared_measures
from priomon_results.comparison.trade import weigh_change
from priomon_results.formatting import format_bytes, format_percent, format_seconds
from priomon_results.measure.built_in import CRASH_ENTRIES
from priomon_results.measure.caveats import UNDELIVERED
from priomon_results.overview.run import list_faults, list_warnings
from priomon_results.overview.tables import overview_rows
from priomon_sim.cli.main import main
from priomon_sim.faults.actions import CutLinks, DegradeEdges, StopNode
from priomon_sim.faults.intervals import FaultInterval
from priomon_sim.faults.splits import summarise_splits
from tests.support import bare

SMALL = {"nodes": 6, "duration": 30, "detection": {"detector": "swim"}, "quiet": True}
PARTITION = {"kind": "partition", "at": 4, "lasts": 10, "nodes": 2}
LATE_CRASHES = [{"kind": "crash", "at": 4, "nodes": 2}, {"kind": "crash", "at": 29, "nodes": 1}]


def run(*faults, **settings):
    return bare.run(**SMALL | settings, faults=[*faults])


def test_summary_and_report_lead_with_the_faults(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    monkeypatch.setattr("priomon_results.plots.render._save_with_matplotlib", lambda *_, **__: None)
    (tmp_path / "cut.yaml").write_text(
        "{nodes: 6, duration: 30 s, detection: {detector: swim}, queries: {rate: 5, after: 4 s},"
        " workload: {kind: synthetic}, faults: [{kind: partition, at: 4 s, lasts: 10 s,"
        " nodes: 'node[45]'},"
        " {kind: crash, at: 18 s, nodes: node1}]}"
    )
    screen = CliRunner().invoke(main, "cut.yaml -o .", catch_exceptions=False).stdout
    stored, report = sim.reopen("cut.db"), (tmp_path / "report.html").read_text("utf-8")
    [(outdated,)] = stored.db.execute("SELECT avg(behind > 0) FROM query")
    [(known,)] = stored.db.execute("SELECT seconds_to_all FROM failures")
    words = " ".join(screen.split())
    for text in (words, report):
        assert "At 4 s, a partition cut off node4 and node5 from the other 4 for 10 s." in text
        assert f"At 18 s, node1 crashed for good; all knew within {format_seconds(known)}." in text
        assert outdated and f"{format_percent(outdated)} of answers were outdated" in text
        assert f", sent {format_bytes(stored.busiest_node_bytes_per_second)}/s" in text
    headlines = dict(stored.db.execute("SELECT measure, value FROM headlines"))
    assert f"Recovery {format_seconds(headlines['recovery'])}" in words
    assert f"Agreement time {format_seconds(headlines['agreement time'])}" in words
    assert len(screen.splitlines()) <= 30
    order = [
        report.index(part) for part in ("At 4 s, ", "<table", "all agree again</text>", "Watch")
    ]
    assert order == sorted(order)


@pytest.mark.parametrize(("crashes", "lowest"), [(1, 20), (9, 0)])
def test_timeline_zooms_in_on_a_few_crashes(crashes, lowest):
    result = run({"kind": "crash", "at": 4, "nodes": crashes}, nodes=30, duration=6, start="known")
    assert result.plot("timeline")._chart.panels[0].y.low == lowest


@pytest.mark.parametrize(
    ("faults", "text"),
    [
        (
            [{"kind": "pause", "at": at, "lasts": at / 4, "nodes": "node1"} for at in (2, 4, 6, 8)],
            "From 2 s to 8 s, node1 paused (4 faults) for 0.5 to 2 s.",
        ),
        (
            [{"kind": "crash", "at": 4, "nodes": 2, "back_after": 1}],
            "At 4 s, 2 nodes crashed and restarted 1 s later, before being declared dead.",
        ),
        (
            [PARTITION | {"direction": "out", "nodes": "node1"}],
            "At 4 s, a partition blocked traffic from node1 to all others (one way) until the end.",
        ),
        (
            [PARTITION | {"nodes": "node3", "peers": "node4", "lasts": 2}],
            "At 4 s, a partition blocked traffic from node3 to node4 and back for 2 s.",
        ),
        (
            [PARTITION | {"nodes": f"node{node}", "lasts": node} for node in (1, 2, 3, 4)],
            "At 4 s, a partition affected 4 nodes for 1 to 4 s.",
        ),
    ],
)
def test_faults_are_grouped(faults, text):
    assert list_faults(run(*faults, duration=12)._rows.run) == [text]


@pytest.mark.parametrize(
    ("fault", "agreement"),
    [
        ({"kind": "partition"}, {"since": 4, "seconds": None}),
        ({"kind": "crash"}, None),
        ({"kind": "pause"}, None),
        ({"kind": "degrade", "conditions": {"loss": "10%"}}, None),
    ],
)
def test_lasting_fault_that_no_node_can_detect_gives_no_agreement_time(fault, agreement):
    result = run(fault | {"at": 4, "nodes": 1}, duration=9, detection={"detector": "none"})
    assert result.agreement == agreement


def test_survivors_agree_although_a_crashed_node_stays_cut_off():
    cut = {"kind": "partition", "at": 2, "nodes": "node1"}
    result = run(cut, cut | {"kind": "crash", "at": 3}, duration=15)
    assert result.agreement["seconds"] > 0
    assert "not recovered" not in str(result)


def test_cuts_that_start_together_keep_their_directions_and_lengths():
    cut = PARTITION | {"nodes": "node3"}
    faults = cut | {"direction": "in", "lasts": 2}, cut | {"direction": "out", "lasts": 7}
    assert list_faults(run(*faults, duration=12)._rows.run) == [
        "At 4 s, a partition blocked traffic from all others to node3 (one way) for 2 s.",
        "At 4 s, a partition blocked traffic from node3 to all others (one way) for 7 s.",
    ]


def read_rows(result):
    return {name: f"{value} {meaning}" for name, value, meaning in overview_rows(result._rows.run)}


def test_times_that_end_at_a_probe_say_at_most():
    rows = read_rows(run(PARTITION, measure={"every": 10}))
    assert rows["Recovery"].startswith("6 s at most")
    assert rows["Agreement time"].startswith("6 s at most")


@pytest.mark.parametrize(
    ("fault", "row", "text"),
    [
        (
            {"kind": "churn", "steady": False, "at": 9, "per_minute": 30, "down": 8},
            "Agreement time",
            "not yet",
        ),
        ({"kind": "crash", "at": 9, "nodes": 1, "back_after": 2}, "Detection time", "- nothing"),
        ({"kind": "crash", "at": 29, "nodes": 1}, "Detection time", "not yet"),
        (PARTITION | {"lasts": 25.999}, "Recovery", "not yet"),
    ],
)
def test_healthy_run_has_no_warning(fault, row, text):
    result = run(fault, nodes=10)
    assert read_rows(result)[row].startswith(text)
    assert list_warnings(result._rows.run) == []
    assert "never" not in result._repr_html_()


def test_unnoticed_crash_marks_the_run_and_its_maximum():
    result = run(*LATE_CRASHES)
    assert CRASH_ENTRIES[-1].format(result.summary).endswith(" s (p50), not yet (max)")
    del result.summary["aftermath"]  # as 0.9.0 stored it
    assert "1 of 3 crashes went unnoticed by every node." in str(result)
    assert "not recovered when the run ended, 1 s after the last event" in str(result)
    assert CRASH_ENTRIES[-1].format(result.summary).endswith(" s (p50), never (max)")


def test_late_crash_does_not_excuse_one_that_had_time():
    result = run(*LATE_CRASHES, detection={"detector": "count", "failures": 100})
    assert "2 of 3 crashes went unnoticed by every node." in str(result)
    assert read_rows(result)["Agreement time"].startswith("never")


def test_late_crash_does_not_excuse_a_partition_that_did_not_heal():
    stays_silent = {"kind": "degrade", "at": 4, "nodes": "node1", "conditions": {"loss": "100%"}}
    result = run(PARTITION, stays_silent, LATE_CRASHES[1] | {"nodes": "node2"})
    assert "had not recovered" in str(result)
    assert result.aftermath["pending"] == []


@pytest.mark.parametrize(("detector", "is_delayed"), [("count", True), ("swim", False)])
def test_agreement_that_false_deaths_delayed_is_not_blamed_on_the_fault(detector, is_delayed):
    detection = {"detector": detector} | ({"failures": 1} if detector == "count" else {})
    result = run(PARTITION, duration=60, detection=detection, network={"loss": "20%"})
    assert ("Later false deaths, and not the faults, delayed" in str(result)) == is_delayed


def test_sweep_and_comparison_know_that_a_run_ended_too_soon():
    sweep = bare.sweep(**SMALL, faults=LATE_CRASHES, grid={"nodes": [6, 7]}, seeds=1)
    table = sweep._repr_html_()
    assert "agreement time not yet" in table
    assert "unnoticed" not in table and "not recovered" not in table
    sides = ([run(*LATE_CRASHES, duration=seconds)._rows.run] for seconds in (40, 30))
    effects = {row.headline.name: row.effect for row in weigh_change(*sides).rows}
    assert effects["agreement time"] == "not comparable"


def test_unnoticed_crash_marks_every_point_and_plot():
    # The first crashes are noticed, but a paused node never learns of the third.
    events = [("crash", 2, "[45]"), ("crash", 14, 1), ("pause", 15, 2), ("pause", 29, 3)]
    faults = [{"kind": kind, "at": at, "nodes": f"node{node}"} for kind, at, node in events]
    sweep = bare.sweep(**SMALL, faults=faults, grid={"nodes": [7, 8]}, seeds=1)
    assert sweep._repr_html_().count(">unnoticed crashes</td>") == 2
    assert "agreement time never" in sweep._repr_html_()
    for x in ("nodes", "traffic"):
        assert sweep.plot(x, "detection time")._repr_svg_().count(">!<") == 2


def test_sweep_has_the_recovery_even_if_an_earlier_release_stored_it(tmp_path):
    sweep = bare.sweep(**SMALL, faults=[PARTITION], grid={"nodes": [6]}, seeds=1)
    with closing(sqlite3.connect(tmp_path / "old.db")) as old:
        sweep.db.conn.backup(old)
        old.executescript(
            "DROP VIEW node_values; DROP TABLE value_series;"
            "DROP TABLE value_point; DROP TABLE value_span;"
            "DELETE FROM point_value WHERE measure = 'recovery';"
            "DELETE FROM measure WHERE name = 'recovery'; PRAGMA user_version = 11"
        )
    seconds = run(PARTITION).recovery["seconds"]
    for each in (sweep, sim.reopen(tmp_path / "old.db")):
        assert list(each.runs["recovery"]) == [seconds]
        assert "recovery (s)" in each.plot("nodes", "recovery")._repr_svg_()


def test_comparison_shows_recovery_and_agreement_without_a_tolerance():
    old, new = run(PARTITION, name="old"), run(PARTITION, name="new", duration=31)
    tolerances = {each.name: each.tolerance for each in compared_measures([new.summary], True)}
    assert tolerances["recovery"] is tolerances["agreement time"] is None
    del old.summary["agreement"]
    rows = weigh_change([old._rows.run], [new._rows.run]).rows
    effects = {row.headline.name: row.effect for row in rows}
    assert (effects["recovery"], effects["agreement time"]) == ("same", "not comparable")
    assert "not measured" in old._repr_html_()
    for panel in old.plot("timeline", new)._chart.panels:
        assert {"old (tree)", "new (tree)", "partition"} <= {each.label for each in panel.shapes}


def test_cut_bridge_splits_an_overlay_but_not_an_underlay():
    cut = {"kind": "partition", "at": 4, "edge": ["node2", "node3"]}
    settings = SMALL | {"topology": nx.barbell_graph(3, 0), "duration": 10, "faults": [cut]}
    text = str(bare.run(**settings))
    assert "split the overlay into 2 parts for 6 s" in text and "`role: underlay`" in text
    assert "had not recovered" in text
    assert "cut the edge from node2 to node3 and back" in text
    sweep = bare.sweep(**settings, grid={"topology.role": ["overlay", "underlay"]}, seeds=1)
    assert 'At 1 point ("split overlay")' in str(sweep)


def count_split_parts(graph, actions):
    """Return the parts of the overlay, or 0 if the network below it has as many."""
    overlay, network = graph.copy(), nx.empty_graph(graph)
    for island in nx.connected_components(graph):
        network.add_edges_from(combinations(island, 2))
    for action in actions:
        for each in (overlay, network):
            if isinstance(action, StopNode):
                each.remove_node(action.node)
            elif isinstance(action, CutLinks):
                each.remove_edges_from((a, b) for a in action.sources for b in action.targets)
        if isinstance(action, DegradeEdges):
            overlay.remove_edges_from(action.edges)
    parts, sides = map(nx.number_connected_components, (overlay, network))
    return parts if parts > sides else 0


def test_splits_match_networkx_under_random_faults():
    for seed in range(25):
        random, graph = Random(seed), nx.gnm_random_graph(8, 7 + seed % 9, seed)
        order = random.sample(range(8), 8)
        actions = [
            *map(StopNode, random.sample(range(8), 2)),
            CutLinks(1, frozenset(order[:2]), frozenset(order[random.choice([2, 4]) :])),
            DegradeEdges(2, frozenset([random.choice([*graph.edges])]), None, ()),
        ]
        faults = [
            FaultInterval(each, random.randrange(4), random.choice([4, 5, None]))
            for each in actions
        ]
        parts = [
            count_split_parts(graph, [f.action for f in faults if f.start <= t < (f.end or 7)])
            for t in range(7)
        ]
        times = [t for t in range(7) if parts[t]]
        found = summarise_splits([sorted(graph[node]) for node in graph], faults, 7)
        expected = {"seconds": len(times), "parts": max(parts), "healed": not parts[-1]}
        assert found == ({"at": times[0], **expected} if times else None)


@pytest.mark.parametrize(
    ("settings", "has_note"),
    [
        ({}, True),
        ({"filter": "none"}, False),
        ({"sample_every": 10}, False),
        ({"metrics": {name: {"silence": "1 h"} for name in ("cpu", "memory", "network")}}, False),
    ],
)
def test_note_names_silence_if_most_samples_are_refreshes(settings, has_note):
    settings = settings | {"start": "known", "measure": {"every": 600, "after": 600}}
    result = bare.run(nodes=2, duration=1200, gossip={"period": 60}, **settings)
    assert ("`silence`" in str(result)) == has_note
    if has_note:
        sent, skipped = (sum(each.values()) for each in (result.published, result.filtered))
        assert f"refreshes publish {sent / (sent + skipped):.0%} of the samples" in str(result)


def test_nodes_that_crash_together_stay_one_group_if_only_some_restart():
    faults = [
        {"kind": "crash", "at": "1 s", "nodes": "node1, node2, node3"},
        {"kind": "restart", "at": "2 s", "nodes": "node1"},
    ]
    [group] = sim.run(nodes=5, duration="3 s", faults=faults).fault_groups
    assert (group["count"], group["ended"]) == (3, 1)


def test_updates_do_not_count_as_lost_because_all_nodes_crashed_later():
    summary = run({"kind": "crash", "at": 10, "nodes": SMALL["nodes"]}, duration=12).summary
    assert summary["coverage_final"] == 0 and not UNDELIVERED.applies(summary)
