"""The parts of a datagram as bytes: functions that write them, and a `Reader` that checks every
step.

Integers are big-endian. Varints are LEB128 without padding, so every number has exactly one
encoding.
"""

from __future__ import annotations

from collections.abc import Iterable, Sequence
from ipaddress import ip_address

from priomon_core.errors import SettingError, WireError
from priomon_core.identity import KEY_BYTES, Address, Identity, pack_host
from priomon_core.messages import ACCUSATIONS, MAX_INCARNATION, Claim, State
from priomon_core.table import MAX_VERSION, LongRow, Row

CLAIMS_FLAG = 8  # in the first byte of a datagram: claims stand at its end
IPV4, IPV6 = 4, 6  # kinds of address
DESCRIPTION_FLAG = 8  # beside the kind of address: a description follows
NEGATIVE_FLAG = 1 << 54  # beside the size of a level below 0


def put_integer(out: bytearray, number: int, length: int = KEY_BYTES) -> None:
    """Append a non-negative integer of `length` bytes; keys and hashes have four."""
    out += number.to_bytes(length)


def put_varint(out: bytearray, number: int) -> None:
    """Append a non-negative integer."""
    while number > 127:
        out.append(number & 127 | 128)
        number >>= 7
    out.append(number)


def put_bits(out: bytearray, bits: Iterable[object]) -> None:
    """Append a bit for each of some flags, beginning with the lowest bit of the first byte."""
    for i, bit in enumerate(bits):
        if i % 8 == 0:
            out.append(0)
        if bit:
            out[-1] |= 1 << i % 8


def put_text(out: bytearray, text: str) -> None:
    """Append a text of at most 255 bytes."""
    octets = text.encode()
    out.append(len(octets))
    out += octets


def put_identity(out: bytearray, identity: Identity) -> None:
    """Append who a node is.

    Raises `SettingError` for a host name: other nodes do not resolve it.
    """
    host = pack_host(identity.address.host)
    put_text(out, identity.name)
    put_varint(out, identity.generation)
    out.append((IPV4 if len(host) == 4 else IPV6) | (DESCRIPTION_FLAG if identity.about else 0))
    out += host
    put_integer(out, identity.address.port, 2)
    if identity.about:
        about = identity.about.encode()
        put_varint(out, len(about))
        out += about


def put_claims(out: bytearray, claims: Sequence[Claim]) -> None:
    """Append how many claims there are, and each with its accuser if it has one."""
    put_varint(out, len(claims))
    for claim in claims:
        out.append(claim.state)
        put_integer(out, claim.key)
        put_varint(out, claim.incarnation)
        if claim.state in ACCUSATIONS:
            put_integer(out, claim.accuser)


def put_versions(
    out: bytearray, versions: Row | None, roster: tuple[int, int] | None, keys: LongRow, start: int
) -> None:
    """Append the versions that are not 0, each after its key, or without keys after a `roster`
    whose order names them. The first slot is `start`."""
    assert versions is not None, "what could not be read is never sent on"
    if roster is not None:
        put_integer(out, roster[1])
    put_varint(out, sum([version > 0 for version in versions]))
    for slot, version in enumerate(versions, start):
        if version:
            if roster is None:
                put_integer(out, keys[slot])
            put_varint(out, version)


def put_level(out: bytearray, level: int) -> None:
    """Append a level. Those below 0 are rare, so they take 8 bytes, and readers need not know which
    metrics have them.
    """
    put_varint(out, level if level >= 0 else NEGATIVE_FLAG - level)


