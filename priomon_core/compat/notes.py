"""The single table in which releases before 0.3.0 share all their state, and its protocol.

Today's nodes use the stores in cluster/. They keep a copy of this table only while old agents are
in the cluster; see compat/notes_bridge.py.

*The last writer wins.* A note's counter is one more than the highest that its writer had seen
(Lamport's clock), and the writer's key decides between equal counters. So notes merge in any order.
No clocks are compared: a note travels with the seconds that it has left, and every node forgets it
by itself.

*Spreading.* A node that learns a note passes it on at once to `FANOUT` random nodes, which takes a
few hops to reach nearly all. Comparing finds what that missed: nodes send the round's partner a
hash of their notes, in every round after notes or members have changed, else seldom. Two nodes
whose hashes differ send each other their notes. A node that hears an old note answers with the
newer one.

*Long texts* are cut into several notes, "KEY 0" and so on, each of which begins with their number.
They belong together if they have the same counter and writer, so nobody reads a mixture of two
texts.

A node that has just started asks in its first rounds whether there are notes. While there are none,
nothing else is sent or done. Whatever peers send, there are at most `MAX_NOTES`.
"""

from __future__ import annotations

from collections.abc import Callable, Iterable, Mapping, Sequence
from hashlib import blake2b
from typing import NamedTuple

from priomon_core.config import SECOND, GossipSettings
from priomon_core.errors import SettingError
from priomon_core.identity import KEY_BYTES
from priomon_core.messages import HEADER_BYTES, Message, Notes
from priomon_core.replica import Replica
from priomon_core.strategy import Outbox, Peer, Receiver
from priomon_core.table import varint_size

MAX_NOTES = 1024  # beyond, those that end first are dropped
MAX_NOTE_BYTES = 192  # bytes of key and text, so that a note fits even the smallest datagram limit
MAX_PIECES = 16  # notes of a long text
MAX_NOTE_LIFE_SECONDS = 366 * 24 * 3600  # seconds
MAX_COUNTER = (1 << 35) - 1
OVERHEAD_BYTES = HEADER_BYTES + 1 + KEY_BYTES + 2  # bytes of a datagram beside its notes
FANOUT = 6  # with a fifth of the datagrams lost, the first wave reaches 99 % of all nodes
EAGER_ROUNDS = 4  # rounds with a comparison after a change
# Rounds in which a new node asks whether there are notes, until it hears of some.
STARTUP_ROUNDS = 8
IDLE_COMPARE_ROUNDS = 16  # rounds between two comparisons when nothing changes
# Before its end a note is not compared any more, because nodes do not forget it at the same
# instant.
EXPIRY_MARGIN_NS = 10 * SECOND


class Note(NamedTuple):
    """What all nodes share under `key`: `text` (empty: removed), written by the node `writer` (a
    key).

    Of two notes with one key the one with the higher (`counter`, `writer`) is newer. `life` is how
    many seconds it has left.
    """

    key: str
    text: str
    counter: int
    writer: int
    life: int

    @property
    def size(self) -> int:
        """Bytes on the wire."""
        texts = len(self.key.encode()) + len(self.text.encode())
        return 2 + texts + varint_size(self.counter) + KEY_BYTES + varint_size(self.life)


def note_error(note: Note) -> str:
    """What is wrong with a note, in words; empty if nothing is."""
    if not (note.key + note.text).isprintable():
        return f"note {note.key!r}: expected printable characters, found {note.text!r}"
    length = len(note.key.encode()) + len(note.text.encode())
    if not note.key or length > MAX_NOTE_BYTES:
        return (
            f"note {note.key!r}: expected a key, and at most {MAX_NOTE_BYTES} B with its text, "
            f"found {length}"
        )
    if not 0 < note.counter <= MAX_COUNTER:
        return (
            f"note {note.key!r}: expected a counter from 1 to {MAX_COUNTER}, found {note.counter}"
        )
    if not 0 < note.life <= MAX_NOTE_LIFE_SECONDS:
        return (
            f"note {note.key!r}: expected 1 s to {MAX_NOTE_LIFE_SECONDS} s until its end, "
            f"found {note.life}"
        )
    return ""


