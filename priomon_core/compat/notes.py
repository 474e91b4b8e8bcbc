"""The shared state of releases before 0.3.0: one replicated table of entries called *notes*.

Current nodes use the stores in shared/. They keep a copy of this table only while old agents are in
the cluster; see notes_bridge.py.

*The last writer wins.* A note's counter is a Lamport clock, and the writer's key breaks ties, so
notes merge in any order. No wall clocks are compared: a note travels with its remaining lifetime,
and every node expires it by itself.

*Spreading.* A node that learns a note forwards it at once to `FANOUT` random nodes, which reaches
nearly all of them in a few hops. To repair the rest, a node sends its gossip partner a hash of its
notes: in every round after notes or members have changed, and otherwise rarely. Two nodes whose
hashes differ exchange their notes. A node that receives an outdated note replies with the new one.

*Long texts* are split into the notes "KEY 0", "KEY 1" and so on, each of which starts with the
number of pieces. Pieces belong together if they have the same counter and writer, so a reader never
sees a mixture of two texts.

A new node asks for notes in its first rounds. While there are none, nothing else is sent.
"""

from __future__ import annotations

from collections.abc import Callable, Iterable, Mapping, Sequence
from hashlib import blake2b

from priomon_core.config import SECOND, GossipSettings
from priomon_core.errors import SettingError
from priomon_core.state.identity import KEY_BYTES
from priomon_core.state.messages import HEADER_BYTES, Message, Notes
from priomon_core.state.messages import Note as Note
from priomon_core.state.replica import Replica
from priomon_core.strategy import Outbox, Peer, Receiver

MAX_NOTES = 1024  # when the table is full, the note that expires first is dropped
MAX_NOTE_BYTES = 192  # for key and text together; fits the smallest datagram limit
MAX_PIECES = 16  # the most notes into which a long text is split
MAX_NOTE_LIFE_SECONDS = 366 * 24 * 3600
MAX_COUNTER = (1 << 35) - 1
OVERHEAD_BYTES = HEADER_BYTES + 1 + KEY_BYTES + 2  # the size of a message without notes
FANOUT = 6  # reaches 99% of the nodes with 20% packet loss
EAGER_ROUNDS = 4  # after a change, a node compares notes in this many consecutive rounds
STARTUP_ROUNDS = 8  # a new node asks for notes for this many rounds, or until it gets some
IDLE_COMPARE_ROUNDS = 16  # the interval between comparisons while nothing changes
# A note that expires this soon is not compared, because nodes do not drop it at the same instant.
EXPIRY_MARGIN_NS = 10 * SECOND


