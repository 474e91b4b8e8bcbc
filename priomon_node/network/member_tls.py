"""The TLS certificates with which an agent proves that it has a cluster key.

Every member derives the same Ed25519 key pair from a cluster key. A client names the cluster key in
its handshake (SNI), and accepts only a certificate with that key pair. The name lets one port serve
several keys during a rotation, and a certificate of the user's own. Dates play no part.
The lab does the same with a key that it derives from the agents' token.

The functions import `cryptography` on first use, because it costs time and memory.
"""

from __future__ import annotations

import ssl
from datetime import datetime
from functools import lru_cache
from hashlib import blake2b
from typing import TYPE_CHECKING

from priomon_node.network.keys import Key
from priomon_node.platform import trust

if TYPE_CHECKING:
    from cryptography.hazmat.primitives.asymmetric.ed25519 import Ed25519PrivateKey

DOMAIN = ".priomon.invalid"


def server_name(key: Key) -> str:
    """Return the name under which a client asks for a key's certificate. It is not secret."""
    return f"{key.name}{DOMAIN}"


def _derive_private_key(key: Key) -> Ed25519PrivateKey:
    from cryptography.hazmat.primitives.asymmetric.ed25519 import Ed25519PrivateKey

    seed = blake2b(key=key.secret, digest_size=32, person=b"priomon tls").digest()
    return Ed25519PrivateKey.from_private_bytes(seed)


def is_certificate_of(key: Key, certificate: bytes) -> bool:
    """Return whether a certificate in DER has the key pair that is derived from `key`."""
    from cryptography import x509
    from cryptography.exceptions import UnsupportedAlgorithm

    try:
        presented = x509.load_der_x509_certificate(certificate).public_key()
    except (ValueError, UnsupportedAlgorithm, x509.InvalidVersion):
        return False
    return presented == _derive_private_key(key).public_key()


@lru_cache(maxsize=4)
def server_context(key: Key) -> ssl.SSLContext:
    """Return a context that presents the certificate of a key. Raises `OSError`."""
    from cryptography import x509
    from cryptography.hazmat.primitives.serialization import Encoding, NoEncryption, PrivateFormat

    private = _derive_private_key(key)
    name = x509.Name([x509.NameAttribute(x509.NameOID.COMMON_NAME, server_name(key))])
    validity = datetime(2000, 1, 1), datetime(9999, 12, 31)
    builder = x509.CertificateBuilder(name, name, private.public_key(), 1, *validity)
    return trust.create_server_context(
        builder.sign(private, None).public_bytes(Encoding.PEM),
        private.private_bytes(Encoding.PEM, PrivateFormat.PKCS8, NoEncryption()),
    )
