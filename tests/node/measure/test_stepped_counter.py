"""The rate of a counter that advances in steps, and of one that only seems to."""

import pytest

from priomon_core.config import SECOND
from priomon_node.measure.stepped_counter import SteppedCounter


def read_means(increases):
    """Return the last second's mean after each increase. There are four per second."""
    counter, means = SteppedCounter(0), []
    for number, increase in enumerate(increases, 1):
        counter.correct(4 * increase, number * SECOND // 4)
        means.append(counter.mean.read())
    return means


def step(increase, readings=8):
    return [0] * (readings - 1) + [increase]


def test_stepped_rate_follows_each_advance_at_once_and_ends_when_one_is_overdue():
    means = read_means(step(200) * 3 + step(600) + [0] * 14)
    assert means[15:] == [100] * 16 + [300] * 11 + [225, 150, 75, 0]


def test_advances_that_are_seen_early_or_late_hardly_change_the_rate():
    means = read_means(step(200) * 2 + (step(200, 7) + step(200, 9)) * 5)[15:]
    assert means == pytest.approx([100] * len(means), rel=0.05)


@pytest.mark.parametrize(
    "before",
    [step(1) * 3 + [0], step(1, 12) * 3 + [0] * 11, [1] * 9 + [0] * 7, [0] * 40],
    ids=["out of step", "slow steps", "one pause", "silence"],
)
def test_flood_on_an_ordinary_card_starts_and_ends_without_delay(before):
    means = read_means([1] * 3 + before + [100] * 4 + [0] * 4)[-8:]
    assert means == pytest.approx([100, 200, 300, 400, 300, 200, 100, 0], abs=1)


def test_stray_packet_or_one_late_advance_does_not_end_the_steps():
    assert max(read_means(step(200) * 2 + step(1, 3) + step(200, 5))[15:]) == 101
    assert read_means(step(200) * 2 + step(200, 12) + step(200))[-1] == 100


@pytest.mark.parametrize("readings", [4, 8])
@pytest.mark.parametrize("silence", [-2, 0, 3, 40])
def test_first_advances_of_a_stepped_card_do_not_exceed_its_rate(readings, silence):
    increases = [0] * 50 + step(25 * readings, readings) * 6
    means = read_means(increases[50 - silence :])[3:]
    assert max(means) == means[-1] == 100


def test_flood_on_a_card_that_was_never_used_is_at_most_one_check_late():
    means = read_means([0] * 40 + [100] * 5)[-4:]
    assert all(mean >= least for mean, least in zip(means, (100, 200, 300, 400), strict=True))
