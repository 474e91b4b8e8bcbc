"""Who a node is: a name, a generation that grows with every start, an address, and what it says of
itself.

An *origin* is one generation of one node. On the wire it is named by a 32-bit key, a hash of name
and generation, so that a restarted node is a new origin from its first datagram on, wherever it now
lives. Replicas keep origins in the order of their keys; an interval of the key space then means the
same origins to everybody, without anyone agreeing on numbers.

Numbers from a leader would be shorter and need a leader; keys of 64 bits would double the size of
digests. Of 20,000 origins two have the same key with a chance of 1 in 21, and one of them then
begins a new generation (see conflicts.py).

There is no address at which everybody reaches a node that can only call out, and that of its
machine may exist in any number of private networks. So it goes by one in 100::/64, where nobody is
(RFC 6666). The lower half has the IPv4 addresses of the router, as others see it, and of the
machine behind it. If there are none, or another node goes by the same ones, 7 bytes of a hash take
their place.

# What it says of itself

A *description* has a node's release, what it measures, and its tags. It travels as text with every
introduction, and is passed on as it came. Each line says one thing, its parts separated by tabs:

    v  0.2.0  2                its release, the highest format that it speaks, and the lowest if that is not 1
    t  role  db                a tag
    b                          the built-in metrics
    m  queue  jobs  5  1  a90  a metric: name, unit, bound, priority, and whatever else is not as usual
    u  load  temperature=98    usual metrics, which every release knows by name, with their alarm if it is another one

    d  10000000                data budget in bytes a month, see data_budget.py

The lines name the metrics in the order of their levels. A later release may add kinds of lines, and
parts at the end of a line; this one ignores those that it does not know. Whoever says nothing of
its metrics has the built-in ones.

What `b` and the names of `u` stand for never changes. A usual metric that a release adds is written
out, so that older ones show it too.

So no level is ever read by the wrong description: a node that changes its own goes on as its next
generation. The alternative, a hash of the metrics with the list on request, would save a few dozen
bytes, once to each node. Names of new metrics that older nodes keep without understanding them
would have to be hidden everywhere.

Formats of the wire are numbered. A later one adds kinds of message and flags to those before, so
two nodes can use all that the lower of their highest formats has. A node that does not say what it
speaks is older than these numbers, and speaks format 1. A version in every datagram would cost a
byte each and tell a sender nothing about its recipient, and asking first would cost a round trip.
Instead every introduction has 10 B more.
"""

from __future__ import annotations

import re
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass, field, replace
from functools import lru_cache
from hashlib import blake2b
from ipaddress import IPv4Address, IPv6Address, ip_address
from itertools import groupby, takewhile
from types import MappingProxyType
from typing import Any, NamedTuple, cast

from priomon_core import __version__
from priomon_core.errors import SettingError
from priomon_core.metrics import BUILT_IN, MAX_METRICS, STANDARD_METRICS, STORAGE, Metric, Priority

KEY_BYTES = 4
KEY_BITS = 8 * KEY_BYTES
MAX_NAME_BYTES = 63  # bytes, as one label of a host name
MAX_GENERATION = (1 << 48) - 1
PLAIN_PUNCTUATION = str.maketrans("", "", ".-@:[]")  # that plain names may have besides _


class Address(NamedTuple):
    """Where datagrams for a node are sent.

    As text it is host:port, with brackets around an IPv6 address.
    """

    host: str
    port: int

    def __str__(self) -> str:
        return f"[{self.host}]:{self.port}" if ":" in self.host else f"{self.host}:{self.port}"


