"""When an agent ends the notification records of releases before 0.4.0."""

from unittest.mock import Mock

import pytest

from priomon_core.alerting.freshness import Standing
from priomon_monitor.alerts import state_file


@pytest.mark.parametrize(
    ("standing", "counts"),
    [
        (Standing.CURRENT, [1, 1, 2]),
        (Standing.ISOLATED, [0, 0, 0]),
    ],
)
def test_records_are_checked_after_each_change(monkeypatch, standing, counts):
    monkeypatch.setattr(state_file, "expire_records", expire := Mock())
    evaluator = Mock()
    evaluator.freshness.standing.return_value = standing
    converter = state_file.OldRecords(Mock(), evaluator, Mock(), {})
    for changes, count in zip((1, 1, 2), counts, strict=True):
        evaluator.ledger.store.changes = changes
        converter.poll()
        assert expire.call_count == count
