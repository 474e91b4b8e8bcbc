"""Tests what the recorder stores, and that a recording can be unpacked."""

from __future__ import annotations

from dataclasses import replace

import numpy as np
import pytest

from priomon_core.metrics import ABSENT, CPU, NETWORK
from priomon_results import recording
from priomon_results.measure.observer import ClusterSnapshot
from priomon_results.measure.staleness import Publications
from priomon_results.recording import (
    NO_LEVEL,
    UNKNOWN,
    Recorder,
    pack,
    select_tracked_slots,
    snapshot_interval,
    to_levels,
)
from tests.support.recordings import unpack

SECOND = 1_000_000_000
ABOUT = {"duration": 10 * SECOND, "names": ["a", "b", "c"]}


def record_arrival(recorder, now, observer, source, track, version):
    recorder.versions[observer, track] = version
    recorder.record_arrivals(np.array([(now, observer, source, version, track)], np.int64))


def snapshot(now: int, versions: list[list[int]], live: list[bool]) -> ClusterSnapshot:
    newest = np.diagonal(np.array(versions)).copy()
    # Version v was published at v seconds.
    times = np.tile(np.arange(6) * SECOND, (len(versions), 1))
    nothing = np.zeros((len(versions), 6, 1), np.int64)
    return ClusterSnapshot(
        now, np.array(versions), Publications(newest, times, nothing, nothing), np.array(live)
    )


def finish(
    recorder: Recorder, versions: int = 3
) -> tuple[dict[str, object], dict[str, np.ndarray]]:
    publications = [
        (np.arange(1, versions + 1) * SECOND, np.arange(versions)[:, None]) for _ in recorder.tracks
    ]
    return unpack(recorder.finish(ABOUT, publications, [(0, 0), (1, 0), (0, -1)], [(0, 1)]))


def test_metadata_and_columns_round_trip_through_pack_and_unpack() -> None:
    columns = {
        "odd": np.array([1, 2, 3], np.uint16),
        "table": np.array([[-5, 70_000]], np.int32),
        "none": np.zeros((2, 0), np.int16),
    }
    document, found = unpack(pack({"name": "Zürich\n"}, columns))
    assert document == {"name": "Zürich\n"}
    assert {name: column.tolist() for name, column in found.items()} == {
        name: column.tolist() for name, column in columns.items()
    }


def test_recorder_skips_own_updates_and_unchanged_versions() -> None:
    recorder = Recorder([CPU], [0, 1, 2], [0, 1])
    recorder.record_versions(1 * SECOND, np.array([[1, 0], [0, 0], [0, 0]]))  # its own publication
    record_arrival(recorder, 2 * SECOND, 1, 0, 0, 1)
    recorder.record_versions(3 * SECOND, np.array([[1, 0], [1, 0], [0, 0]]))
    record_arrival(recorder, 4 * SECOND, 2, 1, 0, 3)
    document, columns = finish(recorder)
    # Ticks of a millisecond.
    assert columns["learned"].T.tolist() == [[2000, 1, 0, 1], [4000, 2, 1, 3]]
    assert [track["learned"] for track in document["tracks"]] == [2, 0]


