"""Plays histories with clones, and shows with a planted fault that their judge would notice."""

import pytest

from priomon_core.cluster.members import MemberRegistry
from priomon_core.cluster.namesakes import Namesakes
from tests.histories.clones import play
from tests.histories.history import History

pytestmark = pytest.mark.verify

BOOT = [("boot", "copy1"), ("wait", 20)]
RENAMED = History("db a1", [*BOOT, ("rename", "copy1"), ("wait", 60), ("memory", 90)])
HISTORIES = {
    "renamed": RENAMED,
    "taken down during an alert": History(
        "db a1", [("memory", 90), ("wait", 15), *BOOT, ("wait", 70), ("down", "copy1")]
    ),
    "original restarts": History("db a1", [*BOOT, ("restart", "db"), ("wait", 30)]),
    "crashes": History("db a1 a2", [("boot", "copy1"), ("wait", 5), ("crash", "copy1")]),
}


@pytest.mark.parametrize("name", HISTORIES)
def test_copy_changes_nothing_of_the_original(name):
    assert not play(HISTORIES[name]).violations


def test_cluster_that_takes_the_copy_for_the_original_is_caught(monkeypatch):
    monkeypatch.setattr(Namesakes, "update", lambda *_: None)
    monkeypatch.setattr(MemberRegistry, "wanted_name", lambda _, machine: machine.name)
    kinds = {each.kind for each in play(RENAMED).violations}
    assert {"changed configuration", "lost alert", "lost history"} <= kinds
