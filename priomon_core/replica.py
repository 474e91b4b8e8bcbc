"""What one node knows of every origin, and the rules by which that grows.

A `Replica` is a row of versions in the order of the origins' keys. It grows only by a publication
of the node itself or by the news of a delta or push, so a version never goes back. `Values` has the
values that belong to a version.

An `AgentReplica` has `LatestValues`: who each origin is, and its newest values. Its set of origins
grows as digests name them and introductions tell who they are. A higher generation of a name
replaces the lower one, even from another address; a lower one is never taken again.
"""

from __future__ import annotations

from bisect import bisect_left
from collections import deque
from collections.abc import Callable, Sequence
from dataclasses import replace

from priomon_core import table, update_log
from priomon_core.config import SECOND
from priomon_core.data_budget import send_interval
from priomon_core.errors import VersionOverflowError
from priomon_core.filter import Change
from priomon_core.identity import (
    KEY_BITS,
    UNKNOWN_RELEASE,
    Address,
    Identity,
    format_description,
    nat_group_of,
)
from priomon_core.messages import Delta, Push, Update, decode_age, introduction_overhead
from priomon_core.metrics import Metric, Priority
from priomon_core.table import (
    MAX_VERSION,
    LongRow,
    Row,
    Values,
    level_size,
    uninitialized_row,
    zero_row,
)
from priomon_core.update_log import PeerGroup

MAX_EVENTS = 4096  # kept for the watch, about nodes that came, restarted or moved