def note_error(note: Note) -> str:
    """Return why a note is invalid, or an empty string."""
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
    """The notes of the node that owns `replica`. All times are in ns of the node's clock.

    `others(n)` returns up to n random live peers. After a write, the driver must send `outbox`.
    """

    def __init__(
        self,
        replica: Replica,
        outbox: Outbox,
        others: Callable[[int], Sequence[Peer]],
        settings: GossipSettings,
    ) -> None:
        self.entries: dict[str, Note] = {}
        self.changes = 0
        """Grows whenever a note is stored or dropped."""
        self.young = 0
        """For how many more rounds the node asks for notes; see `STARTUP_ROUNDS`."""
        self._replica = replica
        self._outbox = outbox
        self._random_peers = others
        self._datagram_limit = settings.datagram_limit
        self._burst = settings.burst
        self._expiry: dict[str, int] = {}
        self._highest_counter = 0
        self._find_cache: dict[str, tuple[int, list[str]]] = {}  # by prefix: `changes` and keys
        self._roster = replica.roster
        self._rounds_since_change = 0
        self._resume_at = 0  # the first note that did not fit in the last burst

    def __len__(self) -> int:
        return len(self.entries)

    def get(self, key: str, now: int) -> Note | None:
        """Return the note with this key, or None if there is none."""
        note = self.entries.get(key)
        if note is None or not note.text or self._expiry[key] <= now:
            return None
        return self._aged(note, now)

    def find(self, prefix: str, now: int) -> list[Note]:
        """Return the notes whose keys start with `prefix`, sorted by key."""
        changes, keys = self._find_cache.get(prefix, (-1, []))
        if changes != self.changes:
            keys = [
                key for key, note in self.entries.items() if note.text and key.startswith(prefix)
            ]
            keys.sort()
            self._find_cache[prefix] = self.changes, keys
        return [self._aged(self.entries[key], now) for key in keys if self._expiry[key] > now]

    def put(self, texts: Mapping[str, str], now: int, lifetime: int) -> None:
        """Write a text under each key. Raises `SettingError`, and then changes nothing."""
        self._write([(key, text, lifetime // SECOND) for key, text in texts.items()], now)

    def remove(self, keys: Iterable[str], now: int) -> None:
        """Replace notes with empty ones, which last until the originals would have expired."""
        tombstones = []
        for key in keys:
            note = self.get(key, now)
            if note is not None:
                tombstones.append((key, "", min(note.life + 1, MAX_NOTE_LIFE_SECONDS)))
        self._write(tombstones, now)

    def put_long(self, key: str, text: str, now: int, lifetime: int) -> None:
        """Write an ASCII text in pieces. Raises `SettingError`, and then changes nothing."""
        size = MAX_NOTE_BYTES - len(key.encode()) - len(" 99") - len("99 ")
        pieces = [text[start : start + size] for start in range(0, len(text), size)]
        if len(pieces) > MAX_PIECES:
            raise SettingError(
                f"the text is too long: expected at most {MAX_PIECES * size} characters, "
                f"found {len(text)}"
            )
        texts = {f"{key} {i}": f"{len(pieces)} {piece}" for i, piece in enumerate(pieces)}
        self.put(texts, now, lifetime)
        self.remove([f"{key} {i}" for i in range(len(pieces), MAX_PIECES)], now)

    def remove_long(self, key: str, now: int) -> None:
        """Remove a long text."""
        self.remove([f"{key} {i}" for i in range(MAX_PIECES)], now)

    def find_long(self, prefix: str, now: int) -> dict[str, Note | None]:
        """Return the long texts under `prefix`, each as one note, or None if it is incomplete."""
        pieces_by_key: dict[str, list[Note]] = {}
        for note in self.find(prefix, now):
            pieces_by_key.setdefault(note.key.rpartition(" ")[0], []).append(note)
        return {key: _join_pieces(key, pieces) for key, pieces in pieces_by_key.items()}

    def _write(self, entries: Iterable[tuple[str, str, int]], now: int) -> None:
        counter = min(self._highest_counter + 1, MAX_COUNTER)
        notes = [Note(key, text, counter, self._replica.key, life) for key, text, life in entries]
        for note in notes:
            if error := note_error(note):
                raise SettingError(error)
        for note in notes:
            self._store(note, now)
        if notes:
            self._send(self._random_peers(FANOUT), notes, self.checksum(now))

    def spread(self, notes: Sequence[Note], now: int) -> None:
        """Store valid notes that already have a version, and send them to peers."""
        for note in notes:
            self._store(note, now)
        if notes:
            self._send(self._random_peers(FANOUT), notes)

    def restore(self, note: Note, now: int) -> None:
        """Store a note that was saved before a restart, unless it is invalid."""
        if not note_error(note):
            self._store(note, now)

    def round(self, partners: Sequence[Peer], now: int) -> None:
        """Drop expired notes, and periodically send the table's checksum to the gossip partners."""
        for key in [key for key, expiry in self._expiry.items() if expiry <= now]:
            self._drop(key)
        if self._roster != self._replica.roster:
            self._roster = self._replica.roster
            self._rounds_since_change = 0
        self._rounds_since_change += 1
        rounds = self._rounds_since_change
        if self.young or rounds <= EAGER_ROUNDS or rounds % IDLE_COMPARE_ROUNDS == 0:
            self._send(partners, (), self.checksum(now))
        self.young = max(0, self.young - 1)

    def receive(self, message: Message, source: Peer, now: int) -> None:
        """Store and forward newer notes, and reply with those that the sender lacks."""
        assert isinstance(message, Notes)
        self.young = 0
        stored = []
        reply = {}
        for note in message.notes:
            own = self.entries.get(note.key)
            if own is None or _version(own) < _version(note):
                if self._store(note, now):
                    stored.append(note)
            elif _version(own) > _version(note):
                reply[note.key] = self._aged(own, now)
        if stored:
            self._send([peer for peer in self._random_peers(FANOUT) if peer != source], stored)
        checksum = None
        if message.checksum is not None and message.checksum != self.checksum(now):
            reply |= {note.key: note for note in self.lasting(now)}
            if not message.notes:  # so that the sender learns whether this node lacks anything
                checksum = self.checksum(now)
        self._send((source,), reply.values(), checksum)

    def checksum(self, now: int) -> int:
        """Return a 32-bit hash of the notes that are not about to expire, for peers to compare."""
        text = "\n".join([f"{note.key} {note.counter} {note.writer}" for note in self.lasting(now)])
        return int.from_bytes(blake2b(text.encode(), digest_size=KEY_BYTES).digest(), "big")

    def lasting(self, now: int) -> list[Note]:
        """Return the notes that are not about to expire, sorted by key."""
        return [
            self._aged(note, now)
            for key, note in sorted(self.entries.items())
            if self._expiry[key] > now + EXPIRY_MARGIN_NS
        ]

    def _aged(self, note: Note, now: int) -> Note:
        """Return a note with its remaining life, rounded down so forwarding cannot extend it."""
        life = (self._expiry[note.key] - now) // SECOND
        if life != note.life:
            note = note._replace(life=life)
            self.entries[note.key] = note  # it is read several times a second
        return note

    def _store(self, note: Note, now: int) -> bool:
        """Store a note. Return False if the table is full of notes that last longer."""
        expiry = now + note.life * SECOND
        if note.key not in self.entries and len(self.entries) >= MAX_NOTES:
            victim = min(self._expiry, key=self._expiry.__getitem__)
            if self._expiry[victim] >= expiry:
                return False
            self._drop(victim)
        self.entries[note.key] = note
        self._expiry[note.key] = expiry
        self.changes += 1
        self._highest_counter = max(self._highest_counter, note.counter)
        self._rounds_since_change = 0
        return True

    def _drop(self, key: str) -> None:
        del self.entries[key]
        del self._expiry[key]
        self.changes += 1

    def _send(
        self, peers: Sequence[Peer], notes: Iterable[Note], checksum: int | None = None
    ) -> None:
        """Send notes to peers, with the checksum in the last datagram."""
        parts = self._split([note for note in notes if note.life > 0])
        if checksum is not None and not parts:
            parts.append([])
        for part in parts:
            is_last = part is parts[-1]
            message = Notes(self._replica.key, tuple(sorted(part)), checksum if is_last else None)
            self._outbox += [(peer, message) for peer in peers]

    def _split(self, notes: Sequence[Note]) -> list[list[Note]]:
        """Split notes into one burst of datagrams. The next call resumes where this one stops."""
        start = self._resume_at if self._resume_at < len(notes) else 0
        parts: list[list[Note]] = []
        space = 0
        for index, note in enumerate((*notes[start:], *notes[:start])):
            if note.size > space:
                if len(parts) == self._burst:
                    self._resume_at = start + index
                    break
                parts.append([])
                space = self._datagram_limit - OVERHEAD_BYTES
            parts[-1].append(note)
            space -= note.size
        return parts


def _version(note: Note) -> tuple[int, int]:
    return note.counter, note.writer


def _join_pieces(key: str, pieces: Sequence[Note]) -> Note | None:
    """Return the newest version of a long text as one note, or None if a piece is missing."""
    newest = max(pieces, key=_version)
    texts = {piece.key: piece.text for piece in pieces if _version(piece) == _version(newest)}
    parts = []
    for index in range(len(texts)):
        count, _, part = texts.get(f"{key} {index}", "").partition(" ")
        if count != str(len(texts)):
            return None
        parts.append(part)
    return newest._replace(key=key, text="".join(parts))
