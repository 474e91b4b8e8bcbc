"""What a new rate limit means for the echoes in flight, and how long the limit lasts."""

from priomon_core.config import SECOND
from priomon_core.congestion.controller import DRAIN_NS, LATE_ECHOES, MIN_HOLD_NS, State
from tests.core.congestion.test_controller import FAST, PEER, SLOW, limited


def test_only_echoes_sent_since_the_last_decrease_change_the_rate():
    line = limited()
    congestion, rate = line.congestion, line.congestion.rate
    congestion.note_round_trip(PEER, 0, line.now - 1, line.now + FAST)
    assert congestion.rate == rate
    congestion.note_round_trip(PEER, 0, line.now, line.now + FAST)
    assert congestion.rate > rate


def test_hold_time_counts_from_the_last_decrease():
    line = limited()
    line.wait(DRAIN_NS)
    line.echo(SLOW, LATE_ECHOES)
    line.congestion.expire(line.now + MIN_HOLD_NS)
    assert line.congestion.state is State.LIMITED
    line.congestion.expire(line.now + MIN_HOLD_NS + SECOND)
    assert line.congestion.state is State.OPEN
