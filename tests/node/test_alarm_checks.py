"""The means and the setting behind an agent's checks of alarm thresholds."""

import math

import pytest

from priomon_core.config import SECOND
from priomon_node.measure.sliding_mean import SlidingMean
from priomon_node.settings.agent import load
from priomon_node.settings.values import SettingsError


def test_sliding_mean_weights_uneven_intervals_and_needs_a_whole_second():
    mean = SlidingMean()
    readings = [(0, 5), (0.5, 10), (1, 20), (1.25, 40), (1.5, math.nan), (2, 1), (4, 7)]
    means = []
    for seconds, value in readings:
        mean.add(value, round(seconds * SECOND))
        means.append(mean.read())
    nan = math.nan
    assert means == pytest.approx([nan, nan, 15, 22.5, nan, nan, 7], nan_ok=True)


@pytest.mark.parametrize("text", ["0", "1e9", "never"])
def test_invalid_interval_is_refused_with_the_choices(text):
    with pytest.raises(SettingsError, match=r"expected auto, off, or 0\.02 to 3600 s"):
        load({"alarm_every": text, "name": "a"}, {})
