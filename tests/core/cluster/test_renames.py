"""The record of the names that machines had before."""

from math import inf

import pytest

from priomon_core.cluster import renames
from priomon_core.cluster.renames import PendingRename, Rename
from priomon_core.config import SECOND
from tests.support.lone_node import lone_stores

WEEK = 7 * 24 * 3600 * SECOND
PENDING = PendingRename("old", "new", "10.0.0.7")


def test_rename_is_pending_until_it_is_recorded_or_a_week_has_passed():
    config = lone_stores().config
    renames.begin_rename(config, PENDING, 0)
    assert [renames.list_pending(config, now) for now in (WEEK - 1, WEEK)] == [[PENDING], []]
    assert [renames.is_being_renamed(config, name, 0) for name in ("old", "new")] == [True, False]
    renames.record_rename(config, Rename("old", "new", 100), 0)
    assert renames.list_pending(config, 0) == []
    assert renames.list_renames(config, 100 * WEEK) == [Rename("old", "new", 100)]


def test_only_the_latest_renames_are_kept_in_the_order_of_their_times(monkeypatch):
    monkeypatch.setattr(renames, "MAX_RENAMES", 3)
    stores = lone_stores()
    stores.set_wall_clock(1_800_000_000 * SECOND, 0)
    config = stores.config
    config.put({"renamed yesterday x": "y"}, 0, None)
    for step, (old, seconds) in enumerate([("d", 9), ("c", 100), ("b", 20), ("a", 20)]):
        renames.record_rename(config, Rename(old, "new", seconds), step * SECOND)
    assert [rename.old for rename in renames.list_renames(config, 0)] == ["b", "a", "c"]


@pytest.mark.parametrize(
    ("history", "name", "periods"),
    [
        ("", "a", [("a", 0, inf)]),
        ("ab bc", "c", [("a", 0, 1), ("b", 0, 2), ("c", 0, inf)]),
        ("ab", "a", [("a", 1, inf)]),  # a new machine that has the name now
        ("ab ca", "a", [("c", 0, 2), ("a", 1, inf)]),
        ("ab ba", "a", [("a", 0, 1), ("b", 0, 2), ("a", 1, inf)]),
        ("ca ab", "a", [("a", 2, inf)]),
        ("ab ac", "a", [("a", 2, inf)]),
    ],
)
def test_history_of_a_machine_follows_its_names_and_excludes_other_machines(history, name, periods):
    """Each pair of letters is a rename, one second after the one before."""
    steps = [Rename(old, new, at) for at, (old, new) in enumerate(history.split(), 1)]
    assert renames.find_periods(steps, name) == periods
