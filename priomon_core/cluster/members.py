"""The member registry: the machines that belong to the cluster, whether they are present or not.

The gossip protocol forgets a node some time after its death, and knows no nodes after a restart.
But users must still learn that a machine is missing. So each node keeps a registry, which its
driver saves. A machine becomes a member when it is first seen, and stays one until it is removed.

*Missing members.* While all members are present, nothing is sent. A missing member gets an entry in
the member store (shared/kinds.py), so that new nodes and nodes without a state folder learn of it.
The member deletes that entry when it returns.

*Removals* are entries too. A removal names the last generation that it applies to and lasts for a
year. An outdated member list therefore cannot add the machine again, but restarting its agent does.
A live node that finds its own removal deletes it. A copy of a machine cannot remove the name that
it has taken from the original (namesakes.py).

*Guests* are ephemeral members, with the tag `guest=yes`. Their membership ends when they leave or
have been absent for an hour. Every node applies this rule by itself. A guest that leaves also
records its removal, for the nodes that are off at that time. Entries about guests last an hour.

*Missing or down.* After a power cut, machines come back one by one. So a member that has not been
seen since this node started is only suspect at first. It counts as down after
`RETURN_TIMEOUT_SECONDS`, or earlier if other nodes have missed it for that long or reported it.
A member that left cleanly gets the same time, because the whole cluster may have been shut down.

Timestamps are in Unix seconds, so they stay valid after a restart. Clocks may differ by minutes.
"""

from __future__ import annotations

from collections.abc import Callable, Iterable
from contextlib import suppress
from ipaddress import ip_address
from math import inf
from typing import NamedTuple

from priomon_core.cluster.former_members import Departure, FormerMembers
from priomon_core.cluster.namesakes import Namesakes, find_wanted_name
from priomon_core.config import SECOND
from priomon_core.errors import MemberError
from priomon_core.node import GossipNode
from priomon_core.shared.entry import MAX_LIFE_SECONDS
from priomon_core.shared.kinds import MISSING, REMOVED
from priomon_core.shared.store import PIECE_BYTES, Change, StoreFullError
from priomon_core.state.identity import Address, Identity, append_address
from priomon_core.state.messages import State

GUEST_TAG = "guest=yes"
GUEST_TIMEOUT_SECONDS = 3600
MAX_MEMBERS = 20_000  # beyond this, the members that have been missing longest are dropped
RETURN_TIMEOUT_SECONDS = 180  # how long a member may take to come back after a power cut
MAX_DETECTION_LAG_NS = 180 * SECOND  # how much later than other nodes a node may notice a death
OBJECTION_SECONDS = 60  # for an original to notice that a copy has taken and removed its name
SHARE_DELAY_SECONDS = 60  # a missing member gets an entry after at least this long
SHARE_JITTER_SECONDS = 60  # each node adds up to this much, so that usually only one writes it


def is_guest(identity: Identity) -> bool:
    """Return whether a node has the tag of a guest."""
    tag, _, value = GUEST_TAG.partition("=")
    return identity.tags.get(tag) == value


class Member(NamedTuple):
    """A machine, with its highest generation, last address and tags (such as "role=db").

    It joined the cluster at `joined` and was last seen at `heard`. `away` means that it left
    cleanly.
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
        """The address as host and port. Raises `ValueError` if it is invalid."""
        host, _, port = self.address.rpartition(":")
        return Address(str(ip_address(host.strip("[]"))), int(port))

    def to_text(self) -> str:
        """Return the text of the member's entry, without the tags that do not fit."""
        status = "away" if self.away else "silent"
        fields = [str(self.generation), str(self.joined), str(self.heard), status, self.address]
        space = PIECE_BYTES - len(f"{MISSING}{self.name} {' '.join(fields)}".encode())
        for tag in sorted(self.tags, key=lambda tag: tag != GUEST_TAG):  # the guest tag must fit
            size = len(f" {tag}".encode())
            if " " not in tag and size <= space:
                fields.append(tag)
                space -= size
        return " ".join(fields)

    @classmethod
    def from_text(cls, name: str, text: str) -> Member | None:
        """Parse the text of an entry. Return None if it is invalid."""
        fields = text.split(" ")
        if len(fields) < 5 or not all(field.isdecimal() for field in fields[:3]):
            return None
        generation, joined, heard, status, address, *tags = fields
        is_away = status == "away"
        member = cls(name, int(generation), address, tuple(tags), int(joined), int(heard), is_away)
        try:
            _ = member.parsed_address
        except ValueError:
            return None
        return member


