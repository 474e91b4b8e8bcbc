"""The view `node_values` agrees with the trace file, and with a process that polls the nodes."""

from bisect import bisect_right
from itertools import groupby
from random import Random

import numpy as np
import pytest

import priomon_sim as sim
from priomon_core.errors import PriomonError
from priomon_results.schema import TABLES
from tests.support import bare
from tests.support.recordings import unpack

METRICS = ("cpu", "memory", "network", "storage")
POLL_SECONDS = 0.0201
SPIKE = {"kind": "spike", "exact": False, "at": "1 s", "lasts": "1 s", "metric": "cpu", "value": 98}


def read(run, name, metric, *stages):
    rows = run.db["node_values"].rows_where("name = ? AND metric = ?", [name, metric])
    return [row for row in rows if row["stage"] in stages]


def value_at(rows, time):
    index = bisect_right(rows, time, key=lambda row: row["t"])
    return rows[index - 1]["value"] if index else None


def peers_of(run):
    return {row["name"]: row["peer"] for row in run.db["node_values"].rows}


def short_run(**settings):
    return bare.run(**{"nodes": 12, "duration": "3 s", "quiet": True} | settings)


@pytest.fixture(scope="module", params=["cold", "known"])
def polled(request, tmp_path_factory):
    """Return a lossy run in which both nodes restart, its trace's rows, and the polls."""
    random = Random(1)
    ranges = [(40, 60), (76, 84), (1e3, 2e5), (50, 53)]
    trace = [[round(random.uniform(*each), 4) for each in ranges] for _ in range(40)]
    path = tmp_path_factory.mktemp("values") / "trace.csv"
    lines = [f"{t},{host},{str(row)[1:-1]}" for t, row in enumerate(trace) for host in "ab"]
    header = "time_s,host,cpu_percent,memory_percent,network_bytes_per_second,storage_percent"
    path.write_text("\n".join([header, *lines]))
    polls = []

    def poll(env, cluster):
        while True:
            yield env.timeout(POLL_SECONDS)
            view = cluster.view("node1", "node0") if cluster.is_running("node1") else {}
            polls.append((env.now, cluster.measured("node0"), view))

    def restart_peer(env, cluster):
        yield env.timeout(20.01)
        cluster.restart("node1")

    run = bare.run(
        nodes=2,
        duration="30 s",
        start=request.param,
        network={"latency": "80 ms", "loss": "20%"},
        metrics={"memory": {"alarm": 80}},
        workload={"kind": "trace", "path": path, "every": "1 s"},
        faults=[{"kind": "crash", "at": "10 s", "back_after": "3 s", "nodes": "node0"}],
        processes=[poll, restart_peer],
        quiet=True,
    )
    return run, trace, polls


@pytest.mark.essential
def test_true_values_are_the_rows_of_the_trace_while_the_node_is_up(polled):
    run, trace, _ = polled
    for column, metric in enumerate(METRICS):
        rows = read(run, "node0", metric, "true")
        assert [row["t"] for row in rows if row["value"] is None] == [10]
        numbers = {row[column]: number for number, row in enumerate(trace)}
        shown = {row["t"]: numbers[row["value"]] for row in rows if row["value"] is not None}
        # Row n is on the grid from some time between n - 1 and n s, and moves by under a gap.
        assert all(number - 2.5 < time < number + 2.5 for time, number in shown.items())
        for start, end in (0, 10), (13, 30):
            assert {*np.diff([shown[time] for time in shown if start <= time < end])} == {1}
            assert start in shown
        for row in read(run, "node0", metric, "skipped"):
            assert value_at(rows, row["t"]) == row["value"]


@pytest.mark.essential
def test_believed_values_are_the_polled_views(polled):
    run, _, polls = polled
    for metric in METRICS:
        rows = read(run, "node0", metric, "believed")
        for time, _, view in polls:
            # `view` hides the values from before a restart, which the peer still has.
            expected = value_at(rows, 12.9) if 13 <= time < 20 and not view else view.get(metric)
            assert value_at(rows, time) == pytest.approx(expected), (metric, time)


@pytest.mark.essential
def test_skipped_and_published_values_are_the_polled_samples(polled):
    run, _, polls = polled
    for metric, rounding in (("cpu", 0.25), ("memory", 0.2), ("storage", 0.05)):
        rows = read(run, "node0", metric, "skipped", "published")
        for time, sample, _ in polls:
            if time > rows[0]["t"]:
                assert value_at(rows, time) == pytest.approx(sample[metric], abs=rounding)
    for count in run.db.query("SELECT * FROM metric_count JOIN node USING (run, node)"):
        assert len(read(run, count["name"], count["metric"], "skipped")) == count["filtered"]
        assert len(read(run, count["name"], count["metric"], "published")) == count["published"]


