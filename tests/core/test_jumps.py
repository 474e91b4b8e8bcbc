"""Jumps, and samples that a user's filter calls critical: their mark and its way on the wire."""

import math
from dataclasses import replace

import pytest
from hypothesis import given
from hypothesis import strategies as st

from priomon_core.config import SECOND, GossipSettings
from priomon_core.errors import SettingError
from priomon_core.filter import Filter, Publisher
from priomon_core.metrics import BUILT_IN, CPU, MAX_METRICS, NETWORK, STORAGE, Priority
from priomon_core.state.replica import AgentReplica
from priomon_core.state.table import Update
from priomon_core.tree.strategy import Tree
from priomon_sim.engine.publications import PublicationLog
from tests.support.core_cluster import CoreCluster
from tests.support.lone_node import identity_of

JUMPY = replace(CPU, jump=30.0)


class Choosy(Filter):
    def worth(self, position, held, now):
        return {10: Priority.CRITICAL, 11: Priority.LOW}.get(position, position > 5)


def publish(metric, samples):
    """Return the changes of each sample, with their mark."""
    publisher = Publisher([metric])
    return [
        publisher.add_mark(publisher.select([value], second * SECOND))
        for second, value in enumerate(samples)
    ]


@pytest.mark.parametrize(
    ("metric", "samples", "letters"),
    [
        (JUMPY, [90, 90, 61, 31, 40.5, 70.5, math.nan, 0], "r.rUrU.U"),
        (replace(JUMPY, jump=2.0), [10, 11, 12], "r.U"),
        (replace(JUMPY, jump=1e-6), [10.1, 10.1], "r."),
        (replace(NETWORK, jump=8.0), [2e4, 8e4, 64e4, 2e4], "rrUU"),
        (replace(STORAGE, jump=3.0), [10, 12, 10, 12, 13], "rrr.U"),
        (replace(CPU, filter=f"{__name__}:Choosy"), [0, 5, 40, 50, 40], "r.rUr"),
    ],
)
def test_only_urgent_samples_are_marked(metric, samples, letters):
    assert "".join(".rU"[len(changes)] for changes in publish(metric, samples)) == letters


@given(st.lists(st.floats(0, 100), max_size=40))
def test_mark_changes_no_value(samples):
    assert [changes[:1] for changes in publish(JUMPY, samples)] == publish(CPU, samples)


def test_filter_cannot_choose_another_priority():
    with pytest.raises(SettingError, match="Choosy: worth returned the priority LOW"):
        publish(replace(CPU, filter=f"{__name__}:Choosy"), [55])


@pytest.mark.parametrize(("metric", "jump"), [(CPU, 0), (CPU, math.nan), (NETWORK, 1)])
def test_jump_must_be_a_change(metric, jump):
    with pytest.raises(SettingError, match="the jump must be"):
        replace(metric, jump=jump)


def test_mark_never_exceeds_the_bitmap_of_metrics():
    publisher = Publisher([replace(JUMPY, name=f"m{index}") for index in range(MAX_METRICS)])
    publisher.select([0] * MAX_METRICS, 0)
    assert len(publisher.add_mark(publisher.select([50] * MAX_METRICS, SECOND))) == MAX_METRICS


@pytest.mark.parametrize("count", [1, 4, 7, 20])
def test_agent_and_simulation_agree_on_marks_and_sizes(count):
    metrics = [replace(CPU, name=f"m{index}") for index in range(count)]
    identity = identity_of(0, metrics)
    stores = AgentReplica(identity, metrics).latest, PublicationLog([identity], metrics)
    for values in stores:
        for version, changes in enumerate([[(0, 1)], [(0, 90), (count, 0)], [(0, 80)]], 1):
            values.publish(0, version, changes, 0)
        marked = [len(values.marked_changes(0, since, 3)) == 2 for since in range(3)]
        assert marked == [False, True, False]
        assert [values.classify(0, since, 3) for since in (1, 2)] == [0, Priority.HIGH]
        sizes = values.size_of_changes(0, 1, 3), values.size_of_changes(0, 2, 3)
        assert sizes == (4 + count // 7, 3) and values.weigh(0, 1, 3, 0, 1)[1] == sizes[0]


def test_repeated_mark_is_not_urgent_again():
    values = AgentReplica(identity_of(0, [CPU]), [CPU]).latest
    values.store(0, Update(2, 0, ((0, 90), (1, 0))), 0, base=1)
    values.store(0, Update(3, 0, ((0, 80), (1, 0))), 0, base=1)
    assert values.is_alarm(0, 1, 3) and not values.is_alarm(0, 2, 3)


@pytest.mark.parametrize(("value", "is_quick"), [(70, True), (25, False)])
def test_every_node_forwards_a_jump_at_once_in_real_datagrams(value, is_quick):
    cluster = CoreCluster(12, gossip=GossipSettings(period=30 * SECOND, degree=3), strategy=Tree)
    origin = cluster.members["n7"]
    origin.node.set_metrics([JUMPY, *BUILT_IN[1:]])
    origin.node.sample([10, 0, 0, 0], cluster.now)
    cluster.run(400)
    origin.node.sample([value, 0, 0, 0], cluster.now)
    cluster._flush(origin)
    cluster.run(0.5)
    replicas = [member.replica for member in cluster.members.values()]
    held = {each.values.changes(each.known(origin.identity.key), 0, 1)[0] for each in replicas}
    assert held == {(0, CPU.level(each)) for each in ([value] if is_quick else [value, 10])}
