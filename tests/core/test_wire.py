"""The codec: every message survives the wire, one message has one encoding, and whatever else
arrives raises WireError.
"""

from __future__ import annotations

from ipaddress import IPv4Address, IPv6Address
from pathlib import Path

import pytest
from hypothesis import given
from hypothesis import strategies as st

from priomon_core.compat.notes import MAX_COUNTER, MAX_NOTE_LIFE_SECONDS, Note
from priomon_core.description import format_description
from priomon_core.echoes import Echo
from priomon_core.encoding import Reader, put_identity, put_integer, put_varint
from priomon_core.errors import SettingError, WireError
from priomon_core.filter import Change
from priomon_core.identity import MAX_GENERATION, Address, Identity
from priomon_core.line_reports import MAX_RATE, LineReport
from priomon_core.messages import (
    MAX_INCARNATION,
    Answer,
    Ask,
    Buckets,
    Call,
    Claim,
    Correction,
    Delta,
    Digest,
    Feedback,
    Message,
    Notes,
    Pulse,
    Push,
    Query,
    Selection,
    State,
    Summary,
    Update,
    claims_size,
    decode_age,
    encode_age,
    introduction_overhead,
)
from priomon_core.metrics import ABSENT, BUILT_IN, MAX_LEVEL, Metric
from priomon_core.reads import NUMBER_END
from priomon_core.replica import AgentReplica
from priomon_core.shared.entry import FOREVER, Entry
from priomon_core.shared.ranges import Range
from priomon_core.shared.sync import EntryItem, RangeItem, Step, Sync
from priomon_core.table import MAX_VERSION, REQUEST_FLAG, Row, level_size, row_of, varint_size
from priomon_core.update_log import INTRODUCED
from priomon_core.wire import KEY_END, Codec, cluster_tag
from tests.support.datagrams import Updates, delta, speaker, told

METRICS = tuple(Metric(f"m{i}", "u", 1.0, signed=i % 3 == 1) for i in range(20))
ME = Identity("me", 1, Address("10.0.0.1", 7946))
KEYS = st.integers(0, KEY_END - 1)
NUMBERS = st.integers(0, 300) | st.integers(0, 1 << 40)
VERSIONS = st.integers(1, 300) | st.integers(1, MAX_VERSION)
HOSTS = st.integers(0, 2**32 - 1).map(lambda bits: str(IPv4Address(bits))) | st.integers(
    0, 2**128 - 1
).map(lambda bits: str(IPv6Address(bits)))
NAMES = st.text(
    st.characters(codec="utf-8", categories=["L", "N", "P", "S"]), min_size=1, max_size=15
)
ABOUT = st.sampled_from(
    (
        "",
        format_description(METRICS),
        format_description(BUILT_IN, {"role": "db"}),
        "x\tof a later release",
    )
)
IDENTITIES = st.builds(
    Identity,
    NAMES,
    st.integers(1, MAX_GENERATION),
    st.builds(Address, HOSTS, st.integers(1, 65535)),
    ABOUT,
)
INCARNATIONS = st.integers(0, 200) | st.integers(0, MAX_INCARNATION - 1)
CLAIMS = st.lists(
    st.builds(Claim, KEYS, st.sampled_from((State.SUSPECT, State.DEAD)), INCARNATIONS, KEYS)
    | st.builds(
        Claim,
        KEYS,
        st.sampled_from((State.ALIVE, State.LEFT)),
        INCARNATIONS | st.just(MAX_INCARNATION),
        st.just(0),
    ),
    max_size=200,
).map(tuple)
PULSES = st.none() | st.builds(Pulse, KEYS, NUMBERS, st.integers(0, 127), st.booleans())
NOTES = st.lists(
    st.builds(
        Note,
        NAMES,
        NAMES | st.just(""),
        st.integers(1, MAX_COUNTER),
        KEYS,
        st.integers(1, MAX_NOTE_LIFE_SECONDS),
    ),
    max_size=5,
    unique_by=lambda note: note.key,
).map(lambda notes: tuple(sorted(notes)))
SPANS = st.integers(0, 7).flatmap(
    lambda depth: st.builds(Range, st.just(depth), st.integers(0, 16**depth - 1))
)
RANGES = st.lists(
    st.builds(RangeItem, st.integers(0, 5), st.just(Step.HASH), SPANS, st.tuples(KEYS))
    | st.builds(RangeItem, st.integers(0, 5), st.just(Step.SPLIT), SPANS, st.tuples(*[KEYS] * 16))
    | st.builds(
        RangeItem,
        st.integers(0, 5),
        st.sampled_from((Step.HAVE, Step.WANT)),
        SPANS,
        st.lists(KEYS, max_size=4).map(tuple),
    ),
    max_size=3,
).map(tuple)
SIMILAR = st.sampled_from(("down é", "down è", "down"))
ENTRY = st.builds(
    Entry,
    NAMES | SIMILAR,
    SIMILAR | st.just(""),
    st.sampled_from((1, MAX_COUNTER)),
    st.just(7),
    st.sampled_from((1, FOREVER)),
    st.integers(0, 1),
)
ENTRIES = st.lists(st.builds(EntryItem, st.integers(0, 5), ENTRY), max_size=5).map(tuple)
EDITS = st.lists(st.tuples(st.integers(0, 2**16), st.integers(0, 255)), min_size=1, max_size=4)