@dataclass(frozen=True, slots=True)
class Identity:
    """One generation of one node; `about` is its description.

    Raises `SettingError` for what the wire cannot carry.
    """

    name: str
    generation: int
    address: Address
    about: str = ""
    key: int = field(init=False, compare=False)

    def __post_init__(self) -> None:
        if not self.name.isprintable():
            raise SettingError(f"node name {self.name!r}: expected printable characters")
        length = len(self.name.encode())
        if not 0 < length <= MAX_NAME_BYTES:
            raise SettingError(
                f"node name {self.name!r}: expected 1 to {MAX_NAME_BYTES} bytes, found {length}"
            )
        if not 0 < self.generation <= MAX_GENERATION:
            raise SettingError(
                f"node {self.name!r}: expected a generation from 1 to {MAX_GENERATION}, "
                f"found {self.generation}"
            )
        if not 0 < self.address.port < 65536:
            raise SettingError(
                f"node {self.name!r}: expected a port from 1 to 65535, found {self.address.port}"
            )
        parse_description(self.about)
        object.__setattr__(self, "key", origin_key(self.name, self.generation))

    @property
    def metrics(self) -> tuple[Metric, ...]:
        """What it measures."""
        return parse_description(self.about).metrics

    @property
    def tags(self) -> Mapping[str, str]:
        """What people call it, such as {"role": "db"}."""
        return parse_description(self.about).tags

    @property
    def release(self) -> Release:
        """Which release it runs, and which formats it speaks."""
        return parse_description(self.about).release

    @property
    def budget(self) -> int:
        """How many bytes a month it may spend, 0 if nothing limits it."""
        return parse_description(self.about).budget

    @property
    def full_name(self) -> str:
        """NAME@HOST:PORT, cut to the length of a name.

        Identities that share it are one node, whether they are called so or only NAME.
        """
        return _full_name(self.name, self.address)


@lru_cache(maxsize=1024)  # a node looks for its own every second
def _full_name(name: str, address: Address) -> str:
    place = f"@{address}"
    return (
        name if name.endswith(place) else truncate_utf8(name, MAX_NAME_BYTES - len(place)) + place
    )


def is_plain_name(name: str) -> bool:
    """Whether a name has only letters of any language, digits and . _ - @ : [ ], and begins with a
    letter or digit.

    Such a name says the same in a shell, a path, a mail and a spreadsheet. Others are valid too,
    because earlier releases allowed them.
    """
    return name[:1].isalnum() and f"_{name.translate(PLAIN_PUNCTUATION)}".isidentifier()


def shorten_name(name: str) -> str:
    """A name that is not too long: of a domain name the first label, else the beginning and a hash
    of all of it.
    """
    if len(name.encode()) <= MAX_NAME_BYTES:
        return name
    label, dot, _ = name.partition(".")
    if dot and 0 < len(label.encode()) <= MAX_NAME_BYTES:
        return label
    return f"{truncate_utf8(name, MAX_NAME_BYTES - 9)}-{blake2b(name.encode(), digest_size=4).hexdigest()}"


def truncate_utf8(name: str, length: int) -> str:
    """The beginning of a name, at most so many bytes of it."""
    return name.encode()[:length].decode(errors="ignore")


def origin_key(name: str, generation: int) -> int:
    """The 32-bit key of an origin, the same on every machine."""
    return int.from_bytes(
        blake2b(f"{generation}:{name}".encode(), digest_size=KEY_BYTES).digest(), "big"
    )


DISCARD_PREFIX = IPv6Address("100::").packed[:8]


def pack_host(host: str) -> bytes:
    """The bytes of an address.

    Raises `SettingError` for a host name: other nodes do not resolve it.
    """
    try:
        address = ip_address(host)
    except ValueError:
        raise SettingError(f"host {host!r}: expected an IP address") from None
    if isinstance(address, IPv6Address) and address.scope_id is not None:
        raise SettingError(f"host {host!r}: a scoped address means nothing to other nodes")
    return address.packed


def nat_address(router: str, machine: Address) -> Address | None:
    """The address for a node on a `machine` behind a router; None if either has no IPv4 address."""
    hosts = ip_address(router), ip_address(machine.host)
    if any(host.version == 6 for host in hosts):
        return None
    return Address(
        str(IPv6Address(DISCARD_PREFIX + b"".join(host.packed for host in hosts))), machine.port
    )


def hashed_address(name: str, port: int) -> Address:
    """An address for a node that has no other."""
    return Address(
        str(IPv6Address(DISCARD_PREFIX + b"\0" + blake2b(name.encode(), digest_size=7).digest())),
        port,
    )


