"""Chooses few cases that together contain every triple of features: a covering array."""

from itertools import combinations, product
from random import Random
from typing import NamedTuple

from priomon_sim.invariants.firewalls import SHAPES
from priomon_sim.invariants.fuzz import FAULT_KINDS
from tests.combinations.fleets import list_all_fleets
from tests.combinations.storms import list_all_storms
from tests.combinations.story import LOSSES

OVERLAYS = ("complete", "ring", "star")
CANDIDATES = 40  # for each case; the one with the most new triples is taken


class Case(NamedTuple):
    """One choice for each feature. A cluster has servers and devices; see story.py."""

    fault: str
    victim: str
    graph: str
    period: int
    budgets: bool
    nat: bool
    alarms: bool
    unit: bool  # `suspicion_unit`
    slow: bool
    loss: int = 0  # in percent

    def __str__(self):
        features = [name for name, value in self._asdict().items() if value is True]
        features += [f"loss{self.loss}"] * bool(self.loss)
        return "-".join([self.fault, self.victim, self.graph, f"{self.period}s", *features])


def list_all_cases(graphs=OVERLAYS):
    """Return every combination in which each feature can take effect."""
    faults = [kind for kind in FAULT_KINDS if kind != "one-way"] + ["deaf", "mute"]
    choices = [faults, ["server", "device"], graphs, [1, 10, 60]]
    cases = map(Case._make, product(*choices, *[[False, True]] * 5, LOSSES))
    return [case for case in cases if not (case.unit and case.period == 1)]


def list_triples(case):
    """Return each set of three (feature, value) pairs that a case contains."""
    return combinations(enumerate(case), 3)


def list_pairs(case):
    """Return each set of two (feature, value) pairs that a case contains."""
    return combinations(enumerate(case), 2)


def cover_triples(seed):
    """Return cases on overlays that contain every triple. Each seed gives other cases."""
    return _cover(list_all_cases(), list_triples, Random(f"{seed} cases"))


def cover_firewalls(seed):
    """Return cases behind firewalls that contain every pair."""
    return _cover(list_all_cases(SHAPES), list_pairs, Random(f"{seed} firewalls"))


def cover_alerts(seed):
    """Return cases for alerting, on a full mesh and behind firewalls, that contain every pair."""
    cases = list_all_cases(["complete", *SHAPES])
    # Each node evaluates its alerts every second, so the long stories would take minutes.
    cases = [case for case in cases if case.period < 60 and not (case.period > 1 and case.budgets)]
    return _cover(cases, list_pairs, Random(f"{seed} alerts"))


def cover_storms(seed):
    """Return storms of alarms that contain every pair."""
    return _cover(list_all_storms(), list_pairs, Random(f"{seed} storms"))


def cover_fleets(seed):
    """Return fleets with two victims that contain every triple."""
    return _cover(list_all_fleets(), list_triples, Random(f"{seed} fleets"))


def _cover(cases, list_parts, random):
    cases_with = {}
    for case in cases:
        for part in list_parts(case):
            cases_with.setdefault(part, []).append(case)
    missing = set(cases_with)
    chosen = []
    for part in sorted(cases_with, key=lambda part: len(cases_with[part])):  # rarest first
        if part in missing:
            candidates = random.choices(cases_with[part], k=CANDIDATES)
            best = max(candidates, key=lambda case: len(missing.intersection(list_parts(case))))
            missing.difference_update(list_parts(best))
            chosen.append(best)
    return chosen
