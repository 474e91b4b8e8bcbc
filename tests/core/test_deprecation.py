"""Renamed keyword arguments."""

import pytest

from priomon_core.deprecation import renamed_keyword


@renamed_keyword("old", "new")
def echo(new):
    return new


def test_former_keyword_works_and_warns_its_caller():
    with pytest.warns(DeprecationWarning, match="old is now called new") as caught:
        assert (echo(old=1), echo(new=2), echo(3)) == (1, 2, 3)
    assert [warning.filename for warning in caught] == [__file__]


def test_both_keywords_are_refused():
    with pytest.raises(TypeError):
        echo(old=1, new=2)
