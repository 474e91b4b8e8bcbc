"""The roll: which machines belong to the cluster, whether they are there or not.

The protocol forgets a node some time after it died, and after a restart it knows nobody. People
must still hear that a machine is missing. So each node keeps a roll of all members, which its
driver stores. Whoever is heard becomes a member, and stays one until a person ends that.

*While all are there* nothing is sent, because the protocol knows them. A member that is missing
gets an entry in the member store (shared/stores.py), so that new nodes, and nodes without a state
folder, learn of it. The member removes that entry when it returns.

*Removing a member* writes an entry too. It names the last generation that is meant and lasts for a
year, so an old list of members cannot bring the machine back, but its next start does. A live node
that finds itself removed deletes the entry.

*Guests* come and go by design: they have the tag `guest=yes`. A goodbye ends their membership, and
so does an absence of an hour. Every node applies that by itself, and entries about guests last no
longer.

*Missing or down.* After a power cut machines come back one after the other. So a member that has
not been heard since this node started is only missed at first, and counts as down after
`RETURN_TIMEOUT_SECONDS`, or if others have missed it for as long or told people.

Times here are seconds of the calendar (Unix), because they outlive a restart. Clocks that differ by
minutes do no harm.
"""

from __future__ import annotations

from collections.abc import Iterable
from contextlib import suppress
from ipaddress import ip_address
from typing import NamedTuple

from priomon_core.cluster.incidents import CLUSTER, DOWN, MACHINES, NotificationLog, RecordState
from priomon_core.compat.notes import MAX_NOTE_BYTES, MAX_NOTE_LIFE_SECONDS
from priomon_core.config import SECOND
from priomon_core.errors import MemberError
from priomon_core.identity import Address, Identity
from priomon_core.messages import State
from priomon_core.node import GossipNode
from priomon_core.shared.store import Change
from priomon_core.shared.stores import MISSING, REMOVED

GUEST_TAG = "guest=yes"  # the tag of machines that come and go
GUEST_TIMEOUT_SECONDS = 3600  # seconds after which a silent guest is no member any more
MAX_MEMBERS = 20_000  # beyond, those that have been missing for longest are dropped
RETURN_TIMEOUT_SECONDS = 180  # seconds that a member may take to come back after a power cut
# Seconds for which a member has been missing when the first node writes a note about it,.
SHARE_DELAY_SECONDS = 60
SHARE_JITTER_SECONDS = 60  # and in which all others would follow


class Member(NamedTuple):
    """A machine by its name, with its highest `generation`, where it was, and its tags, such as
    role=db.

    It joined the cluster at `joined`, and was there until `heard`. `away` says that it said
    goodbye.
    """

    name: str
    generation: int
    address: str
    tags: tuple[str, ...]
    joined: int
    heard: int
    away: bool = False

    @property
    def parsed_address(self) -> Address:
        """Its address in two parts. Raises `ValueError` if it is none."""
        host, _, port = self.address.rpartition(":")
        return Address(str(ip_address(host.strip("[]"))), int(port))

    def to_text(self) -> str:
        """What a note says of it. Tags that do not fit are left out."""
        words = [
            str(self.generation),
            str(self.joined),
            str(self.heard),
            "away" if self.away else "silent",
            self.address,
        ]
        room = MAX_NOTE_BYTES - len(f"{MISSING}{self.name} {' '.join(words)}".encode())
        for tag in sorted(self.tags, key=lambda tag: tag != GUEST_TAG):  # the guest tag must fit
            size = len(f" {tag}".encode())
            if " " not in tag and size <= room:
                words.append(tag)
                room -= size
        return " ".join(words)

    @classmethod
    def from_text(cls, name: str, text: str) -> Member | None:
        """The member that a note describes, None if it makes no sense."""
        words = text.split(" ")
        if len(words) < 5 or not all(word.isdecimal() for word in words[:3]):
            return None
        member = cls(
            name,
            int(words[0]),
            words[4],
            tuple(words[5:]),
            int(words[1]),
            int(words[2]),
            words[3] == "away",
        )
        with suppress(ValueError):
            return member if member.parsed_address else None
        return None