@lru_cache(maxsize=1 << 15)
def nat_group_of(host: str) -> bytes | None:
    """What the node with this address is behind, equal for all nodes there; None if it can be
    reached.
    """
    if not host.startswith("100:"):
        return None
    packed = ip_address(host).packed
    return (
        None if not packed.startswith(DISCARD_PREFIX) else packed[8:12] if packed[8] else packed[8:]
    )


def local_address_of(address: Address) -> Address:
    """Where the node is reached by those behind the same router, or by everybody if it can be."""
    home = nat_group_of(address.host)
    return (
        address
        if home is None or len(home) > 4
        else Address(str(IPv4Address(ip_address(address.host).packed[12:])), address.port)
    )


def describe_router(address: Address) -> str | None:
    """What the node is behind, for people; None if it can be reached."""
    home = nat_group_of(address.host)
    if home is None:
        return None
    # Which else only lets nobody in.
    is_router = len(home) == 4 and str(IPv4Address(home)) != local_address_of(address).host
    return str(IPv4Address(home)) if is_router else "a firewall"


class Release(NamedTuple):
    """A release by its `version`, which is empty if the node does not say it, and the `lowest` and
    `highest` format that it speaks.
    """

    version: str
    lowest: int
    highest: int

    def shares(self, other: Release) -> int:
        """The highest format that both speak, 0 if there is none."""
        highest = min(self.highest, other.highest)
        return highest if highest >= max(self.lowest, other.lowest) else 0


UNKNOWN_RELEASE = Release("", 1, 1)
THIS_RELEASE = Release(__version__, 1, 3)


MAX_BUDGET_BYTES = 1 << 62  # bytes a month
MAX_DESCRIPTION_BYTES = 800  # bytes, so that an introduction fits a datagram
TAG_NAME = re.compile(r"[A-Za-z_][\w.-]*")
STORAGE_PREFIX = f"{STORAGE.name}_"  # begins the name of the metric of one file system
STANDARD_BY_NAME = {metric.name: metric for metric in STANDARD_METRICS}
# The first eight are as old as descriptions.
DESCRIBED_IN_FULL = {metric.name for metric in STANDARD_METRICS[8:]}


class Description(NamedTuple):
    """The metrics of a node in their order, its tags, its release, and its data budget in bytes a
    month, 0 if it has none.
    """

    metrics: tuple[Metric, ...]
    tags: Mapping[str, str]
    release: Release = UNKNOWN_RELEASE
    budget: int = 0


def format_description(
    metrics: Sequence[Metric],
    tags: Mapping[str, str] | None = None,
    release: Release = THIS_RELEASE,
    budget: int = 0,
) -> str:
    """The text for a node with these metrics and tags, and this data budget.

    Raises `SettingError` if it cannot be written.
    """
    lines: list[tuple[str, ...]] = (
        [] if release == UNKNOWN_RELEASE else [("v", release.version, str(release.highest))]
    )
    if release.lowest > 1:
        lines[0] += (str(release.lowest),)
    lines += [
        ("t", name, validate_tag(name, value)) for name, value in sorted((tags or {}).items())
    ]
    count = len(BUILT_IN)
    if [*map(_parts, metrics[:count])] == [*map(_parts, BUILT_IN)]:
        lines += [("b",)] if len(metrics) > count else []
        metrics = metrics[count:]
    for is_named, some in groupby(
        metrics,
        lambda metric: bool(abbreviate_metric(metric)) and metric.name not in DESCRIBED_IN_FULL,
    ):
        alike = [*some]
        lines += [("u", *map(abbreviate_metric, alike))] if is_named else map(_parts, alike)
    lines += [("d", str(budget))] if budget else []
    text = "\n".join("\t".join(line) for line in lines)
    parse_description(text)
    return text


def abbreviate_metric(metric: Metric) -> str:
    """The name by which every release knows a metric, with its alarm if that is another one; empty
    for metrics of a node's own.
    """
    words = (
        [metric.name]
        if metric.alarm is None
        else [metric.name, f"{metric.name}={_number(metric.alarm)}"]
    )
    return next(
        (
            word
            for word in words
            if (known := standard_metric(word)) and _parts(known) == _parts(metric)
        ),
        "",
    )


