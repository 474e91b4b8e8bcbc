"""The stores have the limits that the reference states."""

import re
from pathlib import Path

import pytest

from priomon_core.shared import stores

PAGE = Path(__file__).parents[3] / "docs/reference/limits.md"


@pytest.mark.parametrize(
    ("store", "limits"),
    [
        (stores.ConfigStore, ["quota"]),
        (stores.MemberStore, ["quota", "capacity"]),
        (stores.IncidentStore, ["quota", "capacity"]),
        (stores.LeaseStore, ["capacity"]),
        (stores.PingStore, ["quota"]),
        (stores.CustomStore, ["capacity"]),
    ],
)
def test_limits_of_a_store_are_in_its_row(store, limits):
    (row,) = re.findall(rf"^\| {store.name} \|.*", PAGE.read_text("utf-8"), re.MULTILINE)
    for limit in limits:
        assert f" {getattr(store, limit):,} " in row
