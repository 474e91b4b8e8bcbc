"""Verifies TLS certificates with the trust store of the operating system.

OpenSSL cannot read the macOS keychain, and sees only the root certificates that Windows has already
downloaded. On these systems, truststore passes each chain to the system's own verifier.
"""

from __future__ import annotations

import os
import ssl
import sys

USES_SYSTEM_VERIFIER = sys.platform in ("darwin", "win32")


def create_verifying_context() -> ssl.SSLContext:
    """Return a client context that trusts the system's authorities, and those in SSL_CERT_FILE."""
    context: ssl.SSLContext
    if USES_SYSTEM_VERIFIER:
        import truststore

        context = truststore.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
        if file := os.environ.get("SSL_CERT_FILE"):
            context.load_verify_locations(file)
    else:
        context = ssl.create_default_context()
    # Python 3.13 sets this flag, which rejects many private authorities that 3.12 accepts.
    context.verify_flags &= ~ssl.VERIFY_X509_STRICT
    return context