class Case:
    """A datagram for a node that knows the same origins as its sender, and the codec of a cluster
    with 1 to 20 metrics.
    """

    def __init__(self, metrics: int, others: list[Identity]) -> None:
        self.metrics = METRICS[:metrics]
        self.others = others
        self.codec = Codec("test")
        self.message: Message = Call(0, Ask.PING)
        self.data = b""

    def listener(self) -> AgentReplica:
        """The node, before it hears anything."""
        replica = AgentReplica(ME, self.metrics)
        replica.publish(((0, 1),), 0)
        for other in self.others:
            slot = replica.introduce(other)
            assert slot is not None
            replica.versions[slot] = 1
        replica.survey()
        return replica

    def encode(self, message: Message, updates: Updates, listener: AgentReplica) -> bytes:
        """What a message says in the mouth of somebody who knows the same origins, and these
        updates of them.
        """
        identities = listener.latest.identities()
        return self.codec.encode(
            message, speaker(list(listener.values.keys), updates, identities), 0
        )

    def repeat(self, message: Message, listener: AgentReplica) -> bytes | None:
        """The bytes of a message that was decoded; None if the listener could not read it, its
        roster being another.
        """
        heard = {}
        if isinstance(message, (Delta, Push)):
            heard = {
                listener.values.keys[slot]: update
                for slot, update in (message.updates or {}).items()
            }
        if isinstance(message, Push) and message.positional:
            known = [slot for slot, version in enumerate(listener.versions) if version]
            message.entries = told(
                (slot, known.index(slot), version, base)
                for slot, _, version, base, _, _ in message.entries
            )
        if (isinstance(message, Digest) and message.versions is None) or (
            isinstance(message, Selection) and message.row is None
        ):
            return None
        return self.encode(message, heard, listener)


@st.composite
def changes(draw: st.DrawFn, metrics: int) -> tuple[Change, ...]:
    chosen = sorted(draw(st.sets(st.integers(0, metrics - 1))))
    sizes = st.integers(0, 200) | st.integers(0, MAX_LEVEL)
    absent = st.integers(ABSENT, 2 * ABSENT - 1)
    return tuple(
        (
            m,
            draw(
                sizes.map(lambda size, m=m: -size if METRICS[m].signed else size) | sizes | absent
            ),
        )
        for m in chosen
    )


