"""Runs the campaign, and prints the broken promises and the worst case of each promise.

Example: python -m tests.combinations --seed 2 --with star 60s --without budgets
"""

import argparse
import sys
from collections import defaultdict

from tests.combinations.alerts import AlertStory
from tests.combinations.cases import (
    cover_alerts,
    cover_firewalls,
    cover_fleets,
    cover_storms,
    cover_triples,
)
from tests.combinations.fleets import FleetStory
from tests.combinations.limits import find_limit
from tests.combinations.storms import Storm
from tests.combinations.story import Story


def main():
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--seed", type=int, default=1)
    words = {"nargs": "+", "default": [], "metavar": "WORD"}
    parser.add_argument("--with", dest="wanted", help="only cases with all of these", **words)
    parser.add_argument("--without", help="only cases with none of these", **words)
    parser.add_argument("--all", action="store_true", help="also print the promises that hold")
    options = parser.parse_args()

    results = defaultdict(list)
    unexpected = []
    kinds = [(Story, cover_triples), (Story, cover_firewalls), (Storm, cover_storms)]
    kinds += [(FleetStory, cover_fleets), (AlertStory, cover_alerts)]
    for kind, case in [(kind, case) for kind, cover in kinds for case in cover(options.seed)]:
        label = f"{case}-alerting" if kind is AlertStory else str(case)
        features = set(label.split("-"))
        if not features.issuperset(options.wanted) or features.intersection(options.without):
            continue
        outcomes = kind(case, options.seed).run()
        if shown := [str(each) for each in outcomes if each.is_broken or options.all]:
            print(f"{label}: {', '.join(shown)}", flush=True)
        for outcome in outcomes:
            results[outcome.promise].append((outcome, case))
            if outcome.is_broken and not find_limit(case, outcome.promise):
                unexpected.append(f"not a known limit: {outcome} in {case}")
    if not results:
        parser.error("no case has these features")
    print()
    for _, pairs in sorted(results.items()):
        worst, case = max(pairs, key=lambda pair: pair[0].value / (pair[0].limit or 1))
        broken = sum(outcome.is_broken for outcome, _ in pairs)
        print(f"{broken:3} of {len(pairs):3} broken; worst: {worst} in {case}")
    sys.exit("\n".join(unexpected) or None)


if __name__ == "__main__":
    main()
