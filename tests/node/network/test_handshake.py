"""Tests for invitation codes and the join handshake."""

from __future__ import annotations

import json
from typing import Any

import pytest
from hypothesis import given
from hypothesis import strategies as st

from priomon_core.errors import PriomonError
from priomon_node.network.handshake import (
    REQUEST_LENGTH,
    SECRET_LENGTH,
    Request,
    decode_code,
    encode_code,
    encrypt_response,
    requested_invitation_id,
    verify_request,
)

SECRET = bytes(range(SECRET_LENGTH))
secrets = st.binary(min_size=SECRET_LENGTH, max_size=SECRET_LENGTH)
documents = st.dictionaries(
    st.text(max_size=9), st.lists(st.text(max_size=50), max_size=5), max_size=3
)


@given(secrets)
def test_invitation_code_tolerates_capitals_spaces_and_lookalike_digits(secret: bytes) -> None:
    code = encode_code(secret)
    assert decode_code(code) == secret
    assert decode_code(" " + code.upper().translate(str.maketrans("-OLB", " 018"))) == secret
    assert len(code) == 24
    assert set(code) <= set("abcdefghijklmnopqrstuvwxyz234567-")  # safe in every shell


@given(secrets, st.data())
def test_mistyped_code_is_rejected(secret: bytes, data: st.DataObject) -> None:
    code = encode_code(secret)
    at = data.draw(st.integers(0, len(code) - 1).filter(lambda i: code[i] != "-"))
    other = data.draw(
        st.sampled_from("abcdefghijklmnopqrstuvwxyz234567").filter(
            lambda letter: letter != code[at]
        )
    )
    for typed in (code[:at] + other + code[at + 1 :], code[:at] + code[at + 1 :], code + other, ""):
        try:
            assert decode_code(typed) != secret  # one wrong code in 65,536 passes
        except PriomonError as error:
            assert "copy the whole line" in str(error)


def exchange(request: Request, document: dict[str, Any], secret: bytes = SECRET) -> bytes:
    public = verify_request(request.datagram, secret)
    assert public is not None
    sent = encrypt_response(public, secret, document)
    assert sent is not None
    return sent


@given(documents)
def test_only_the_requester_can_read_the_response(document: dict[str, Any]) -> None:
    request, other = Request(SECRET), Request(SECRET)
    sent = exchange(request, document)
    assert request.decrypt_response(sent) == document
    assert other.decrypt_response(sent) is None  # even with the code
    assert json.dumps(document).encode() not in sent


def test_modified_request_is_rejected() -> None:
    datagram = Request(SECRET).datagram
    assert len(datagram) == REQUEST_LENGTH
    for at in [*range(100), *range(100, REQUEST_LENGTH, 97), REQUEST_LENGTH - 1]:
        changed = bytearray(datagram)
        changed[at] ^= 1
        assert verify_request(bytes(changed), SECRET) is None
    assert verify_request(datagram, SECRET[::-1]) is None


def test_modified_response_is_rejected() -> None:
    request = Request(SECRET)
    sent = exchange(request, {"keys": ["k"]})
    for at in range(len(sent)):
        changed = bytearray(sent)
        changed[at] ^= 1
        assert request.decrypt_response(bytes(changed)) is None


@given(st.binary(max_size=1300))
def test_random_bytes_are_neither_a_request_nor_a_response(junk: bytes) -> None:
    request = Request(SECRET)
    assert request.decrypt_response(junk) is None
    assert requested_invitation_id(junk) is None or verify_request(junk, SECRET) is None


def test_invalid_public_key_gets_no_response() -> None:
    assert encrypt_response(bytes(32), SECRET, {}) is None


@pytest.mark.parametrize("length", [0, 1, REQUEST_LENGTH - 1, REQUEST_LENGTH + 1])
def test_request_has_a_fixed_length_to_prevent_amplification(length: int) -> None:
    assert requested_invitation_id((Request(SECRET).datagram * 2)[:length]) is None