@st.composite
def cases(draw: st.DrawFn) -> Case:
    """A message of any kind."""
    metrics = draw(st.integers(1, len(METRICS)))
    others = draw(st.lists(IDENTITIES, max_size=6, unique_by=lambda identity: identity.name))
    case = Case(metrics, others)
    listener = case.listener()
    keys, count = list(listener.values.keys), len(listener.versions)
    updates = {
        key: Update(draw(VERSIONS), draw(st.integers(0, 255)), draw(changes(metrics)))
        for key in keys
    }
    sender, claims, flags = draw(KEYS), draw(CLAIMS), [draw(st.booleans()) for _ in range(4)]
    chosen = [slot for slot in range(count) if slot != listener.own and draw(st.booleans())]
    kind = draw(
        st.sampled_from(
            (
                Answer,
                Buckets,
                Call,
                Delta,
                Digest,
                Echo,
                Feedback,
                Notes,
                Push,
                Query,
                Selection,
                Summary,
                Sync,
            )
        )
    )
    if kind is Digest:
        start = draw(st.integers(0, count - 1))
        length = draw(st.integers(1, count - start))
        roster = listener.roster_of(start, length) if flags[0] else None
        row = row_of(draw(VERSIONS if roster else VERSIONS | st.just(0)) for _ in range(length))
        message: Message = Digest(sender, start, length, row, roster, 0, flags[1], claims)
    elif kind is Delta:
        row, since, counts = Row(count), Row(count), [0, 0, 0]
        for slot in chosen:
            part = draw(st.integers(0, 2))  # introduction, news or request
            counts[part] += 1
            row[slot] = (
                draw(VERSIONS | st.just(0)) | REQUEST_FLAG
                if part == 2
                else updates[keys[slot]].version
            )
            since[slot] = part == 1
        message = Delta(sender, ME.key, 0, count, row, since, *counts, 0, None, claims)
    elif kind is Push:
        versions = [updates[keys[slot]].version for slot in chosen]
        steps = [draw(st.integers(0, min(version - 1, 3))) for version in versions]
        complete = 0 if flags[0] else INTRODUCED
        bases = [
            version - step if step else complete
            for version, step in zip(versions, steps, strict=True)
        ]
        number, entries = draw(NUMBERS), told(zip(chosen, chosen, versions, bases, strict=True))
        numbers = number, draw(st.integers(0, number)), draw(NUMBERS), draw(KEYS)
        message = Push(
            sender,
            *numbers,
            flags[0],
            entries,
            0,
            draw(PULSES),
            *flags[1:3],
            draw(NUMBERS),
            flags[3],
            None,
            claims,
        )
    elif kind is Selection:
        bits = draw(st.integers(1, 6))
        marks = row_of(draw(st.lists(st.integers(0, 1), min_size=1 << bits, max_size=1 << bits)))
        row = row_of(
            draw(VERSIONS if flags[0] else VERSIONS | st.just(0)) if marks[key >> 32 - bits] else 0
            for key in keys
        )
        message = Selection(
            sender, bits, marks, row, 0, listener.roster if flags[0] else None, 0, claims
        )
    elif kind is Buckets:
        bits = draw(st.integers(1, 6))
        message = Buckets(
            sender,
            bits,
            row_of(draw(st.lists(st.integers(0, 65535), min_size=1 << bits, max_size=1 << bits))),
            claims,
        )
    elif kind is Feedback:
        bits = draw(st.integers(0, 40))
        message = Feedback(
            sender,
            draw(NUMBERS),
            row_of(draw(st.lists(st.integers(0, 1), min_size=bits, max_size=bits))),
            bits,
            claims,
        )
    elif kind is Summary:
        message = Summary(sender, draw(st.none() | KEYS), draw(PULSES), *flags[:3], claims)
    elif kind is Call:
        ask = draw(st.sampled_from(Ask))
        message = Call(
            sender, ask, *((draw(KEYS), draw(KEYS)) if ask >= Ask.PING_REQUEST else (0, 0)), claims
        )
    elif kind is Notes:
        message = Notes(sender, draw(NOTES), draw(st.none() | KEYS), claims)
    elif kind is Sync:
        message = Sync(sender, draw(RANGES), draw(ENTRIES), *flags[:2], claims)
    elif kind is Echo:
        octet, rate = st.integers(0, 255), st.integers(0, MAX_RATE)
        report = st.builds(
            LineReport,
            KEYS,
            st.integers(0, 2**40),
            rate,
            octet,
            octet,
            octet,
            st.booleans(),
            st.booleans(),
        )
        reports = draw(st.lists(report, max_size=3, unique_by=lambda each: each.key))
        message = Echo(sender, draw(octet), flags[0], draw(octet), tuple(sorted(reports)), claims)
    elif kind is Query:
        message = Query(
            sender,
            draw(st.integers(0, NUMBER_END - 1)),
            draw(KEYS),
            draw(VERSIONS | st.just(0)),
            claims,
        )
    else:
        update = updates[ME.key] if flags[0] else Update(0, 0, ())
        message = Answer(sender, draw(st.integers(0, NUMBER_END - 1)), *update, 0, claims)
    case.message, case.data = message, case.encode(message, updates, listener)
    return case


