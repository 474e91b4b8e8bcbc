"""The exchange by which a machine gets the cluster's keys: a request with the code of an
invitation, and an answer, one datagram each.

    request   1 B format, 4 B id of the invitation, 32 B public key, then sealed zeros
    answer    1 B format, 32 B public key, then a sealed JSON document

The code is a secret of 80 bits. Each side makes a key pair of X25519 for this exchange alone, and
the keys that seal are derived by HKDF from the code, the public keys and what the pairs have in
common, as in the pattern NNpsk0 of the Noise Protocol Framework. So:

- Nobody without the code gets an answer, or can give one.
- A code that leaks after its invitation has ended is worthless, even to somebody who recorded the
  exchange.
- An answer is never longer than its request. A repeated request gets another answer, which only its
  first sender can read.
"""

from __future__ import annotations

import json
from base64 import b32decode, b32encode
from hashlib import blake2b
from typing import Any

from cryptography.exceptions import InvalidTag
from cryptography.hazmat.primitives.asymmetric.x25519 import X25519PrivateKey, X25519PublicKey
from cryptography.hazmat.primitives.ciphers.aead import AESGCM
from cryptography.hazmat.primitives.hashes import SHA256
from cryptography.hazmat.primitives.kdf.hkdf import HKDF

from priomon_core.errors import PriomonError

Document = dict[str, Any]

FORMAT = 0xE2  # the first byte, which no gossip has
REQUEST_LENGTH = 1200  # bytes, as many as an answer may have
SHORT_REQUEST_LENGTH = 900  # for paths that drop larger datagrams; releases before 0.3.0 ignore it
SECRET_LENGTH = 10
ID_LENGTH = 4
PUBLIC_LENGTH = 32
TAG_LENGTH = 16
CHECK_LENGTH = 2  # bytes of the code that tell a mistyped one
CODE_GROUP_LENGTH = 4  # characters of a code between two hyphens
NONCE = bytes(12)  # each derived key seals one message
# Digits that no code has, and what they were misread from.
LOOKALIKE_DIGITS = str.maketrans("018", "olb")


def encode_code(secret: bytes) -> str:
    """The secret as people type it: five groups of four letters and digits."""
    text = b32encode(secret + _check(secret)).decode().lower().rstrip("=")
    return "-".join(text[i : i + CODE_GROUP_LENGTH] for i in range(0, len(text), CODE_GROUP_LENGTH))


def decode_code(code: str) -> bytes:
    """The secret in a code. Raises `PriomonError`."""
    text = "".join(code.lower().split()).replace("-", "").translate(LOOKALIKE_DIGITS)
    try:
        secret = b32decode(text + "=" * (-len(text) % 8), casefold=True)[:SECRET_LENGTH]
    except ValueError:
        secret = b""
    if encode_code(secret).replace("-", "") != text:
        raise PriomonError(
            f"{code} is not the code of an invitation; copy the whole line that `priomon invite` "
            "printed"
        )
    return secret


def invitation_id(secret: bytes) -> bytes:
    """What names an invitation in requests without giving it away."""
    return blake2b(secret, digest_size=ID_LENGTH, person=b"priomon invite").digest()


class Request:
    """A machine's request to join, made once and sent until an answer comes. `datagram` is what to
    send.

    `short_datagram` is the same request with less padding. Both together count as one use of the
    invitation.
    """

    def __init__(self, secret: bytes) -> None:
        self._secret = secret
        self._private = X25519PrivateKey.generate()
        self._public = self._private.public_key().public_bytes_raw()
        self.datagram = self._padded(REQUEST_LENGTH)
        self.short_datagram = self._padded(SHORT_REQUEST_LENGTH)

    def _padded(self, length: int) -> bytes:
        header = bytes([FORMAT]) + invitation_id(self._secret) + self._public
        zeros = bytes(length - len(header) - TAG_LENGTH)
        return header + _request_cipher(self._secret, self._public, length).encrypt(
            NONCE, zeros, header
        )

    def decrypt_response(self, answer: bytes) -> Document | None:
        """The document in an answer, None if it does not come from somebody who knows the code."""
        header, sealed = answer[: 1 + PUBLIC_LENGTH], answer[1 + PUBLIC_LENGTH :]
        try:
            public = header[1:]
            shared = self._private.exchange(X25519PublicKey.from_public_bytes(public))
            found: Document = json.loads(
                _cipher(self._secret + shared, self._public + public, b"answer").decrypt(
                    NONCE, sealed, header
                )
            )
        except (ValueError, InvalidTag):
            return None
        return found


def requested_invitation_id(datagram: bytes) -> bytes | None:
    """The id of the invitation that a datagram names, None if it is no request."""
    if len(datagram) not in (REQUEST_LENGTH, SHORT_REQUEST_LENGTH) or datagram[0] != FORMAT:
        return None
    return datagram[1 : 1 + ID_LENGTH]


def verify_request(datagram: bytes, secret: bytes) -> bytes | None:
    """The public key in a request, None if its sender does not know the secret."""
    header = datagram[: 1 + ID_LENGTH + PUBLIC_LENGTH]
    public = header[1 + ID_LENGTH :]
    try:
        _request_cipher(secret, public, len(datagram)).decrypt(
            NONCE, datagram[len(header) :], header
        )
    except InvalidTag:
        return None
    return public


def encrypt_response(public: bytes, secret: bytes, document: Document) -> bytes | None:
    """The answer to the request with this public key, None if it is not one."""
    private = X25519PrivateKey.generate()
    own = private.public_key().public_bytes_raw()
    try:
        shared = private.exchange(X25519PublicKey.from_public_bytes(public))
    except ValueError:
        return None
    header = bytes([FORMAT]) + own
    text = json.dumps(document, ensure_ascii=False, separators=(",", ":")).encode()
    return header + _cipher(secret + shared, public + own, b"answer").encrypt(NONCE, text, header)


def _check(secret: bytes) -> bytes:
    return blake2b(secret, digest_size=CHECK_LENGTH, person=b"priomon code").digest()


def _request_cipher(secret: bytes, public: bytes, length: int) -> AESGCM:
    """Return the cipher for a request.

    Each length has its own key, because the nonce is always the same.
    """
    return _cipher(
        secret, public, b"short request" if length == SHORT_REQUEST_LENGTH else b"request"
    )


def _cipher(secret: bytes, salt: bytes, purpose: bytes) -> AESGCM:
    return AESGCM(
        HKDF(SHA256(), length=32, salt=salt, info=b"priomon join " + purpose).derive(secret)
    )