class Replica:
    """The knowledge of one node, whose own slot is `own`.

    Its *roster* is the set of origins that are present: known, and not departed. `delivered` counts
    the news received, `useful` those that were newer. `metered` of the known origins have a data
    budget. The node publishes no version up to the one that it has `passed_over`. `companions` are
    rows that keep another number beside each version, and `audiences` those who are told of news.

    The replica keeps events for the watch, which clears them. `superseded` has (key, key of the
    younger generation) of origins that were dropped for a younger generation. Only an agent's
    replica fills the others: `arrived` has the origins that were introduced, `displaced` the keys
    of those whose address another origin now has. Unless it `has_events`, all three are empty.
    """

    def __init__(self, values: Values, versions: Row, own: int) -> None:
        self.values = values
        self.versions = versions
        self.own = own
        self.key = int(values.keys[own])
        self.roster_size = self.roster_checksum = 0
        self.metered = 0
        self.passed_over = 0
        self.delivered = 0
        self.useful = 0
        self.companions: list[Row] = []
        self.audiences: list[PeerGroup] = []
        self.has_events = False
        self.superseded: deque[tuple[int, int]] = deque(maxlen=MAX_EVENTS)
        self.arrived: deque[Identity] = deque(maxlen=MAX_EVENTS)
        self.displaced: deque[int] = deque(maxlen=MAX_EVENTS)
        # By slot: 1 for an origin that has departed; None until one does.
        self.withheld: Row | None = None
        self.barred: Row | None = None  # by slot: 1 for an origin that was forgotten or superseded
        self._checksum = -1  # of what is known, -1 while nobody knows it
        self.survey()

    @property
    def roster(self) -> tuple[int, int]:
        """Its size and its checksum."""
        return self.roster_size, self.roster_checksum

    def known(self, key: int) -> int | None:
        """The slot of an origin of which something is known, None if nothing is."""
        slot = self.values.find(key)
        return slot if slot is not None and self.versions.cells[slot] else None

    def format_with(self, key: int | None) -> int:
        """The highest format that this node and the one with a key speak, 0 if they share none.

        While the other is unknown, it is 1.
        """
        slot = None if key is None else self.known(key)
        own = self.values.identity(self.own).release
        return own.shares(UNKNOWN_RELEASE if slot is None else self.values.identity(slot).release)

    def pace(self, key: int) -> int:
        """The pace (ns) of an origin with a data budget, 0 if it has none or is not known; see
        data_budget.py.
        """
        slot = self.known(key) if self.metered else None
        budget = 0 if slot is None else self.values.budget[slot]
        return send_interval(budget, self.roster_size, self.metered) if budget else 0

    def is_spared(self, key: int) -> bool:
        """Whether to leave an origin alone because of its data budget: while others have none, or
        if it is much smaller than one's own.
        """
        most = self.values.budget_rank(self.key) if self.metered == self.roster_size else 0
        return self.metered > 0 and self.values.budget_rank(key) > most

    def rank(self, key: int) -> int:
        """The lower, the better an origin suits as the root of a tree.

        One that is not known yet counts as no poorer than this node.
        """
        if not self.values.has_budgets:
            return key
        judged = self.key if self.known(key) is None else key
        return (self.values.budget_rank(judged) << KEY_BITS) + key

    def forget(self, key: int) -> None:
        """Drop what is known of another origin, and refuse news of it until it is admitted again.

        Its older generations are refused for ever.
        """
        slot = self.values.find(key)
        if slot is not None:
            self._drop(slot)
            self.survey()
            while slot >= 0:
                self._bar(slot)
                slot = -1 if self.values.older is None else self.values.older[slot]

    def _drop(self, slot: int) -> None:
        self.versions[slot] = 0
        for row in self.companions:
            row[slot] = 0
        for audience in self.audiences:
            audience.vacate(slot, 0)

    def _bar(self, slot: int) -> None:
        if self.barred is None:
            self.barred = zero_row(self.versions.length)
        self.barred[slot] = 1

    def admit(self, key: int) -> None:
        """Take news of a forgotten origin again."""
        slot = self.values.find(key)
        if slot is not None and self.barred is not None:
            self.barred[slot] = 0

    def withhold(self, key: int, departed: bool) -> None:
        """Note whether an origin has departed.

        What is known of it stays, but is neither introduced to others nor compared.
        """
        slot = self.values.find(key)
        if slot is not None:
            if self.withheld is None:
                self.withheld = self.companion()
            self.withheld[slot] = departed
            self.survey()

    def drop_withheld(self, delta: Delta) -> bool:
        """Remove introductions of departed origins from a delta. Returns whether anything is left.

        The size of the delta is so far that of its versions.
        """
        if delta.introductions and self.withheld is not None:
            dropped, size = table.drop_introductions(
                delta.row, delta.since, self.withheld.part(delta.start, delta.count)
            )
            delta.introductions -= dropped
            delta.size -= size
        return delta.introductions > 0 or delta.news > 0 or delta.requests > 0

    def names_present(self, delta: Delta) -> bool:
        """Whether a delta says anything about an origin that has not departed."""
        return any(
            entry and not (self.withheld and self.withheld[slot])
            for slot, entry in enumerate(delta.row, delta.start)
        )

    def interval(self, start: int, count: int) -> Row:
        """The versions of `count` origins from slot `start` on, writable in place."""
        return self.versions if count == self.versions.length else self.versions.part(start, count)

    def present(self) -> Row:
        """The versions that nodes compare, read only: 0 for departed origins, because newcomers do
        not know them.
        """
        return self.versions if self.withheld is None else self.present_in(0, self.versions.length)

    def present_in(self, start: int, count: int) -> Row:
        """`present` for an interval."""
        versions = self.interval(start, count)
        if self.withheld is None:
            return versions
        out = uninitialized_row(count)
        table.copy_present(versions, self.withheld.part(start, count), out)
        return out

    def companion(self) -> Row:
        """A new row of zeros that keeps a number beside each version, also where origins come and
        go.
        """
        row = zero_row(self.versions.length)
        self.companions.append(row)
        return row

    def audience(self) -> PeerGroup:
        """A new audience, which has to be told what the node learns until it is removed from
        `audiences`.
        """
        audience = PeerGroup(self.versions, self.values)
        self.audiences.append(audience)
        return audience

    def survey(self) -> None:
        """Count the roster again after origins came or went."""
        self.roster_size, self.roster_checksum = self.roster_of(0, self.versions.length)
        self.metered = (
            table.count_common(self.present(), self.values.budget) if self.values.has_budgets else 0
        )
        self._checksum = -1

    def checksum(self) -> int:
        """32 bits that differ where two nodes know different things, but for a chance of 2^-32."""
        if self._checksum < 0:
            self._checksum = table.compute_checksum(self.present(), self.values.keys)
        return self._checksum

    def roster_of(self, start: int, count: int) -> tuple[int, int]:
        """(Number, checksum) of the origins present in an interval."""
        return table.compute_roster(self.present_in(start, count), self.values.keys, start)

    def publish(self, changes: Sequence[Change], now: int) -> int:
        """Number a publication of the node itself; returns its version.

        Raises `VersionOverflowError` past the largest version.
        """
        before: int = self.versions.cells[self.own]
        version = max(before, self.passed_over) + 1
        self.values.publish(self.own, version, changes, now)
        self.versions.cells[self.own] = version
        self._checksum = -1
        for audience in self.audiences:
            audience.log_published(self.own, before)
        if not before:
            self.survey()
        return version

    def tidy(self) -> None:
        """Remove origins that were only named, and of which no news came.

        A replica with fixed slots has nothing to remove.
        """

    def learn(self, delta: Delta, now: int) -> None:
        """Take those news of a delta that are newer than what is known."""
        own = self.interval(delta.start, delta.count)
        if delta.updates is not None:
            for slot, update in delta.updates.items():
                if update.version > self.versions[slot]:
                    self.values.store(slot, update, now)
        for audience in self.audiences:
            audience.log_delta(delta.row, delta.start)
        useful, discovered = table.merge_delta(own, delta.row)
        self.delivered += delta.introductions + delta.news
        self.useful += useful
        if useful:
            self._checksum = -1
        if discovered:
            self._sift()
            self.survey()

    def take(self, push: Push, link: int, now: int, teller: PeerGroup | None = None) -> Row | None:
        """Take the entries of a push that are newer and leave no gap. It came over `link`, 0 for
        none.

        `teller` is the audience that sent it, if that consists of this neighbour alone.

        Returns the slots of the entries that would leave a gap, None if there are none.
        """
        told = push.entries
        useful, discovered, gaps = update_log.apply_entries(self.versions, told)
        if push.updates is not None:
            for j in range(told.count):
                if told.before[j] >= 0:
                    base = max(told.bases[j], 0) if told.versions[j] == told.before[j] + 1 else None
                    self.values.store(told.slots[j], push.updates[told.slots[j]], now, base)
        self.delivered += told.count
        self.useful += useful
        if teller is not None:
            teller.mark_known(told)
        if useful:
            for audience in self.audiences:
                if audience is not teller:
                    audience.log_push(told, link)
            self._checksum = -1
        if discovered:
            self._sift()
            self.survey()
        return update_log.gap_slots(told, gaps) if gaps else None

    def _sift(self) -> None:
        """Drop forgotten origins and older generations that a delta has just brought back."""
        values, versions = self.values, self.versions
        if self.barred is not None:
            table.clear_barred(versions, self.barred)
        if values.younger is not None:
            dropped = zero_row(len(versions))
            count = table.drop_superseded(versions, values.younger, dropped)
            for slot in dropped.part(0, count):
                heir = values.younger[slot]
                while not versions[heir]:
                    heir = values.younger[heir]
                self._drop(slot)
                self._bar(slot)
                self.superseded.append((values.keys[slot], values.keys[heir]))
                self.has_events = True


