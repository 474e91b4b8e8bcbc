"""Tests coverage, lag, age and error against a direct computation for each pair."""

import math
from dataclasses import dataclass, field

import numpy as np
import pytest
from hypothesis import given
from hypothesis import strategies as st
from numpy.typing import NDArray

from priomon_core.metrics import ABSENT, CPU, NETWORK
from priomon_results.measure import staleness
from priomon_results.measure.staleness import (
    Distributions,
    Publications,
    count_holders,
)
from priomon_results.stats.histogram import Histogram
from tests.support.staleness import measure_staleness

METRICS = (CPU, NETWORK)
NOW = 100_000_000_000


@dataclass
class Cluster:
    """The input of `measure_staleness`."""

    versions: NDArray[np.uint16]
    publications: Publications
    truth: NDArray[np.float64]


@st.composite
def clusters(draw: st.DrawFn) -> Cluster:
    """Generate two to six nodes. Entries beyond an origin's newest version are garbage."""
    nodes = draw(st.integers(2, 6))
    random = np.random.default_rng(draw(st.integers(0, 2**32 - 1)))
    depth = 8
    newest = random.integers(0, depth, nodes)
    if draw(st.booleans()):
        newest[0] = 0
    # Some versions are published exactly at NOW.
    times = np.minimum(np.sort(random.integers(0, 2 * NOW, (nodes, depth)), axis=1), NOW)
    last_change = np.zeros((nodes, depth, len(METRICS)), np.uint16)
    levels = np.zeros((nodes, depth, len(METRICS)), np.int64)
    for version in range(1, depth):
        for metric in range(len(METRICS)):
            changes = random.random(nodes) < 0.6
            last_change[:, version, metric] = np.where(
                changes, version, last_change[:, version - 1, metric]
            )
            new = np.where(
                random.random(nodes) < 0.2,
                ABSENT + random.integers(0, 9, nodes),
                random.integers(0, 200, nodes),
            )
            levels[:, version, metric] = np.where(changes, new, levels[:, version - 1, metric])
    versions = np.array(
        [[random.integers(0, newest[origin] + 1) for origin in range(nodes)] for _ in range(nodes)],
        np.uint16,
    )
    np.fill_diagonal(versions, newest)
    truth = np.column_stack([random.uniform(0, 100, nodes), random.uniform(1, 1e6, nodes)])
    truth[random.random(truth.shape) < 0.2] = math.nan
    return Cluster(versions, Publications(newest, times, last_change, levels), truth)


@dataclass
class Lists:
    """The contents of `Distributions`, as plain lists."""

    known: int = 0
    beyond_by_filter: int = 0
    lag: list[float] = field(default_factory=list)
    age: list[float] = field(default_factory=list)
    bounds: list[list[float]] = field(default_factory=lambda: [[] for _ in METRICS])
    settled: list[list[float]] = field(default_factory=lambda: [[] for _ in METRICS])
    units: list[list[float]] = field(default_factory=lambda: [[] for _ in METRICS])


def pair_by_pair(cluster: Cluster) -> Lists:
    """Compute the measures directly from their definitions, one pair at a time."""
    lists, published = Lists(), cluster.publications
    for observer in range(len(cluster.versions)):
        for origin in range(len(cluster.versions)):
            if observer == origin or published.newest[origin] == 0:
                continue
            held = int(cluster.versions[observer, origin])
            up_to_date = held == published.newest[origin]
            lists.lag.append(
                0.0 if up_to_date else (NOW - int(published.times[origin, held + 1])) / 1e9
            )
            lists.known += held > 0
            for index, metric in enumerate(METRICS):
                changed = int(published.last_change[origin, held, index]) if held else 0
                level, truth = (
                    int(published.levels[origin, held, index]),
                    cluster.truth[origin, index],
                )
                if changed == 0 or level >= ABSENT:
                    continue
                lists.age.append((NOW - int(published.times[origin, changed])) / 1e9)
                if not math.isnan(truth):
                    lists.bounds[index].append(metric.error(level, truth))
                    newest = int(published.levels[origin, published.newest[origin], index])
                    errors = metric.error(level, truth), metric.error(newest, truth)
                    lists.beyond_by_filter += min(errors) > 1
                    at_least = metric.floor if metric.scale == "log" else -math.inf
                    lists.units[index].append(abs(max(metric.value(level), at_least) - truth))
                    if up_to_date:
                        lists.settled[index].append(metric.error(level, truth))
    return lists