def hear(case: Case, data: bytes) -> None:
    """Whatever arrives is refused, and changes nothing then, or it has the encoding that the codec
    itself gives it.
    """
    listener = case.listener()
    before = listener.values.layout, listener.latest.identity_changes, list(listener.versions)
    try:
        message = case.codec.decode(data, listener)
    except WireError:
        assert (
            listener.values.layout,
            listener.latest.identity_changes,
            list(listener.versions),
        ) == before
        return
    assert message.size == len(data)
    again = case.repeat(message, listener)
    if again is None or len(again) < len(data):
        return  # the listener left something out
    if isinstance(message, Digest) and data[7] & 1:
        # An interval of keys may begin and end beside those that are known.
        again = again[:8] + data[8:16] + again[16:]
    assert again == data


@given(cases())
def test_a_message_survives_the_wire(case: Case) -> None:
    listener = case.listener()
    message = case.codec.decode(case.data, listener)
    assert type(message) is type(case.message) and message.claims == case.message.claims
    assert message.size == len(case.data)
    assert case.repeat(message, listener) == case.data
    if isinstance(message, (Answer, Call, Notes, Query, Summary, Sync)):
        case.message.size = message.size
        assert message == case.message


@given(cases(), st.data())
def test_a_truncated_message_is_refused(case: Case, data: st.DataObject) -> None:
    with pytest.raises(WireError):
        case.codec.decode(
            case.data[: data.draw(st.integers(0, len(case.data) - 1))], case.listener()
        )


@given(cases(), st.binary(min_size=1, max_size=20))
def test_bytes_after_the_end_are_refused(case: Case, tail: bytes) -> None:
    with pytest.raises(WireError, match="after the end of the message"):
        case.codec.decode(case.data + tail, case.listener())


@given(cases(), EDITS)
def test_mutated_bytes_are_refused_or_canonical(case: Case, edits: list[tuple[int, int]]) -> None:
    data = bytearray(case.data)
    for at, byte in edits:
        data[at % len(data)] = byte
    hear(case, bytes(data))


@given(st.integers(1, 20), st.sampled_from((4, 5)), st.integers(0, 15), st.binary(max_size=80))
def test_random_bytes_are_refused_or_canonical(
    metrics: int, form: int, kind: int, body: bytes
) -> None:
    hear(
        Case(metrics, []), bytes([form << 4 | kind]) + cluster_tag("test").to_bytes(2, "big") + body
    )


@given(st.binary(max_size=60))
def test_noise_is_refused(data: bytes) -> None:
    hear(Case(20, []), data)


@given(st.binary(min_size=1, max_size=12))
def test_a_varint_has_one_encoding(data: bytes) -> None:
    reader, out = Reader(data), bytearray()
    try:
        put_varint(out, reader.varint("number"))
    except WireError:
        return
    assert out == data[: reader.position]


HEAD = bytes([0x42]) + cluster_tag("c").to_bytes(2, "big") + bytes(4)
DIGEST = bytes([0x41]) + HEAD[1:]
PING = bytes([0x4B]) + HEAD[1:]
PUSH, FEEDBACK, SUMMARY, BUCKETS, SELECTION, NOTED = (
    bytes([0x50 + kind]) + HEAD[1:] for kind in range(6)
)
ONE = (7).to_bytes(4, "big") + b"\x01"  # key 7, version 1


