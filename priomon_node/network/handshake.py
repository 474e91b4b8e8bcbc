"""The handshake by which a joining machine obtains the cluster keys: one request and one response.

    request   1 B format, 4 B invitation ID, 32 B public key, then encrypted padding
    response  1 B format, 32 B public key, then an encrypted JSON document

The invitation code is a secret of 80 bits. Each side generates an ephemeral X25519 key pair. The
encryption keys are derived with HKDF from the code, the public keys and the Diffie-Hellman secret,
as in the pattern NNpsk0 of the Noise Protocol Framework. As a result:

- Without the code, an attacker can neither obtain a response nor forge one.
- A code that leaks after its invitation has expired is useless, even with a recorded handshake.
- A response is never longer than its request, so it cannot amplify traffic.
- A replayed request gets a new response, which only the original sender can read.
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

FORMAT = 0xE2  # the first byte, which no gossip message uses
# Lengths in bytes. A request is padded to the largest length that its response may have.
REQUEST_LENGTH = 1200
SHORT_REQUEST_LENGTH = 900  # for paths that drop larger datagrams
SECRET_LENGTH = 10
ID_LENGTH = 4
PUBLIC_LENGTH = 32
TAG_LENGTH = 16
CHECK_LENGTH = 2  # a checksum that detects mistyped codes
CODE_GROUP_LENGTH = 4  # characters between two hyphens
NONCE = bytes(12)  # can be constant, because each derived key encrypts only one message
LOOKALIKE_DIGITS = str.maketrans("018", "olb")  # maps digits that base32 lacks to similar letters


def encode_code(secret: bytes) -> str:
    """Format a secret as an invitation code: five groups of four letters and digits."""
    text = b32encode(secret + _checksum(secret)).decode().lower().rstrip("=")
    return "-".join(text[i : i + CODE_GROUP_LENGTH] for i in range(0, len(text), CODE_GROUP_LENGTH))


def decode_code(code: str) -> bytes:
    """Return the secret in an invitation code. Raises `PriomonError` if it is mistyped."""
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
    """Return the ID that identifies an invitation in requests without revealing its secret."""
    return blake2b(secret, digest_size=ID_LENGTH, person=b"priomon invite").digest()


class Request:
    """The joining machine's side of the handshake: builds the request and decrypts the response.

    `datagram` is the request, and `short_datagram` is the same request with less padding. Sending
    both counts as one use of the invitation.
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
        cipher = _request_cipher(self._secret, self._public, length)
        return header + cipher.encrypt(NONCE, zeros, header)

    def decrypt_response(self, response: bytes) -> Document | None:
        """Return a response's content, or None if its sender lacks the invitation code."""
        header = response[: 1 + PUBLIC_LENGTH]
        public = header[1:]
        try:
            shared = self._private.exchange(X25519PublicKey.from_public_bytes(public))
            cipher = _derive_cipher(self._secret + shared, self._public + public, b"answer")
            document: Document = json.loads(cipher.decrypt(NONCE, response[len(header) :], header))
        except (ValueError, InvalidTag):
            return None
        return document


def requested_invitation_id(datagram: bytes) -> bytes | None:
    """Return the invitation ID in a datagram, or None if it is not a join request."""
    if len(datagram) not in (REQUEST_LENGTH, SHORT_REQUEST_LENGTH) or datagram[0] != FORMAT:
        return None
    return datagram[1 : 1 + ID_LENGTH]


def verify_request(datagram: bytes, secret: bytes) -> bytes | None:
    """Return the public key in a request, or None if its sender does not know the secret."""
    header = datagram[: 1 + ID_LENGTH + PUBLIC_LENGTH]
    public = header[1 + ID_LENGTH :]
    cipher = _request_cipher(secret, public, len(datagram))
    try:
        cipher.decrypt(NONCE, datagram[len(header) :], header)
    except InvalidTag:
        return None
    return public


def encrypt_response(public: bytes, secret: bytes, document: Document) -> bytes | None:
    """Return the response for the requester's public key, or None if that key is invalid."""
    private = X25519PrivateKey.generate()
    own_public = private.public_key().public_bytes_raw()
    try:
        shared = private.exchange(X25519PublicKey.from_public_bytes(public))
    except ValueError:
        return None
    header = bytes([FORMAT]) + own_public
    text = json.dumps(document, ensure_ascii=False, separators=(",", ":")).encode()
    cipher = _derive_cipher(secret + shared, public + own_public, b"answer")
    return header + cipher.encrypt(NONCE, text, header)


def _checksum(secret: bytes) -> bytes:
    return blake2b(secret, digest_size=CHECK_LENGTH, person=b"priomon code").digest()


def _request_cipher(secret: bytes, public: bytes, length: int) -> AESGCM:
    """Return the cipher for a request. Each length has its own key, as the nonce is constant."""
    purpose = b"short request" if length == SHORT_REQUEST_LENGTH else b"request"
    return _derive_cipher(secret, public, purpose)


def _derive_cipher(secret: bytes, salt: bytes, purpose: bytes) -> AESGCM:
    key = HKDF(SHA256(), length=32, salt=salt, info=b"priomon join " + purpose).derive(secret)
    return AESGCM(key)