def counted(values: list[float]) -> Histogram:
    histogram = Histogram()
    histogram.add(np.array(values), np.ones(len(values), np.int64))
    return histogram


def assert_same(found: Histogram, values: list[float]) -> None:
    """Compare quantiles to within one bin, because rounding can move a value across an edge."""
    expected = counted(values)
    assert found.total == expected.total
    assert found.maximum == pytest.approx(expected.maximum, nan_ok=True, rel=1e-9, abs=1e-9)
    for share in (0.01, 0.5, 0.99):
        assert found.quantile(share) == pytest.approx(
            expected.quantile(share), rel=0.021, abs=1e-9, nan_ok=True
        )


@pytest.mark.verify
@given(clusters())
def test_staleness_matches_the_pairwise_definitions(cluster: Cluster) -> None:
    views = measure_staleness(cluster.versions, cluster.publications, cluster.truth, METRICS, NOW)
    measured = views.combine(0, 1)
    lists = pair_by_pair(cluster)
    nodes = len(cluster.versions)
    assert views.coverage[0] == pytest.approx(lists.known / (nodes * (nodes - 1)))
    assert measured.beyond_by_filter == lists.beyond_by_filter
    assert_same(measured.lag, lists.lag)
    assert_same(measured.age, lists.age)
    for index in range(len(METRICS)):
        assert_same(measured.error_in_bounds[index], lists.bounds[index])
        assert_same(measured.settled_error[index], lists.settled[index])
        assert_same(measured.error_in_units[index], lists.units[index])


@given(clusters(), st.integers(1, 40))
def test_count_holders_does_not_depend_on_the_chunk_size(cluster: Cluster, chunk: int) -> None:
    newest = cluster.publications.newest
    expected = np.zeros((len(newest), 8), np.int64)
    for observer, origin in np.ndindex(*cluster.versions.shape):
        expected[origin, newest[origin] - cluster.versions[observer, origin]] += observer != origin
    with pytest.MonkeyPatch.context() as patch:
        patch.setattr(staleness, "CHUNK_PAIRS", chunk)
        counts, lags = count_holders(cluster.versions, cluster.publications, NOW)
    assert (counts == expected[:, : counts.shape[1]]).all()
    assert not expected[:, counts.shape[1] :].any()
    times = cluster.publications.times
    waited = [
        sum(NOW - times[origin, v + 1] for origin, v in enumerate(held) if v < newest[origin])
        for held in cluster.versions.tolist()
    ]
    assert lags * 1e9 * max(1, len(newest) - 1) == pytest.approx(waited)


@given(clusters())
def test_adding_distributions_sums_counts(cluster: Cluster) -> None:
    measured = measure_staleness(
        cluster.versions, cluster.publications, cluster.truth, METRICS, NOW
    ).combine(0, 1)
    total = Distributions.empty(len(METRICS))
    for _ in range(3):
        total.add(measured)
    assert total.lag.total == 3 * measured.lag.total
    assert total.age.total == 3 * measured.age.total
    assert total.within_bound == [3 * count for count in measured.within_bound]
    for added, once in zip(
        total.error_in_bounds + total.settled_error + total.error_in_units,
        measured.error_in_bounds + measured.settled_error + measured.error_in_units,
        strict=True,
    ):
        assert added.total == 3 * once.total