# To an origin whose identity is contested, as datagrams get lost, and liars answer for others.
IDENTITY_CHECKS = 5
MAX_ORIGINS = 20_000  # what a hostile or mistaken peer can make an agent remember


class LatestValues(Values):
    """The newest values of every origin, one line per origin in the tables of `Values`.

    News carry one age, that of their newest change. So a value from an introduction, or from news
    that cover several versions, may look younger than it is, by at most its metric's longest
    silence.

    Nor do news say in which version each metric changed. `changed` is therefore the first version
    since which the value is known to be the same, which may be later than the change. So an agent
    may pass on more than has changed, but never less: a value may have changed and changed back in
    a version that only others hold.

    `identity_changes` changes whenever an origin is introduced or forgotten. `recorder` is called
    with every publication that is taken: its slot, what changed, and when it was sampled (ns).
    """

    def __init__(self) -> None:
        super().__init__(0, depth=1, step=0)
        self.identity_changes = 0
        self.recorder: Callable[[int, Sequence[Change], int], None] | None = None
        self._sampled = LongRow(0)
        self._levels: list[list[int]] = []
        self._identities: list[Identity | None] = []
        self._generations: dict[str, Identity] = {}
        self._at: dict[Address, int] = {}

    def current(self, name: str) -> Identity | None:
        """The highest generation of a name or full name that is known."""
        return self._generations.get(name)

    def generations_of(self, identity: Identity) -> list[Identity]:
        """The highest known generations of an identity's name and of its full name."""
        found = (self.current(identity.name), self.current(identity.full_name))
        return [known for known in found if known is not None]

    def at(self, address: Address) -> int | None:
        """The key of the origin that was introduced last with this address."""
        return self._at.get(address)

    def identities(self) -> list[Identity]:
        """All origins that were introduced, in the order of their keys."""
        return [identity for identity in self._identities if identity is not None]

    def insert(self, key: int) -> int:
        """Make room for an origin of which only the key is known; returns its slot."""
        slot = bisect_left(self.keys, key)
        self._resize(slot, 1)
        self.keys[slot] = key
        self._levels.insert(slot, [0] * self.metrics)
        self._identities.insert(slot, None)
        return slot

    def set_identity(self, slot: int, identity: Identity) -> None:
        """Record who the origin of a slot is."""
        self.identity_changes += self._identities[slot] != identity
        self._vacate(slot)
        self._identities[slot] = identity
        self.introduction[slot] = introduction_overhead(identity)
        self.budget[slot] = identity.budget
        self.has_budgets |= identity.budget > 0
        if len(identity.metrics) > self.metrics:
            self._widen(len(identity.metrics) - self.metrics)
        for metric, declared in enumerate(identity.metrics, slot * self.metrics):
            self.priority[metric] = declared.priority
            self.has_critical |= declared.priority == Priority.CRITICAL
        self._generations[identity.name] = self._generations[identity.full_name] = identity
        self._at[identity.address] = identity.key

    def remove(self, slot: int) -> None:
        """Forget an origin."""
        self.identity_changes += self._identities[slot] is not None
        self._vacate(slot)
        self._resize(slot, -1)
        del self._levels[slot], self._identities[slot]

    def _resize(self, slot: int, by: int) -> None:
        """Make room for one more origin before `slot`, or take the room of the one that is there."""
        self.layout += 1
        for by_slot in (self.keys, self.introduction, self.budget, self.published, self.crossed):
            by_slot.resize(slot, by)
        for by_metric in (self.priority, self.changed, self.width, self._sampled):
            by_metric.resize(slot * self.metrics, by * self.metrics)

    def _widen(self, by: int) -> None:
        """Make room for so many more metrics of every origin."""
        for slot in reversed(range(len(self.keys))):
            self._levels[slot] += [0] * by
            for by_metric in (self.priority, self.changed, self.width, self._sampled):
                by_metric.resize((slot + 1) * self.metrics, by)
        self.metrics += by

    def _vacate(self, slot: int) -> None:
        """Forget who the origin of a slot is."""
        identity = self._identities[slot]
        if identity is None:
            return
        if self._at.get(identity.address) == identity.key:
            del self._at[identity.address]
        self.forget_generation(identity)

    def remember_generation(self, identity: Identity) -> None:
        """Remember that a generation existed though its origin is removed, unless a younger one is
        known.
        """
        for name in (identity.name, identity.full_name):
            self._generations.setdefault(name, identity)

    def reindex(self, identity: Identity) -> None:
        """Find an origin again that another one hid until now: one with its name or address."""
        self.remember_generation(identity)
        self._at.setdefault(identity.address, identity.key)

    def forget_generation(self, identity: Identity) -> None:
        """Forget that there was this generation."""
        for name in (identity.name, identity.full_name):
            if self._generations.get(name) == identity:
                del self._generations[name]

    def publish(self, slot: int, version: int, changes: Sequence[Change], now: int) -> None:
        """See `Values.publish`.

        Raises `VersionOverflowError` past the largest version of the wire.
        """
        if version > MAX_VERSION:
            raise VersionOverflowError(
                f"origin {self.identity(slot).name!r} has used all {MAX_VERSION} versions of its "
                "generation; restart it"
            )
        self._take(slot, version, changes, now)

    def store(self, slot: int, update: Update, now: int, base: int | None = None) -> None:
        """See `Values.store`.

        Levels of metrics that the origin's description does not name are left out; a later release
        may send some.
        """
        sampled_at, declared = now - decode_age(update.age), len(self.identity(slot).metrics)
        levels = tuple(change for change in update.levels if change[0] < declared)
        if base is not None:
            levels = tuple(
                change for change in levels if not self._is_repeated(slot, change, base, sampled_at)
            )
        self._take(slot, update.version, levels, sampled_at)

    def _is_repeated(self, slot: int, change: Change, base: int, sampled_at: int) -> bool:
        """Whether an update of the next version repeats a level that is held, as it changed between
        `base` and the held version.

        A level older than half the longest silence may have been published again, and its age is
        news then.
        """
        metric, level = change
        cell = slot * self.metrics + metric
        is_young = (
            sampled_at - self._sampled[cell]
            < self.identity(slot).metrics[metric].longest_silence * SECOND / 2
        )
        return self.changed[cell] > base and self._levels[slot][metric] == level and is_young

    def _take(self, slot: int, version: int, changes: Sequence[Change], sampled_at: int) -> None:
        declared = self.identity(slot).metrics
        self.published[slot] = sampled_at
        for metric, level in changes:
            cell = slot * self.metrics + metric
            if declared[metric].is_above(level) != declared[metric].is_above(
                self._levels[slot][metric]
            ):
                self.crossed[slot], self.has_crossed = version, True
            self._levels[slot][metric] = level
            self._sampled[cell] = sampled_at
            self.changed[cell] = version
            self.width[cell] = level_size(level)
        if self.recorder is not None:
            self.recorder(slot, changes, sampled_at)

    def changes(self, slot: int, since: int, version: int) -> tuple[Change, ...]:
        """See `Values.changes`; `version` is the one that is held."""
        line = slot * self.metrics
        return tuple(
            [
                (m, level)
                for m, level in enumerate(self._levels[slot])
                if self.changed[line + m] > since
            ]
        )

    def sampled(self, slot: int, version: int) -> Sequence[int]:
        """See `Values.sampled`; `version` is the one that is held."""
        return [self._sampled[slot * self.metrics + metric] for metric in range(self.metrics)]

    def identity(self, slot: int) -> Identity:
        """See `Values.identity`. Raises `LookupError` while only the origin's key is known."""
        identity = self._identities[slot]
        if identity is None:
            raise LookupError(f"origin {self.keys[slot]:08x} has not been introduced")
        return identity


