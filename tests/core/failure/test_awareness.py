"""Lifeguard's local health score: problems raise it, and answered probes lower it."""

import pytest

from priomon_core.failure.swim import MAX_AWARENESS_SCORE, Awareness


@pytest.mark.parametrize(
    ("happened", "score"),
    [
        ([], 0),
        ([-1], 0),
        ([1], 1),
        ([3, -1], 2),
        ([1, -1, -1, 1], 1),
        ([5, 5], MAX_AWARENESS_SCORE),
        ([5, 5, -1], MAX_AWARENESS_SCORE - 1),
    ],
)
def test_local_health_score_stays_within_its_limits_and_scales_timeouts(
    happened: list[int], score: int
) -> None:
    awareness = Awareness()
    for what in happened:
        if what < 0:
            awareness.improve()
        else:
            awareness.worsen(what)
    assert awareness.score == score
    assert awareness.scale(500) == 500 * (score + 1)
