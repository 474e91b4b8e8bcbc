"""Encodes and decodes the basic fields of a datagram. wire/ assembles them into messages.

Integers are big-endian. Varints are LEB128 without padding, so every number has one encoding.
"""

from __future__ import annotations

from collections.abc import Iterable, Sequence
from ipaddress import ip_address

from priomon_core.errors import SettingError, WireError
from priomon_core.state.identity import KEY_BYTES, Address, Identity, pack_host
from priomon_core.state.messages import ACCUSATIONS, MAX_INCARNATION, Claim, State
from priomon_core.state.table import MAX_VERSION, LongRow, Row

CLAIMS_FLAG = 8  # in the first byte: the datagram ends with claims
IPV4 = 4  # the address types
IPV6 = 6
DESCRIPTION_FLAG = 8  # in the address type: a description follows
NEGATIVE_FLAG = 1 << 54  # added to the absolute value of a negative quantized value
_MIN_CLAIM_BYTES = 1 + KEY_BYTES + 1


def put_integer(out: bytearray, number: int, length: int = KEY_BYTES) -> None:
    """Append a non-negative integer of `length` bytes."""
    out += number.to_bytes(length)


def put_varint(out: bytearray, number: int) -> None:
    """Append a non-negative integer as a varint."""
    while number > 127:
        out.append(number & 127 | 128)
        number >>= 7
    out.append(number)


def put_bits(out: bytearray, bits: Iterable[object]) -> None:
    """Append truth values as a bitmap, starting at the lowest bit of the first byte."""
    for index, bit in enumerate(bits):
        if index % 8 == 0:
            out.append(0)
        if bit:
            out[-1] |= 1 << index % 8


def put_text(out: bytearray, text: str) -> None:
    """Append a text of at most 255 bytes, preceded by its length."""
    encoded = text.encode()
    out.append(len(encoded))
    out += encoded


def put_level(out: bytearray, level: int) -> None:
    """Append a quantized metric value.

    A negative value takes 8 bytes. Negative values are rare, and with this encoding the decoder
    does not need to know which metrics are signed.
    """
    put_varint(out, level if level >= 0 else NEGATIVE_FLAG - level)


def put_identity(out: bytearray, identity: Identity) -> None:
    """Append a node's `Identity`. Raises `SettingError` if its host is not an IP address."""
    host = pack_host(identity.address.host)
    address_type = IPV4 if len(host) == 4 else IPV6
    if identity.about:
        address_type |= DESCRIPTION_FLAG
    put_text(out, identity.name)
    put_varint(out, identity.generation)
    out.append(address_type)
    out += host
    put_integer(out, identity.address.port, 2)
    if identity.about:
        description = identity.about.encode()
        put_varint(out, len(description))
        out += description


def put_claims(out: bytearray, claims: Sequence[Claim]) -> None:
    """Append a list of membership claims, such as "this node is suspect"."""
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
    """Append a version vector, leaving out the nodes whose version is 0 (unknown).

    `versions[i]` belongs to the node with the key `keys[start + i]`. If `roster` (the size and
    checksum of the set of known nodes) is given, the checksum is written instead of the keys.
    Otherwise, each version is preceded by its node's key.
    """
    assert versions is not None, "an unreadable digest is never forwarded"
    if roster is not None:
        put_integer(out, roster[1])
    put_varint(out, sum([version > 0 for version in versions]))
    for slot, version in enumerate(versions, start):
        if version:
            if roster is None:
                put_integer(out, keys[slot])
            put_varint(out, version)


