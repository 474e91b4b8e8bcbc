"""Tests the findings of `priomon doctor` about the history."""

import pytest

from priomon_monitor.history.doctor import history_findings

DAY, NOW = 86_400, 1_800_000_000
STATUS = {
    "bytes": 20e6,
    "limit_bytes": 100e6,
    "oldest_unix_seconds": NOW - 4 * DAY,
    "problem": None,
    "gap": None,
    "machine_gaps": [],
}
GAP = {"since_unix_seconds": NOW - DAY, "error": "db: timeout"}


@pytest.mark.parametrize(
    ("changes", "fine", "text"),
    [
        ({}, True, "The history reaches back 4 days (20.0 of 100 MB)"),
        ({"bytes": 99e6}, None, "The history is full and reaches back only 4 days"),
        ({"bytes": 99e6, "oldest_unix_seconds": NOW - 40 * DAY}, True, "reaches back 40 days"),
        ({"gap": GAP}, None, "no machine has sent it (db: timeout)"),
    ],
)
def test_doctor_reports_retention_a_full_history_and_gaps(changes, fine, text):
    *_, (found_fine, found_text, _) = history_findings(STATUS | changes, NOW)
    assert found_fine is fine
    assert text in found_text