def test_full_recorder_keeps_the_complete_history_of_the_first_origins(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    monkeypatch.setattr(recording, "MAX_ARRIVALS", 3)
    recorder = Recorder([CPU], [0, 1, 2], [0, 1, 2])
    for version in (1, 2):
        recorder.record_versions(
            version * SECOND, np.array([[0, 0, 0], [0, 0, 0], [version, version, 0]])
        )
    document, columns = finish(recorder)
    assert (document["followed"], columns["learned"].shape) == (1, (4, 2))


def test_lag_is_the_age_of_the_first_update_that_is_missing() -> None:
    recorder = Recorder([CPU], [0, 1, 2], [0])
    recorder.record_snapshot(
        snapshot(5 * SECOND, [[3, 1, 4], [1, 1, 4], [3, 1, 4]], [True, True, False]),
        np.array([[50.0], [np.nan], [0.0]]),
    )
    _, columns = finish(recorder)
    # Node b lacks the update that a published at 2 s. Node c is down, so it does not count.
    assert columns["lag"].tolist() == [[0, 60, UNKNOWN]]
    assert columns["known"].tolist() == [[2, 2, 2]]
    assert columns["truth"].tolist() == [[[100, NO_LEVEL, 0]]]


def test_interrupted_snapshot_leaves_the_recording_intact(monkeypatch: pytest.MonkeyPatch) -> None:
    recorder, all_known = Recorder([CPU], [0, 1, 2], [0]), ([[1, 1, 1]] * 3, [True] * 3)
    recorder.record_snapshot(snapshot(SECOND, *all_known), np.zeros((3, 1)))
    for part in ("_mean_lags", "to_levels"):
        with monkeypatch.context() as patch, pytest.raises(KeyboardInterrupt):
            patch.setattr(recording, part, lambda *_: (_ for _ in ()).throw(KeyboardInterrupt))
            recorder.record_snapshot(snapshot(2 * SECOND, *all_known), np.zeros((3, 1)))
    document, columns = finish(recorder)
    assert (document["looks"], columns["truth"].shape) == ([1.0], (1, 1, 3))


def test_recorded_liveness_changes_take_effect_at_the_next_snapshot() -> None:
    recorder = Recorder([CPU], [0, 1, 2], [0])
    for now in range(4):
        recorder.record_snapshot(
            snapshot(now * SECOND, [[1, 1, 1]] * 3, [True] * 3), np.zeros((3, 1))
        )
    recorder.record_verdict(2 * SECOND + 1, 1, 2, False)
    recorder.record_verdict(SECOND // 2, 0, 2, True)  # verdicts come in any order
    recorder.record_verdict(SECOND // 2, 1, 2, True)
    recorder.record_verdict(SECOND, 1, 2, True)  # a repeated verdict
    _, columns = finish(recorder)
    assert columns["doubted"][:, 2].tolist() == [0, 2, 2, 1]
    assert columns["verdicts"].T.tolist() == [[500, 0, 2, 1], [500, 1, 2, 1], [2000, 1, 2, 0]]


def test_recorded_values_are_quantized_like_published_values() -> None:
    truth = np.array([[12.3, 5.0], [99.9, 3e6], [np.nan, 1e4]])
    levels = [[CPU.level(cpu), NETWORK.level(network)] for cpu, network in truth[:2]]
    assert to_levels(truth, (CPU, NETWORK)).tolist() == [*levels, [NO_LEVEL, 0]]


@pytest.mark.parametrize(
    ("seconds", "nodes", "metrics", "step"),
    [(60, 2, 4, 0.5), (60, 1000, 1, 0.5), (60, 5000, 4, 2.5), (3600, 1000, 8, 60.0)],
)
def test_snapshot_interval_grows_with_duration_and_size(
    seconds: int, nodes: int, metrics: int, step: float
) -> None:
    assert snapshot_interval(seconds * SECOND, nodes, metrics) == step * SECOND


def test_all_generations_of_a_tracked_node_are_tracked() -> None:
    assert select_tracked_slots([[0, 1], [2]]) == [0, 1, 2]
    assert select_tracked_slots([[node] for node in range(10_000)]) == [
        round(i * 9999 / 11) for i in range(12)
    ]


def test_recorder_drops_origins_during_the_run_once_it_exceeds_its_size_limit(monkeypatch):
    monkeypatch.setattr("priomon_results.recording.MAX_ARRIVALS", 5)
    recorder = Recorder([], [0, 1, 2], [0, 1])
    for version in range(1, 5):
        recorder.record_arrivals(
            np.array([[version, 2, track, version, track, version - 1] for track in (0, 1)])
        )
    assert recorder.arrivals.tracks == 1
    assert recorder.arrivals.of_track(0).tolist() == [
        [version, 2, 0, version] for version in range(1, 5)
    ]


def test_long_run_with_large_values_is_recorded_without_overflow() -> None:
    recorder = Recorder([replace(CPU, alarm=90.0)], [0, 1, 2], [0])
    recorder.record_snapshot(snapshot(SECOND, [[1, 1, 1]] * 3, [True] * 3), np.full((3, 1), 1e5))
    record_arrival(recorder, 6500 * SECOND, 1, 0, 0, 1)
    publications = [([6400 * SECOND], [[ABSENT]])]
    places, edges = [(0, 0), (1, 0), (0, -1)], [(0, 1), (0, 2)]
    document, columns = unpack(
        recorder.finish({**ABOUT, "duration": 6500 * SECOND}, publications, places, edges)
    )
    assert (document["duration"], document["tick"]) == (6500, 0.1)
    assert (columns["learned"][0].tolist(), columns["published"].tolist()) == ([65_000], [64_000])
    assert (columns["truth"].max(), columns["levels"].tolist()) == (200_000, [[NO_LEVEL]])
    assert columns["places"].tolist() == [[0, 0], [32_000, 0], [0, -32_000]]
    assert columns["edges"].tolist() == [[0, 0], [1, 2]]
    assert document["metrics"][0]["alarm"] == CPU.level(90)


def test_first_level_beyond_16_bits_is_not_recorded_as_missing() -> None:
    recorder, levels = Recorder([CPU], [0, 1, 2], [0]), [[2**15]]
    _, columns = unpack(recorder.finish(ABOUT, [([SECOND], levels)], [(0, 0)] * 3, []))
    assert columns["levels"].tolist() == levels


def test_first_track_is_kept_whole_even_beyond_the_limit(monkeypatch) -> None:
    monkeypatch.setattr(recording, "MAX_ARRIVALS", 2)
    recorder = Recorder([CPU], [0, 1, 2], [0])
    for version in range(1, 8):
        record_arrival(recorder, version, 1, 0, 0, version)
    assert recorder.arrivals.of_track(0)[:, 3].tolist() == [*range(1, 8)]


def test_lag_in_a_large_cluster_is_the_mean_over_evenly_spaced_origins(monkeypatch) -> None:
    monkeypatch.setattr(recording, "LAG_SAMPLE_ORIGINS", 2)
    recorder = Recorder([CPU], [0, 1, 2], [0])
    versions = [[3, 1, 3], [1, 3, 2], [2, 1, 3]]
    recorder.record_snapshot(snapshot(5 * SECOND, versions, [True] * 3), np.zeros((3, 1)))
    assert (finish(recorder)[1]["lag"] / 20).tolist() == [[0, 2.5, 2]]


@pytest.mark.parametrize("tracks", [1, 8, 100])
def test_table_keeps_the_first_tracks_without_being_copied_for_each_of_the_others(
    monkeypatch, tracks
):
    monkeypatch.setattr(recording, "MAX_ARRIVALS", 2600)
    rows = np.random.default_rng(tracks).integers(0, tracks, (20_000, 5))
    rows[:, 0] = np.arange(len(rows))
    table, copies = recording.DeliveryTable(tracks), []
    remove = table._remove_dropped_rows
    table._remove_dropped_rows = lambda: copies.append(remove())
    for batch in np.split(rows, 1000):
        table.add(batch)
    fitting = [n for n in range(1, tracks + 1) if (rows[:, 4] < n).sum() <= 2600]
    assert table.tracks == max(fitting, default=1)
    assert len(table) == (rows[:, 4] < table.tracks).sum()
    for track in range(table.tracks):
        assert table.of_track(track).tolist() == rows[rows[:, 4] == track, :4].tolist()
    assert len(copies) <= 6
