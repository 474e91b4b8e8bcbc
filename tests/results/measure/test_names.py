"""Finding the measure that a user's text names."""

import pytest

from priomon_core.errors import SettingError
from priomon_results.measure.catalog import resolve_measure_name

NAMES = ["μ", "λ", "задержка", "遅延", "lost", "lost %", "Lost", "delay < 1 s", "delay > 1 s"]


@pytest.mark.parametrize("suffix", ["", " last"])
@pytest.mark.parametrize("name", NAMES)
def test_exact_name_wins(name, suffix):
    assert resolve_measure_name(name, [each + suffix for each in NAMES]) == name + suffix


@pytest.mark.parametrize(("text", "name"), [("Задержка", "задержка"), ("delay<1 s", "delay < 1 s")])
def test_case_and_spacing_do_not_matter(text, name):
    assert resolve_measure_name(text, NAMES) == name


def test_ambiguous_name_lists_the_candidates():
    with pytest.raises(SettingError, match=r"ambiguous .* one of 'delay < 1 s', 'delay > 1 s'$"):
        resolve_measure_name("delay_1_s", NAMES)


@pytest.mark.parametrize(("text", "other"), [("μ", "λ"), ("delay < 1 s", "delay > 1 s")])
def test_missing_measure_is_not_replaced_by_another(text, other):
    with pytest.raises(SettingError, match="unknown measure"):
        resolve_measure_name(text, [other])