class MemberRegistry:
    """The `members` that `node` knows, by name.

    Below, `now` is the time of the node (ns), and `clock` that of the calendar (s).
    """

    def __init__(self, node: GossipNode, members: Iterable[Member] = ()) -> None:
        self.members = {member.name: member for member in members}
        self._node = node
        self._states: dict[str, State] = {}  # of all whom the protocol knows, by name
        self._census: object = None  # from what they were made
        self._began: int | None = None  # when it looked first (ns),
        self._looked = 0, 0  # and last, in both times
        # When to write a note about each missing member, unless there is one (s).
        self._due: dict[str, int] = {}

    def update(self, now: int, clock: int, tells: bool = True) -> bool:
        """Bring the roll up to date; to be called about once a second. Returns whether there is
        something new to store.

        A node that sees no majority does not know who is missing, and `tells` nobody.
        """
        self._began = now if self._began is None else self._began
        self._looked = now, clock
        stores = self._node.stores
        stores.set_wall_clock(clock * SECOND, now)
        replica, watch, before = self._node.replica, self._node.detection, dict(self.members)
        beliefs = {} if watch is None else watch.membership.peer_states
        census = (
            replica.key,
            replica.roster,
            stores.members.changes,
            [(key, belief.state) for key, belief in beliefs.items()],
        )
        if census != self._census:
            self._census = census
            slots = [
                slot
                for slot, version in enumerate(replica.versions)
                if version or slot == replica.own
            ]
            known = sorted(
                [replica.values.identity(slot) for slot in slots],
                key=lambda identity: identity.generation,
            )
            states = {
                identity.name: State.ALIVE
                if watch is None
                else watch.membership.state(identity.key)
                for identity in known
            }
            for identity in known:
                self._meet(identity, states[identity.name], clock)
            self._states = states
            self._heed(now)
            missing = [name for name in self.members if not self.is_present(name)]
            missing.sort(key=lambda name: self.members[name].heard)
            while missing and len(self.members) > MAX_MEMBERS:
                del self.members[missing.pop(0)]
            self._due = {
                name: self._due.get(
                    name, clock + SHARE_DELAY_SECONDS + replica.key % SHARE_JITTER_SECONDS
                )
                for name in missing
            }
        # After a mass failure, one message instead of one for each member.
        with stores.replicator.batch():
            for name, due in list(self._due.items()):
                member = self.members.get(name)
                if member is None:
                    del self._due[name]
                elif GUEST_TAG in member.tags and (
                    member.away or clock - member.heard >= GUEST_TIMEOUT_SECONDS
                ):
                    del self.members[name], self._due[name]
                elif clock >= due and tells:
                    self._share(member, now)
        stores.status.table.retain({*self.members, stores.status.own_name()})
        return self.members != before

    def _meet(self, identity: Identity, state: State, clock: int) -> None:
        """Take a node for a member, and note when it has gone.

        A guest is one only while it lives, or was met then.
        """
        name, known = identity.name, self.members.get(identity.name)
        tags = tuple(f"{tag}={value}" for tag, value in identity.tags.items())
        if known is None and (state < State.DEAD or GUEST_TAG not in tags):
            known = self.members[name] = Member(
                name, identity.generation, str(identity.address), tags, clock, clock
            )
        if state < State.DEAD:
            assert known is not None
            self.members[name] = Member(
                name, identity.generation, str(identity.address), tags, known.joined, known.heard
            )
        elif known is not None and known.generation <= identity.generation:
            heard = clock if self.is_present(name) else known.heard
            self.members[name] = known._replace(
                generation=identity.generation, heard=heard, away=state == State.LEFT
            )

    def _heed(self, now: int) -> None:
        """Apply the member store: drop members that were removed, and add missing members that only
        other nodes know.
        """
        store, own = self._node.stores.members, self._node.replica
        own_name = own.values.identity(own.own).name
        about_self = (store.get(REMOVED + own_name, now), store.get(MISSING + own_name, now))
        obsolete = [
            entry.key for entry in about_self if entry is not None and entry.writer != own.key
        ]
        removed = {
            entry.key.removeprefix(REMOVED): int(entry.text)
            for entry in store.find(REMOVED, now)
            if entry.text.isdecimal()
        }
        for name, generation in removed.items():
            if (
                name in self.members
                and self.members[name].generation <= generation
                and not self.is_present(name)
            ):
                del self.members[name]
        for entry in store.find(MISSING, now):
            name = entry.key.removeprefix(MISSING)
            member = None if name in self.members else Member.from_text(name, entry.text)
            if member is None:
                continue
            if member.generation > removed.get(name, -1):
                self.members[name] = member
            else:  # written by a node that had not heard of the removal
                obsolete.append(entry.key)
        store.remove(obsolete, now)

    def _share(self, member: Member, now: int) -> None:
        """Write an entry for a missing member, unless there is one.

        Nodes are due at different times, so usually only one writes.
        """
        store = self._node.stores.members
        entry = store.get(MISSING + member.name, now)
        if entry is not None:
            generation = entry.text.partition(" ")[0]
            if generation.isdecimal() and int(generation) >= member.generation:
                return
        seconds = MAX_NOTE_LIFE_SECONDS
        if GUEST_TAG in member.tags:
            _, clock = self._looked
            seconds = min(GUEST_TIMEOUT_SECONDS, member.heard + GUEST_TIMEOUT_SECONDS - clock)
        store.put({MISSING + member.name: member.to_text()}, now, seconds * SECOND)

    def is_present(self, name: str) -> bool:
        """Whether the protocol holds a node alive, or only suspects it."""
        return self._states.get(name, State.DEAD) < State.DEAD

    def absent(self) -> list[Member]:
        """The members that the protocol does not know: it has forgotten them, or never met them
        since this node started.
        """
        return [member for name, member in self.members.items() if name not in self._states]

    def state(self, member: Member, now: int) -> State:
        """What to make of an absent member: it left, is down, or is still expected back."""
        if member.away:
            return State.LEFT
        listened = 0 if self._began is None else now - self._began
        return (
            State.DEAD
            if listened >= RETURN_TIMEOUT_SECONDS * SECOND or self.is_missed(member.name, now)
            else State.SUSPECT
        )

    def is_missed(self, name: str, now: int) -> bool:
        """Whether a member counts as down, whatever this node has seen itself: others have missed
        it for long, or told people.
        """
        notes = self._node.notes
        told = [
            NotificationLog(notes, audience).get(f"{DOWN} {name}", now).state
            for audience in (MACHINES, CLUSTER)
        ]
        entry = self._node.stores.members.get(MISSING + name, now)
        return RecordState.FIRING in told or (
            entry is not None and entry.age >= RETURN_TIMEOUT_SECONDS
        )

    def last_seen(self, member: Member) -> int:
        """When an absent member was there last, in the time of the node (ns); below 0 if that was
        before its clock began.
        """
        now, clock = self._looked
        # This clock is behind, and nobody may count as down from tomorrow on.
        if clock < member.heard:
            return now if self._began is None else self._began
        return now - (clock - member.heard) * SECOND

    def is_removed(self, name: str, now: int) -> bool:
        """Whether a machine has gone for good, though the protocol or a note may still know it."""
        if name in self.members or self.is_present(name):
            return False
        return (
            name in self._states or self._node.stores.members.get(REMOVED + name, now) is not None
        )

    def snapshot(self, clock: int) -> list[Member]:
        """All members, for the driver to store; those that are there were heard just now."""
        return [
            member._replace(heard=clock) if self.is_present(member.name) else member
            for member in self.members.values()
        ]

    def remove(self, name: str, now: int) -> None:
        """End the membership of a machine that is not there, or of this one, which is about to
        leave. The driver has to send the outbox.

        Raises `MemberError`.
        """
        member, own = self.members.get(name), self._node.replica
        if member is None:
            raise MemberError(f"{name!r} is no member of this cluster; `priomon nodes` shows all")
        if self.is_present(name) and name != own.values.identity(own.own).name:
            raise MemberError(
                f"{name} is there, so it would be back at once; end its agent first: "
                f"`priomon down`, on {name} itself"
            )
        store = self._node.stores.members
        seconds = GUEST_TIMEOUT_SECONDS if GUEST_TAG in member.tags else MAX_NOTE_LIFE_SECONDS
        removal = Change(REMOVED + name, str(member.generation), seconds)
        store.write([removal, *store.tombstones([MISSING + name], now)], now)
        del self.members[name]
