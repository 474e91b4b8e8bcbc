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
from ipaddress import IPv4Address, IPv6Address, IPv6Network
from itertools import groupby
from operator import attrgetter
from typing import NamedTuple

from priomon_core.nat_addresses import nat_group_of

LOCATION_TAG = "location"
# At most this many machines probe for each vote. Otherwise a check that no machine may run would be
# passed on to the whole cluster.
MAX_MACHINES_PER_VOTE = 3
_IPV6_PREFIX_LENGTH = 48  # like /24 in IPv4, the smallest network that the internet routes
_MIXER = 0x9E3779B97F4A7C15  # 2^64 divided by the golden ratio
_MASK = (1 << 64) - 1
_FIELD_BYTES = 16  # for each packed hash: enough for the product of two 64-bit numbers
_GROUP_KEY = attrgetter("tier", "location")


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
    if (group := nat_group_of(host)) is not None:
        if len(group) != len(IPv4Address(0).packed):
            return ""
        host = str(IPv4Address(group))
    if ":" not in host:
        return _public_ipv4_network(host.rpartition(".")[0])
    if not IPv6Address(host).is_global:
        return ""
    return str(IPv6Network((host, _IPV6_PREFIX_LENGTH), strict=False))


@lru_cache(maxsize=1 << 15)
def _public_ipv4_network(prefix: str) -> str:
    """Return the /24 network that starts with three octets, or "" if it is not public."""
    return f"{prefix}.0/24" if IPv4Address(f"{prefix}.0").is_global else ""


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


class CandidatePool:
    """Candidates that are prepared for being ranked for many checks.

    `shortlist` is too slow for thousands of candidates and a hundred checks. `preselect` narrows
    the candidates down first, and scores all of them with a few operations on large integers.
    """

    def __init__(self, candidates: Iterable[Candidate]) -> None:
        self._candidates: list[Candidate] = []
        self._locations: defaultdict[Tier, list[slice]] = defaultdict(list)  # of `_candidates`
        for (tier, _), group in groupby(sorted(candidates, key=_GROUP_KEY), _GROUP_KEY):
            start = len(self._candidates)
            self._candidates += group
            self._locations[tier].append(slice(start, len(self._candidates)))

        # The hashes are packed into one large integer, so that one operation applies to all.
        self._hashes = _pack(_hash(each.name) for each in self._candidates)
        self._ones = int.from_bytes((1).to_bytes(_FIELD_BYTES) * len(self._candidates))
        self._mask = _MASK * self._ones

    def preselect(self, check: str, votes: int, spare: int = 0) -> list[Candidate]:
        """Return a few candidates that have the same `shortlist` as the whole pool.

        This remains true if up to `spare` candidates are then removed from both.
        """
        length = MAX_MACHINES_PER_VOTE * votes + spare
        if len(self._candidates) <= length:
            return list(self._candidates)
        mixed = _mix(self._hashes ^ _hash(check) * self._ones, self._mask)
        # The highest byte of each score is enough, because candidates that tie are all selected.
        fields = mixed.to_bytes(_FIELD_BYTES * len(self._candidates))
        scores = fields[_FIELD_BYTES // 2 :: _FIELD_BYTES]
        selected = []
        for locations in self._locations.values():
            selected += self._preselect_tier(locations, scores, length)
        return selected

    def _preselect_tier(
        self, locations: Sequence[slice], scores: bytes, length: int
    ) -> list[Candidate]:
        def find_best(span: slice, count: int) -> list[Candidate]:
            indexes = _find_lowest(scores[span], count)
            return [self._candidates[span.start + index] for index in indexes]

        # With many locations, the best few machines usually cover enough of them.
        best = find_best(slice(locations[0].start, locations[-1].stop), 2 * length)
        if len(locations) == 1 or len({each.location for each in best}) >= length:
            return best
        best_scores = bytes(min(scores[location]) for location in locations)
        best_locations = [locations[index] for index in _find_lowest(best_scores, length)]
        return [each for location in best_locations for each in find_best(location, length)]


def _pack(values: Iterable[int]) -> int:
    return int.from_bytes(b"".join(value.to_bytes(_FIELD_BYTES) for value in values))


def _find_lowest(scores: bytes, count: int) -> Sequence[int]:
    """Return the indexes of the `count` lowest scores, and of any that tie with the last one."""
    if len(scores) <= count:
        return range(len(scores))
    indexes: list[int] = []
    score = 0
    while len(indexes) < count:
        index = scores.find(score)
        while index >= 0:
            indexes.append(index)
            index = scores.find(score, index + 1)
        score += 1
    return indexes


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


def _mix(value: int, mask: int = _MASK) -> int:
    """Scramble each 64-bit field in `mask`. This is cheaper than hashing every pair of names."""
    value = value * _MIXER & mask
    value = (value ^ value >> 32) & mask
    return value * _MIXER & mask