class AgentReplica(Replica):
    """The replica of an agent, whose set of origins grows and shrinks.

    `disputed` says that others hold what the node itself never said: a later version of it, or
    another address or description. `outdated` collects (identity, younger generation) of origins
    that were refused because a younger generation is known; `Renewal.send_corrections` clears it.
    `contested` are the keys of known origins that were introduced as somebody else. One of both is
    false, because a generation never changes. Only the origin itself knows which, so
    `Renewal.send_corrections` will ask it so many times. So it does with a generation that took the
    place of another, unless it `trusts` all: a liar may have foretold it.
    """

    def __init__(self, identity: Identity, metrics: Sequence[Metric]) -> None:
        identity = replace(
            identity,
            about=format_description(metrics, identity.tags, identity.release, identity.budget),
        )
        self.latest = LatestValues()
        self.latest.set_identity(self.latest.insert(identity.key), identity)
        self.disputed = False
        self.outdated: deque[tuple[Identity, Identity]] = deque(maxlen=MAX_EVENTS)
        self.contested: dict[int, int] = {}
        self.trusts = False
        self._refused: dict[int, Identity] = {}  # forgotten origins, by key
        super().__init__(self.latest, Row(1), 0)

    @property
    def identity(self) -> Identity:
        """Who the node itself is."""
        return self.latest.identity(self.own)

    def slot(self, key: int) -> int | None:
        """The slot of an origin, a new one if need be; None if the origin is refused or there is no
        room.
        """
        slot = self.latest.find(key)
        if slot is None and len(self.latest.keys) < MAX_ORIGINS and key not in self._refused:
            slot = self._insert(key)
        return slot

    def _insert(self, key: int) -> int:
        slot = self.latest.insert(key)
        self._resize(slot, 1)
        self.own += slot <= self.own
        return slot

    def _resize(self, slot: int, by: int) -> None:
        for row in (self.versions, *self.companions):
            row.resize(slot, by)
        for audience in self.audiences:
            audience.vacate(slot, by)

    def introduce(self, identity: Identity) -> int | None:
        """Take an introduction; returns the slot of the origin.

        None for the node itself, an older generation, a refused origin, one that is known as
        somebody else, or if there is no room.
        """
        if identity.key == self.key:
            self.disputed |= identity != self.identity
            return None
        if identity.key in self._refused:
            return None
        if self._contests(identity):
            return None
        known = self.latest.generations_of(identity)
        youngest = max((*known, identity), key=lambda each: (each.generation, each.key))
        if youngest.key != identity.key:
            self._remove(identity.key)
            self.outdated.append((identity, youngest))
            return None
        new = all(other.key in self._refused for other in known)
        self._supersede(identity)
        slot = self.slot(identity.key)
        if slot is not None:
            if not self.trusts and any(older.key != identity.key for older in known):
                self.contested[identity.key] = IDENTITY_CHECKS
            if new:
                self.arrived.append(identity)
            if (before := self.latest.at(identity.address)) not in (None, identity.key, self.key):
                self.displaced.append(before)
            self.latest.set_identity(slot, identity)
        return slot

    def _contests(self, identity: Identity) -> bool:
        """Whether an origin is known as somebody else."""
        slot = self.latest.find(identity.key)
        if slot is None or not self.versions[slot] or self.latest.identity(slot) == identity:
            return False
        if len(self.contested) < MAX_EVENTS:
            self.contested[identity.key] = IDENTITY_CHECKS
        return True

    def doubt(self, key: int) -> None:
        """Let a known origin be asked who it is: it does not speak from the address that it is said
        to have.
        """
        if len(self.contested) < MAX_EVENTS:
            self.contested.setdefault(key, IDENTITY_CHECKS)

    def _supersede(self, identity: Identity) -> None:
        """Drop the older generations of an identity, which is about to be introduced."""
        self.has_events = True
        for older in self.latest.generations_of(identity):
            if older.key not in (identity.key, self.key) and self._remove(older.key):
                self.superseded.append((older.key, identity.key))

    def become(self, identity: Identity) -> None:
        """Take another identity, which has published nothing yet. What is known of others stays."""
        former = self.key
        self._supersede(identity)
        # With a chance of one in four billion another node has this key; it will be introduced
        # again.
        self._remove(identity.key)
        self.own = self._insert(identity.key)
        self.key, self.disputed = identity.key, False
        self.latest.set_identity(self.own, identity)
        self._remove(former)
        self.survey()

    def forget(self, key: int) -> None:
        """See `Replica.forget`."""
        slot = self.latest.find(key)
        if slot is not None:
            self._refused[key] = self.latest.identity(slot)
            self._remove(key)
            self.latest.remember_generation(self._refused[key])

    def admit(self, key: int) -> None:
        """See `Replica.admit`."""
        if (identity := self._refused.pop(key, None)) is not None:
            self.latest.forget_generation(identity)

    def tidy(self) -> None:
        """See `Replica.tidy`."""
        for slot in reversed(range(len(self.versions))):  # from the end, where removing costs least
            if not self.versions[slot] and slot != self.own:
                self._remove(self.latest.keys[slot])

    def key_at(self, peer: Address) -> int | None:
        """The key of the origin at an address, None if none is known."""
        return self.latest.at(peer)

    def peer_of(self, key: int) -> Address | None:
        """The address of an origin, None if it was not introduced."""
        slot = self.latest.find(key)
        return (
            None if slot is None or not self.versions[slot] else self.latest.identity(slot).address
        )

    def home(self, key: int) -> bytes | None:
        """What a node is behind, None if everybody can reach it or it was not introduced."""
        address = self.peer_of(key)
        return None if address is None else nat_group_of(address.host)

    def _remove(self, key: int) -> bool:
        """Remove an origin; returns whether anything was known of it."""
        slot = self.latest.find(key)
        if slot is None:
            return False
        known = self.versions[slot] > 0
        self.contested.pop(key, None)
        self.latest.remove(slot)
        self._resize(slot, -1)
        self.own -= slot < self.own
        self.latest.reindex(self.identity)
        if known:
            self.survey()
        return known
