"""The protocol keeps its promises under every triple of features and faults."""

import pytest

from tests.combinations.alerts import AlertStory
from tests.combinations.cases import (
    cover_alerts,
    cover_firewalls,
    cover_fleets,
    cover_storms,
    cover_triples,
    list_all_cases,
    list_triples,
)
from tests.combinations.fleets import FleetStory
from tests.combinations.limits import find_limit
from tests.combinations.storms import Storm
from tests.combinations.story import Story

pytestmark = pytest.mark.verify

SEED = 1
CASES = cover_triples(SEED)


def test_cases_contain_every_triple():
    covered = {triple for case in CASES for triple in list_triples(case)}
    assert all(covered.issuperset(list_triples(case)) for case in list_all_cases())


@pytest.mark.parametrize("case", CASES + cover_firewalls(SEED), ids=str)
def test_promises_hold(case):
    check_outcomes(case, Story(case, SEED).run())


@pytest.mark.parametrize("case", cover_alerts(SEED), ids=str)
def test_each_outage_is_one_alert(case):
    check_outcomes(case, AlertStory(case, SEED).run())


@pytest.mark.parametrize("case", cover_fleets(SEED), ids=str)
def test_leaf_is_watched_whoever_fails_with_it(case):
    check_outcomes(case, FleetStory(case, SEED).run())


def check_outcomes(case, outcomes):
    broken = [outcome for outcome in outcomes if outcome.is_broken]
    assert [str(each) for each in broken if not find_limit(case, each.promise)] == []
    if broken:
        pytest.xfail("; ".join(f"{find_limit(case, each.promise)}: {each}" for each in broken))


@pytest.mark.parametrize("case", cover_storms(SEED), ids=str)
def test_new_alarm_comes_first_in_a_storm(case):
    assert [str(outcome) for outcome in Storm(case, SEED).run() if outcome.is_broken] == []