@pytest.mark.parametrize(
    ("data", "said"),
    [
        (b"", "format: expected 1 B at byte 0, found the end"),
        (
            b"\x11" + DIGEST[1:],
            "unknown message kind 0x11; the sender runs another release",
        ),
        (b"\x11\0\0" + DIGEST[3:], "no message begins with 0x11"),
        (b"\x47" + DIGEST[1:7] + b"\0", "read: expected 2 B at byte 7"),
        (b"\x40" + DIGEST[1:7] + b"\0\x01\x05", "age: expected 1 B at byte 10"),
        (b"\x41\0\0" + DIGEST[3:], "expected cluster tag ...., found 0000: another cluster"),
        (DIGEST + b"\x08\0", "flags of a digest: expected 3 bits, found more"),
        (
            DIGEST + b"\x01" + bytes([0, 0, 0, 2, 0, 0, 0, 1]) + b"\0",
            "impossible interval of keys 00000002 to 00000001",
        ),
        (
            DIGEST + b"\x01" + bytes(4) + b"\xff" * 4 + b"\0",
            "impossible interval of keys 00000000 to ffffffff",
        ),
        (DIGEST + b"\0\x02" + ONE + ONE, "key 00000007 out of order"),
        (
            DIGEST + b"\x01" + bytes(4) + bytes([0, 0, 0, 6]) + b"\x01" + ONE,
            "key 00000007 lies beyond the digest's last key 00000006",
        ),
        (DIGEST + b"\0\x01" + ONE[:4] + b"\0", "expected a version from 1 to"),
        (DIGEST + b"\0\x01" + ONE[:4] + b"\x80\x00", "varint with padding"),
        (DIGEST + b"\0\x01" + ONE[:4] + b"\xff" * 9, "varint of more than 9 bytes"),
        (
            DIGEST + b"\0\xff\xff\xff\x7f" + ONE,
            "versions: 268435455 cannot fit in the 5 B that are left",
        ),
        (DIGEST + b"\0" + b"\xff" * 8 + b"\x7f" + ONE, "versions: 9223372036854775807 cannot fit"),
        (
            HEAD + bytes(4) + b"\0\x01\0" + ONE + b"\0" + b"\x80" * 8 + b"\1",
            "expected at most 56 metrics, found more",
        ),
        (
            HEAD + bytes(4) + b"\0\x01\0" + ONE + b"\0\x01" + b"\xff" * 8 + b"\x01",
            "expected a level below 36028797018963968",
        ),
        (HEAD + bytes(4) + b"\0\x01\x01" + ONE + b"\0\0" + ONE, "more than one entry"),
        (HEAD + bytes(4) + b"\x01\0\0" + b"\x01a\x01\x07" + bytes(9), "unknown kind of address 7"),
        (
            HEAD + bytes(4) + b"\x01\0\0" + b"\x01a\x01\0\x0db.example.org" + b"\x1f\x0a\x01\0\0",
            "unknown kind of address 0",
        ),
        (
            HEAD + bytes(4) + b"\x01\0\0" + b"\x01\xff\x01\x04" + bytes(9),
            "name at byte 14: 'utf-8' codec",
        ),
        (
            HEAD + bytes(4) + b"\x01\0\0" + b"\x01a\0\x04" + bytes(9),
            "identity at byte .*: node 'a': expected a generation from 1",
        ),
        (PING + b"\0", "the list of claims is empty"),
        (PING + b"\x02\0" + ONE, "claims: 2 cannot fit in the 6 B that are left"),
        (PING + b"\x01\x04" + ONE, "unknown state 4 in a claim"),
        (
            PING + b"\x01\0" + ONE[:4] + b"\x80\x80\x80\x80\x01",
            "expected an incarnation up to 268435455, found 268435456",
        ),
        (
            PING + b"\x01\x02" + ONE[:4] + b"\xff\xff\xff\x7f" + bytes(4),
            "expected an incarnation up to 268435454, found 268435455",
        ),
        (PING + b"\x01\x02" + ONE, "accuser: expected 4 B"),
        (PUSH + bytes([64]), "flags of a push"),
        (PUSH + bytes([1]) + bytes(4) + bytes([5, 6, 0, 0]), "cannot come 6 after another"),
        (
            PUSH + bytes([1]) + bytes(4) + bytes([5, 1, 0, 1]) + bytes([1, 1, 9, 0, 0]),
            "must not be written out",
        ),
        (
            PUSH + bytes([1]) + bytes(4) + bytes([5, 1, 0, 1]) + bytes([1, 9, 9, 0, 0]),
            "has no base 9 versions",
        ),
        (PUSH + bytes([1]) + bytes(4) + bytes([5, 1, 0, 99]), "99 cannot fit"),
        (FEEDBACK + bytes([1, 3, 0b1000]), "marks: expected 3 bits, found more"),
        (FEEDBACK + b"\x01" + b"\xff" * 8 + b"\x7f", "marks: expected 1152921504606846976 B"),
        (SUMMARY + bytes([32]), "flags of a summary"),
        (BUCKETS + bytes([17]), "expected 2 to 2\\^16 buckets"),
        (NOTED + bytes([2]), "flags of notes"),
        (NOTED + b"\0\x02" + 2 * (b"\x01k\0\x01" + bytes(4) + b"\x01"), "note 'k' out of order"),
        (
            NOTED + b"\0\x01" + b"\x01\xff\0\x01" + bytes(4) + b"\x01",
            "key of a note at byte 9: 'utf-8' codec",
        ),
        (NOTED + b"\0\x01" + b"\0\x01t\x01" + bytes(4) + b"\x01", "expected a key"),
        (
            NOTED + b"\0\x01" + b"\x01k\xc0" + b"t" * 192 + b"\x01" + bytes(4) + b"\x01",
            "at most 192 B with its text, found 193",
        ),
        (
            NOTED + b"\0\x01" + b"\x01k\x01\x1b\x01" + bytes(4) + b"\x01",
            "expected printable characters, found '.x1b'",
        ),
        (NOTED + b"\0\x01" + b"\x01k\0\0" + bytes(4) + b"\x01", "expected a counter from 1 to"),
        (
            NOTED + b"\0\x01" + b"\x01k\0\x01" + bytes(4) + b"\0",
            "expected 1 s to 31622400 s until its end, found 0",
        ),
        (
            SELECTION + bytes([1, 0b01]) + bytes([1]) + bytes([255, 0, 0, 0, 1]),
            "no bucket that was selected",
        ),
    ],
)
def test_each_refusal_says_why(data: bytes, said: str) -> None:
    with pytest.raises(WireError, match=said):
        Codec("c").decode(data, AgentReplica(ME, BUILT_IN))


