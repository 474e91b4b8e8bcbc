"""Which updates a throttled link sends first, and how many."""

import pytest

from priomon_core.config import SECOND, GossipSettings
from priomon_core.congestion import Congestion
from priomon_core.congestion.meter import DATAGRAM_OVERHEAD
from priomon_core.state.dense import WIDE_SLACK
from priomon_core.tree.links import Flow
from priomon_core.tree.scheduler import MIN_BATCH, PUSH_OVERHEAD, Throttle
from tests.support.lone_node import METRICS, MS, replica_with_peers, report_of
from tests.support.lone_tree import CRITICAL, HIGH, LOW


class SlowLink:
    """The link to a neighbour whose limit is `rate`, in a cluster of 100 other origins."""

    def __init__(self, rate=1000):
        self.replica, self.keys = replica_with_peers(100, METRICS)
        self.congestion = Congestion(self.replica)
        self.congestion.controller.add_report(report_of(self.keys[0], rate), 0)
        self.group = self.replica.add_peer_group()
        self.flow = Flow(self.replica, GossipSettings())
        self.now = 0
        self.throttle = Throttle(
            self.replica, self.congestion, GossipSettings(), 1, self.keys[0], 0
        )
        self.throttle.set_rate(rate)

    def update(self, origins, metric):
        for origin in origins:
            slot = self.replica.known(self.keys[origin])
            version = self.replica.versions[slot] = self.replica.versions[slot] + 1
            self.replica.latest.publish(slot, version, [(metric, version)], self.now)
            self.group.log_published(slot, version - 1)

    def select(self, after, is_due=False):
        """Send a push after some milliseconds. Return its origins, and set `entries`."""
        self.now += after * MS
        self.throttle.poll(self.group, self.now)
        self.entries = self.throttle.select(self.group, True, is_due, self.now)
        if self.entries is None:
            return set()
        origins = {self.keys.index(self.replica.values.keys[slot]) for slot, *_ in self.entries}
        self.throttle.spend(PUSH_OVERHEAD - DATAGRAM_OVERHEAD + self.entries.size, self.now)
        self.size = self.entries.size
        self.flow.mark_sent(self.flow.split_into_pushes(self.entries, self.now, 0), self.group)
        self.group.acknowledge(self.flow.number)
        return origins


@pytest.mark.parametrize(("rate", "milliseconds"), [(2000, 500), (8000, 250)])
def test_faster_link_sends_up_to_four_batches_in_a_period(rate, milliseconds):
    link = SlowLink(rate)
    link.update(range(100), LOW)
    assert not link.select(after=milliseconds - 1)
    assert link.select(after=1)


@pytest.mark.parametrize(("rate", "milliseconds"), [(500, 1000), (100, 10 * MIN_BATCH)])
def test_ordinary_updates_wait_for_a_batch_of_one_period_and_fill_it(rate, milliseconds):
    link = SlowLink(rate)
    link.update(range(100), LOW)
    assert not link.select(after=milliseconds - 1)
    assert link.select(after=1)
    batch = rate * milliseconds // 1000
    assert batch - 12 < PUSH_OVERHEAD + link.size <= batch
    assert link.congestion.controller.backlogs.of(link.keys[0]) == milliseconds * MS
    assert link.select(after=10 * milliseconds)
    assert PUSH_OVERHEAD + link.size <= batch  # idle time earns no more


@pytest.mark.parametrize(("rate", "reserved"), [(300, 20), (1000, 64), (10_000, 200)])
def test_critical_updates_leave_at_once_with_a_few_ordinary_ones(rate, reserved):
    link = SlowLink(rate)
    link.update([0], CRITICAL)
    assert link.select(after=0) == {0}
    each = link.size
    link.update(range(2, 100), LOW)
    link.update([1], CRITICAL)
    assert 1 in link.select(after=1000)
    assert link.size == each + reserved // each * each


def test_critical_updates_that_do_not_fit_follow_when_the_peer_can_take_more():
    link = SlowLink(rate=1000)
    link.update(range(80), CRITICAL)
    first = link.select(after=0)
    assert 390 < link.size <= 400
    pause = (PUSH_OVERHEAD + link.size) * 1000 // 800
    assert not link.select(after=pause - 1)
    assert link.select(after=2) == {*range(80)} - first


@pytest.mark.parametrize(("seconds", "first"), [(4, HIGH), (11, LOW)])
def test_ordinary_update_gains_one_priority_class_for_every_five_seconds_of_waiting(seconds, first):
    link = SlowLink(rate=1)
    link.update([0, 1], LOW)
    (waiting,) = {0, 1} - link.select(after=0, is_due=True)
    link.now += seconds * SECOND
    link.update([2], HIGH)
    assert link.select(after=0, is_due=True) == {2 if first == HIGH else waiting}


def test_first_update_of_an_origin_carries_all_changes_and_later_ones_only_the_new():
    link = SlowLink()
    link.update([3], LOW)
    link.group.mark_all_known()
    bases = []
    for _ in range(2):
        link.update([3], CRITICAL)
        link.select(after=1000)
        ((_, _, version, base, size, _),) = link.entries
        bases.append((base, version))
        slot = link.replica.known(link.keys[3])
        assert size == link.size == 6 + link.replica.values.size_of_changes(slot, base, version)
    assert bases == [(1, 3), (3, 4)]


def test_overdrawn_bucket_recovers_within_one_batch():
    link = SlowLink(rate=1000)
    link.throttle.spend(10_000, 0)
    states = []
    for milliseconds in (999, 1000, 1499, 1500):
        link.throttle.poll(link.group, milliseconds * MS)
        states.append((link.throttle.has_tokens(), link.throttle.has_spare()))
    assert states == [(False, False), (True, False), (True, False), (True, True)]


def test_no_origin_starves_when_critical_updates_exceed_the_rate():
    link = SlowLink(600)
    sent = set()
    for _ in range(5):
        link.update(range(100), CRITICAL)
        sent |= link.select(after=1000)
    assert len(sent) == 100


def test_batch_is_filled_in_the_dense_format_too():
    link = SlowLink(rate=300)
    link.update(range(100), LOW)
    link.throttle.poll(link.group, SECOND)
    updates = link.throttle.select(link.group, False, False, SECOND, WIDE_SLACK)
    (part,) = link.flow.split_into_pushes(updates, SECOND, 0, WIDE_SLACK)
    assert 300 - 12 < PUSH_OVERHEAD + part.size <= 300