class Reader:
    """A position in a datagram. Every method reads on from there, or raises `WireError`.

    `what` names the expected field in the error.
    """

    def __init__(self, data: bytes) -> None:
        self.data = data
        self.length = len(data)
        self.position = 0

    def skip(self, length: int, what: str) -> int:
        """Move on by `length` bytes; returns where they begin."""
        start = self.position
        if length > self.length - start:
            raise WireError(
                f"{what}: expected {length} B at byte {start}, found the end of the datagram"
            )
        self.position = start + length
        return start

    def byte(self, what: str) -> int:
        """One byte."""
        at = self.position
        if at == self.length:
            self.skip(1, what)  # which raises
        self.position = at + 1
        return self.data[at]

    def integer(self, what: str, length: int = KEY_BYTES) -> int:
        """An integer of `length` bytes."""
        start = self.skip(length, what)
        return int.from_bytes(self.data[start : self.position])

    def varint(self, what: str) -> int:
        """An integer below 2^63."""
        # As most are.
        if self.position < self.length and (number := self.data[self.position]) < 128:
            self.position += 1
            return number
        number = 0
        for shift in range(0, 63, 7):
            byte = self.byte(what)
            number |= (byte & 127) << shift
            if byte < 128:
                if shift and not byte:
                    raise WireError(f"{what}: varint with padding")
                return number
        raise WireError(f"{what}: varint of more than 9 bytes")

    def count(self, smallest_entry: int, what: str) -> int:
        """How many entries follow, of at least `smallest_entry` bytes each: never more than there
        is room for.
        """
        number, left = self.varint(what), self.length - self.position
        if number > left // smallest_entry:
            raise WireError(f"{what}: {number} cannot fit in the {left} B that are left")
        return number

    def version(self, smallest: int) -> int:
        """A version, which fits in a row."""
        number = self.varint("version")
        if not smallest <= number <= MAX_VERSION:
            raise WireError(f"expected a version from {smallest} to {MAX_VERSION}, found {number}")
        return number

    def key_after(self, previous: int) -> int:
        """A key above the previous one, because entries stand in the order of their keys."""
        key = self.integer("key")
        if key <= previous:
            raise WireError(f"key {key:08x} out of order")
        return key

    def versions(
        self, positional: bool, low: int
    ) -> tuple[tuple[int, int] | None, list[int], list[int]]:
        """Read versions: returns the roster if its order names them (else None), their keys from
        `low` on (else none), and the versions.
        """
        checksum = self.integer("roster") if positional else 0
        keys: list[int] = []
        versions: list[int] = []
        for _ in range(self.count(1 if positional else 1 + KEY_BYTES, "versions")):
            if not positional:
                keys.append(self.key_after(keys[-1] if keys else low - 1))
            versions.append(self.version(1))
        return (len(versions), checksum) if positional else None, keys, versions

    def bits(self, count: int, what: str) -> list[bool]:
        """`count` flags."""
        start = self.skip(count // 8 + (count % 8 > 0), what)
        if count % 8 and self.data[self.position - 1] >> count % 8:
            raise WireError(f"{what}: expected {count} bits, found more")
        return [self.data[start + i // 8] >> i % 8 & 1 != 0 for i in range(count)]

    def level(self) -> int:
        """A level."""
        number = self.varint("level")
        if number >= 2 * NEGATIVE_FLAG or number == NEGATIVE_FLAG:
            raise WireError(
                f"expected a level below {2 * NEGATIVE_FLAG} other than {NEGATIVE_FLAG}, "
                f"found {number}"
            )
        return number if number < NEGATIVE_FLAG else NEGATIVE_FLAG - number

    def text(self, what: str) -> str:
        """A text of at most 255 bytes."""
        return self._text(self.byte(what), what)

    def _text(self, length: int, what: str) -> str:
        at = self.position - 1
        try:
            return self._piece(length, what).decode()
        except UnicodeDecodeError as error:
            raise WireError(f"{what} at byte {at}: {error}") from None

    def identity(self) -> Identity:
        """Who a node is."""
        try:
            name = self.text("name")
            generation = self.varint("generation")
            kind = self.byte("kind of address")
            if kind & ~DESCRIPTION_FLAG not in (IPV4, IPV6):
                raise WireError(f"unknown kind of address {kind}")
            host = str(
                ip_address(self._piece(4 if kind & ~DESCRIPTION_FLAG == IPV4 else 16, "address"))
            )
            port, about = self.integer("port", 2), ""
            if kind & DESCRIPTION_FLAG and not (
                about := self._text(self.count(1, "description"), "description")
            ):
                raise WireError("a description announced, and none found")
            return Identity(name, generation, Address(host, port), about)
        except SettingError as error:
            raise WireError(f"identity at byte {self.position}: {error}") from None

    def _piece(self, length: int, what: str) -> bytes:
        start = self.skip(length, what)
        return self.data[start : start + length]

    def finish(self) -> tuple[Claim, ...]:
        """The claims of a message, after which nothing follows: the whole datagram is valid."""
        claims: tuple[Claim, ...] = ()
        if self.data[0] & CLAIMS_FLAG:
            claims = tuple([self._claim() for _ in range(self.count(1 + KEY_BYTES + 1, "claims"))])
            if not claims:
                raise WireError("claims announced, and none found")
        if self.position < self.length:
            raise WireError(f"{self.length - self.position} B after the end of the message")
        return claims

    def _claim(self) -> Claim:
        state = self.byte("state")
        if state > State.LEFT:
            raise WireError(f"unknown state {state} in a claim")
        accuses = state in ACCUSATIONS
        key, incarnation = self.integer("key"), self.varint("incarnation")
        if incarnation > MAX_INCARNATION - accuses:  # the accused must be able to say one more
            raise WireError(
                f"expected an incarnation up to {MAX_INCARNATION - accuses}, found {incarnation}"
            )
        return Claim(key, State(state), incarnation, self.integer("accuser") if accuses else 0)
