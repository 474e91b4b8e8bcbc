"""Tests that corrections never make the time of a run jump."""

from itertools import pairwise
from random import Random
from types import SimpleNamespace

from priomon_lab.experiment.run_clock import RunClock


def test_time_advances_evenly_and_reaches_the_last_correction():
    random, machine = Random(1), SimpleNamespace(now=0)
    clock, readings = RunClock(lambda: machine.now, 5000), []
    for _ in range(1000):
        if random.random() < 0.1:
            clock.correct(start := random.randrange(10_000))
        readings.append(clock.now())
        machine.now += 1000
    steps = [b - a for a, b in pairwise(readings)]
    assert (readings[0], min(steps), max(steps)) == (-5000, 980, 1020)
    machine.now += 500_000
    assert clock.now() == machine.now - start
