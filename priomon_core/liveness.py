"""What one node believes of every other: alive, suspect, dead, left or forgotten.

A *belief* is a state at an incarnation. The incarnation counts the refutations of the accused
within its generation, and nobody else raises it. Beliefs merge like versions: of two claims the one
with the higher (incarnation, state) wins (SWIM's table of precedence, section 4.2, with one change:
a dead node that refutes lives again, because a node that was cut off is not gone). A node that was
always alive takes no memory.

    alive --accused--> suspect --time-out--> dead --tombstone--> forgotten --as long again--> unknown
      ^                   |                    |                     |
      +----- refutes -----+----- refutes ------+                     +--> alive once it speaks itself or refutes

A node that leaves says so, and is not suspected first. A younger generation of a node replaces the
older one at once, whatever was believed of that.

An accuser that is itself not held alive is not believed, because a node that lost its own network
accuses everybody. When its network is back it refutes, and still takes the others for dead. So for
`SELF_DOUBT_PERIODS` periods after that it accuses nobody, and is not believed if it does. Nor does
it believe accusations of nodes that it holds alive: they were cut off together with it, and are
about to refute as well. The order of claims therefore matters in one case only: when an accuser is
accused itself, nodes that heard of this before and after its accusation believe different things.
They agree again once the accused refutes, or a node that all of them hold alive says it is dead.

Nothing here grows without bound: beliefs go with their origins, tombstones and refusals have a time
to live and a largest number.

*Suspicions.* The time-out shrinks with independent accusers (Lifeguard, section IV-B): from `most`
with one accuser to `least` with `MAX_CONFIRMATIONS` more, along a logarithm, so that the first
confirmation counts most. So a single accuser, which may be cut off or slow itself, has to wait
long, and the accused has that time to refute.

*Claims* say that some node considers another one alive, suspect, dead or left. They ride on
messages that are sent anyway (SWIM, section 4.1: infection-style dissemination). Each node passes a
claim on a number of times that grows with the logarithm of the cluster's size, and then forgets it;
those passed on least often go first. In calm times there are no claims, and they take no bytes.

*Events* are what a node noticed about others. It collects them, and its driver drains them.
"""

from __future__ import annotations

from collections.abc import Callable, Iterable, Mapping
from dataclasses import dataclass
from itertools import islice, takewhile
from math import ceil, log, log10
from typing import NamedTuple

from priomon_core.config import NEVER, DetectionSettings
from priomon_core.messages import ACCUSATIONS, MAX_INCARNATION, Claim, State, claim_size
from priomon_core.replica import Replica

UNKNOWN_NAME = "another machine"  # in place of a name that is not known
MAX_DEPARTED = 4096  # tombstones and refusals that are kept; the oldest go first
TIDY_PERIODS = 60  # rounds between two removals of origins that were named and never introduced
# Rounds before a verdict in which the accused and all others are asked once more.
FINAL_CHECK_PERIODS = 3
MAX_FINAL_CHECKS = 8  # suspects for which this is done in one round
MAX_FLAP_PENALTY = 5  # a flapping node is suspected for up to this much longer
FLAP_DECAY_NS = 600 * 1_000_000_000  # ns without a relapse that cancel one return from the dead
RECENTLY_DEPARTED_PERIODS = 30  # periods for which a node that has departed counts as missing
# Periods after a node has refuted in which it says nothing against others, and is not believed if
# it does.
SELF_DOUBT_PERIODS = 10