class Reader:
    """A cursor in a datagram. Every method reads the next field or raises `WireError`.

    The parameter `what` is the field's name for the error message.
    """

    def __init__(self, data: bytes) -> None:
        self.data = data
        self.length = len(data)
        self.position = 0

    def skip(self, length: int, what: str) -> int:
        """Advance by `length` bytes, and return the position of the first one."""
        start = self.position
        if length > self.length - start:
            raise self._truncated(length, what)
        self.position = start + length
        return start

    def _truncated(self, length: int, what: str) -> WireError:
        return WireError(
            f"{what}: expected {length} B at byte {self.position}, found the end of the datagram"
        )

    def raw(self, length: int, what: str) -> bytes:
        """Read `length` bytes."""
        start = self.skip(length, what)
        return self.data[start : start + length]

    def byte(self, what: str) -> int:
        """Read one byte."""
        position = self.position
        if position == self.length:
            raise self._truncated(1, what)
        self.position = position + 1
        return self.data[position]

    def integer(self, what: str, length: int = KEY_BYTES) -> int:
        """Read an integer of `length` bytes."""
        start = self.skip(length, what)
        return int.from_bytes(self.data[start : self.position])

    def varint(self, what: str) -> int:
        """Read a varint below 2^63."""
        if self.position < self.length:
            number = self.data[self.position]
            if number < 128:  # the usual case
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

    def count(self, min_item_bytes: int, what: str) -> int:
        """Read the length of a list, and check that the rest of the datagram can hold that many."""
        number = self.varint(what)
        remaining = self.length - self.position
        if number > remaining // min_item_bytes:
            raise WireError(f"{what}: {number} cannot fit in the {remaining} B that are left")
        return number

    def bits(self, count: int, what: str) -> list[bool]:
        """Read a bitmap of `count` bits."""
        start = self.skip((count + 7) // 8, what)
        if count % 8 and self.data[self.position - 1] >> count % 8:
            raise WireError(f"{what}: expected {count} bits, found more")
        return [self.data[start + i // 8] >> i % 8 & 1 != 0 for i in range(count)]

    def text(self, what: str) -> str:
        """Read a text of at most 255 bytes."""
        return self._decode_text(self.byte(what), what)

    def _decode_text(self, length: int, what: str) -> str:
        start = self.position - 1
        try:
            return self.raw(length, what).decode()
        except UnicodeDecodeError as error:
            raise WireError(f"{what} at byte {start}: {error}") from None

    def version(self, minimum: int) -> int:
        """Read a version number, and check that the number is at least `minimum`."""
        number = self.varint("version")
        if not minimum <= number <= MAX_VERSION:
            raise WireError(f"expected a version from {minimum} to {MAX_VERSION}, found {number}")
        return number

    def key_after(self, previous: int) -> int:
        """Read a node key, and check that the key is greater than `previous`."""
        key = self.integer("key")
        if key <= previous:
            raise WireError(f"key {key:08x} out of order")
        return key

    def versions(
        self, positional: bool, low: int
    ) -> tuple[tuple[int, int] | None, list[int], list[int]]:
        """Read a list of versions, and return (roster, keys, versions).

        A positional list has no keys, only a roster: the size and checksum of the sender's set of
        known origins. Otherwise the keys are at least `low`, and the roster is None.
        """
        if positional:
            checksum = self.integer("roster")
            versions = [self.version(1) for _ in range(self.count(1, "versions"))]
            return (len(versions), checksum), [], versions
        keys = []
        versions = []
        key = low - 1
        for _ in range(self.count(KEY_BYTES + 1, "versions")):
            key = self.key_after(key)
            keys.append(key)
            versions.append(self.version(1))
        return None, keys, versions

    def level(self) -> int:
        """Read a quantized metric value."""
        number = self.varint("level")
        if number < NEGATIVE_FLAG:
            return number
        if number == NEGATIVE_FLAG or number >= 2 * NEGATIVE_FLAG:  # minus zero, or too large
            raise WireError(
                f"expected a level below {2 * NEGATIVE_FLAG} other than {NEGATIVE_FLAG}, "
                f"found {number}"
            )
        return NEGATIVE_FLAG - number

    def identity(self) -> Identity:
        """Read a node's identity: its name, generation, address and description."""
        name = self.text("name")
        generation = self.varint("generation")
        kind = self.byte("kind of address")
        address_type = kind & ~DESCRIPTION_FLAG
        if address_type not in (IPV4, IPV6):
            raise WireError(f"unknown kind of address {kind}")
        host = ip_address(self.raw(4 if address_type == IPV4 else 16, "address"))
        port = self.integer("port", 2)
        description = ""
        if kind & DESCRIPTION_FLAG:
            description = self._decode_text(self.count(1, "description"), "description")
            if not description:
                raise WireError("the description flag is set, but the description is empty")
        try:
            return Identity(name, generation, Address(str(host), port), description)
        except SettingError as error:
            raise WireError(f"identity at byte {self.position}: {error}") from None

    def finish(self) -> tuple[Claim, ...]:
        """Read the membership claims that end a message, and check that no bytes are left."""
        claims: tuple[Claim, ...] = ()
        if self.data[0] & CLAIMS_FLAG:
            claims = tuple([self._claim() for _ in range(self.count(_MIN_CLAIM_BYTES, "claims"))])
            if not claims:
                raise WireError("the claims flag is set, but the list of claims is empty")
        if self.position < self.length:
            raise WireError(f"{self.length - self.position} B after the end of the message")
        return claims

    def _claim(self) -> Claim:
        state = self.byte("state")
        if state > State.LEFT:
            raise WireError(f"unknown state {state} in a claim")
        is_accusation = state in ACCUSATIONS
        key = self.integer("key")
        incarnation = self.varint("incarnation")
        # The accused node must be able to refute with a higher incarnation.
        limit = MAX_INCARNATION - 1 if is_accusation else MAX_INCARNATION
        if incarnation > limit:
            raise WireError(f"expected an incarnation up to {limit}, found {incarnation}")
        accuser = self.integer("accuser") if is_accusation else 0
        return Claim(key, State(state), incarnation, accuser)
