"""Whole simulations give the results that are stored in runs.txt."""

import pytest

from tests.pinned.runs import FILE, SCENARIOS, describe_run


@pytest.mark.essential
@pytest.mark.parametrize("name", SCENARIOS)
def test_summary_is_unchanged(name):
    lines = FILE.read_text("utf-8").splitlines()
    pinned = [line for line in lines if line.startswith(f"{name}.")]
    assert describe_run(name) == pinned, "if this is intended, run `python -m tests.pinned.runs`"