FRIENDS = [
    Identity(
        "db-1", 1_700_000_000_000, Address("10.0.0.7", 7946), "t\trole\tdb\nb\nm\tqueue\tjobs\t5\t2"
    ),
    Identity("web", 2, Address("fd00::7", 7946)),
]
FILES = sorted(Path(__file__).parent.glob("format_*.txt"))
RECORDED = [
    line.split(": ")
    for file in FILES
    for line in file.read_text("utf-8").splitlines()
    if not line.startswith("#")
]


@pytest.mark.parametrize(("what", "data"), RECORDED)
def test_what_earlier_releases_wrote_is_read_and_written_bit_by_bit(what: str, data: str) -> None:
    case = Case(5, FRIENDS)
    message = case.codec.decode(bytes.fromhex(data), listener := case.listener())
    assert case.repeat(message, listener) == bytes.fromhex(data)


CLAIM = Claim(0x01020304, State.DEAD, 200, 5)
PUSHED = Push(1, 300, 299, 7, 0xABCD, True, told([(0, 0, 3, 1)]), 0)
LOST = Push(1, 300, 299, 7, 0xABCD, False, told([(0, 0, 3, INTRODUCED)]), 0, missing=0b101)


@pytest.mark.parametrize(
    ("message", "body"),
    [
        (Answer(1, 2, 3, 4, ((0, 200), (3, 1)), 0), "0002 03 04 09 c801 01"),
        (Digest(1, 0, 1, row_of([128]), None, 0, True), "04 01 {key} 8001"),
        (Digest(1, 0, 1, row_of([128]), (1, 0xABCD), 0), "02 0000abcd 01 8001"),
        (
            Delta(1, 2, 0, 1, row_of([3]), row_of([1]), 0, 1, 0, 0),
            "00000002 00 01 00 {key} 03 00 01 05",
        ),
        (
            Delta(1, 2, 0, 1, row_of([3]), row_of([0]), 1, 0, 0, 0),
            "00000002 01 00 00 {me} 03 00 01 05",
        ),
        (
            Delta(1, 2, 0, 1, row_of([3 | REQUEST_FLAG]), row_of([0]), 0, 0, 1, 0),
            "00000002 00 00 01 {key} 03",
        ),
        (Correction(1, 2, ME, ()), "00000002 01 00 00 {me} 01 ff 00"),
        (Call(1, Ask.ACK, claims=(CLAIM,)), "01 02 01020304 c801 00000005"),
        (Call(1, Ask.PING_REQUEST, 2, 3), "00000002 00000003"),
        (Query(1, 2, 3, 4), "0002 00000003 04"),
        (PUSHED, "01 0000abcd ac02 01 07 01 01 02 03 00 01 05"),
        (LOST, "10 0000abcd ac02 01 07 05 01 00 {me} 03 00 01 05"),
        (Feedback(1, 2, row_of([1, 0, 1]), 3), "02 03 05"),
        (Summary(1, 2, Pulse(3, 4, 5, True, 6), firm=True), "13 00000002 00000003 04 85 06"),
        (Buckets(1, 1, row_of([2, 3])), "01 0002 0003"),
        (Selection(1, 1, row_of([1, 1]), row_of([3]), 1, None, 0), "01 03 01 {key} 03"),
        (
            Notes(1, (Note("k", "text", 200, 7, 300),), 0xABCD),
            "01 0000abcd 01 01 6b 04 74657874 c801 00000007 ac02",
        ),
    ],
)
def test_the_bytes_of_each_message(message: Message, body: str) -> None:
    """Agents of different releases understand each other as long as these stay."""
    replica = AgentReplica(ME, BUILT_IN)
    replica.publish(((0, 4),), 0)
    replica.publish(((0, 5),), 0)
    me = "02 6d65 01 04 0a000001 1f0a"
    assert Codec("test").encode(message, replica, 0)[7:] == bytes.fromhex(
        body.format(key=f"{ME.key:08x}", me=me)
    )


