"""Encodes and decodes the `Notes` messages of releases before 0.3.0."""

from __future__ import annotations

from priomon_core.compat.notes import note_error
from priomon_core.encoding import Reader, put_bits, put_integer, put_text, put_varint
from priomon_core.errors import WireError
from priomon_core.state.messages import Note, Notes
from priomon_core.state.replica import AgentReplica, Replica

MIN_NOTE_BYTES = Note("k", "", 1, 0, 1).size


def put_note(out: bytearray, note: Note) -> None:
    """Append a key-value entry of the legacy shared state."""
    put_text(out, note.key)
    put_text(out, note.text)
    put_varint(out, note.counter)
    put_integer(out, note.writer)
    put_varint(out, note.life)


def read_note(reader: Reader) -> Note:
    """Read a key-value entry of the legacy shared state."""
    note = Note(
        key=reader.text("key of a note"),
        text=reader.text("text of a note"),
        counter=reader.varint("counter"),
        writer=reader.integer("writer"),
        life=reader.varint("life"),
    )
    if error := note_error(note):
        raise WireError(error)
    return note


def put_notes(out: bytearray, message: Notes, replica: Replica, now: int) -> None:
    put_bits(out, (message.checksum is not None,))
    if message.checksum is not None:
        put_integer(out, message.checksum)
    put_varint(out, len(message.notes))
    for note in message.notes:
        put_note(out, note)


def read_notes(reader: Reader, sender: int, replica: AgentReplica) -> Notes:
    (has_checksum,) = reader.bits(1, "flags of notes")
    checksum = reader.integer("hash") if has_checksum else None
    notes: list[Note] = []
    for _ in range(reader.count(MIN_NOTE_BYTES, "notes")):
        note = read_note(reader)
        if notes and note.key <= notes[-1].key:
            raise WireError(f"note {note.key!r} out of order")
        notes.append(note)
    return Notes(sender, tuple(notes), checksum, reader.finish())
