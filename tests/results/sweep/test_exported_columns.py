"""Tests the columns in which a sweep's table is exported."""

from priomon_results.sweep.store import Sweep
from priomon_results.sweep.table import SweepRow, SweepTable, table_columns


def test_setting_that_a_point_lacks_stays_missing_among_numbers_and_words():
    path = "network.bandwidth"
    sweep = Sweep(
        scenario="s",
        scenario_hash="",
        code_version="",
        units={path: "bit/s"},
        parameters={},
        machine={},
    )
    rows = [
        SweepRow(point, not axes, axes, "lag p99", "s", 1, 1.0, 1.0, 1.0, (1.0, 1.0))
        for point, axes in enumerate([{path: 8000.0}, {path: "none"}, {}])
    ]
    assert table_columns(SweepTable(sweep, rows))[path] == ["8000.0", "none", None]
