"""Bars and charts drawn with Unicode characters."""

from hypothesis import given
from hypothesis import strategies as st

from priomon_node.display.text import render_bar, render_chart

HEAVY, LIGHT = {"━": 2, "╾": 1, "╸": 1}, {"─": 2, "╾": 1, "╴": 1}  # halves of a character
SHARE = st.floats(0, 100)


@given(SHARE, SHARE, st.integers(1, 50))
def test_bar_is_thick_up_to_the_lower_bound_and_thin_up_to_the_upper_bound(
    one: float, other: float, columns: int
) -> None:
    low, high = sorted((one, other))
    drawn = render_bar(low, high, columns)
    certain = sum(HEAVY.get(each, 0) for each in drawn)
    possible = certain + sum(LIGHT.get(each, 0) for each in drawn)
    half = 50 / columns  # %
    assert len(drawn) == columns
    assert low - half <= certain * half <= low + 1e-9
    assert high - 1e-9 <= possible * half <= high + half


def test_chart_has_one_column_per_value_and_gaps_for_none() -> None:
    assert render_chart([0.0, None, 50.0, 100.0, 200.0], 100.0, 2) == ["   ██", "▁ ███"]
