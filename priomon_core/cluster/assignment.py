"""Chooses the machines that probe a shared check.

Every machine computes the assignment by itself, with rendezvous hashing (Thaler and Ravishankar,
1998): it ranks the candidates by a hash of their name and the check's. Machines that agree on the
members therefore agree on the assignment without a leader, and a machine that joins or dies moves
only its own share of the checks.

Machines behind one router share their outages, so the choice covers as many locations as possible.
A machine that abstains keeps probing, to notice when it can vote again, and the next candidate
votes in its stead.
"""

from __future__ import annotations

from collections import Counter, defaultdict
from collections.abc import Container, Iterable, Sequence
from enum import IntEnum
from functools import lru_cache
from hashlib import blake2b
from heapq import nsmallest
from ipaddress import IPv4Address, ip_address, ip_network
from typing import NamedTuple

from priomon_core.state.nat_addresses import nat_group_of

LOCATION_TAG = "location"
# At most this many machines probe for each vote. Otherwise a check that no machine may run would be
# passed on to the whole cluster.
MAX_MACHINES_PER_VOTE = 3
_PREFIX_LENGTHS = {4: 24, 6: 48}  # by IP version: the smallest networks that the internet routes
_MIXER = 0x9E3779B97F4A7C15  # 2^64 divided by the golden ratio
_MASK = (1 << 64) - 1


class Tier(IntEnum):
    """A machine's rank in the choice of machines to run a check.

    Machines of a later tier are chosen only when the earlier tiers have no machines left.
    """

    PREFERRED = 0
    AVOIDED = 1  # a guest, or the target itself
    # A machine that has just stopped. It casts no vote, but if nothing can replace it, it still
    # counts towards the majority, so that a restart does not leave the decision to a minority.
    DEPARTED = 2
    # One HTTPS probe a minute takes hundreds of megabytes a month, so a machine with a data budget
    # is used only if there is no other candidate at all.
    METERED = 3


class Candidate(NamedTuple):
    """A machine that can be chosen to run a shared check."""

    name: str
    location: str = ""
    tier: Tier = Tier.PREFERRED


@lru_cache(maxsize=1 << 15)
def public_network_of(host: str) -> str:
    """Return the public network that an announced address is in or behind, such as "192.0.2.0/24".

    Return "" for an address in a private network, or if the public address is unknown.
    """
    address = ip_address(host)
    if (group := nat_group_of(host)) is not None:
        if len(group) != len(IPv4Address(0).packed):
            return ""
        address = IPv4Address(group)
    if not address.is_global:
        return ""
    return str(ip_network((address, _PREFIX_LENGTHS[address.version]), strict=False))


def shortlist(check: str, candidates: Iterable[Candidate], votes: int) -> list[Candidate]:
    """Return the best candidates for running a check, in order, for `assign` to choose from.

    The result does not depend on any vote. Removing a candidate that is not on the shortlist
    changes nothing, and a new candidate needs to be ranked only against the previous result.
    """
    seed = _hash(check)
    length = MAX_MACHINES_PER_VOTE * votes
    groups: defaultdict[tuple[Tier, str], list[tuple[int, Candidate]]] = defaultdict(list)
    for candidate in candidates:
        score = _mix(seed ^ _hash(candidate.name))
        groups[candidate.tier, candidate.location].append((score, candidate))
    # Within a tier, the best machine of every location comes before any location's second best.
    ranked = [
        (candidate.tier, position, score, candidate)
        for group in groups.values()
        for position, (score, candidate) in enumerate(nsmallest(length, group))
    ]
    return [candidate for *_, candidate in nsmallest(length, ranked)]


def assign(
    candidates: Sequence[Candidate], votes: int, abstaining: Container[str] = ()
) -> list[Candidate]:
    """Choose the machines that run a check and vote on its result.

    Machines are taken from `candidates`, a result of `shortlist`, until `votes` of them are not in
    `abstaining`. The result includes the abstaining machines that were chosen on the way.
    """
    remaining = [each for each in candidates if each.tier != Tier.METERED] or list(candidates)
    assigned = []
    voters: Counter[str] = Counter()  # by location
    while remaining and voters.total() < votes:
        chosen = min(remaining, key=lambda each: (each.tier, voters[each.location]))
        remaining.remove(chosen)
        assigned.append(chosen)
        if chosen.name not in abstaining:
            voters[chosen.location] += 1
    return assigned


def next_probe_delay(
    check: str, position: int, count: int, interval: float, unix_seconds: float
) -> float:
    """Return the seconds from `unix_seconds` to the next turn of one of `count` probing machines.

    Each machine probes once per `interval`, and their turns are evenly spaced. Together they notice
    a failure `count` times sooner than one alone, as far as their clocks agree.
    """
    phase = _hash(check) / _MASK + position / count
    return (phase * interval - unix_seconds) % interval


@lru_cache(maxsize=1 << 15)
def _hash(name: str) -> int:
    return int.from_bytes(blake2b(name.encode(), digest_size=8).digest(), "big")


def _mix(value: int) -> int:
    """Scramble 64 bits. This is much cheaper than hashing every pair of names."""
    value = value * _MIXER & _MASK
    return (value ^ value >> 32) * _MIXER & _MASK