class NoteTable(Receiver):
    """The notes of the node that owns `replica`. Messages go to `outbox`; `others(n)` returns up to
    n random live peers.

    All times are ns of the node's clock.
    """

    def __init__(
        self,
        replica: Replica,
        outbox: Outbox,
        others: Callable[[int], Sequence[Peer]],
        settings: GossipSettings,
    ) -> None:
        self._replica = replica
        self._outbox = outbox
        self._others = others
        self._limit = settings.datagram_limit
        self._burst = settings.burst
        self.entries: dict[str, Note] = {}
        self._ends: dict[str, int] = {}
        self._counter = 0  # the highest that was seen
        self.changes = 0
        """How often a note was taken or dropped."""
        # Keys by their beginning, and the changes until then.
        self._found: dict[str, tuple[int, list[str]]] = {}
        self._roster = replica.roster
        self._rounds = 0  # since the last change
        self.young = 0
        """Rounds in which it will still ask whether there are notes; a new agent begins with
        `STARTUP_ROUNDS`.
        """
        self._turn = 0  # where the next long answer begins

    def __len__(self) -> int:
        return len(self.entries)

    def get(self, key: str, now: int) -> Note | None:
        """The note under a key, None if there is none."""
        note = self.entries.get(key)
        return (
            None
            if note is None or not note.text or self._ends[key] <= now
            else self._aged(note, now)
        )

    def find(self, prefix: str, now: int) -> list[Note]:
        """The notes whose keys begin with `prefix`, in the order of their keys."""
        changes, keys = self._found.get(prefix, (-1, []))
        if changes != self.changes:  # the same is looked for every second
            keys = sorted(
                [key for key, note in self.entries.items() if note.text and key.startswith(prefix)]
            )
            self._found[prefix] = self.changes, keys
        return [self._aged(self.entries[key], now) for key in keys if self._ends[key] > now]

    def put(self, texts: Mapping[str, str], now: int, lifetime: int) -> None:
        """Write a text under each key, and tell others. Raises `SettingError` before anything
        changes.

        The driver has to send what is in the outbox then.
        """
        self._write([(key, text, lifetime // SECOND) for key, text in texts.items()], now)

    def remove(self, keys: Iterable[str], now: int) -> None:
        """Remove notes, and tell others.

        An empty note takes the place of each until that would have ended everywhere.
        """
        self._write(
            [
                (note.key, "", min(note.life + 1, MAX_NOTE_LIFE_SECONDS))
                for key in keys
                if (note := self.get(key, now)) is not None
            ],
            now,
        )

    def put_long(self, key: str, text: str, now: int, lifetime: int) -> None:
        """Write a text of ASCII characters that may be too long for a note.

        Raises `SettingError` before anything changes.
        """
        room = MAX_NOTE_BYTES - len(key.encode()) - len(" 99") - len("99 ")
        pieces = [text[i : i + room] for i in range(0, len(text), room)]
        if len(pieces) > MAX_PIECES:
            raise SettingError(
                f"expected at most {MAX_PIECES * room} characters, found {len(text)}"
            )
        self.put(
            {f"{key} {i}": f"{len(pieces)} {piece}" for i, piece in enumerate(pieces)},
            now,
            lifetime,
        )
        self.remove([f"{key} {i}" for i in range(len(pieces), MAX_PIECES)], now)

    def remove_long(self, key: str, now: int) -> None:
        """Remove a long text."""
        self.remove([f"{key} {i}" for i in range(MAX_PIECES)], now)

    def find_long(self, prefix: str, now: int) -> dict[str, Note | None]:
        """The long texts whose keys begin with `prefix`, each as one note; None for one of which a
        piece is still on its way.
        """
        found: dict[str, list[Note]] = {}
        for note in self.find(prefix, now):
            found.setdefault(note.key.rpartition(" ")[0], []).append(note)
        texts: dict[str, Note | None] = {}
        for key, notes in found.items():
            first = max(notes, key=lambda note: (note.counter, note.writer))
            pieces = {
                note.key: note.text.partition(" ")
                for note in notes
                if (note.counter, note.writer) == (first.counter, first.writer)
            }
            wanted = [f"{key} {i}" for i in range(len(pieces))]
            is_whole = pieces.keys() == {*wanted} and all(
                count == str(len(pieces)) for count, _, _ in pieces.values()
            )
            texts[key] = (
                first._replace(key=key, text="".join(pieces[name][2] for name in wanted))
                if is_whole
                else None
            )
        return texts

    def _write(self, entries: Iterable[tuple[str, str, int]], now: int) -> None:
        counter = min(self._counter + 1, MAX_COUNTER)
        notes = [Note(key, text, counter, self._replica.key, life) for key, text, life in entries]
        for note in notes:
            if wrong := note_error(note):
                raise SettingError(wrong)
        for note in notes:
            self._keep(note, now)
        if notes:
            self._send(self._others(FANOUT), notes, self.checksum(now))

    def spread(self, notes: Sequence[Note], now: int) -> None:
        """Store valid notes that already have a version, and send them to peers."""
        for note in notes:
            self._keep(note, now)
        if notes:
            self._send(self._others(FANOUT), notes)

    def restore(self, note: Note, now: int) -> None:
        """Take a note that an earlier life of this node had, unless something is wrong with it."""
        if not note_error(note):
            self._keep(note, now)

    def round(self, partners: Sequence[Peer], now: int) -> None:
        """Forget what has ended, and compare with the partners of this round if it is time.

        Called while there are notes, or `young`.
        """
        for key in [key for key, end in self._ends.items() if end <= now]:
            self._drop(key)
        if self._roster != self._replica.roster:
            self._roster, self._rounds = self._replica.roster, 0
        self._rounds += 1
        if self.young or self._rounds <= EAGER_ROUNDS or self._rounds % IDLE_COMPARE_ROUNDS == 0:
            self._send(partners, (), self.checksum(now))
        self.young = max(0, self.young - 1)

    def receive(self, message: Message, source: Peer, now: int) -> None:
        """Take newer notes and pass them on; send back what the sender lacks."""
        assert isinstance(message, Notes)
        self.young = 0
        fresh, better = [], {}
        for note in message.notes:
            held = self.entries.get(note.key)
            if held is None or (held.counter, held.writer) < (note.counter, note.writer):
                if self._keep(note, now):
                    fresh.append(note)
            elif (held.counter, held.writer) > (note.counter, note.writer):
                better[note.key] = self._aged(held, now)
        if fresh:
            self._send([peer for peer in self._others(FANOUT) if peer != source], fresh)
        if message.checksum is None or message.checksum == self.checksum(now):
            self._send((source,), better.values())
        else:
            # A question is answered with a hash too, so that its sender knows whether this node
            # lacks something.
            better |= {note.key: note for note in self.lasting(now)}
            self._send((source,), better.values(), None if message.notes else self.checksum(now))

    def checksum(self, now: int) -> int:
        """A hash of all notes."""
        text = "\n".join([f"{note.key} {note.counter} {note.writer}" for note in self.lasting(now)])
        return int.from_bytes(blake2b(text.encode(), digest_size=KEY_BYTES).digest(), "big")

    def lasting(self, now: int) -> list[Note]:
        """What nodes compare, in the order of the keys."""
        ends = now + EXPIRY_MARGIN_NS
        return [
            self._aged(note, now)
            for key, note in sorted(self.entries.items())
            if self._ends[key] > ends
        ]

    def _aged(self, note: Note, now: int) -> Note:
        """A note with the whole seconds that it has left.

        Rounded down, or it could live on by travelling.
        """
        life = (self._ends[note.key] - now) // SECOND
        if life != note.life:  # keep it, because everything is read several times a second
            note = self.entries[note.key] = Note(
                note.key, note.text, note.counter, note.writer, life
            )
        return note

    def _keep(self, note: Note, now: int) -> bool:
        """Store a note; returns False if there is no room, because all others last longer."""
        end = now + note.life * SECOND
        if note.key not in self.entries and len(self.entries) >= MAX_NOTES:
            first = min(self._ends, key=self._ends.__getitem__)
            if self._ends[first] >= end:
                return False
            self._drop(first)
        self.entries[note.key], self._ends[note.key] = note, end
        self.changes += 1
        self._counter = max(self._counter, note.counter)
        self._rounds = 0
        return True

    def _drop(self, key: str) -> None:
        del self.entries[key], self._ends[key]
        self.changes += 1

    def _send(
        self, peers: Sequence[Peer], notes: Iterable[Note], checksum: int | None = None
    ) -> None:
        """Send notes, the checksum with the last of them."""
        parts = self._parts([note for note in notes if note.life > 0])
        if checksum is not None and not parts:
            parts.append([])
        for i, part in enumerate(parts, 1):
            message = Notes(
                self._replica.key, tuple(sorted(part)), checksum if i == len(parts) else None
            )
            self._outbox += [(peer, message) for peer in peers]

    def _parts(self, notes: Sequence[Note]) -> list[list[Note]]:
        """Notes in datagrams, as many as the burst limit allows; the next call goes on with those
        that did not fit.
        """
        parts: list[list[Note]] = []
        room, start = 0, self._turn if self._turn < len(notes) else 0
        for i, note in enumerate((*notes[start:], *notes[:start])):
            if note.size > room:
                if len(parts) == self._burst:
                    self._turn = start + i
                    break
                parts.append([])
                room = self._limit - OVERHEAD_BYTES
            parts[-1].append(note)
            room -= note.size
        return parts