class PeerState:
    """What is believed of one node. `since` (ns) and `rule` say when and why; `suspicion` stays to
    tell who accused a dead node.

    `returns` counts how often it came back from the dead, less one for each `FLAP_DECAY_NS` that
    has passed since.
    """

    def __init__(self) -> None:
        self.state = State.ALIVE
        self.incarnation = 0
        self.accuser = 0
        self.since = 0
        self.rule = ""
        self.suspicion: Suspicion | None = None
        self.returns = 0
        self.returned_at = 0

    def to_claim(self, key: int) -> Claim:
        """This belief as a claim about the node `key`."""
        return Claim(key, self.state, self.incarnation, self.accuser)

    def recent_returns(self, now: int) -> int:
        """Returns from the dead that still count."""
        return max(0, self.returns - (now - self.returned_at) // FLAP_DECAY_NS)


class Refusal(NamedTuple):
    """News of a forgotten node are refused `until` then (ns), or until the node refutes its death,
    which was at `incarnation`.
    """

    until: int
    name: str
    incarnation: int


class Membership:
    """The beliefs of the node that `replica` belongs to; `period` is the time of a round (ns).

    `incarnation` is the node's own, and `has_left` whether it has left. `claims` is what it passes
    on, `events` what it noticed, for the driver to drain. `new_suspects` are the nodes that others
    have just begun to suspect. `departed` maps the keys of dead and left nodes to the end of their
    tombstones; `refused` has those of forgotten nodes. `deadline` is when the next suspicion
    becomes a verdict, or earlier.

    Unless the node `is_active`, nobody is accused, departed or refused, and there are no claims. In
    calm times this one flag spares every message a look at each.
    """

    def __init__(self, replica: Replica, settings: DetectionSettings, period: int) -> None:
        self.replica = replica
        self.settings = settings
        self.period = period
        self.incarnation = 0
        self.claims = ClaimQueue(settings.retransmissions)
        self.events: list[Event] = []
        self.deadline = NEVER
        self.has_left = False
        self.is_active = False
        self.departed: dict[int, int] = {}
        self.new_suspects: list[int] = []
        self._beliefs: dict[int, PeerState] = {}
        # Until when it accuses nobody, because it was accused itself; 0 if it was not lately.
        self._sure_at = 0
        # Until when it may just have been cut off, because it refuted an accusation.
        self._back_until = 0
        self._untidy = False
        self._tidy_due = TIDY_PERIODS * period
        self._suspects: dict[int, Suspicion] = {}
        # Until when the accusations of nodes that have just become known are not believed.
        self._strangers: dict[int, int] = {}
        self.refused: dict[int, Refusal] = {}
        # Of nodes that have restarted or were forgotten, if the driver keeps them.
        self.former_names: Mapping[int, str] = {}

    @property
    def live_count(self) -> int:
        """How many nodes have not died or left, as far as this one knows; it counts itself."""
        return max(1, self.replica.roster_size)

    @property
    def known_count(self) -> int:
        """How many nodes are known, including this one and the departed."""
        return self.live_count + len(self.departed)

    def is_calm(self) -> bool:
        """Whether there is nothing to tell of anybody."""
        return not (self.is_active and (self.departed or self.is_unsettled()))

    def is_unsettled(self) -> bool:
        """Whether anybody is suspected, or there is news that not all nodes have heard yet."""
        return self.is_active and bool(self._suspects or self.claims.count)

    @property
    def has_unhealthy(self) -> bool:
        """Whether any node is suspect, dead or has left."""
        return bool(self._suspects or self.departed)

    @property
    def peer_states(self) -> Mapping[int, PeerState]:
        """All that is believed of others, by their keys."""
        return self._beliefs

    @property
    def doubts_itself(self) -> bool:
        """Whether this node was cut off a moment ago, as far as it can tell, and may take living
        nodes for dead.
        """
        return self._sure_at > 0

    def state(self, key: int) -> State:
        """The state of a node; alive if nothing else is known."""
        belief = self._beliefs.get(key)
        return State.ALIVE if belief is None else belief.state

    def peer_state(self, key: int) -> PeerState | None:
        """All that is believed of a node, None if it was always alive."""
        return self._beliefs.get(key)

    def refused_until(self, name: str) -> int | None:
        """Until when (ns) news of a forgotten node are refused, None if none of this name was
        forgotten.
        """
        return max(
            (refusal.until for refusal in self.refused.values() if refusal.name == name),
            default=None,
        )

    def name(self, key: int) -> str:
        """The name of a node, or its key where nothing else is known."""
        if key == self.replica.key:
            return self.replica.values.identity(self.replica.own).name
        slot = self.replica.known(key)
        return f"{key:08x}" if slot is None else self.replica.values.identity(slot).name

    def name_of_accuser(self, key: int) -> str:
        """The name of a node that may be unknown by now, for people to read."""
        return (
            self.name(key)
            if key == self.replica.key or self.replica.known(key) is not None
            else self.former_names.get(key, UNKNOWN_NAME)
        )

    # What others say

    def note_stranger(self, key: int, now: int) -> None:
        """A node speaks that may not be known yet.

        Then it was cut off until now, or has just started.
        """
        if self.replica.known(key) is None and len(self._strangers) < MAX_DEPARTED:
            self._strangers[key] = now + SELF_DOUBT_PERIODS * self.period

    def apply_claim(self, claim: Claim, now: int) -> Claim | None:
        """Take a claim. If this node knows better, returns the claim that the sender should be
        told.
        """
        key, state, incarnation, accuser = claim
        if key == self.replica.key:
            return self._defend(claim, now)
        if key in self.refused:
            if state == State.ALIVE and incarnation > self.refused[key].incarnation:
                self.readmit(key)
            return None
        if self.replica.known(key) is None or (
            state == State.ALIVE and incarnation == MAX_INCARNATION
        ):
            # Nobody could accuse such a node any more; it takes its next generation instead.
            return None
        belief = self._beliefs.get(key)
        rank = (0, State.ALIVE) if belief is None else (belief.incarnation, belief.state)
        if (incarnation, state) >= rank and not self._credible(claim, now):
            return None
        if (incarnation, state) > rank:
            self._adopt(
                claim,
                now,
                f"told by {self.name_of_accuser(accuser)}"
                if state in ACCUSATIONS
                else "told by itself",
            )
        elif (incarnation, state) == rank:
            if state == State.SUSPECT and self._confirm(key, accuser, now):
                self._tell(claim)
        elif belief is not None:
            return self._tell(belief.to_claim(key))
        return None

    def _tell(self, claim: Claim) -> Claim | None:
        """Pass a claim on and return it, unless it accuses a node while this one doubts itself."""
        self.is_active = True
        if claim.accuser and self._sure_at:
            return None
        self.claims.add(claim)
        return claim

    def _credible(self, claim: Claim, now: int) -> bool:
        """Whether a claim may change a belief: an accusation counts only from a node that is alive,
        and not from the accused.

        Nor does it from one that has just refuted or become known, nor against one that is alive
        while this node has just refuted itself.
        """
        key, state, _, accuser = claim
        if state not in ACCUSATIONS:
            return True
        belief = self._beliefs.get(accuser)
        is_back = (
            belief is not None and now - belief.since < SELF_DOUBT_PERIODS * self.period
        ) or now < self._strangers.get(accuser, 0)
        was_with_me = now < self._back_until and self.state(key) == State.ALIVE
        return (
            accuser != key
            and self.state(accuser) == State.ALIVE
            and not is_back
            and not was_with_me
        )

    def question_death(self, key: int) -> Claim:
        """Ask whether a node is really dead. The claim names the accused as its own accuser: nobody
        believes it, but a node that knows better answers.
        """
        return Claim(key, State.DEAD, self._beliefs[key].incarnation, key)

    def _defend(self, claim: Claim, now: int) -> Claim | None:
        """Refute a claim against this node itself."""
        if claim.state == State.ALIVE:
            return None
        if claim.incarnation >= self.incarnation:
            self.incarnation = min(claim.incarnation + 1, MAX_INCARNATION)
            self._back_until = now + SELF_DOUBT_PERIODS * self.period
            if claim.state == State.DEAD:
                self._sure_at = now + SELF_DOUBT_PERIODS * self.period
                self.claims.drop_accusations()
                self.postpone(SELF_DOUBT_PERIODS * self.period)
            self.events.append(
                Refuted(
                    now,
                    claim.key,
                    self.name(claim.key),
                    self.incarnation,
                    claim.state >= State.DEAD,
                )
            )
        return self._tell(Claim(claim.key, State.ALIVE, self.incarnation))

    def on_superseded(self, key: int, younger: int, now: int) -> None:
        """A younger generation of a node is known: drop all beliefs about the older one."""
        self._drop(key)
        self._untidy = True
        self.events.append(Restarted(now, younger, self.name(younger), key))

    def readmit(self, key: int) -> None:
        """Take news of a forgotten node again: it was heard, it has refuted, or its time has
        passed.
        """
        if key in self.refused:
            del self.refused[key]
            self.replica.admit(key)

    # What this node finds out itself

    def suspect(self, key: int, now: int, rule: str) -> bool:
        """Suspect a node, or confirm the suspicion of another node.

        Returns whether this is news to others.
        """
        if (claim := self._charge(key, State.SUSPECT)) is None:
            return False
        state = self.state(key)
        if state == State.ALIVE:
            self._adopt(claim, now, rule)
        elif state == State.SUSPECT and self._confirm(key, claim.accuser, now):
            self._tell(claim)
        else:
            return False
        return True

    def declare_dead(self, key: int, now: int, rule: str) -> None:
        """Consider a node dead without suspecting it first."""
        if (claim := self._charge(key, State.DEAD)) is not None and self.state(key) < State.DEAD:
            self._adopt(claim, now, rule)

    def _charge(self, key: int, state: State) -> Claim | None:
        """The claim with which this node accuses another; None if that is unknown, itself, or has
        no incarnation left to refute with.
        """
        belief = self._beliefs.get(key)
        incarnation = 0 if belief is None else belief.incarnation
        if (
            key == self.replica.key
            or self.replica.known(key) is None
            or incarnation >= MAX_INCARNATION
        ):
            return None
        return Claim(key, state, incarnation, self.replica.key)

    def leave(self) -> Claim:
        """Leave the cluster. Returns the claim that tells the others."""
        self.has_left = True
        self.incarnation = min(self.incarnation + 1, MAX_INCARNATION)
        self.claims.drop(self.replica.key)
        return Claim(self.replica.key, State.LEFT, self.incarnation)

    def rebroadcast(self, key: int) -> None:
        """Pass on once more what is believed of a node."""
        self._tell(self._beliefs[key].to_claim(key))

    def final_checks(self, now: int) -> list[int]:
        """The suspects that will soon count as dead. They are accused once more, so that a node
        that knows better can say so.

        Only the few suspected for longest: where half of a cluster is suspected, it is hardly by
        mistake.
        """
        end = now + FINAL_CHECK_PERIODS * self.period
        keys = list(
            islice(
                (key for key, suspicion in self._suspects.items() if suspicion.deadline <= end),
                MAX_FINAL_CHECKS,
            )
        )
        for key in keys:
            self._tell(self._beliefs[key].to_claim(key))
        return keys

    # What time does

    def expire(self, now: int) -> None:
        """Turn suspicions that were not refuted in time into verdicts, and forget nodes that
        departed long ago.

        This is the only place where nodes are forgotten, because it may move the slots of a
        replica, to which unsent messages refer.
        """
        if now >= self._sure_at:
            self._sure_at = 0
        if now >= self.deadline:
            if not self._sees_majority(now):
                self._sure_at = now + SELF_DOUBT_PERIODS * self.period
            for key in [
                key for key, suspicion in self._suspects.items() if suspicion.deadline <= now
            ]:
                suspicion, belief = self._suspects[key], self._beliefs[key]
                waited = (suspicion.deadline - suspicion.began) / 1e9
                rule = (
                    f"suspicion timed out after {waited:.1f} s (confirmations: "
                    f"{suspicion.confirmations})"
                )
                self._adopt(Claim(key, State.DEAD, belief.incarnation, self.replica.key), now, rule)
            self._schedule()
        if self.departed:
            surplus = max(0, len(self.departed) - MAX_DEPARTED)
            for key in dict.fromkeys(
                [*_expired(self.departed.items(), now), *islice(self.departed, surplus)]
            ):
                self._forget(key, now)
        if self._untidy or now >= self._tidy_due:
            self.replica.tidy()
            self._untidy, self._tidy_due = False, now + TIDY_PERIODS * self.period
        if self._strangers:
            self._strangers = {key: until for key, until in self._strangers.items() if now < until}
        if self.refused:
            for key in _expired(
                ((key, refusal.until) for key, refusal in self.refused.items()), now
            ):
                self.readmit(key)
        self.is_active = self.is_active and bool(
            self.refused or self.new_suspects or not self.is_calm()
        )

    def _sees_majority(self, now: int) -> bool:
        """Whether more than half of all nodes are neither suspected nor have departed lately."""
        latest = now + self.settings.tombstone - RECENTLY_DEPARTED_PERIODS * self.period
        missing = len(self._suspects) + sum(
            1 for _ in takewhile(lambda end: end > latest, reversed(self.departed.values()))
        )
        return 2 * missing < self.live_count + missing - len(self._suspects)

    def postpone(self, by: int) -> None:
        """Delay all verdicts by so many ns, in which this node could not hear the accused."""
        for suspicion in self._suspects.values():
            suspicion.postpone(by)
        self._schedule()

    def doubt_itself(self, now: int) -> None:
        """Pass on no accusations for a while, because this node's own messages seem not to get
        through.
        """
        self._sure_at = now + SELF_DOUBT_PERIODS * self.period

    def extend_suspicions(self, factor_of: Callable[[int], float]) -> None:
        """Let each suspicion last `factor_of(key)` times as long as usual, because a refutation
        travels slowly on slow lines.
        """
        for key, suspicion in self._suspects.items():
            suspicion.extend(factor_of(key))
        self._schedule()

    def _adopt(self, claim: Claim, now: int, rule: str) -> None:
        """Believe a claim that is stronger than what was believed, and pass it on."""
        key, state, incarnation, accuser = claim
        belief = self._beliefs.setdefault(key, PeerState())
        before = belief.state
        belief.state, belief.incarnation, belief.accuser, belief.since, belief.rule = (
            state,
            incarnation,
            accuser,
            now,
            rule,
        )
        self._tell(claim)
        if state == State.SUSPECT:
            self._return(key, belief, before, now)
            suspicion = self._suspicion(belief, accuser, now)
            belief.suspicion = self._suspects[key] = suspicion
            self.deadline = min(self.deadline, suspicion.deadline)
            self.events.append(
                Suspected(now, key, self.name(key), self.name_of_accuser(accuser), rule)
            )
            if accuser != self.replica.key:
                self.new_suspects.append(key)
        elif state == State.ALIVE:
            self._suspects.pop(key, None)
            self._return(key, belief, before, now)
            belief.suspicion = None
            self.events.append(Refuted(now, key, self.name(key), incarnation, before >= State.DEAD))
        else:
            self._suspects.pop(key, None)
            self.departed.pop(key, None)  # so that tombstones stay in the order in which they end
            self.departed[key] = now + self.settings.tombstone
            self.replica.withhold(key, True)
            name = self.name(key)
            self.events.append(
                Left(now, key, name) if state == State.LEFT else Died(now, key, name, rule)
            )

    def _confirm(self, key: int, accuser: int, now: int) -> bool:
        suspicion = self._suspects[key]
        fresh = suspicion.confirm(accuser, now)
        self.deadline = min(self.deadline, suspicion.deadline)
        return fresh

    def _return(self, key: int, belief: PeerState, before: State, now: int) -> None:
        """Count a return from the dead."""
        if before < State.DEAD:
            return
        del self.departed[key]
        self.replica.withhold(key, False)
        belief.returns = belief.recent_returns(now) + 1
        belief.returned_at = now
        if belief.returns > 1:
            self.events.append(Flapping(now, key, self.name(key), belief.returns))

    def _suspicion(self, belief: PeerState, accuser: int, now: int) -> Suspicion:
        least = round(self.settings.suspicion * max(1.0, log10(self.live_count)) * self.period)
        least *= 1 + min(belief.recent_returns(now), MAX_FLAP_PENALTY)
        return Suspicion(
            accuser, now, least, least * self.settings.longest_suspicion, self.live_count - 2
        )

    def _forget(self, key: int, now: int) -> None:
        name = self.name(key)
        refusal = Refusal(now + self.settings.tombstone, name, self._beliefs[key].incarnation)
        self.events.append(Forgotten(now, key, name))
        self._drop(key)
        self.replica.forget(key)
        self.refused[key] = refusal
        if len(self.refused) > MAX_DEPARTED:
            self.readmit(next(iter(self.refused)))

    def _drop(self, key: int) -> None:
        self._beliefs.pop(key, None)
        self.departed.pop(key, None)
        self.claims.drop(key)
        self._suspects.pop(key, None)

    def _schedule(self) -> None:
        self.deadline = min(
            (suspicion.deadline for suspicion in self._suspects.values()), default=NEVER
        )


def _expired(ends: Iterable[tuple[int, int]], now: int) -> list[int]:
    """The keys whose end has come, of (key, end) in the order of the ends."""
    return [key for key, _ in takewhile(lambda one: one[1] <= now, ends)]


MAX_CONFIRMATIONS = 3  # accusers beyond the first after which a suspicion is as short as it gets


class Suspicion:
    """A suspicion that began at `began` (ns) and becomes a verdict at `deadline`. `accusers` maps
    their keys to when they were heard of.

    `possible` is how many nodes could confirm it. In a cluster of two there is none, so the
    suspicion is as short as it gets.
    """

    __slots__ = ("accusers", "began", "deadline", "factor", "least", "most", "needed")

    def __init__(self, accuser: int, began: int, least: int, most: int, possible: int) -> None:
        self.accusers = {accuser: began}
        self.began = began
        self.least = least
        self.most = max(least, most)
        self.factor = 1.0
        self.needed = max(0, min(MAX_CONFIRMATIONS, possible))
        self.deadline = began + self._lasts()

    @property
    def confirmations(self) -> int:
        """Accusers beyond the first."""
        return len(self.accusers) - 1

    def confirm(self, accuser: int, now: int) -> bool:
        """Note an accuser. Returns whether it is a new one that still shortens the time-out."""
        if accuser in self.accusers or self.confirmations >= self.needed:
            return False
        self.accusers[accuser] = now
        # In the past it would look as if this node had stood still.
        self.deadline = max(self.began + self._lasts(), now)
        return True

    def postpone(self, by: int) -> None:
        """Move the suspicion by so many ns: time in which this node could not hear anybody does not
        count.
        """
        self.began += by
        self.deadline += by

    def extend(self, factor: float) -> None:
        """Let the suspicion last at least `factor` times as long as usual."""
        if factor > self.factor:
            self.factor = factor
            self.deadline = max(self.deadline, self.began + self._lasts())

    def _lasts(self) -> int:
        if not self.needed:
            return round(self.least * self.factor)
        share = log(self.confirmations + 1) / log(self.needed + 1)
        return round((self.most - round((self.most - self.least) * share)) * self.factor)


MAX_CLAIMS = 4096  # what a node keeps to pass on; beyond, those told most often are dropped


class ClaimQueue:
    """The `count` claims that one node still passes on.

    `_shelves[i]` holds those that were told i times, the oldest first.
    """

    def __init__(self, factor: int) -> None:
        self._factor = factor
        self.count = 0
        self._shelves: list[dict[Claim, None]] = [{}]
        self._shelf_of: dict[int, dict[Claim, int]] = {}

    def add(self, claim: Claim) -> None:
        """Start to pass a claim on, unless it is being passed on already.

        Weaker claims about the same node are dropped.
        """
        told = self._shelf_of.get(claim.key, {})
        for other in list(told):
            if (other.incarnation, other.state) < (claim.incarnation, claim.state):
                self._remove(other)
        if claim not in told:
            if self.count >= MAX_CLAIMS:
                self._remove(next(iter(next(shelf for shelf in reversed(self._shelves) if shelf))))
            self._put(claim)

    def drop(self, key: int) -> None:
        """Tell nothing more about a node."""
        for claim in list(self._shelf_of.get(key, ())):
            self._remove(claim)

    def drop_accusations(self) -> None:
        """Tell nothing more of nodes that are silent or dead."""
        for claim in [claim for shelf in self._shelves for claim in shelf if claim.accuser]:
            self._remove(claim)

    def take(self, room: int, nodes: int) -> list[Claim]:
        """The claims for one message with `room` bytes left, in a cluster of `nodes`; each counts
        as told once more.
        """
        room -= 2  # for their number
        limit = self._factor * ceil(log10(nodes + 1))
        taken: list[tuple[Claim, int]] = []
        for told, shelf in enumerate(self._shelves):
            for claim in shelf:
                room -= claim_size(claim)
                if room < 0:
                    break
                taken.append((claim, told))
            if room < 0:
                break
        for claim, told in taken:
            if told + 1 < limit:
                self._move(claim, told)
            else:
                self._remove(claim)
        return [claim for claim, _ in taken]

    def _put(self, claim: Claim) -> None:
        self._shelves[0][claim] = None
        self._shelf_of.setdefault(claim.key, {})[claim] = 0
        self.count += 1

    def _move(self, claim: Claim, told: int) -> None:
        """Put a claim from a shelf on the next one."""
        if told + 1 == len(self._shelves):
            self._shelves.append({})
        before, after = self._shelves[told], self._shelves[told + 1]
        del before[claim]
        after[claim] = None
        self._shelf_of[claim.key][claim] = told + 1

    def _remove(self, claim: Claim) -> None:
        about = self._shelf_of[claim.key]
        del self._shelves[about.pop(claim)][claim]
        self.count -= 1
        if not about:
            del self._shelf_of[claim.key]


@dataclass(frozen=True, slots=True)
class Event:
    """Base of all events. `at` is in ns of the node's clock, `key` and `name` say of whom."""

    at: int
    key: int
    name: str


@dataclass(frozen=True, slots=True)
class Joined(Event):
    """A node introduced itself, or was introduced.

    An agent tells this; in a simulation the rows do.
    """


@dataclass(frozen=True, slots=True)
class Restarted(Event):
    """A newer generation of a node has taken the place of the one with the key `before`."""

    before: int


@dataclass(frozen=True, slots=True)
class Suspected(Event):
    """The node is suspected, by `accuser` (a name); `rule` says why, as far as this node knows."""

    accuser: str
    rule: str


@dataclass(frozen=True, slots=True)
class Refuted(Event):
    """The node, maybe this one itself, has refuted a suspicion or a verdict; `was_dead` tells
    which.
    """

    incarnation: int
    was_dead: bool


@dataclass(frozen=True, slots=True)
class Died(Event):
    """The node is held dead; `rule` says by what."""

    rule: str


@dataclass(frozen=True, slots=True)
class Left(Event):
    """The node said that it leaves."""


@dataclass(frozen=True, slots=True)
class Forgotten(Event):
    """The tombstone of a node has expired; nothing is known of it any more."""


@dataclass(frozen=True, slots=True)
class Flapping(Event):
    """The node was held dead and came back `times` in short succession; it is suspected for longer
    from now.
    """

    times: int


@dataclass(frozen=True, slots=True)
class Stalled(Event):
    """This node itself woke `late` ns after its deadline; it holds its verdicts."""

    late: int
