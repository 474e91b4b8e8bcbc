"""Subclasses of the protocol library give the answers of both releases that had the library."""

import pytest

from tests.answers.compare import collect_answers, find_differences


@pytest.mark.answers
def test_subclasses_give_the_answers_of_0_5_0_and_those_that_0_6_0_added():
    new, failures = collect_answers("subclasses", None)
    first, first_failures = collect_answers("subclasses", "069c1afb")
    assert not failures | first_failures
    assert not list(find_differences(first, new))

    second, _ = collect_answers("subclasses", "f194d65a")
    intact = {
        key: each for key, each in second.items() if not any(find_differences(first[key], each))
    }
    assert {key for key in first if key.startswith("calls of")} <= intact.keys()
    assert not list(find_differences(intact, new))
