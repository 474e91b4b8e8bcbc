from collections import Counter
from random import Random

import pytest

from priomon_core.cluster.assignment import (
    Candidate,
    Tier,
    assign,
    next_probe_delay,
    public_network_of,
    shortlist,
)
from priomon_core.state.identity import Address
from priomon_core.state.nat_addresses import hashed_address, nat_address

CHECKS = [f"site{number}" for number in range(200)]
MACHINES = [Candidate(f"web-{number}") for number in range(10)]


def choose(check, candidates, votes=3, abstaining=()):
    return assign(shortlist(check, candidates, votes), votes, abstaining)


def test_assignment_is_the_same_in_every_release_and_for_every_order_of_members():
    for candidates in (MACHINES, MACHINES[::-1]):
        assert [each.name for each in choose("shop", candidates)] == ["web-9", "web-2", "web-7"]


def test_checks_are_spread_evenly():
    load = Counter(machine for check in CHECKS for machine in choose(check, MACHINES))
    assert all(40 <= load[machine] <= 80 for machine in MACHINES)  # the mean is 60


def test_dead_machine_moves_only_its_own_checks():
    dead, *survivors = MACHINES
    for check in CHECKS:
        before, after = set(choose(check, MACHINES)), set(choose(check, survivors))
        assert len(after) == 3
        assert before - after == before & {dead}


def test_machines_come_from_as_many_locations_as_possible():
    office = [each._replace(location="office") for each in MACHINES]
    candidates = [*office, Candidate("vps", "cloud"), Candidate("pi", "home")]
    for check in CHECKS[:20]:
        assert {each.location for each in choose(check, candidates)} == {"office", "cloud", "home"}
        assert len(choose(check, candidates, votes=5)) == 5


def test_abstaining_machine_keeps_probing_and_is_replaced_from_its_own_location():
    candidates = [Candidate(f"{city}-{number}", city) for city in "abc" for number in range(4)]
    for check in CHECKS[:20]:
        before = choose(check, candidates)
        after = choose(check, candidates, abstaining={before[0].name})
        (substitute,) = set(after) - set(before)
        assert len(after) == 4
        assert substitute.location == before[0].location


def test_number_of_probing_machines_stays_limited_if_all_of_them_abstain():
    assert len(choose("shop", MACHINES, 2, {each.name for each in MACHINES})) == 6


def test_less_suitable_machines_probe_only_if_there_are_too_few_others():
    candidates = [
        Candidate("stopped", "a", Tier.DEPARTED),
        Candidate("guest", "b", Tier.AVOIDED),
        Candidate("server", "b"),
    ]
    for check in CHECKS[:20]:
        assert choose(check, candidates) == candidates[::-1]
        assert choose(check, candidates, votes=1) == candidates[2:]


def test_metered_machine_probes_only_if_there_is_no_other():
    metered = Candidate("boat", tier=Tier.METERED)
    assert choose("shop", [metered, MACHINES[0]]) == [MACHINES[0]]
    assert choose("shop", [metered]) == [metered]


def test_probing_candidates_are_updated_without_ranking_all_machines_again():
    random = Random(1)
    for check in CHECKS:
        locations = "abcdefgh"[: random.randint(1, 8)]
        candidates = [
            Candidate(f"n{number}", random.choice(locations), random.choice(list(Tier)))
            for number in range(40)
        ]
        old, new = candidates[:35], candidates[35:]
        kept = shortlist(check, old, 2)
        remaining = [each for each in old if each in kept or random.random() < 0.5]
        assert shortlist(check, kept + new, 2) == shortlist(check, remaining + new, 2)


def test_probe_times_of_machines_are_evenly_spaced_within_the_check_interval():
    now = 1_800_000_000
    first, second, third = sorted(next_probe_delay("shop", turn, 3, 30, now) for turn in range(3))
    assert 0 <= first < 10
    assert (second - first, third - second) == pytest.approx((10, 10), abs=1e-3)
    assert next_probe_delay("shop", 0, 3, 30, now + 90) == pytest.approx(
        next_probe_delay("shop", 0, 3, 30, now), abs=1e-3
    )


@pytest.mark.parametrize(
    ("host", "network"),
    [
        ("192.168.1.5", ""),
        ("100.64.0.7", ""),
        ("93.184.216.34", "93.184.216.0/24"),
        ("2606:2800:220:1::7", "2606:2800:220::/48"),
        (nat_address("93.184.216.1", Address("192.168.1.5", 7946)).host, "93.184.216.0/24"),
        (nat_address("10.0.0.1", Address("172.17.0.2", 7946)).host, ""),
        (hashed_address("laptop", 7946).host, ""),
    ],
)
def test_public_network_is_derived_from_the_announced_address(host, network):
    assert public_network_of(host) == network
