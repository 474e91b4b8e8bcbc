"""Identities: valid names, generations and addresses, and the keys of origins."""

import pytest
from hypothesis import given
from hypothesis import strategies as st

from priomon_core.errors import SettingError
from priomon_core.state.identity import (
    KEY_BYTES,
    MAX_GENERATION,
    MAX_NAME_BYTES,
    Address,
    Identity,
    origin_key,
    shorten_name,
)

HOME = Address("10.0.0.1", 7946)


def test_key_is_the_same_on_every_machine() -> None:
    # BLAKE2b-32 of "1:node0", from `printf 1:node0 | b2sum -l 32`.
    assert origin_key("node0", 1) == 0xB5D28601


@given(
    st.text(st.characters(codec="utf-8", categories=["L", "N", "P", "S"]), min_size=1, max_size=15),
    st.integers(1, MAX_GENERATION - 1),
)
def test_each_generation_has_its_own_key(name: str, generation: int) -> None:
    first, second = Identity(name, generation, HOME), Identity(name, generation + 1, HOME)
    assert first.key != second.key
    assert max(first.key, second.key) < 1 << 8 * KEY_BYTES


def test_key_does_not_depend_on_the_address() -> None:
    assert Identity("a", 3, HOME).key == Identity("a", 3, Address("2001:db8::1", 1)).key


@pytest.mark.parametrize("name", ["a", "é" * 31, "x" * MAX_NAME_BYTES])
def test_names_up_to_the_maximum_length_are_accepted(name: str) -> None:
    assert Identity(name, MAX_GENERATION, HOME).name == name


@pytest.mark.parametrize(
    ("name", "generation", "port", "message"),
    [
        ("", 1, 1, "node name '': expected 1 to 63 bytes, found 0"),
        ("é" * 32, 1, 1, "expected 1 to 63 bytes, found 64"),
        ("a\nb", 1, 1, "expected printable characters"),
        ("\ud800", 1, 1, "expected printable characters"),
        ("a", 0, 1, "expected a generation from 1 to 281474976710655, found 0"),
        ("a", MAX_GENERATION + 1, 1, "expected a generation"),
        ("a", 1, 0, "expected a port from 1 to 65535, found 0"),
        ("a", 1, 65536, "expected a port"),
    ],
)
def test_invalid_identity_is_refused(name: str, generation: int, port: int, message: str) -> None:
    with pytest.raises(SettingError, match=message):
        Identity(name, generation, Address("10.0.0.1", port))


def test_shortened_names_fit_and_stay_distinct() -> None:
    assert shorten_name("x" * 63) == "x" * 63
    assert shorten_name("web-1." + "x" * 60) == "web-1"
    first, second = shorten_name("x" * 64), shorten_name("x" * 65)
    assert len(first) == 63 and first != second and first.startswith("x" * 54 + "-")
    assert len(shorten_name("é" * 40).encode()) <= 63
