"""What a recorder keeps of a run, and that it comes back as it was."""

from __future__ import annotations

import numpy as np
import pytest

from priomon_core.metrics import CPU, NETWORK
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
    unpack,
)

S = 1_000_000_000
ABOUT = {"duration": 10 * S, "names": ["a", "b", "c"]}


def look(now: int, versions: list[list[int]], live: list[bool]) -> ClusterSnapshot:
    newest = np.diagonal(np.array(versions)).copy()
    times = np.tile(np.arange(6) * S, (len(versions), 1))  # version v was published at v seconds
    nothing = np.zeros((len(versions), 6, 1), np.int64)
    return ClusterSnapshot(
        now, np.array(versions), Publications(newest, times, nothing, nothing), np.array(live)
    )


def finish(
    recorder: Recorder, versions: int = 3
) -> tuple[dict[str, object], dict[str, np.ndarray]]:
    told = [(np.arange(1, versions + 1) * S, np.arange(versions)[:, None]) for _ in recorder.tracks]
    return unpack(recorder.finish(ABOUT, told, [(0, 0), (1, 0), (0, -1)], [(0, 1)]))


def test_documents_and_columns_survive_packing() -> None:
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


def test_only_what_is_new_to_others_is_learned() -> None:
    recorder = Recorder([CPU], [0, 1, 2], [0, 1])
    recorder.record_versions(1 * S, np.array([[1, 0], [0, 0], [0, 0]]))  # its own publication
    recorder.record_arrival(2 * S, 1, 0, 0, 1)
    recorder.record_versions(3 * S, np.array([[1, 0], [1, 0], [0, 0]]))
    recorder.record_arrival(4 * S, 2, 1, 0, 3)
    document, columns = finish(recorder)
    # Ticks of a millisecond.
    assert columns["learned"].T.tolist() == [[2000, 1, 0, 1], [4000, 2, 1, 3]]
    assert [track["learned"] for track in document["tracks"]] == [2, 0]


def test_of_too_much_the_first_tracks_are_kept_whole(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(recording, "MAX_ARRIVALS", 3)
    recorder = Recorder([CPU], [0, 1, 2], [0, 1, 2])
    for version in (1, 2):
        recorder.record_versions(
            version * S, np.array([[0, 0, 0], [0, 0, 0], [version, version, 0]])
        )
    document, columns = finish(recorder)
    assert (document["followed"], columns["learned"].shape) == (1, (4, 2))


def test_lag_is_the_age_of_the_first_update_that_is_missing() -> None:
    recorder = Recorder([CPU], [0, 1, 2], [0])
    recorder.record_snapshot(
        look(5 * S, [[3, 1, 4], [1, 1, 4], [3, 1, 4]], [True, True, False]),
        np.array([[50.0], [np.nan], [0.0]]),
    )
    _, columns = finish(recorder)
    # B lacks what a published at 2 s; c is down, and nobody needs its news.
    assert columns["lag"].tolist() == [[0, 60, UNKNOWN]]
    assert columns["known"].tolist() == [[2, 2, 2]]
    assert columns["truth"].tolist() == [[[100, NO_LEVEL, 0]]]


def test_an_interrupted_look_costs_nothing_else(monkeypatch: pytest.MonkeyPatch) -> None:
    recorder, all_known = Recorder([CPU], [0, 1, 2], [0]), ([[1, 1, 1]] * 3, [True] * 3)
    recorder.record_snapshot(look(S, *all_known), np.zeros((3, 1)))
    for part in ("_lags", "levels_of"):
        with monkeypatch.context() as patch, pytest.raises(KeyboardInterrupt):
            patch.setattr(recording, part, lambda *_: (_ for _ in ()).throw(KeyboardInterrupt))
            recorder.record_snapshot(look(2 * S, *all_known), np.zeros((3, 1)))
    document, columns = finish(recorder)
    assert (document["looks"], columns["truth"].shape) == ([1.0], (1, 1, 3))


def test_verdicts_are_counted_from_the_next_look_on() -> None:
    recorder = Recorder([CPU], [0, 1, 2], [0])
    for now in range(4):
        recorder.record_snapshot(look(now * S, [[1, 1, 1]] * 3, [True] * 3), np.zeros((3, 1)))
    recorder.record_verdict(2 * S + 1, 1, 2, False)
    recorder.record_verdict(S // 2, 0, 2, True)  # verdicts come in any order
    recorder.record_verdict(S // 2, 1, 2, True)
    recorder.record_verdict(S, 1, 2, True)  # it thought so already
    _, columns = finish(recorder)
    assert columns["doubted"][:, 2].tolist() == [0, 2, 2, 1]
    assert columns["verdicts"].T.tolist() == [[500, 0, 2, 1], [500, 1, 2, 1], [2000, 1, 2, 0]]


def test_samples_have_the_levels_that_nodes_publish() -> None:
    truth = np.array([[12.3, 5.0], [99.9, 3e6], [np.nan, 1e4]])
    levels = [[CPU.level(cpu), NETWORK.level(network)] for cpu, network in truth[:2]]
    assert to_levels(truth, (CPU, NETWORK)).tolist() == [*levels, [NO_LEVEL, 0]]


@pytest.mark.parametrize(
    ("seconds", "nodes", "metrics", "step"),
    [(60, 2, 4, 0.5), (60, 1000, 1, 0.5), (60, 5000, 4, 2.5), (3600, 1000, 8, 60.0)],
)
def test_long_and_large_runs_are_looked_at_less_often(
    seconds: int, nodes: int, metrics: int, step: float
) -> None:
    assert snapshot_interval(seconds * S, nodes, metrics) == step * S


def test_all_lives_of_followed_nodes_are_followed() -> None:
    assert select_tracked_slots([[0, 1], [2]]) == [0, 1, 2]
    assert select_tracked_slots([[node] for node in range(10_000)]) == [
        round(i * 9999 / 11) for i in range(12)
    ]


def test_recorder_drops_tracks_during_the_run_once_they_exceed_the_page(monkeypatch):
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