def standard_metric(word: str) -> Metric | None:
    """The metric that `abbreviate_metric` wrote as this word; None if there is none.

    Agents measure it where it exists.
    """
    name, _, alarm = word.partition("=")
    metric = (
        replace(STORAGE, name=name)
        if name.startswith(STORAGE_PREFIX)
        else STANDARD_BY_NAME.get(name)
    )
    return replace(metric, alarm=float(alarm)) if metric and alarm else metric


def _parts(metric: Metric) -> tuple[str, ...]:
    """The line of a metric.

    Which filter chooses its samples is the node's own business, but for whether that keeps the
    bound.
    """
    parts = ["m", metric.name, metric.unit, _number(metric.bound), str(int(metric.priority))]
    parts += [f"l{_number(metric.floor)}"] if metric.scale == "log" else []
    parts += ["s"] if metric.signed else []
    parts += [f"q{_number(metric.silence)}"] if metric.silence is not None else []
    parts += [f"a{_number(metric.alarm)}"] if metric.alarm is not None else []
    parts += [] if metric.keeps_bound else ["f"]
    return tuple(parts)


def _number(number: float) -> str:
    return repr(float(number)).removesuffix(".0")


# Most nodes of a cluster share a few texts, and so their metrics are the same objects.
@lru_cache(maxsize=1024)
def parse_description(text: str) -> Description:
    """What a text says. Raises `SettingError` if it says what cannot be."""
    if len(text.encode()) > MAX_DESCRIPTION_BYTES:
        raise SettingError(
            f"metrics and tags: expected at most {MAX_DESCRIPTION_BYTES} B to describe them, "
            f"found {len(text.encode())}; use fewer"
        )
    metrics: list[Metric] = []
    tags: dict[str, str] = {}
    release = UNKNOWN_RELEASE
    budget = 0
    for line in text.split("\n"):
        kind, *parts = line.split("\t")
        try:
            if kind == "t":
                name, value = parts[:2]
                tags[name] = validate_tag(name, value)
            elif kind == "v":
                release = _release(*parts[:3])
            elif kind == "b":
                metrics += BUILT_IN
            elif kind == "d":
                budget = min(max(int(parts[0]), 1), MAX_BUDGET_BYTES)
            elif kind == "m":
                metrics.append(_metric(*parts))
            elif kind == "u":
                known = takewhile(lambda metric: metric is not None, map(standard_metric, parts))
                metrics += cast(Iterator[Metric], known)
        except (ValueError, TypeError) as error:
            raise SettingError(f"{line!r} describes nothing: {error}") from None
    names = [metric.name for metric in metrics]
    if len(names) > MAX_METRICS or len({*names}) < len(names):
        raise SettingError(
            f"expected at most {MAX_METRICS} metrics with names of their own, "
            f"found {', '.join(names)}"
        )
    return Description(tuple(metrics) or BUILT_IN, MappingProxyType(tags), release, budget)


def _release(version: str, highest: str, lowest: str = "1") -> Release:
    if not version.isprintable() or not 0 < int(lowest) <= int(highest):
        raise ValueError("expected a release, its highest format and its lowest")
    return Release(version, int(lowest), int(highest))


def validate_tag(name: str, value: str) -> str:
    """The value of a tag. Raises `SettingError` if it cannot be one."""
    if not TAG_NAME.fullmatch(name):
        raise SettingError(
            f"tag {name!r}: expected letters, digits, underscores, dots and hyphens, "
            "beginning with a letter"
        )
    if not value or not value.isprintable() or value != value.strip():
        raise SettingError(f"tag {name}: expected some printable text, found {value!r}")
    return value


def _metric(name: str, unit: str, bound: str, priority: str, *more: str) -> Metric:
    return Metric(name, unit, float(bound), Priority(int(priority)), **dict(_unusual(more)))


def _unusual(parts: Sequence[str]) -> Iterator[tuple[str, Any]]:
    """The fields of a metric that are not as usual."""
    for part in parts:
        match part[:1]:
            case "l":
                yield "scale", "log"
                yield "floor", float(part[1:])
            case "s":
                yield "signed", True
            case "q":
                yield "silence", float(part[1:])
            case "a":
                yield "alarm", float(part[1:])
            case "f":
                yield "filter", "schedule"  # a built-in one that promises no bound either