def test_a_message_that_only_a_simulation_knows_is_refused() -> None:
    with pytest.raises(
        TypeError,
        match=(
            "Message has no form on the wire; a strategy with messages of its own can only be "
            "simulated"
        ),
    ):
        Codec("test").encode(Message(1, 7), AgentReplica(ME, BUILT_IN), 0)


@given(cases(), CLAIMS)
def test_claims_lengthen_a_message_by_their_size(case: Case, claims: tuple[Claim, ...]) -> None:
    message = case.codec.decode(case.data, listener := case.listener())
    bare, laden = (case.repeat(message.with_claims(riding), listener) for riding in ((), claims))
    assert bare is not None and laden is not None
    assert len(laden) - len(bare) == claims_size(claims)


def test_a_ping_takes_seven_bytes() -> None:
    assert [
        len(Codec("test").encode(Call(1, kind), AgentReplica(ME, METRICS), 0)) for kind in Ask
    ] == [7, 7, 15, 15]


@given(st.integers(0, 2**63 - 1))
def test_varint_size(number: int) -> None:
    digits = f"{number:b}"
    assert varint_size(number) == -(-len(digits) // 7)


@given(IDENTITIES, VERSIONS, st.data())
def test_sizes_of_the_parts_of_news(identity: Identity, version: int, data: st.DataObject) -> None:
    update = Update(version, 0, data.draw(changes(len(METRICS))))
    codec = Codec("test")
    empty = len(delta(0, codec=codec))
    news = len(delta(0, news={identity.key: update}, codec=codec)) - empty
    assert news == 4 + varint_size(version) + 1 + varint_size(
        sum(1 << m for m, _ in update.levels)
    ) + sum(level_size(level) for _, level in update.levels)
    assert len(delta(0, {identity: update}, codec=codec)) - empty == news + introduction_overhead(
        identity
    )


@pytest.mark.parametrize(
    ("host", "said"),
    [
        ("db.example.org", "expected an IP address"),
        ("\0", "expected an IP"),
        ("fe80::1%eth0", "a scoped address"),
    ],
)
def test_only_addresses_that_others_can_use_are_announced(host: str, said: str) -> None:
    with pytest.raises(SettingError, match=said):
        introduction_overhead(Identity("a", 1, Address(host, 1)))


@given(st.integers(0, 40 * 86_400 * 10**9))
def test_an_age_code_is_good_to_nine_percent(age: int) -> None:
    assert 0 <= encode_age(age) <= 255
    assert decode_age(encode_age(age)) == pytest.approx(age, rel=0.05, abs=1_000_000)


@given(st.integers(0, 255))
def test_age_codes_survive_another_hop(code: int) -> None:
    assert encode_age(decode_age(code)) == code


def test_ages_outside_the_codes() -> None:
    assert encode_age(-5) == encode_age(0) == 0
    assert encode_age(10**18) == 255


def test_the_tag_tells_clusters_apart() -> None:
    assert cluster_tag("a") != cluster_tag("b")


def test_of_two_generations_in_one_push_the_younger_stays() -> None:
    """The older one is gone when its values come to be stored."""
    replica = AgentReplica(ME, BUILT_IN)
    both = [Identity("other", generation, Address("10.0.0.2", 7946)) for generation in (1, 3)]
    assert both[0].key < both[1].key  # the order in a push
    out = bytearray((0x50,))
    put_integer(out, cluster_tag("test"), 2)
    put_integer(out, 7)
    out += b"\0" + bytes(4) + b"\1\1\0\2"  # flags, roster, number, distance, got, entries
    for identity in both:
        out += b"\0"  # introduces
        put_identity(out, identity)
        out += b"\1\0\1\5"  # version, age, metrics, a level
    push = Codec("test").decode(bytes(out), replica)
    assert isinstance(push, Push)
    replica.take(push, 1, 0)
    assert {(each.name, each.generation) for each in replica.latest.identities()} == {
        ("me", 1),
        ("other", 3),
    }
