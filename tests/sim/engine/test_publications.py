"""The publication log, checked against plain dictionaries."""

from itertools import pairwise

import numpy as np
import pytest
from hypothesis import given
from hypothesis import strategies as st

from priomon_core.errors import VersionOverflowError
from priomon_core.metrics import CPU, Metric
from priomon_core.state.identity import Address, Identity
from priomon_core.state.messages import introduction_overhead
from priomon_core.state.table import AGE_BYTES, MAX_VERSION, level_size
from priomon_sim.engine.publications import INITIAL_VERSIONS, PublicationLog

METRICS = (CPU, Metric("temperature", "degC", 1.0, signed=True), Metric("requests", "1/s", 2.0))
ORIGINS = 3
LEVELS = st.integers(0, 2**40) | st.integers(0, 200)
CHANGES = st.dictionaries(st.integers(0, len(METRICS) - 1), LEVELS, min_size=1)
PUBLICATIONS = st.lists(st.tuples(st.integers(0, ORIGINS - 1), CHANGES), max_size=120)


def make_log(*names: str) -> PublicationLog:
    return PublicationLog(
        [Identity(name, 1, Address("10.0.0.1", 7946)) for name in names or "abc"], METRICS
    )


@given(PUBLICATIONS)
def test_log_returns_the_changes_sizes_and_times_of_every_version(
    publications: list[tuple[int, dict[int, int]]],
) -> None:
    log = make_log()
    histories: list[list[dict[int, int]]] = [[] for _ in range(ORIGINS)]
    times: list[list[int]] = [[] for _ in range(ORIGINS)]
    for now, (origin, changes) in enumerate(publications):
        histories[origin].append(changes)
        times[origin].append(now)
        log.publish(origin, len(histories[origin]), list(changes.items()), now)
    assert log.newest.tolist() == [len(history) for history in histories]
    for origin, history in enumerate(histories):
        for version in range(1, len(history) + 1):
            for since in {0, version // 2, version - 1, version}:
                merged = {
                    metric: level
                    for changes in history[:version]
                    for metric, level in changes.items()
                }
                changed = {metric for changes in history[since:version] for metric in changes}
                expected = tuple((metric, merged[metric]) for metric in sorted(changed))
                assert log.changes(origin, since, version) == expected
                assert log.size_of_changes(origin, since, version) == AGE_BYTES + 1 + sum(
                    level_size(level) for _, level in expected
                )
            assert log.age(origin, version, 1_000) == 1_000 - times[origin][version - 1]
            sampled = log.sampled(origin, version)
            for metric in {metric for changes in history[:version] for metric in changes}:
                assert sampled[metric] == max(
                    t
                    for t, changes in zip(times[origin][:version], history, strict=False)
                    if metric in changes
                )


@given(PUBLICATIONS)
def test_publication_log_arrays_have_the_layout_that_compiled_code_expects(
    publications: list[tuple[int, dict[int, int]]],
) -> None:
    log = make_log()
    versions = [0] * ORIGINS
    for now, (origin, changes) in enumerate(publications):
        versions[origin] += 1
        log.publish(origin, versions[origin], list(changes.items()), now)
        row = origin * log.depth + versions[origin] * log.step
        assert log.published[row] == now
        for metric, level in changes.items():
            assert log.changed[row * log.metrics + metric] == versions[origin]
            assert log.width[row * log.metrics + metric] == level_size(level)


@given(PUBLICATIONS)
def test_uniform_size_fast_path_is_enabled_only_while_all_publications_have_one_size(
    publications: list[tuple[int, dict[int, int]]],
) -> None:
    log = make_log()
    sizes = set()
    for now, (origin, changes) in enumerate(publications):
        log.publish(origin, log.newest[origin] + 1, list(changes.items()), now)
        whole = len(changes) == len(METRICS)
        sizes.add(sum(level_size(level) for metric, level in changes.items()) if whole else None)
        if len(sizes) == 1 and None not in sizes:
            (size,) = sizes
            assert log.uniform == (AGE_BYTES + 1 + size, log.introduction[0])
        else:
            assert log.uniform is None


def test_node_names_of_different_lengths_disable_the_uniform_size_fast_path() -> None:
    log = make_log("a", "a-longer-name")
    log.publish(0, 1, [(0, 1), (1, 1), (2, 1)], 0)
    assert log.uniform is None
    assert list(log.introduction) == [introduction_overhead(log.identity(slot)) for slot in (0, 1)]


def test_growing_the_log_keeps_earlier_versions() -> None:
    log = make_log()
    for version in range(1, 3 * INITIAL_VERSIONS):
        log.publish(1, version, [(0, version)], 10 * version)
    assert log.changes(1, 0, 1) == ((0, 1),)
    assert log.changes(1, 0, 3 * INITIAL_VERSIONS - 1) == ((0, 3 * INITIAL_VERSIONS - 1),)
    assert (np.diff(log.times[1, : 3 * INITIAL_VERSIONS]) == 10).all()


def test_version_overflow_is_refused() -> None:
    log = make_log()
    with pytest.raises(VersionOverflowError, match=rf"b published more than {MAX_VERSION} times"):
        log.publish(1, MAX_VERSION + 1, [(0, 1)], 0)
    assert log.newest.tolist() == [0, 0, 0]


@given(st.lists(st.booleans(), max_size=12))
def test_each_version_remembers_the_latest_crossing_of_an_alarm_threshold(alarms) -> None:
    metric = Metric("load", "", 1.0, alarm=50)
    log = PublicationLog([Identity("a", 1, Address("10.0.0.1", 7946))], [metric])
    crossing = 0
    for version, (was_above, is_above) in enumerate(pairwise([False, *alarms]), 1):
        log.publish(0, version, [(0, metric.level(60 if is_above else 40))], version)
        crossing = version if is_above != was_above else crossing
        assert log.crossed[version] == crossing
