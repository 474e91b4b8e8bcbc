"""Tests what a phone gets when the machine of a site boots last after a power cut."""

import pytest

from tests.histories.history import PHONE_CHANNEL, History
from tests.histories.player import play

pytestmark = pytest.mark.verify

POWER_CUT = [
    ("depend", "a1", "a2"),
    ("wait", 20),
    ("crash", "a1"),
    ("crash", "a2"),
    ("shop", "fails"),
    ("start", "a1"),
    ("wait", 70),
]


@pytest.mark.parametrize(
    ("steps", "titles"),
    [
        ([("start", "a2"), ("wait", 40), ("shop", "works")], []),
        ([("start", "a2")], ["shop is down"]),
        ([], ["a2 has not come back"]),
    ],
    ids=["both return", "only the machine returns", "neither returns"],
)
def test_site_waits_for_its_machine_to_boot(steps, titles):
    judge = play(History("a1 a2", [*POWER_CUT, *steps]))
    assert not judge.violations
    assert [message["title"] for message in judge.messages[PHONE_CHANNEL]] == titles
