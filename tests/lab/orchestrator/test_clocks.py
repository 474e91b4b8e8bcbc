"""Tests the estimate of an agent's clock, whose true offset the test knows."""

from random import Random
from types import SimpleNamespace

import pytest

from priomon_core.config import SECOND
from priomon_lab.experiment.greeting import Greeting
from priomon_lab.orchestrator import clocks

MS = SECOND // 1000


class RemoteClock:
    """A client of an agent that is `there` and `back` away, plus queues and retransmissions."""

    def __init__(self, monkeypatch, seed, there, back):
        self.now, self._random, self._delays = 5 * SECOND, Random(seed), (there, back)
        self.offset = self._random.randrange(-2 * SECOND, 2 * SECOND)
        self._rate = 1 + self._random.choice([-200e-6, 200e-6])
        own = SimpleNamespace(monotonic_ns=lambda: self.now, time_ns=lambda: self.now + 10**18)
        monkeypatch.setattr(clocks, "time", own)

    def read(self):
        return round(self.now * self._rate) + self.offset

    def request(self, *_):
        self._travel(self._delays[0])
        greeting = Greeting("", "", "", None, self.read() + 77 * SECOND, self.read() + 10**18)
        self._travel(self._delays[1])
        self.answered_at_ns = self.now
        return greeting._asdict()

    def poll(self, clock):
        clock.add_reading(self.now, self.request()["monotonic"])

    def _travel(self, delay):
        is_lost = self._random.random() < 0.1
        self.now += delay + self._random.randrange(2 * MS) + is_lost * 300 * MS

    def error_of(self, clock):
        return abs(clock.convert(self.now) - self.read() - 77 * SECOND)


@pytest.mark.parametrize("seed", range(5))
@pytest.mark.parametrize(("there", "back", "limit"), [(40, 40, 4), (70, 10, 34)])
def test_estimate_follows_a_drifting_clock_within_its_uncertainty(
    monkeypatch, seed, there, back, limit
):
    remote = RemoteClock(monkeypatch, seed, there * MS, back * MS)
    clock = clocks.AgentClock(remote)
    assert clock.system_offset == pytest.approx(remote.offset, abs=limit * MS)
    for _ in range(600):  # the clock drifts by 120 ms
        remote.now += SECOND
        assert remote.error_of(clock) < min(limit * MS, clock.uncertainty)
        remote.poll(clock)
    assert 40 * MS < clock.uncertainty < 47 * MS


def test_clock_that_jumps_is_followed_and_counts_as_uncertain(monkeypatch):
    remote = RemoteClock(monkeypatch, 1, MS, MS)
    clock = clocks.AgentClock(remote)
    remote.offset += 3 * SECOND
    for _ in range(5):
        remote.poll(clock)
    assert remote.error_of(clock) < 2 * MS
    assert clock.uncertainty >= 3 * SECOND
