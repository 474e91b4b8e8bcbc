"""The queue that acks reveal, and how a storm of alarms adapts to it. Times are in ms."""

from random import Random

import pytest

from priomon_core.tree.queues import QueueGauge
from tests.combinations.storms import NODES, Storm, StormCase
from tests.support.lone_node import MS

USUAL = 100 * MS


def watch(seed, round_trip, lost=()):
    """Push every 100 ms for 6 s, with acks at random times. A lost push is resent after 1 s."""
    random, gauge = Random(seed), QueueGauge()
    acked_at = {n: 100 * n + round_trip + 1000 * (n in lost) for n in range(1, 62)}
    for now in range(100, 6001, 10):
        if now % 100 == 0:
            gauge.note_alarm(now // 100, now * MS)
            if now // 100 - 10 in lost:
                gauge.note_resend(now // 100 - 10)
        if random.random() < 0.05:
            acked = min(n for n, at in acked_at.items() if at > now) - 1
            gauge.note_ack(acked, USUAL, now * MS)
    return gauge


@pytest.mark.parametrize("queue", [500, 1000, 3000])
def test_delay_is_right_to_within_the_time_between_pushes_and_expires(queue):
    gauge = watch(queue, 100 + queue)
    assert queue - 100 <= gauge.delay(6000 * MS) / MS <= queue
    assert (gauge.delay(17_000 * MS), gauge.is_nearly_full(17_000 * MS)) == (0, True)
    assert not gauge.is_nearly_full(37_000 * MS)


@pytest.mark.parametrize("seed", range(5))
def test_loss_and_late_acks_are_no_queue(seed):
    lost = Random(seed).sample(range(1, 50), 10)
    assert not watch(seed, 100, lost).is_nearly_full(6000 * MS)


def test_prompt_ack_ends_the_delay():
    gauge = watch(1, 1100)
    gauge.note_alarm(61, 8000 * MS)
    gauge.note_ack(61, USUAL, 8100 * MS)
    assert gauge.delay(8100 * MS) == 0


def count_storm_bytes(slow):
    storm = Storm(StormCase("healthy", slow, 60, False, False, False), seed=1)
    before = sum(map(storm.driver.traffic.budget_spent, NODES))
    delay, *others = storm.run()
    assert delay.value <= 4
    assert not any(outcome.is_broken for outcome in others)
    return sum(map(storm.driver.traffic.budget_spent, NODES)) - before


@pytest.mark.essential
def test_storm_on_slow_lines_does_not_feed_itself():
    assert count_storm_bytes("all") < 1.25 * count_storm_bytes("none")
