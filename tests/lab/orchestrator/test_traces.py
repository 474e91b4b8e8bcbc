"""Tests how `TraceMerger` combines the traces of several agents."""

from __future__ import annotations

from collections.abc import Callable, Iterable, Sequence
from typing import Any

import numpy as np
import pytest
from hypothesis import given, settings
from hypothesis import strategies as st

from priomon_core.metrics import CPU, MEMORY
from priomon_lab.orchestrator.traces import TraceMerger
from priomon_results.measure.observer import ClusterSnapshot
from priomon_results.measure.warmup import Traffic
from priomon_results.recording import UNKNOWN, Recorder, select_tracked_slots
from priomon_sim.engine.driver import MembershipEvent
from priomon_sim.engine.generations import Generations

METRICS = (CPU, MEMORY)
FOLLOW, PROBE, SAMPLE = 100, 300, 50  # ns
Entry = list[Any]


class FakeObserver:
    """An observer that records its input in a comparable form."""

    def __init__(self) -> None:
        self.follows: list[dict[str, Any]] = []
        self.probes: list[dict[str, Any]] = []
        self.samples: list[Any] = []

    def track_updates(self, snapshot: ClusterSnapshot, arrivals, samples) -> None:
        self.samples.append(samples)
        self.follows.append(to_dict(snapshot))

    def probe(self, snapshot: ClusterSnapshot, truth: Any, traffic: Traffic) -> None:
        self.probes.append(to_dict(snapshot) | {"truth": truth.tolist(), "traffic": traffic})


def to_dict(snapshot: ClusterSnapshot) -> dict[str, Any]:
    publications = snapshot.publications
    newest = publications.newest.tolist()
    return {
        "now": snapshot.now,
        "live": snapshot.live.tolist(),
        "versions": snapshot.versions.tolist(),
        "newest": newest,
        "times": [
            publications.times[origin, : count + 1].tolist() for origin, count in enumerate(newest)
        ],
        "levels": [
            publications.levels[origin, : count + 1].tolist() for origin, count in enumerate(newest)
        ],
    }


class FakeDispatcher:
    """A dispatcher that records membership events."""

    def __init__(self) -> None:
        self.events: list[tuple[int, int, int, str]] = []

    def dispatch_until(
        self, now: int, events: Iterable[MembershipEvent], knowers: Callable[[int], Iterable[int]]
    ) -> None:
        self.events += [(now, at, slot, event.name) for at, slot, event in events]


class FakeHistory:
    """A history that records each probe's time, slots and bytes sent."""

    def __init__(self) -> None:
        self.probes: list[tuple[int, list[int], list[int]]] = []
        self.ended: set[int] = set()

    def record(self, now: int, probed: Sequence[int], snapshots: Sequence[dict[str, Any]]) -> None:
        self.probes.append((now, list(probed), [state["bytes_sent"] for state in snapshots]))

    def check_invariants(self, publications: Any, ended: set[int]) -> None:
        self.ended = ended