def test_delays_end_when_the_polled_view_changes(polled):
    run, _, polls = polled
    published = read(run, "node0", "cpu", "published")
    arrivals = [(row["t"] + (row["seconds_to_peer"] or 0), row["value"]) for row in published]
    changes = [next(group) for _, group in groupby(polls, lambda poll: poll[2].get("cpu"))]
    changes = [(time, view["cpu"]) for time, _, view in changes if view and time < 20]
    assert len(changes) > 5
    for time, seen in changes:
        assert any(0 <= time - at <= POLL_SECONDS and value == seen for at, value in arrivals)


def test_following_other_nodes_changes_nothing_else():
    usual, named = short_run(), short_run(measure={"follow": "node7, node04, node1*"})
    assert len(peers_of(usual)) == 3
    assert [*peers_of(named)] == ["node07", "node04", "node10", "node11"]
    assert {**usual.summary, "wall_seconds": 0} == {**named.summary, "wall_seconds": 0}
    for table in TABLES:
        assert table.startswith("value_") or [*usual.db[table].rows] == [*named.db[table].rows]


@pytest.mark.parametrize(
    ("faults", "place"),
    [
        ([{"kind": "crash", "at": "2 s", "nodes": "node3"}, SPIKE | {"nodes": "node8"}], 0),
        ([{"kind": "crash", "at": "2 s", "nodes": "node8"}], 0),
        ([{"kind": "crash", "at": "1 s", "nodes": "node8"}], 1),  # it is mostly down
    ],
)
def test_a_run_follows_the_node_that_it_is_about(faults, place):
    assert [*peers_of(short_run(faults=faults))].index("node08") == place


def test_a_typical_node_is_neither_the_calmest_nor_the_busiest(tmp_path):
    lines = [f"{t},{jump},{t % 2 * jump},5,5,5" for t in range(9) for jump in (1, 90, 2, 30, 70)]
    header = "time_s,host,cpu_percent,memory_percent,network_bytes_per_second,storage_percent"
    (tmp_path / "t.csv").write_text("\n".join([header, *lines]))
    run = short_run(nodes=5, workload={"kind": "trace", "path": tmp_path / "t.csv"})
    assert {row["value"] for row in read(run, next(iter(peers_of(run))), "cpu", "true")} == {0, 30}


def test_the_peer_is_beyond_a_partition_and_stays_up():
    cut = {"kind": "partition", "at": "1 s", "nodes": "node10, node11"}
    crash = {"kind": "crash", "at": "2 s", "nodes": "node10"}
    peers = peers_of(short_run(faults=[cut, crash], measure={"follow": "node0*"}))
    assert set(peers.values()) == {"node11"}


@pytest.mark.parametrize(
    ("follow", "message"), [("db", "no node is called 'db'"), ("all", "60 nodes, expected 1 to 50")]
)
def test_invalid_nodes_to_follow_are_refused(follow, message):
    with pytest.raises(PriomonError, match=f"measure.follow.*{message}"):
        sim.load(nodes=60, duration="1 s", measure={"follow": follow})


@pytest.mark.essential
def test_a_long_run_is_thinned_but_keeps_its_peaks_and_its_faults(monkeypatch):
    def add_peak(env, cluster):
        yield env.timeout(207)
        cluster.set_value("node0", "memory", 99.4)
        yield env.timeout(2)
        cluster.set_value("node0", "memory", None)

    def simulate():
        return short_run(
            nodes=2,
            duration="600 s",
            measure={"every": "100 s", "follow": "node0"},
            faults=[{"kind": "pause", "at": "400 s", "lasts": "1 s", "nodes": "node1"}],
            processes=[add_peak],
        )

    monkeypatch.setattr("priomon_sim.runner.observers.replay.MAX_CALM_SNAPSHOTS", 30)
    whole = simulate()
    monkeypatch.setattr("priomon_results.values.tables.MAX_VALUE_ROWS", 2000)
    thinned = simulate()
    assert thinned.db["value_point"].count <= 2000 < whole.db["value_point"].count
    for query in (
        "SELECT min(value), max(value), sum(1 + omitted) FROM value_point GROUP BY series, stage",
        "SELECT t, value FROM node_values WHERE name = 'node0' AND t BETWEEN 395 AND 405",
    ):
        assert [*thinned.db.query(query)] == [*whole.db.query(query)]
    assert "were not stored" in thinned.plot("values")._chart.caption
    assert "were not stored" not in thinned.plot("values", x_min=395, x_max=405)._chart.caption

    document, columns = unpack(thinned._recording)
    gaps = dict(zip(document["looks"], np.diff(document["looks"]), strict=False))
    assert {gap for at, gap in gaps.items() if 60 <= at < 370} == {20}
    assert {gap for at, gap in gaps.items() if 399 <= at < 460} == {0.5}
    _, _, metric, level = columns["samples"]
    assert columns["truth"][1].max() < level[metric == 1].max() == 497  # tenths of 2 points
