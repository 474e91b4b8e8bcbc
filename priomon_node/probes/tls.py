"""Makes TLS handshakes, reads certificates, and explains why either was rejected."""

from __future__ import annotations

import asyncio
import socket
import ssl
from functools import cache

from priomon_node.probes.connector import Connector, Endpoint
from priomon_node.probes.result import Cause, Certificate, ProbeError
from priomon_node.probes.target import Target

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


@cache
def tls_context(kind: str, verify: bool, /) -> ssl.SSLContext:
    """Return the shared context for a kind of target. The first call reads the trust store."""
    if verify:
        context = ssl.create_default_context()
        # Python 3.13 sets this flag, which rejects many private authorities that 3.12 accepts.
        context.verify_flags &= ~ssl.VERIFY_X509_STRICT
    else:
        context = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
        context.check_hostname = False
        context.verify_mode = ssl.CERT_NONE
    if kind == "http":  # mail and database servers may reject a client that offers HTTP
        context.set_alpn_protocols(["http/1.1"])
    return context


async def fetch_certificate(
    target: Target, verify: bool, connector: Connector
) -> Certificate | None:
    """Complete a TLS handshake with the target, and return its certificate if that is readable.

    The caller sets the deadline. Raises `ProbeError`.
    """
    loop = asyncio.get_running_loop()

    async def shake_hands(endpoint: Endpoint) -> Certificate | None:
        with socket.socket(endpoint.family, socket.SOCK_STREAM) as sock:
            sock.setblocking(False)
            await loop.sock_connect(sock, endpoint.sockaddr)
            connector.on_connected(f"{target} did not finish the TLS handshake")
            try:
                transport, _ = await loop.create_connection(
                    asyncio.Protocol,
                    sock=sock,
                    ssl=tls_context("tls", verify),
                    server_hostname=target.host.removesuffix("."),
                )
            except OSError as error:
                raise describe_tls_error(str(target), error) from None
            try:
                return read_certificate(target.host, transport.get_extra_info("ssl_object"))
            finally:
                transport.abort()  # a polite shutdown would wait for the server

    return await connector.try_addresses(target, shake_hands)


def read_certificate(host: str, tls: ssl.SSLObject | None) -> Certificate | None:
    """Return the validity period of the certificate of a connection, or None if it is unknown."""
    if tls is None:
        return None
    if fields := tls.getpeercert():
        not_before = ssl.cert_time_to_seconds(str(fields["notBefore"]))
        return Certificate(host, not_before, ssl.cert_time_to_seconds(str(fields["notAfter"])))
    # `ssl` decodes only certificates that it has verified. This import costs 2 MB.
    from cryptography import x509

    try:
        parsed = x509.load_der_x509_certificate(tls.getpeercert(binary_form=True) or b"")
        start, end = parsed.not_valid_before_utc, parsed.not_valid_after_utc
        return Certificate(host, start.timestamp(), end.timestamp())
    except (ValueError, x509.InvalidVersion):  # some devices have malformed certificates
        return None


def describe_tls_error(peer: str, error: Exception) -> ProbeError:
    """Convert the error from a failed TLS handshake with `peer` into a `ProbeError`."""
    if isinstance(error, ssl.SSLCertVerificationError):
        problem = _CERTIFICATE_PROBLEMS.get(getattr(error, "verify_code", 0))
        if problem is None:
            problem = f"is invalid: {getattr(error, 'verify_message', 'unknown error')}"
        return ProbeError(Cause.CERTIFICATE, f"the certificate of {peer} {problem}")
    detail = "the connection was closed"
    if isinstance(error, ssl.SSLError):
        detail = (getattr(error, "reason", None) or "unknown error").lower().replace("_", " ")
    return ProbeError(Cause.TLS, f"the TLS handshake with {peer} failed: {detail}")
