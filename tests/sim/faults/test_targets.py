"""Node selectors: parsing, random selection and error messages."""

from __future__ import annotations

from random import Random

import pytest
from hypothesis import given
from hypothesis import strategies as st

from priomon_core.errors import SettingError
from priomon_sim.faults.targets import parse_targets

NAMES = [f"node{i:02}" for i in range(20)]
DOWN = {3, 4, 15}
RUNNING = [i not in DOWN for i in range(20)]


def chosen(text: str, seed: int = 1) -> list[int]:
    return parse_targets(text).choose(NAMES, RUNNING, Random(seed))


@pytest.mark.parametrize(
    ("text", "nodes"),
    [
        ("node03", [3]),
        ("node3", [3]),
        (" node1* ", [*range(10, 20)]),
        ("node1?, node03", [3, *range(10, 20)]),
        ("not node1*", [*range(10)]),
        ("not node0*, node1[0-8]", [19]),
        ("all", [*range(20)]),
        ("down", [3, 4, 15]),
        ("0", []),
        ("100 % of node0[5-7]", [5, 6, 7]),  # the space is optional
        ("100% of node0[5-7]", [5, 6, 7]),
        ("2 of node03, node05, node06", [5, 6]),
        ("3 of down", [3, 4, 15]),
    ],
)
def test_selector_matches_the_expected_nodes(text: str, nodes: list[int]) -> None:
    assert chosen(text) == nodes


@given(st.integers(0, 17), st.integers(0, 2**32))
def test_count_selector_picks_running_nodes_deterministically(count: int, seed: int) -> None:
    nodes = chosen(str(count), seed)
    assert nodes == sorted(set(nodes)) == chosen(str(count), seed)
    assert len(nodes) == count
    assert not DOWN & set(nodes)


@pytest.mark.parametrize(
    ("text", "count"),
    [("24%", 4), ("100%", 17), ("50% of node0*", 4), ("34% of down", 1), ("0%", 0)],
)
def test_percentage_selector_applies_to_the_running_or_the_down_nodes(
    text: str, count: int
) -> None:
    assert len(chosen(text)) == count


def test_different_seeds_pick_different_nodes() -> None:
    assert len({tuple(chosen("5", seed)) for seed in range(10)}) > 5


@pytest.mark.parametrize(
    ("text", "message"),
    [
        ("", "expected nodes such as"),
        ("120%", "expected at most 100%"),
        ("2.5", "expected nodes such as"),
        ("2.5 of node0*", "expected nodes such as"),
        ("node0 node1", "expected nodes such as"),
        ("node0,,node1", "expected nodes such as"),
        ("not all", "expected nodes such as"),
        ("-3", "no node is called '-3'"),
        ("nodes3", "no node is called 'nodes3'; did you mean 'node"),
        ("host*", r"no node is called 'host\*'; names go from node00 to node19"),
        ("node01, 5 of x", "expected nodes such as"),
        ("18", "cannot pick 18 nodes: only 17 are running at that time"),
        ("4 of down", "cannot pick 4 nodes: only 3 are down at that time"),
    ],
)
def test_invalid_selector_is_refused_with_a_reason(text: str, message: str) -> None:
    with pytest.raises(SettingError, match=message):
        chosen(text)
