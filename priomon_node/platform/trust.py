"""Creates the TLS contexts of all clients, and that of a server whose key is not in a file.

OpenSSL cannot read the macOS keychain, and sees only the root certificates that Windows has already
downloaded. On these systems, truststore passes each chain to the system's own verifier.
"""

from __future__ import annotations

import os
import ssl
import sys
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path

from priomon_node.platform import IS_WINDOWS

USES_SYSTEM_VERIFIER = sys.platform in ("darwin", "win32")


def create_verifying_context(ca_file: Path | None = None) -> ssl.SSLContext:
    """Return a context that trusts the system's authorities, and those in SSL_CERT_FILE.

    With `ca_file`, it trusts only the certificates in that file. Raises `OSError`.
    """
    context: ssl.SSLContext
    if USES_SYSTEM_VERIFIER and ca_file is None:
        import truststore

        context = truststore.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
        if file := os.environ.get("SSL_CERT_FILE"):
            context.load_verify_locations(file)
    else:
        context = ssl.create_default_context(cafile=ca_file)
    # Python 3.13 sets this flag, which rejects many private authorities that 3.12 accepts.
    context.verify_flags &= ~ssl.VERIFY_X509_STRICT
    # Any trusted certificate may end a chain, including the server's own.
    context.verify_flags |= ssl.VERIFY_X509_PARTIAL_CHAIN
    return context


def create_unverified_context() -> ssl.SSLContext:
    """Return a context that accepts any certificate."""
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
    context.check_hostname = False
    context.verify_mode = ssl.CERT_NONE
    return context


def create_server_context(certificate: bytes, private_key: bytes) -> ssl.SSLContext:
    """Return a context that presents a short certificate. Both are in PEM. Raises `OSError`."""
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    with _as_file(certificate) as certificate_file, _as_file(private_key) as key_file:
        context.load_cert_chain(certificate_file, key_file)
    return context


@contextmanager
def _as_file(content: bytes) -> Iterator[Path]:
    """Yield a path from which `ssl` can read a few bytes once. A pipe needs no writable disk."""
    if IS_WINDOWS or not Path("/dev/fd").is_dir():  # on Linux, that is a link into /proc
        from tempfile import TemporaryDirectory

        with TemporaryDirectory() as private_folder:
            file = Path(private_folder, "tls.pem")
            file.write_bytes(content)
            yield file
        return
    reading, writing = os.pipe()
    with os.fdopen(reading, "rb"):
        with os.fdopen(writing, "wb") as pipe:
            pipe.write(content)
        yield Path(f"/dev/fd/{reading}")
