"""A message keeps its values and types, or its sender is told why it cannot."""

from collections import Counter, OrderedDict, defaultdict, deque
from dataclasses import dataclass, field
from enum import IntEnum
from typing import Any, NamedTuple

import numpy as np
import pytest
from hypothesis import example, given, settings
from hypothesis import strategies as st

from priomon_core.errors import SettingError
from priomon_lab.sockets.codec import Codec


class Entry(NamedTuple):
    peer: Any
    age: int


@dataclass(frozen=True, slots=True)
class Offer:
    entries: Any
    hops: int = field(default=0, kw_only=True)


class Mine:
    class Kind(IntEnum):
        PING = 1


SCALARS = st.none() | st.booleans() | st.integers() | st.floats() | st.text("aé") | st.binary()
KEYS = st.integers() | st.tuples(st.integers(), st.booleans())
MESSAGES = st.recursive(
    SCALARS | st.sets(KEYS, max_size=1) | st.frozensets(KEYS, max_size=1),
    lambda inner: st.one_of(
        st.lists(inner),
        st.tuples(inner, inner),
        st.dictionaries(KEYS, inner),
        st.builds(Entry, inner, st.integers()),
        st.builds(Offer, inner, hops=st.integers()),
    ),
    max_leaves=8,
)


@given(MESSAGES)
@example([Mine.Kind.PING, -(2**160), range(1, 9, 2), Counter("aab"), deque([(1,)], 3)])
@example([np.float64(0.1), np.int8(3), np.eye(2, dtype=np.float32)])
@example([defaultdict(set, {1: {2}}), defaultdict(int), defaultdict(), OrderedDict(b=1, a=2)])
@settings(max_examples=60, derandomize=True, deadline=None)
def test_decoding_restores_values_and_types(message):
    assert repr(Codec(Mine).decode(Codec(Mine).encode(message, "send"))) == repr(message)


@dataclass
class Rumour:
    text: str
    hops = 0


@dataclass
class SlottedRumour:
    __slots__ = ("hops", "text")
    text: str


class TracedEntry(Entry):
    hops = 0


@pytest.mark.parametrize("message", [Rumour("a"), SlottedRumour("a"), TracedEntry(1, 2)])
def test_attribute_that_is_not_a_field_arrives(message):
    message.hops = (3,)
    received = Codec(Mine).decode(Codec(Mine).encode(message, "send"))
    assert (received, received.hops) == (message, (3,))


def test_extra_attribute_that_cannot_be_encoded_is_left_out_with_a_warning():
    message = Rumour("a")
    message.hops, message.cache = 3, [message, message]
    with pytest.warns(RuntimeWarning, match=r"Rumour\.cache is not sent"):
        data = Codec(Mine).encode(message, "send")
    assert vars(Codec(Mine).decode(data)) == {"text": "a", "hops": 3}


def cycle():
    offer = Offer([])
    offer.entries.append(offer)
    return offer


@pytest.mark.parametrize(
    ("message", "cause"),
    [
        (("ping", [Mine()]), "the type Mine"),
        ({"callback": len}, "function len"),
        (np.array([Mine()]), "Object arrays"),
        (defaultdict(lambda: 1), "factory of a defaultdict"),
        (cycle(), "contains itself"),
    ],
)
def test_value_that_cannot_be_encoded_is_named(message, cause):
    with pytest.raises(SettingError, match=f"(?s)send: cannot encode .*{cause}"):
        Codec(Mine).encode(message, "send")
