"""Tests which jumps of the time count as a pause of this machine."""

import pytest

from priomon_core.config import SECOND
from priomon_core.shared.clock import ClusterClock, Reading, Trust

OLD = 1_800_000_000 * SECOND
NEW = OLD + 500 * SECOND
EARLIER = OLD - 500 * SECOND


@pytest.mark.parametrize(
    ("before", "uptime", "after", "is_pause"),
    [
        pytest.param("a", 60, [("a", NEW, Trust.STEADY)], True, id="peer leaps too"),
        pytest.param("", 60, [], False, id="no peer"),
        pytest.param("", 4000, [("a", NEW, Trust.STEADY)], False, id="never confirmed"),
        pytest.param("a", 60, [("a", NEW, Trust.NEW)], False, id="peer was set"),
        pytest.param("a", 60, [("a", EARLIER, Trust.STEADY)], False, id="backwards"),
        pytest.param("a", 60, [("b", NEW, Trust.STEADY)], False, id="stranger after a boot"),
        pytest.param("a", 4000, [("b", NEW, Trust.STEADY)], True, id="stranger later"),
        pytest.param(
            "a", 60, [("a", OLD, Trust.STEADY), ("a", NEW, Trust.STEADY)], False, id="one by one"
        ),
    ],
)
def test_only_a_leap_of_clocks_that_were_not_set_is_a_pause(before, uptime, after, is_pause):
    clock, now = ClusterClock(OLD, 0), uptime * SECOND
    for name in before:
        clock.hear(Reading(name, OLD, Trust.STEADY, 0))
    offset = after[-1][1] if after else NEW
    clock.tick(OLD + now - 5 * SECOND, now - 5 * SECOND)
    clock.tick(offset + now, now)
    for reading in after:
        clock.hear(Reading(*reading, now + SECOND))
    assert (clock.offset, clock.pauses.paused_at) == (offset, now if is_pause else None)


def test_peers_learn_of_a_step_for_a_minute_even_if_they_agree():
    clock = ClusterClock(OLD, 0)
    clock.tick(NEW, 0)
    clock.hear(Reading("a", NEW, Trust.NEW, 0))
    assert [clock.reading("", at * SECOND).trust for at in (59, 60)] == [Trust.NEW, Trust.STEADY]
