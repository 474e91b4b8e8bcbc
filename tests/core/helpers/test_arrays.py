"""The plain Python versions of the C helpers, which no other test reaches in a compiled tree."""

from array import array

import pytest

from priomon_core.helpers import arrays


@pytest.mark.parametrize(
    ("function", "arguments", "expected"),
    [
        (arrays.round_nearest, (2.5,), 2),
        (arrays.round_nearest, (-2.6,), -3),
        (arrays.as_tuple, ((1, 2),), (1, 2)),
        (arrays.lowest_set_bit, (1,), 0),
        (arrays.lowest_set_bit, (0b101000,), 3),
        (arrays.alloc_ints, (8,), array("i", [0] * 8)),
        (arrays.alloc_longs, (8,), array("q", [0] * 8)),
        (arrays.count_nonzero, ([7, 0, 7, 7, 7], 1, 4), 2),
        (arrays.first_above, ([1, 3, 3, 5], 4, 0), 0),
        (arrays.first_above, ([1, 3, 3, 5], 4, 3), 3),
        (arrays.first_above, ([1, 3, 3, 5], 2, 9), 2),
    ],
)
def test_helper_returns_what_its_c_version_does(function, arguments, expected):
    assert function(*arguments) == expected


@pytest.mark.parametrize(
    ("view", "code", "number"),
    [
        (arrays.view_ints, "i", -(2**31)),
        (arrays.view_longs, "q", -(2**63)),
        (arrays.view_longs, "Q", 2**64 - 1),
    ],
)
def test_view_shares_its_memory_and_keeps_the_sign(view, code, number):
    memory = array(code, [number, 0])
    cells = view(memory)
    arrays.view_from(cells, 1)[0] = cells[0]
    assert cells.tolist() == memory.tolist() == [number, number]


@pytest.mark.parametrize(("copy", "code"), [(arrays.copy_ints, "i"), (arrays.copy_longs, "q")])
def test_copy_changes_only_the_target_range(copy, code):
    target = array(code, [0] * 5)
    copy(array(code, [1, 2, 3, 4]), 1, 2, target, 2)
    assert target.tolist() == [0, 0, 2, 3, 0]
