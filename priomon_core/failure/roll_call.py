"""Finds out quickly which nodes are left after a mass failure.

The usual rules assume that most nodes run. If most have crashed, random helpers and the targets of
echoes are silent too, so a survivor concludes that it is unhealthy and that its line is jammed. It
also spends its claims on crashed nodes, and nobody confirms its suspicions.

A *witness* is a node that has been heard since the trouble began. During a *roll call*, a node

- takes its helpers and the targets of its echoes from the witnesses, so that their answers say
  something about its own health and line;
- forwards claims only to witnesses, and does so even if it sees no majority (see liveness.py);
- follows each failed probe with `PROBES_PER_FAILURE` more. The probes multiply only where a large
  part of the cluster is silent, and they end when every silent node has enough accusers.

Behind a queue or under heavy packet loss, running nodes are silent too, and more probes would do
harm. So there is no roll call while a queue is likely or while suspects are coming back, and a node
adds probes only while its witnesses answer reliably.

A minority's verdict gets a *retrial* when the majority is back, and another node has that suspect.
Its holder confirms no suspicion of the dead, but may be the only neighbour that can judge.
"""

from __future__ import annotations

from collections.abc import Callable, Mapping
from random import Random

from priomon_core.config import NEVER
from priomon_core.congestion import Congestion
from priomon_core.congestion.symptoms import DetectionTimeouts
from priomon_core.failure.liveness import SELF_DOUBT_PERIODS, Membership
from priomon_core.failure.partners import MANY_SUSPECTS, Partners
from priomon_core.failure.suspicion import MAX_CONFIRMATIONS
from priomon_core.failure.swim import Awareness
from priomon_core.state.messages import Claim, State

PROBES_PER_FAILURE = 1 + MAX_CONFIRMATIONS  # as many as a suspect needs accusers
MAX_PROBES = 8  # per round, of nodes that have not been heard
WITNESS_PROBES = 2  # per round; they carry claims, and restore the node's health score
WITNESS_PERIODS = 10  # a witness has been heard within this time
LINGER_PERIODS = 5  # a roll call lasts this long after its last cause


