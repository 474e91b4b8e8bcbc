"""The fingerprint that tells whether a run has changed the user's modules."""

import sys
from types import ModuleType

import pytest

from priomon_sim.user_code.state import take_fingerprint


@pytest.mark.parametrize(("size", "is_compared"), [(1000, True), (1_000_000, False)])
def test_state_that_is_too_large_to_compare_counts_as_changed(monkeypatch, size, is_compared):
    study = ModuleType("study")
    study.table = bytearray(size)
    monkeypatch.setitem(sys.modules, "study", study)
    assert (take_fingerprint(["study"]) == take_fingerprint(["study"])) == is_compared
