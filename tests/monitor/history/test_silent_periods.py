"""Tests which stored values a machine's report of its downtime erases."""

import os
from contextlib import closing
from itertools import permutations

import pytest

from priomon_core.config import SECOND
from priomon_core.metrics import CPU
from priomon_monitor.history.archive import Archive
from priomon_monitor.history.blocks import EXACT, Block, TrackWriter, build_chart, encode_metrics
from priomon_monitor.history.silent_periods import encode_downtime
from tests.support.recorded_cluster import RecordedCluster

START, SECONDS = 300 * 5_000_000, 900


def build_blocks(node, values):
    for start in range(0, SECONDS, EXACT.span):
        track = TrackWriter(1)
        for second, value in enumerate(values[start : start + EXACT.span]):
            track.put(10 * second, 0, CPU.level(value))
        yield Block(EXACT, START + start, node, encode_metrics([CPU]), bytes(track.data))


@pytest.mark.parametrize(
    ("change", "since", "until", "erased"),
    [
        (50, 100, 700, range(100, 700)),
        (50, 300, 600, range(300, 600)),
        (100, 100, 200, range(101, 200)),  # the last value stays visible
        (450, 100, 700, range(451, 700)),  # the machine ran for longer than it remembers
        (695, 100, 700, range(100, 700)),  # the next run, on a clock that is a little behind
        (50, 100, 90_000, ()),  # a clock that is far ahead
    ],
)
def test_downtime_erases_only_held_values_whichever_arrives_first(
    tmp_path, change, since, until, erased
):
    values = [10] * change + [90] * (SECONDS - change)
    rest = [None if second in erased else value for second, value in enumerate(values)]
    blocks = [*build_blocks("db", values), *build_blocks("web", values)]
    report = encode_downtime("db", START + since, START + until)
    for number, saves in enumerate(permutations([(blocks, []), ([], [report])])):
        with closing(Archive(tmp_path / f"{number}.db", 10**6)) as archive:
            for save in saves:
                archive.save(*save, START + SECONDS)
            for node, expected in (("db", rest), ("web", values)):
                stored, _ = archive.read(node, START, START + SECONDS)
                chart = build_chart(stored, START, START + SECONDS, SECONDS)
                assert chart["metrics"]["cpu"]["mean"] == expected
            assert archive.incidents(0) == []


@pytest.mark.verify
def test_peer_that_stayed_up_overrules_a_machine_with_a_restored_backup():
    with RecordedCluster(("history",)) as cluster:
        cluster.start("web", "db")
        cluster.wait(250)
        cluster.stop("db")
        os.utime(cluster["db"].state_dir / "history.json", (cluster.start_time + 10,) * 2)
        cluster.start("db")
        cluster.wait(40)
        assert cluster.chart("web", "db")["metrics"]["cpu"]["mean"][5:150] == [10] * 145


@pytest.mark.parametrize(
    ("period", "seconds"),
    [
        pytest.param(2, 70, marks=pytest.mark.essential),
        *(
            pytest.param(*each, marks=pytest.mark.verify)
            for each in [(1, 25), (5, 401), (60, 1300)]
        ),
    ],
)
def test_suspended_machine_has_no_history_and_fetches_that_of_its_peer(period, seconds):
    with RecordedCluster(("history",), period=period) as cluster:
        cluster.start_time += 240  # a block ends during the sleep
        cluster.start("web", "laptop")
        cluster.wait(asleep := 30 + 3 * period)
        cluster.isolate("laptop")
        cluster["laptop"].suspend()
        cluster.cpu["web"] = 60
        cluster.wait(seconds)
        cluster.isolate()
        cluster["laptop"].resume()
        cluster.wait(60 + 6 * period)
        awake = asleep + seconds
        for observer in ("web", "laptop"):
            values = cluster.chart(observer, "laptop")["metrics"]["cpu"]["mean"]
            assert set(values[asleep + 3 : awake - 1]) == {None}, observer
            assert set(values[2 * period : asleep] + values[awake + 2 * period :]) == {10}, observer
        values = cluster.chart("laptop", "web")["metrics"]["cpu"]["mean"]
        assert set(values[asleep + period + 2 : awake]) == {60}


def start_comparing_clocks(cluster, *names):
    """Start agents. Their clocks travel with the comparisons of stores that are not empty."""
    cluster.start(*names)
    agent = cluster[names[0]].agent
    cluster[names[0]].call(
        lambda: agent.node.stores.incidents.put({"any": "entry"}, agent.now_ns(), 9000 * SECOND)
    )


def pause(cluster, name, seconds, wall_clock_stops=False):
    """Pause a virtual machine whose boot clock stands still meanwhile."""
    host = cluster[name]
    cluster.isolate(name)
    host.suspend()
    cluster.wait(seconds)
    host.boot_time += seconds
    host.clock_error -= seconds * wall_clock_stops
    cluster.isolate()
    host.resume()


@pytest.mark.parametrize(
    ("peers", "seconds", "block_age", "wall_clock_stops"),
    [
        pytest.param(1, 70, 100, False, marks=pytest.mark.essential),
        *(
            pytest.param(*each, marks=pytest.mark.verify)
            for each in [(1, 400, 240, False), (2, 70, 258, True), (6, 1300, 0, False)]
        ),
    ],
)
def test_paused_virtual_machine_has_a_gap(peers, seconds, block_age, wall_clock_stops):
    with RecordedCluster(("history",)) as cluster:
        cluster.start_time += block_age
        start_comparing_clocks(cluster, *(f"n{number}" for number in range(peers)), "guest")
        cluster.wait(paused := 40)
        pause(cluster, "guest", seconds, wall_clock_stops)
        cluster.cpu["guest"] = 60
        cluster.wait(70)
        resumed = paused + seconds
        for observer in ("guest", "n0"):
            values = cluster.chart(observer, "guest")["metrics"]["cpu"]["mean"]
            assert set(values[2:paused]) == {10}, observer
            assert set(values[paused + 3 : resumed - 1]) == {None}, observer
            assert set(values[resumed + 4 :]) == {60}, observer
        assert cluster["guest"].call(cluster["guest"].history.started_at) == pytest.approx(
            cluster.start_time, abs=2
        )


@pytest.mark.parametrize(
    ("machines", "stagger"),
    [(2, 0), *(pytest.param(*each, marks=pytest.mark.verify) for each in [(2, 9), (7, 0), (7, 2)])],
)
def test_clocks_that_were_wrong_together_are_corrected_without_a_gap(machines, stagger):
    with RecordedCluster(("history",)) as cluster:
        names = [f"n{number}" for number in range(machines)]
        for name in names:
            cluster[name].clock_error = -3000
        start_comparing_clocks(cluster, *names)
        cluster.wait(30)
        for name in names:
            cluster[name].clock_error = 0
            cluster.wait(stagger)
        cluster.wait(20)
        for name in names:
            assert set(cluster.chart(name, name)["metrics"]["cpu"]["mean"][3:]) == {10}, name


@pytest.mark.essential
def test_metered_machine_that_is_corrected_long_after_its_peers_has_no_gap():
    with RecordedCluster(("history",)) as cluster:
        for name in ("n0", "n1", "shop"):
            cluster[name].clock_error = -3000
        start_comparing_clocks(cluster, "n0", "n1")
        cluster.start("shop", data="100 MB/month")
        cluster.wait(30)
        cluster["n0"].clock_error = cluster["n1"].clock_error = 0
        cluster.wait(70)
        cluster["shop"].clock_error = 0
        cluster.wait(20)
        assert set(cluster.chart("shop", "shop")["metrics"]["cpu"]["mean"][3:]) == {10}