class RollCall:
    """Decides whether one node holds a roll call, and which nodes it probes. Times are in ns."""

    def __init__(
        self,
        membership: Membership,
        partners: Partners,
        awareness: Awareness,
        congestion: Congestion,
        timeouts: DetectionTimeouts,
        random: Random,
    ) -> None:
        self._membership = membership
        self._partners = partners
        self._awareness = awareness
        self._congestion = congestion
        self._timeouts = timeouts
        self._random = random
        self._heard_since = NEVER  # witnesses have been heard since this time
        self._ends_at = 0
        self._failed_at = -NEVER
        self._owed = 0  # the probes that failed probes have earned
        self._reported: dict[int, None] = {}  # an ordered set; see `note_report`
        self._retrials: dict[int, int] = {}  # when each began

    def note_failure(self, now: int) -> None:
        """Record that one of this node's probes has failed."""
        if not self._has_recent_failure(now):
            self._owed = 0
        self._failed_at = now
        self._owed = min(self._owed + PROBES_PER_FAILURE, 2 * MAX_PROBES)

    def note_report(self, key: int, now: int) -> None:
        """Plan to probe a node that a peer considers dead, but cannot vouch for."""
        has_room = self._membership.is_active and len(self._reported) < MAX_PROBES
        if has_room and self._is_live_peer(key) and self._is_safe(now):
            self._reported[key] = None

    def open_retrial(self, suspicion: Claim, now: int) -> bool:
        """Return whether to probe a dead node, given another node's credible suspicion of it."""
        membership, key = self._membership, suspicion.key
        self._retrials = {k: at for k, at in self._retrials.items() if self._is_open(at, now)}
        if key in self._retrials or len(self._retrials) == MAX_PROBES:
            return False
        if suspicion.accuser == membership.replica.key or not self._may_uphold(key, now):
            return False
        if suspicion.incarnation != membership.peer_states[key].incarnation:
            return False
        self._retrials[key] = now
        return True

    def close_retrial(self, key: int, now: int) -> None:
        """Uphold the verdict on a node whose probe has failed, if that was its retrial."""
        if self._is_open(self._retrials.pop(key, -NEVER), now) and self._may_uphold(key, now):
            self._membership.uphold_death(key, now)

    def _is_open(self, began_at: int, now: int) -> bool:
        return now - began_at < WITNESS_PERIODS * self._membership.period

    def _may_uphold(self, key: int, now: int) -> bool:
        """Return whether a minority's verdict is old, and this node is fit to judge again."""
        membership, peer = self._membership, self._membership.peer_state(key)
        if peer is None or peer.state != State.DEAD or not peer.is_minority_view:
            return False
        if now - peer.since < SELF_DOUBT_PERIODS * membership.period or key in membership.presumed:
            return False
        if membership.time_to_reach(key) or membership.replica.is_spared(membership.replica.key):
            return False
        return not membership.doubts_itself and membership.sees_majority(now) and self._is_safe(now)

    def is_recent(self, heard_at: int) -> bool:
        """Return whether a message from that time makes its sender a witness."""
        return heard_at >= self._heard_since

    def start_round(
        self, heard_at: Mapping[int, int], is_accused: Callable[[int], bool], now: int
    ) -> list[int]:
        """Update the witnesses, and return the nodes to probe in this round.

        `heard_at` has the time of each sender's last message. `is_accused(key)` tells whether
        another failed probe of a node would add nothing.
        """
        membership = self._membership
        reported = [key for key in self._reported if self._is_live_peer(key)]
        self._reported.clear()
        witnesses = self._partners.witnesses = self._find_witnesses(heard_at, now)
        membership.has_witnesses = bool(witnesses) and not self._congestion.is_jammed(now)
        if not membership.has_witnesses:
            return reported
        vouching = self._random.sample(list(witnesses), min(WITNESS_PROBES, len(witnesses)))
        if self._awareness.score:
            return vouching
        membership.shorten_suspicions(self._timeouts.suspicion_factors, now)
        count = min(self._owed, MAX_PROBES - len(reported))
        self._owed -= count
        unheard = self._partners.choose_except(count, lambda k: k in witnesses or is_accused(k))
        return reported + unheard + (vouching if membership.claims.count else [])

    def _find_witnesses(self, heard_at: Mapping[int, int], now: int) -> dict[int, None]:
        """Return the witnesses as an ordered set, which is empty unless a roll call is due."""
        membership = self._membership
        has_cause = self._has_cause(now)
        if (has_cause or self._ends_at) and not self._is_safe(now):
            self._ends_at = 0
        elif has_cause:
            self._ends_at = now + LINGER_PERIODS * membership.period
        if now >= self._ends_at:
            self._heard_since = NEVER
            return {}
        began_at = min(self._heard_since, now - membership.period)
        self._heard_since = max(began_at, now - WITNESS_PERIODS * membership.period)
        recent = [key for key, at in heard_at.items() if at >= self._heard_since]
        return dict.fromkeys(filter(self._is_live_peer, recent))

    def _is_live_peer(self, key: int) -> bool:
        return key != self._membership.replica.key and self._membership.is_alive(key)

    def _has_cause(self, now: int) -> bool:
        """Return whether many nodes seem to be missing."""
        membership = self._membership
        if self._congestion.is_jammed(now):
            return True  # its echoes may have gone to crashed nodes, and it accuses none meanwhile
        if membership.suspect_count < MANY_SUSPECTS:
            return False
        return self._has_recent_failure(now) or not membership.sees_majority(now)

    def _has_recent_failure(self, now: int) -> bool:
        return now - self._failed_at < LINGER_PERIODS * self._membership.period

    def _is_safe(self, now: int) -> bool:
        """Return whether nothing suggests that the silent nodes are only slow or hard to reach."""
        return not (self._membership.has_recent_return(now) or self._timeouts.may_have_queue(now))
