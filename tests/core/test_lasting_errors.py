"""The setting `lasting_error`: a change within the bound is published if it lasts."""

from dataclasses import replace
from random import Random
from statistics import fmean

import pytest

from priomon_core.config import SECOND
from priomon_core.errors import SettingError
from priomon_core.filter import Publisher
from priomon_core.metrics import CPU, NETWORK, Priority

LINK = replace(NETWORK, lasting_error=3.0, silence=1000.0)
BASE = NETWORK.floor * 2**12  # is published without rounding


def publish(metric, samples, every=1):
    """Return the published values by their time in seconds."""
    publisher = Publisher([metric])
    return {
        index * every: metric.value(level)
        for index, sample in enumerate(samples)
        for _, level in publisher.select([sample], index * every * SECOND)
    }


@pytest.mark.parametrize("name", ["weighted", "bounded"])
@pytest.mark.parametrize(
    ("bounds", "every", "times"),
    [(0.9, 1, [0, 4]), (-0.9, 1, [0, 4]), (0.4, 1, [0, 8]), (0.4, 5, [0, 10]), (0.14, 1, [0])],
)
def test_error_is_published_when_its_sum_reaches_the_limit(name, bounds, every, times):
    samples = [BASE] + [BASE * 2**bounds] * 50
    assert list(publish(replace(LINK, filter=name), samples, every)) == times
    assert list(publish(replace(LINK, filter=name, lasting_error=None), samples, every)) == [0]


def test_noise_around_the_published_value_cancels_out():
    assert list(publish(LINK, [BASE] + [BASE * 1.8, BASE / 1.8] * 50)) == [0]


def test_low_priority_still_waits_for_a_minute():
    samples = [BASE] + [BASE * 1.8] * 100
    assert list(publish(replace(LINK, priority=Priority.LOW), samples)) == [0, 60]


@pytest.mark.parametrize("seed", range(5))
def test_mean_of_every_minute_is_close_on_a_busy_link_with_bursts(seed):
    random = Random(seed)
    length, interval = random.randint(3, 20), random.randint(30, 90)
    samples = [
        65e6 * (1.8 if second % interval < length else 1) * random.gauss(1, 0.05)
        for second in range(600)
    ]
    published = publish(replace(LINK, silence=None), samples)
    held = [published[max(at for at in published if at <= second)] for second in range(600)]
    for start in range(0, 600, 60):
        minute = slice(start, start + 60)
        assert fmean(held[minute]) == pytest.approx(fmean(samples[minute]), rel=0.15)


@pytest.mark.parametrize(
    ("metric", "seconds", "message"),
    [(CPU, 3.0, "needs a log scale"), (NETWORK, 0.0, "must be above 0 s")],
)
def test_invalid_setting_is_refused(metric, seconds, message):
    with pytest.raises(SettingError, match=message):
        replace(metric, lasting_error=seconds)
