"""Makes TLS handshakes, reads certificates, and explains why either was rejected."""

from __future__ import annotations

import asyncio
import socket
import ssl
import time
from contextlib import ExitStack, suppress
from functools import cache
from typing import Any

from priomon_node.platform import trust
from priomon_node.probes.connector import Connector, Endpoint
from priomon_node.probes.result import Cause, Certificate, ProbeError, most_urgent
from priomon_node.settings.target import Target

READ_BYTES = 16_384
LEGACY_CIPHERS = "ALL:!aNULL:!eNULL:@SECLEVEL=0"
OP_LEGACY_SERVER_CONNECT = 0x4  # `ssl` has this constant only since Python 3.12
# The alerts with which servers reject a client that has no certificate, up to TLS 1.2.
_CLIENT_REJECTIONS = ("ALERT_HANDSHAKE_FAILURE", "ALERT_BAD_CERTIFICATE")
# OpenSSL's X509_V_ERR codes.
_CERTIFICATE_PROBLEMS = {
    9: "is not valid yet",
    10: "has expired",
    18: "is self-signed",
    19: "is from an unknown authority",
    20: "is from an unknown authority, or its chain is incomplete",
    62: "is for another name",
    64: "is for another address",
}
_DATE_PROBLEMS = (9, 10)


class CertificateDateError(ProbeError):
    """A certificate has expired or is not valid yet.

    OpenSSL checks the dates last, so the certificate has a trusted issuer and the right name.
    """


@cache
def tls_context(kind: str, verify: bool, /) -> ssl.SSLContext:
    """Return the shared context for a kind of target. The first call reads the trust store."""
    context = trust.create_verifying_context() if verify else _create_permissive_context()
    if kind == "http":  # mail and database servers may reject a client that offers HTTP
        context.set_alpn_protocols(["http/1.1"])
    return context


def _create_permissive_context() -> ssl.SSLContext:
    """Return a context that accepts any certificate, and the TLS versions of old devices."""
    context = trust.create_unverified_context()
    context.minimum_version = ssl.TLSVersion.MINIMUM_SUPPORTED
    context.options |= OP_LEGACY_SERVER_CONNECT
    context.set_ciphers(LEGACY_CIPHERS)
    return context


async def fetch_certificate(
    target: Target, verify: bool, connector: Connector
) -> Certificate | None:
    """Make a TLS handshake with the target, and return the result of `read_certificate`.

    Like a browser, this tries another address only if it cannot connect, so a second server does
    not hide a bad certificate. The caller sets the deadline. Raises `ProbeError`.
    """
    with ExitStack() as sockets:

        async def connect(endpoint: Endpoint) -> socket.socket:
            sock = sockets.enter_context(socket.socket(endpoint.family, socket.SOCK_STREAM))
            sock.setblocking(False)
            await asyncio.get_running_loop().sock_connect(sock, endpoint.sockaddr)
            return sock

        sock = await connector.try_addresses(target, connect)
        connector.on_connected(f"{target} did not finish the TLS handshake")
        try:
            tls = await _shake_hands(sock, target.host.removesuffix("."), verify)
        except OSError as error:
            raise describe_tls_error(str(target), error) from None
    return read_certificate(target.host, tls, verify)


async def _shake_hands(sock: socket.socket, host: str, verify: bool) -> ssl.SSLObject:
    """Run a handshake until the server has presented an acceptable certificate.

    A server that requires a client certificate aborts after that point: during the handshake with
    TLS 1.2, and after it with TLS 1.3. Both count as success. asyncio's own TLS would discard the
    certificate in the first case. Raises `OSError`.
    """
    loop = asyncio.get_running_loop()
    incoming, outgoing = ssl.MemoryBIO(), ssl.MemoryBIO()
    tls = tls_context("tls", verify).wrap_bio(incoming, outgoing, server_hostname=host)
    while True:
        try:
            tls.do_handshake()
        except ssl.SSLWantReadError:
            await loop.sock_sendall(sock, outgoing.read())
            if not (data := await loop.sock_recv(sock, READ_BYTES)):
                raise ConnectionResetError from None
            incoming.write(data)
        except ssl.SSLError as error:
            is_rejected = (getattr(error, "reason", None) or "").endswith(_CLIENT_REJECTIONS)
            # The system's verifier sees the chain only after a complete handshake.
            is_unchecked = verify and trust.USES_SYSTEM_VERIFIER
            if is_rejected and not is_unchecked and _read_chain(tls, verify):
                return tls
            raise
        else:
            with suppress(OSError):  # the last message only keeps errors out of the server's log
                await loop.sock_sendall(sock, outgoing.read())
            return tls


def read_certificate(host: str, tls: ssl.SSLObject | None, verify: bool) -> Certificate | None:
    """Return the `most_urgent` certificate that a connection relies on, or None if it is unknown.

    With `verify`, it relies on the whole chain up to the root, and otherwise only on the host's own
    certificate.
    """
    now = time.time()
    certificates = []
    for position, entry in enumerate(() if tls is None else _read_chain(tls, verify)):
        with suppress(ssl.SSLError, ValueError, KeyError):  # some devices have malformed ones
            fields = entry.get_info()
            start = ssl.cert_time_to_seconds(fields["notBefore"])
            end = ssl.cert_time_to_seconds(fields["notAfter"])
            if position == 0:
                certificates.append(Certificate(host, start, end))
            elif end > now:  # or else the system's verifier has found another path
                subject = dict(pair for part in fields["subject"] for pair in part)
                name = subject.get("commonName") or subject.get("organizationName", "")
                certificates.append(Certificate(host, start, end, repr(name)))
    return most_urgent(certificates, now)


def _read_chain(tls: ssl.SSLObject, verify: bool) -> list[Any]:
    """Return the certificates that a connection relies on, starting with the host's own."""
    # These methods exist since Python 3.10, but `SSLObject` exposes them only since 3.13.
    native = tls._sslobj  # type: ignore[attr-defined]
    chain = native.get_verified_chain() if verify else None
    return list(chain or (native.get_unverified_chain() or [])[:1])


def describe_tls_error(peer: str, error: Exception) -> ProbeError:
    """Convert the error from a failed TLS handshake with `peer` into a `ProbeError`."""
    if isinstance(error, ssl.SSLCertVerificationError):
        code = getattr(error, "verify_code", 0)
        problem = _CERTIFICATE_PROBLEMS.get(code)
        if problem is None:
            problem = f"is invalid: {getattr(error, 'verify_message', 'unknown error')}"
        kind = CertificateDateError if code in _DATE_PROBLEMS else ProbeError
        return kind(Cause.CERTIFICATE, f"the certificate of {peer} {problem}")
    detail = "the connection was closed"
    if isinstance(error, ssl.SSLError):
        detail = (getattr(error, "reason", None) or "unknown error").lower().replace("_", " ")
    return ProbeError(Cause.TLS, f"the TLS handshake with {peer} failed: {detail}")