class Run:
    """A `TraceMerger` with fake consumers. Node i has `generations[i]` generations."""

    def __init__(self, nodes: int = 2, generations: Sequence[int] = ()) -> None:
        cluster = Generations.of(generations or [1] * nodes)
        self.keys = [identity.key for identity in cluster.origins]
        self.slots = cluster.slots
        self.dispatcher = FakeDispatcher()
        self.record = FakeHistory()
        dispatcher: Any = self.dispatcher
        history: Any = self.record
        self.recorder = Recorder(METRICS, cluster.node, select_tracked_slots(cluster.slots))
        self.traces = TraceMerger(
            cluster, METRICS, FOLLOW, PROBE, SAMPLE, dispatcher, history, self.recorder
        )
        self.observer = FakeObserver()

    def feed(self, node: int, *entries: Entry, silent: tuple[int, ...] = ()) -> Run:
        self.traces.add_entries(node, entries)
        observer: Any = self.observer
        self.traces.feed_observer(observer, silent)
        return self

    def held(self, number: int, *versions: int) -> Entry:
        return ["look", number * FOLLOW, {"held": self._held(versions)}]

    def probe(self, number: int, *versions: int, sent: int = 0) -> Entry:
        return ["look", number * PROBE, self.snapshot(*versions, sent=sent)]

    def ending(self, *versions: int, sent: int = 0) -> Entry:
        return ["ending", 0, self.snapshot(*versions, sent=sent)]

    def snapshot(self, *versions: int, sent: int = 0) -> dict[str, Any]:
        return {
            "held": self._held(versions),
            "believed": None,
            "truth": [float(sum(versions)), None],
            "bytes_sent": sent,
            "unsent": 0,
            "datagrams_sent": sent // 100,
            "bytes_received": sent // 2,
            "delivered": sent // 10,
            "published": [sum(versions), 0],
            "filtered": [1, 2],
            "lost": {"loss": sent // 50},
            "dropped": {},
        }

    def _held(self, versions: tuple[int, ...]) -> list[int]:
        return [
            number
            for key, version in zip(self.keys, versions, strict=False)
            if version
            for number in (key, version)
        ]


def published(version: int, now: int, level: int = 5) -> Entry:
    return ["published", version, now, [[0, level]]]


def test_traces_are_merged_only_up_to_the_time_that_all_nodes_have_reached() -> None:
    run = Run()
    run.feed(0, published(1, 40), run.held(1, 1, 0))
    assert run.observer.follows == []
    run.feed(1, run.held(2, 1, 0))  # it reported nothing for the first probe
    (first,) = run.observer.follows
    assert (first["now"], first["live"], first["newest"]) == (100, [True, False], [1, 0])
    assert run.traces.merged_until == 100
    run.feed(0, run.held(2, 1, 0))
    assert [(snapshot["now"], snapshot["live"]) for snapshot in run.observer.follows[1:]] == [
        (200, [True, True])
    ]
    assert run.observer.follows[1]["versions"] == [[1, 0], [1, 0]]


def test_full_measurement_also_tracks_update_propagation() -> None:
    run = Run()
    for node in (0, 1):
        run.feed(node, run.probe(1, 0, 0, sent=100 * node))
    assert [snapshot["now"] for snapshot in run.observer.follows] == [100, 200, 300]
    assert [snapshot["live"] for snapshot in run.observer.follows] == [
        [False] * 2,
        [False] * 2,
        [True] * 2,
    ]
    (probe,) = run.observer.probes
    assert (probe["now"], probe["traffic"].bytes_sent, probe["truth"][0][0]) == (300, [0, 100], 0.0)
    assert np.isnan(probe["truth"][0][1])


def test_unresponsive_node_is_skipped_and_counts_as_down() -> None:
    run = Run()
    run.feed(0, published(1, 10), run.held(1, 1, 0), silent=(1,))
    assert [snapshot["live"] for snapshot in run.observer.follows] == [[True, False]]
    # The node returns: the first time is already merged, but the second waits for it.
    run.feed(1, run.held(1, 0, 0), run.held(2, 1, 0))
    assert len(run.observer.follows) == 1
    run.feed(0, run.held(2, 1, 0))
    assert run.observer.follows[1]["live"] == [True, True]


def test_node_that_skips_a_probe_stays_live_with_its_previous_versions() -> None:
    run = Run()
    run.feed(0, published(1, 10), run.probe(1, 1, 1), published(2, 550), ["skipped", 2 * PROBE, 1])
    run.feed(1, published(1, 10), run.probe(1, 1, 1), published(2, 560), run.probe(2, 2, 2))
    _, probe = run.observer.probes
    assert (probe["live"], probe["versions"]) == ([True, True], [[2, 1], [2, 2]])
    assert np.isnan(probe["truth"][0]).all()
    assert run.record.probes[-1][1] == [1]  # the invariant checkers know that data is missing
    assert run.traces.timers()["skipped_snapshots"] == 1


def test_node_that_is_killed_after_skipping_a_probe_counts_as_down() -> None:
    run = Run()
    run.feed(0, ["skipped", FOLLOW, 1])
    run.feed(1, run.held(1, 0, 0), run.held(2, 0, 0), silent=(0,))
    assert [snapshot["live"] for snapshot in run.observer.follows] == [[True, True], [False, True]]


def test_nothing_is_merged_while_all_nodes_are_unresponsive() -> None:
    run = Run()
    run.feed(0, silent=(0, 1))
    assert run.traces.merged_until == 0


def test_finished_node_does_not_block_merging() -> None:
    run = Run()
    run.feed(0, run.held(1, 0, 0), run.ending(0, 0))
    run.feed(1, run.held(1, 0, 0), run.held(2, 0, 0))
    assert [snapshot["live"] for snapshot in run.observer.follows] == [[True, True], [False, True]]
    assert run.traces.endings.keys() == {0}


def test_observed_versions_are_capped_at_the_version_in_the_origins_own_snapshot() -> None:
    run = Run()
    run.feed(
        0,
        published(1, 40),
        run.held(1, 1, 0),
        published(2, 101),
        published(3, 160),
        run.held(2, 3, 0),
    )
    run.feed(1, run.held(1, 2, 0), run.held(2, 3, 0))
    first, second = run.observer.follows
    assert (first["newest"], first["versions"]) == ([1, 0], [[1, 0], [1, 0]])
    assert (second["newest"], second["versions"]) == ([3, 0], [[3, 0], [3, 0]])
    assert second["times"][0][1:] == [40, 101, 160]


def test_update_published_during_a_delayed_snapshot_has_age_zero() -> None:
    run = Run()
    run.feed(0, published(1, 104), run.held(1, 1, 0))
    run.feed(1, run.held(1, 0, 0))
    (snapshot,) = run.observer.follows
    assert (snapshot["newest"], snapshot["times"][0][1]) == ([1, 0], 100)


def test_latest_version_is_derived_from_publish_times_if_the_origin_has_no_snapshot() -> None:
    run = Run()
    run.feed(0, published(1, 40), published(2, 90), published(3, 130), run.held(2, 3, 0))
    run.feed(1, run.held(1, 2, 0), run.held(2, 2, 0))
    assert [snapshot["newest"] for snapshot in run.observer.follows] == [[2, 0], [3, 0]]
    assert run.observer.follows[0]["versions"][1] == [2, 0]


def test_samples_reach_the_observer_once_it_knows_the_update_before_them() -> None:
    run = Run()
    run.feed(0, ["offered", 5, 0, [1.0, 2.0]], published(1, 5), run.held(1, 1, 0))
    run.feed(0, published(2, FOLLOW + 1), ["offered", FOLLOW + 2, 2, [3.0, 4.0]], run.held(2, 2, 0))
    run.feed(1, run.held(1, 0, 0), run.held(2, 0, 0))
    assert run.observer.samples == [[(5, 0, 0, [1.0, 2.0])], [(FOLLOW + 2, 0, 2, [3.0, 4.0])]]


def test_unknown_origins_are_ignored() -> None:
    run = Run()
    run.feed(0, ["look", FOLLOW, {"held": [12345, 7]}])
    run.feed(1, run.held(1, 0, 0))
    assert run.observer.follows[0]["versions"] == [[0, 0], [0, 0]]


def test_recorder_gets_the_versions_of_every_probe() -> None:
    run = Run()
    run.feed(0, published(1, 40), run.held(1, 1, 0), run.held(2, 1, 0))
    run.feed(1, run.held(1, 0, 0), run.held(2, 1, 0))
    assert [run.recorder.arrivals.of_track(track).tolist() for track in (0, 1)] == [
        [[200, 1, UNKNOWN, 1]],
        [],
    ]
    assert [times.tolist() for times, _ in run.traces.published()] == [[40], []]


def test_counters_use_final_snapshots_once_all_probes_are_merged() -> None:
    run = Run()
    run.feed(0, run.probe(1, 0, 0, sent=1000), run.ending(0, 0, sent=1500))
    assert run.traces.traffic().bytes_sent == [0, 0]
    run.feed(1, run.probe(1, 0, 0, sent=2000))
    assert run.observer.probes[0]["traffic"].bytes_sent == [1000, 2000]
    traffic = run.traces.traffic()
    assert (traffic.bytes_sent, traffic.datagrams_sent, traffic.bytes_received) == (
        [1500, 2000],
        [15, 20],
        [750, 1000],
    )
    assert (traffic.messages_sent, traffic.delivered, traffic.samples) == (
        35,
        350,
        {"cpu": (0, 2), "memory": (0, 4)},
    )
    assert run.traces.samples() == [[(0, 1), (0, 2)]] * 2
    assert run.traces.lost() == {"loss": 70}


def test_measured_series_keeps_every_sample() -> None:
    run = Run(3)
    run.feed(0, ["sampled", [1.0, None]], ["sampled", [2.0, 3.0]])
    run.feed(2, ["sampled", [4.0, 5.0]])
    first, second, third = run.traces.measured_series()
    assert np.array_equal(first, [[1.0, np.nan], [2.0, 3.0]], equal_nan=True)
    # A node without samples gets NaN, and the last sample is held beyond the end.
    assert np.array_equal(second, [[np.nan, np.nan]] * 2, equal_nan=True)
    assert third.tolist() == [[4.0, 5.0]] * 2


def born(generation: int, now: int) -> Entry:
    return ["born", generation, now]


def test_observer_sees_the_latest_generation() -> None:
    run = Run(generations=[2, 1])
    first, second, other = *run.slots[0], run.slots[1][0]

    def held(number: int, **versions: int) -> Entry:
        named = {"first": first, "second": second, "other": other}
        held = [
            value
            for name, version in versions.items()
            for value in (run.keys[named[name]], version)
        ]
        return ["look", number * FOLLOW, run.snapshot() | {"held": held}]

    run.feed(0, born(1, 0), published(1, 10), published(2, 20), held(1, first=2, other=1))
    run.feed(1, born(1, 0), published(1, 10), held(1, first=1, other=1), held(2, first=2, other=1))
    run.feed(0, ["look", 2 * FOLLOW, None], born(2, 220), published(1, 230), held(3, second=1))
    run.feed(1, held(3, first=2, other=1), held(4, second=1, other=1))
    run.feed(0, held(4, second=1, other=1))
    snapshots = run.observer.follows
    assert [snapshot["live"] for snapshot in snapshots] == [
        [True, True],
        [False, True],
        [True, True],
        [True, True],
    ]
    assert [snapshot["newest"] for snapshot in snapshots] == [[2, 1], [2, 1], [1, 1], [1, 1]]
    assert [snapshot["versions"] for snapshot in snapshots] == [
        [[2, 1], [1, 1]],
        [[2, 1], [2, 1]],
        [[1, 0], [0, 1]],
        [[1, 1], [1, 1]],
    ]
    assert snapshots[2]["times"][0][1:] == [230]


def test_counters_are_summed_over_generations() -> None:
    run = Run(1, generations=[3])
    before = ["over", 150, run.snapshot(sent=1000)]
    run.feed(
        0,
        born(1, 0),
        before,
        ["look", 2 * FOLLOW, None],
        born(2, 210),
        ["look", PROBE, run.snapshot(sent=400)],
    )
    assert run.observer.probes[0]["traffic"].bytes_sent == [1400]
    # Its second process was killed.
    run.feed(0, born(3, 500), ["look", 2 * PROBE, run.snapshot(sent=70)])
    assert run.observer.probes[1]["traffic"].bytes_sent == [1470]
    assert run.traces.samples() == [[(0, 3), (0, 6)]]
    run.feed(0, ["ending", 0, run.snapshot(sent=90)])
    assert run.traces.traffic().bytes_sent == [1490]


def test_history_separates_generations_and_records_which_traces_are_complete() -> None:
    run = Run(generations=[2, 1])
    (first, second), (other,) = run.slots
    run.feed(0, born(1, 0), ["look", PROBE, run.snapshot(sent=100)])
    run.feed(
        0,
        ["over", 400, run.snapshot(sent=120)],
        ["look", 2 * PROBE, None],
        born(2, 700),
        ["look", 3 * PROBE, run.snapshot(sent=10)],
    )
    run.feed(1, *(["look", number * PROBE, run.snapshot(sent=number)] for number in (1, 2, 3)))
    recorded = [
        (now, set(probed), [sent[slot] for slot in (first, second, other)])
        for now, probed, sent in run.record.probes
    ]
    assert recorded == [
        (300, {first, other}, [100, 0, 1]),
        (600, {other}, [120, 0, 2]),
        (900, {second, other}, [120, 10, 3]),
    ]
    run.traces.check_invariants()
    # The second generation is still running, and no node has reported the end of the run.
    assert run.record.ended == {first}
    run.feed(1, run.ending(0, 0)).traces.check_invariants()
    assert run.record.ended == {first, other}


def test_final_snapshot_does_not_affect_earlier_measurements() -> None:
    run = Run(1, generations=[2])
    run.feed(
        0,
        born(1, 0),
        ["look", PROBE, run.snapshot(sent=100)],
        ["over", 400, run.snapshot(sent=1000)],
        ["look", 2 * PROBE, None],
    )
    assert [probe["traffic"].bytes_sent for probe in run.observer.probes] == [[100], [1000]]


def test_final_snapshot_is_included_in_a_measurement_at_the_same_time() -> None:
    run = Run(1, generations=[2])
    run.feed(0, born(1, 0), ["over", PROBE, run.snapshot(sent=1000)], ["look", PROBE, None])
    assert [probe["traffic"].bytes_sent for probe in run.observer.probes] == [[1000]]


def test_events_are_attributed_to_their_generation() -> None:
    run = Run(generations=[2, 1])
    event = {"at": 5, "key": run.keys[run.slots[1][0]], "name": "b"}
    run.feed(
        0,
        born(1, 0),
        ["noticed", 120, "left", event],
        born(2, 130),
        ["noticed", 140, "left", event],
        run.probe(1),
    )
    run.feed(1, run.probe(1))
    assert run.dispatcher.events == [
        (300, 120, run.slots[0][0], "b"),
        (300, 140, run.slots[0][1], "b"),
    ]


def test_samples_are_nan_while_a_node_is_down() -> None:
    run = Run(1, generations=[2])
    run.feed(0, born(1, 0), ["sampled", [1.0, 2.0]], born(2, 3 * SAMPLE), ["sampled", [3.0, 4.0]])
    missing = [np.nan, np.nan]
    assert np.array_equal(
        run.traces.measured_series()[0], [[1.0, 2.0], missing, missing, [3.0, 4.0]], equal_nan=True
    )


def test_observer_receives_the_number_of_peers_that_each_node_considers_alive() -> None:
    run = Run()
    live_counts: list[Any] = []
    run.observer.probe = lambda snapshot, truth, traffic: live_counts.append(
        snapshot.believed_alive
    )  # type: ignore[method-assign]
    for node in (0, 1):
        run.feed(node, ["look", PROBE, run.snapshot() | {"believed": 2 - node}])
    assert [counts.tolist() for counts in live_counts] == [[2, 1]]


@st.composite
def random_traces(draw: st.DrawFn) -> list[list[Entry]]:
    """Draw traces with random publication times, and probes that are late or missing."""
    nodes = draw(st.integers(2, 4))
    run = Run(nodes)
    last = draw(st.integers(3, 8))
    late = st.integers(0, 60)
    times = [
        sorted(draw(st.lists(st.integers(0, last * FOLLOW + 60), max_size=12, unique=True)))
        for _ in range(nodes)
    ]
    traces = []
    for node in range(nodes):
        trace: list[tuple[int, Entry]] = [
            (now, published(version, now, version)) for version, now in enumerate(times[node], 1)
        ]
        for number in range(1, last + 1):
            if draw(st.integers(0, 4)):
                at = number * FOLLOW + draw(late)
                versions = [
                    sum(now <= at - (0 if origin == node else 80) for now in times[origin])
                    for origin in range(nodes)
                ]
                probes, between = divmod(number * FOLLOW, PROBE)
                trace.append(
                    (
                        at,
                        run.held(number, *versions)
                        if between
                        else run.probe(probes, *versions, sent=100 * number),
                    )
                )
        trace.sort(key=lambda entry: entry[0])
        if draw(st.booleans()):
            trace.append((0, run.ending(*[0] * nodes, sent=10_000)))
        traces.append([entry for _, entry in trace])
    return traces


def outcome(run: Run) -> str:
    """Return all output as a string, so that NaN compares equal."""
    merger = run.traces
    return repr(
        (
            run.observer.follows,
            run.observer.probes,
            merger.traffic(),
            merger.samples(),
            merger.lost(),
            merger.merged_until,
        )
    )


@pytest.mark.verify
@settings(max_examples=40)
@given(random_traces(), st.data())
def test_polling_order_does_not_affect_the_result(
    traces: list[list[Entry]], data: st.DataObject
) -> None:
    nodes = len(traces)
    at_once, in_pieces = Run(nodes), Run(nodes)
    for node, trace in enumerate(traces):
        at_once.traces.add_entries(node, trace)
    left = {node: list(trace) for node, trace in enumerate(traces) if trace}
    while left:
        node = data.draw(st.sampled_from(sorted(left)))
        count = data.draw(st.integers(1, len(left[node])))
        in_pieces.feed(node, *left[node][:count])
        left[node] = left[node][count:]
        left = {node: rest for node, rest in left.items() if rest}
    all_nodes = tuple(range(nodes))  # do not wait for any node
    assert outcome(in_pieces.feed(0, silent=all_nodes)) == outcome(
        at_once.feed(0, silent=all_nodes)
    )


@settings(max_examples=40)
@given(random_traces())
def test_merged_snapshots_are_consistent(traces: list[list[Entry]]) -> None:
    run = Run(len(traces))
    for node, trace in enumerate(traces):
        run.traces.add_entries(node, trace)
    run.feed(0, silent=tuple(range(len(traces))))
    snapshots = run.observer.follows
    assert [snapshot["now"] for snapshot in snapshots] == [
        FOLLOW * (number + 1) for number in range(len(snapshots))
    ]
    newest = np.zeros(len(traces))
    for snapshot in snapshots:
        assert (np.array(snapshot["newest"]) >= newest).all()
        newest = np.array(snapshot["newest"])
        assert (np.array(snapshot["versions"]) <= newest).all()
        assert max([0, *(time for times in snapshot["times"] for time in times)]) <= snapshot["now"]
