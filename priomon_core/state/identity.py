"""A node's identity: its name, generation, address and description.

The *generation* grows with every start of the node, and an *origin* is one generation of one node.
On the wire, an origin is identified by a 32-bit *key*, which is a hash of name and generation. A
restarted node is therefore a new origin from its first datagram on, whatever its address.

Replicas sort origins by key, so a key range refers to the same origins on all nodes, and the nodes
need not agree on a numbering. Numbers assigned by a leader would be shorter, but need a leader.
Keys of 64 bits would double the size of digests. Among 20,000 origins, two have the same key with a
probability of 1 in 21; one of them then starts a new generation (see conflicts.py).
"""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import dataclass, field
from functools import lru_cache
from hashlib import blake2b
from ipaddress import IPv6Address, ip_address
from typing import NamedTuple

from priomon_core.errors import SettingError
from priomon_core.metrics import Metric
from priomon_core.state.description import Release, parse_description

KEY_BYTES = 4
KEY_BITS = 8 * KEY_BYTES
MAX_NAME_BYTES = 63  # like one label of a host name
MAX_GENERATION = (1 << 48) - 1
PLAIN_PUNCTUATION = str.maketrans("", "", ".-@:[]")  # deletes a plain name's punctuation, except _


class Address(NamedTuple):
    """The UDP address of a node. As text it is HOST:PORT, with brackets around an IPv6 host."""

    host: str
    port: int

    def __str__(self) -> str:
        if ":" in self.host:
            return f"[{self.host}]:{self.port}"
        return f"{self.host}:{self.port}"


@dataclass(frozen=True, slots=True)
class Identity:
    """The name, address and metadata of a node during one generation, such as between restarts.

    The field `about` is the metadata as text (see description.py).

    Raises `SettingError` if a field cannot be encoded on the wire.
    """

    name: str
    generation: int
    address: Address
    about: str = ""
    key: int = field(init=False, compare=False)

    def __post_init__(self) -> None:
        name = self.name
        if not name.isprintable():
            raise SettingError(f"node name {name!r}: expected printable characters")
        length = len(name.encode())
        if not 0 < length <= MAX_NAME_BYTES:
            raise SettingError(
                f"node name {name!r}: expected 1 to {MAX_NAME_BYTES} bytes, found {length}"
            )
        if not 0 < self.generation <= MAX_GENERATION:
            raise SettingError(
                f"node {name!r}: expected a generation from 1 to {MAX_GENERATION}, "
                f"found {self.generation}"
            )
        if not 0 < self.address.port < 65536:
            raise SettingError(
                f"node {name!r}: expected a port from 1 to 65535, found {self.address.port}"
            )
        parse_description(self.about)  # raises if it is invalid
        object.__setattr__(self, "key", origin_key(name, self.generation))

    @property
    def metrics(self) -> tuple[Metric, ...]:
        """The metrics that the node measures."""
        return parse_description(self.about).metrics

    @property
    def tags(self) -> Mapping[str, str]:
        """The node's tags, such as {"role": "db"}."""
        return parse_description(self.about).tags

    @property
    def release(self) -> Release:
        """The node's release, with the wire formats that it supports."""
        return parse_description(self.about).release

    @property
    def budget(self) -> int:
        """The node's data budget in bytes per month, or 0 if it has none."""
        return parse_description(self.about).budget

    @property
    def full_name(self) -> str:
        """NAME@HOST:PORT, with NAME truncated so that the whole is a valid name.

        A node takes this name while another machine uses NAME. Identities with the same
        full name are generations of one node.
        """
        return append_address(self.name, self.address)


@lru_cache(maxsize=1024)  # a node looks up its own full name every second
def append_address(name: str, address: Address | str) -> str:
    """Return the `Identity.full_name` of the node with this name and address."""
    suffix = f"@{address}"
    if name.endswith(suffix):
        return name
    return truncate_utf8(name, MAX_NAME_BYTES - len(suffix)) + suffix


def strip_address(name: str) -> str:
    """Return NAME for NAME@HOST:PORT, and any other name unchanged."""
    stem, _, address = name.rpartition("@")
    return stem if stem and ":" in address else name


def origin_key(name: str, generation: int) -> int:
    """Return the 32-bit ID (key) of one generation of a node. All machines compute the same ID."""
    digest = blake2b(f"{generation}:{name}".encode(), digest_size=KEY_BYTES).digest()
    return int.from_bytes(digest, "big")


def is_plain_name(name: str) -> bool:
    """Return whether a name is safe to use in a shell, a path, an email and a spreadsheet.

    A plain name starts with a letter or digit, and has only letters of any language, digits and
    . _ - @ : [ ]. Other names are still valid, because stored state can hold them.
    """
    return name[:1].isalnum() and f"_{name.translate(PLAIN_PUNCTUATION)}".isidentifier()


def shorten_name(name: str) -> str:
    """Shorten a name that is too long: keep its first DNS label, or truncate it and add a hash."""
    if len(name.encode()) <= MAX_NAME_BYTES:
        return name
    label, dot, _ = name.partition(".")
    if dot and 0 < len(label.encode()) <= MAX_NAME_BYTES:
        return label
    suffix = "-" + blake2b(name.encode(), digest_size=4).hexdigest()
    return truncate_utf8(name, MAX_NAME_BYTES - len(suffix)) + suffix


def truncate_utf8(name: str, length: int) -> str:
    """Return the longest prefix of a text that takes at most `length` bytes in UTF-8."""
    return name.encode()[:length].decode(errors="ignore")


def pack_host(host: str) -> bytes:
    """Return an IP address as bytes.

    Raises `SettingError` for a host name or a scoped address, which other nodes cannot use.
    """
    try:
        address = ip_address(host)
    except ValueError:
        raise SettingError(f"host {host!r}: expected an IP address") from None
    if isinstance(address, IPv6Address) and address.scope_id is not None:
        raise SettingError(
            f"host {host!r}: other nodes cannot use a scoped address (one with %interface)"
        )
    return address.packed