class MemberRegistry:
    """The list of the cluster's machines, including absent ones, as `node` knows it.

    The attribute `members` maps each machine's name to its `Member`, and `former` has the addresses
    of the machines that were members.

    In all methods, `now` is the node's time (ns) and `clock` the Unix time (s).
    """

    def __init__(self, node: GossipNode, members: Iterable[Member] = ()) -> None:
        self.members = {member.name: member for member in members}
        self.reported_down_age: Callable[[str, int], int | None] = lambda name, now: None
        """Returns how long ago (ns) a member was reported as down, or None. `Outages` sets it."""
        self.former = FormerMembers()
        self.namesakes = Namesakes(node.stores.members)
        self._node = node
        self._states: dict[str, State] = {}  # each known node's state, by name
        self._inputs: object = None  # `_current_inputs` at the last `_refresh`
        self._started_at: int | None = None  # the time of the first update (ns)
        self._now = 0  # the time of the last update (ns)
        self._clock = 0
        self._share_at: dict[str, int] = {}  # when to write the entry of each missing member (ns)

    # Updating

    def update(self, now: int, clock: int, may_share: bool = True) -> bool:
        """Update the registry, and return whether it has changed. Call this about once a second.

        Pass `may_share=False` while the node sees no majority: it cannot know who is missing.
        """
        if self._started_at is None:
            self._started_at = now
        self._now = now
        self._clock = clock
        stores = self._node.stores
        stores.set_wall_clock(clock * SECOND, now)
        before = dict(self.members)
        self.catch_up(now, clock)
        with stores.replicator.batch():  # one message after a mass failure, not one per member
            self._handle_missing(now, clock, may_share)
        stores.status.table.retain({*self.members, stores.status.own_name()})
        return self.members != before

    def catch_up(self, now: int, clock: int) -> None:
        """Adopt the protocol's current view. A user may act on it before the next `update`."""
        inputs = self._current_inputs()
        if inputs != self._inputs:
            self._inputs = inputs
            self._refresh(now, clock)
        elif self.namesakes.originals:  # claims age
            self._update_namesakes(now)

    def _current_inputs(self) -> object:
        """Return a value that changes whenever `_refresh` could have a different result."""
        node = self._node
        states = []
        if node.detection is not None:
            peers = node.detection.membership.peer_states
            states = [(key, peer.state) for key, peer in peers.items()]
        return node.replica.key, node.replica.roster, node.stores.members.changes, states

    def _refresh(self, now: int, clock: int) -> None:
        replica = self._node.replica
        detection = self._node.detection
        identities = replica.known_identities()
        identities.sort(key=lambda identity: identity.generation)  # so that the newest one wins
        states = dict.fromkeys((identity.name for identity in identities), State.ALIVE)
        if detection is not None:
            states = {each.name: detection.membership.state(each.key) for each in identities}
        for identity in identities:
            self._register(identity, states[identity.name], clock)
        self._states = states
        live = (each for each in identities if self.is_present(each.name))
        self.namesakes.set_live_nodes(live, self.members)
        self._update_namesakes(now)
        self._apply_store(now)

        missing = [name for name in self.members if not self.is_present(name)]
        missing.sort(key=lambda name: self.members[name].heard)
        while missing and len(self.members) > MAX_MEMBERS:
            del self.members[missing.pop(0)]
        due = now + (SHARE_DELAY_SECONDS + replica.key % SHARE_JITTER_SECONDS) * SECOND
        self._share_at = {name: self._share_at.get(name, due) for name in missing}

    def _update_namesakes(self, now: int) -> None:
        own = self._own_identity()
        self.namesakes.update(self.wanted_name(own), str(own.address), now)

    def _own_identity(self) -> Identity:
        replica = self._node.replica
        return replica.values.identity(replica.own)

    def _register(self, identity: Identity, state: State, clock: int) -> None:
        """Add or update the member for a known node."""
        name = identity.name
        tags = tuple(f"{tag}={value}" for tag, value in identity.tags.items())
        current = Member(name, identity.generation, str(identity.address), tags, clock, clock)
        known = self.members.get(name)
        if known is None:
            if state >= State.DEAD and GUEST_TAG in tags:
                return  # a guest becomes a member only while it is alive
            known = current
        if state < State.DEAD:
            self.members[name] = current._replace(joined=known.joined, heard=known.heard)
        elif known.generation <= identity.generation:
            has_just_departed = self.is_present(name)  # `_states` is not updated yet
            self.members[name] = known._replace(
                generation=identity.generation,
                heard=clock if has_just_departed else known.heard,
                away=state == State.LEFT,
            )

    def _apply_store(self, now: int) -> None:
        """Drop the members that were removed, and learn what other nodes know of missing ones."""
        store = self._node.stores.members
        own_name = self._node.stores.status.own_name()
        obsolete = []
        for key in (REMOVED + own_name, MISSING + own_name):
            entry = store.get(key, now)
            if entry is not None and entry.writer != self._node.replica.key:
                obsolete.append(key)

        removed = {
            entry.key.removeprefix(REMOVED): int(entry.text)
            for entry in store.find(REMOVED, now)
            if entry.text.isdecimal()
        }
        for name, generation in removed.items():
            member = self.members.get(name)
            if member is None or self.is_present(name) or self.is_held_by_copy(name):
                continue
            if member.generation <= generation:
                self._drop(member, Departure.REMOVED)

        for entry in store.find(MISSING, now):
            name = entry.key.removeprefix(MISSING)
            known = self.members.get(name)
            if known is not None and (known.away or name in self._states):
                continue
            member = Member.from_text(name, entry.text)
            if member is None:
                continue
            if known is not None:
                if member.away and member.generation >= known.generation:
                    # It left cleanly while this node was off. The entry may lack some of its tags.
                    self.members[name] = member._replace(tags=known.tags)
            elif member.generation > removed.get(name, -1):
                self.members[name] = member
            else:  # written by a node that had not heard of the removal
                obsolete.append(entry.key)
        store.remove(obsolete, now)

    def _handle_missing(self, now: int, clock: int, may_share: bool) -> None:
        """Drop temporary members (guests) that are gone, and record other members as missing."""
        for name, due in list(self._share_at.items()):
            member = self.members.get(name)
            if member is None:
                del self._share_at[name]
                continue
            has_timed_out = clock - member.heard >= GUEST_TIMEOUT_SECONDS
            if GUEST_TAG in member.tags and (member.away or has_timed_out):
                self._drop(member, Departure.LAPSED)
                del self._share_at[name]
            elif now >= due and may_share:
                self._share(member, now, clock)

    def _drop(self, member: Member, departure: Departure) -> None:
        """End a membership. If a guest has said goodbye, that takes the place of `departure`."""
        del self.members[member.name]
        has_left = member.away and GUEST_TAG in member.tags
        self.former.add(member.address, Departure.LEFT if has_left else departure)

    def _share(self, member: Member, now: int, clock: int) -> None:
        """Record a missing member in the shared store, unless another node has already done so."""
        store = self._node.stores.members
        entry = store.get(MISSING + member.name, now)
        if entry is not None:
            generation = entry.text.partition(" ")[0]
            if generation.isdecimal() and int(generation) >= member.generation:
                return
        seconds = MAX_LIFE_SECONDS
        if GUEST_TAG in member.tags:
            seconds = GUEST_TIMEOUT_SECONDS - max(0, clock - member.heard)
        store.put({MISSING + member.name: member.to_text()}, now, seconds * SECOND)

    def remove(self, name: str, now: int) -> None:
        """Remove an absent machine from the cluster, or the local machine just before it leaves.

        The driver must then send the outbox. Raises `MemberError`.
        """
        member = self.members.get(name)
        if member is None:
            raise MemberError(
                f"{name!r} is not a member of this cluster; `priomon nodes` lists the members"
            )
        if self.is_present(name) and name != self._node.stores.status.own_name():
            raise MemberError(
                f"{name} is still running and would rejoin at once; "
                f"first stop its agent with `priomon down` on {name}"
            )
        own = self._own_identity()
        is_former_name = name != own.name and name == own.full_name
        if not is_former_name:
            self.namesakes.withdraw(self.wanted_name(member), member.address, now)
        if self.is_held_by_copy(name) and self.is_present(self.find_original(name)):
            return  # the original is about to take the name back
        store = self._node.stores.members
        seconds = GUEST_TIMEOUT_SECONDS if GUEST_TAG in member.tags else MAX_LIFE_SECONDS
        removal = Change(REMOVED + name, str(member.generation), seconds)
        store.write([removal, *store.tombstones([MISSING + name], now)], now)
        self._drop(member, Departure.REMOVED)

    def leave(self, now: int) -> None:
        """Call this before the local node leaves. If it is a guest, this records its removal."""
        member = self.members.get(self._node.stores.status.own_name())
        if member is not None and GUEST_TAG in member.tags:
            with suppress(StoreFullError):  # the running nodes drop the guest anyway
                self.remove(member.name, now)

    # Queries

    def is_present(self, name: str) -> bool:
        """Return whether the protocol considers a node alive or suspect."""
        return self._states.get(name, State.DEAD) < State.DEAD

    def wanted_name(self, machine: Identity | Member) -> str:
        """Return the name that a machine would have without a name conflict."""
        return find_wanted_name(machine.name, machine.address, self.members)

    def is_wanted(self, name: str) -> bool:
        """Return whether a machine, running or not, has had to give up `name` and wants it back."""
        others = (member for member in self.members.values() if member.name != name)
        return name in self.namesakes.originals or name in map(self.wanted_name, others)

    def is_held_by_copy(self, name: str) -> bool:
        """Return whether the member called `name` has taken that name from another machine."""
        member = self.members.get(name)
        return member is not None and self.namesakes.is_copy(name, member.address)

    def find_original(self, name: str) -> str:
        """Return the present name of the machine to which `name` belongs."""
        address, holder = self.namesakes.originals.get(name), self.members.get(name)
        if address is None or (holder is not None and holder.address == address):
            return name
        return append_address(name, address)

    def is_suspected(self, name: str) -> bool:
        """Return whether the protocol suspects a node of having failed."""
        return self._states.get(name) == State.SUSPECT

    def is_last_member(self, now: int) -> bool:
        """Return whether the cluster had other members, and all of them have been removed."""
        if len(self.members) != 1:
            return False
        removals = self._node.stores.members.find(REMOVED, now)
        return any(entry.key.removeprefix(REMOVED) not in self.members for entry in removals)

    def absent(self) -> list[Member]:
        """Return the members that the protocol has forgotten, or has not seen since the start."""
        return [member for name, member in self.members.items() if name not in self._states]

    def state(self, member: Member, now: int) -> State:
        """Return the state of an absent member: left, dead, or suspect if it may still return."""
        if member.away:
            return State.LEFT
        if self.is_within_return_timeout(now) and not self.is_missed(member.name, now):
            return State.SUSPECT
        return State.DEAD

    def is_within_return_timeout(self, now: int) -> bool:
        """Return whether this node started less than `RETURN_TIMEOUT_SECONDS` ago."""
        return self._started_at is None or now - self._started_at < RETURN_TIMEOUT_SECONDS * SECOND

    def is_missed(self, name: str, now: int) -> bool:
        """Return whether a member was reported as down, or has long been recorded as missing."""
        known = self.members.get(name)
        # A record from before the member was last seen belongs to an earlier outage, unless this
        # node noticed the death late.
        max_age = inf if known is None else now - self.last_seen(known)
        if known is not None and not self._was_present_at_stop(known):
            max_age += MAX_DETECTION_LAG_NS
        age = self.reported_down_age(name, now)
        if age is not None and age <= max_age:
            return True
        entry = self._node.stores.members.get(MISSING + name, now)
        if entry is None or entry.age < RETURN_TIMEOUT_SECONDS:
            return False
        member = Member.from_text(name, entry.text)
        return member is not None and not member.away

    def _was_present_at_stop(self, member: Member) -> bool:
        """Return whether a member was present in the `snapshot` from which this node started."""
        own = self.members.get(self._node.stores.status.own_name())
        return own is not None and member.heard == own.heard

    def last_seen(self, member: Member) -> int:
        """Return when an absent member was last seen, on the node's clock. It may be negative."""
        if self._clock < member.heard:  # this machine's clock is behind; avoid a future time
            return self._now if self._started_at is None else self._started_at
        return self._now - (self._clock - member.heard) * SECOND

    def is_removed(self, name: str, now: int) -> bool:
        """Return whether a machine was a member and no longer is."""
        if name in self.members or self.is_present(name):
            return False
        if name in self._states:
            return True
        return self._node.stores.members.get(REMOVED + name, now) is not None

    def is_abandoned(self, name: str, now: int) -> bool:
        """Return whether a machine was removed, and no other one has turned out to own its name."""
        removal = self._node.stores.members.get(REMOVED + name, now)
        if removal is not None and removal.age < OBJECTION_SECONDS:
            return False
        return self.is_removed(name, now) and not self.is_wanted(name)

    def snapshot(self, clock: int) -> list[Member]:
        """Return all members for saving, with the present ones marked as seen at `clock`."""
        return [
            member._replace(heard=clock) if self.is_present(member.name) else member
            for member in self.members.values()
        ]
