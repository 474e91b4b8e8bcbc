"""The range that an agent shows for another machine's value."""

from dataclasses import replace
from random import Random

import pytest

from priomon_core.config import SECOND
from priomon_core.filter import Publisher
from priomon_core.metrics import DISK, LOAD, NETWORK, STORAGE, TEMPERATURE
from priomon_core.state.description import MAX_DESCRIPTION_BYTES, THIS_RELEASE, format_description
from priomon_core.state.identity import Address, Identity
from priomon_node.cluster.readings import may_delay
from priomon_node.cluster.views import describe_nodes
from tests.support.fake_agent import FakeAgent

BOUNDED = replace(TEMPERATURE, filter="bounded")


class Peer:
    """A machine that filters one metric, and the agent that receives its updates."""

    def __init__(self, metric, version=THIS_RELEASE.version):
        about = format_description([metric], release=THIS_RELEASE._replace(version=version))
        self.identity = Identity("peer", 1, Address("10.0.0.9", 7946), about)
        self.publisher = Publisher([metric])
        self.publisher.allow_delay(may_delay)
        self.observer = FakeAgent()
        self.version = 0
        self.has_arrived = False

    def sample(self, value, second, is_lost=False):
        self.observer.now = second * SECOND
        if changes := self.publisher.select([value], self.observer.now):
            self.version += 1
            self.has_arrived = not is_lost
            if self.has_arrived:
                self.observer.add_node(self.identity, self.version, changes)

    def shown_at(self, second):
        self.observer.now = round(second * SECOND)
        [reading] = describe_nodes(self.observer, "peer")[0]["metrics"].values()
        return reading["low"], reading["high"]


@pytest.mark.parametrize("interval", [1, 10])
@pytest.mark.parametrize("metric", [TEMPERATURE, BOUNDED, LOAD, DISK, NETWORK, STORAGE])
def test_latest_sample_is_in_the_range_once_its_updates_have_arrived(metric, interval):
    random = Random(interval)
    peer = Peer(replace(metric, silence=45))
    peer.observer.sample_every = interval * SECOND
    position = 0.0
    for second in range(0, 800 * interval, interval):
        step = random.gauss(0, random.choice([0.1, 0.1, 0.5, 3]))
        position = min(max(position + step, 0), 8)
        value = metric.value(position * 10)
        peer.sample(value, second, is_lost=random.random() < 0.2)
        if peer.has_arrived:
            low, high = peer.shown_at(second + random.random() * interval)
            assert low <= value <= high, second


@pytest.mark.parametrize(
    ("metric", "value", "ranges"),
    [
        (TEMPERATURE, 60, [(35, 85), (45, 75), (55, 65)]),
        (BOUNDED, 60, [(55, 65)] * 3),
        (DISK, 0, [(0, 2e6)] * 3),
        (DISK, 16e6, [(4e6, 64e6), (4e6, 64e6), (8e6, 32e6)]),
    ],
)
def test_range_narrows_as_the_filter_of_the_measuring_machine_does(metric, value, ranges):
    peer = Peer(metric)
    peer.sample(value, 0)
    assert [peer.shown_at(second) for second in (0, 31, 61)] == [*map(pytest.approx, ranges)]


def test_refresh_keeps_the_range_narrow_unless_an_update_was_missed():
    peer = Peer(TEMPERATURE)
    peer.sample(60, 0)
    peer.sample(61, 300)
    assert peer.shown_at(300) == (56, 66)
    peer.sample(95, 301, is_lost=True)
    peer.sample(61, 302)
    assert peer.shown_at(302) == (36, 86)


def test_filter_never_makes_a_description_too_long():
    room = MAX_DESCRIPTION_BYTES - len(format_description([TEMPERATURE], {"note": "x"}))
    tags = {"note": "x" * (room + 1)}
    assert format_description([BOUNDED], tags) == format_description([TEMPERATURE], tags)
