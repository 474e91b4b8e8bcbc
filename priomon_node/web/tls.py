"""The server's side of TLS: a certificate of the user's, and those for members of the cluster.

Both share one port; see network/member_tls.py. Without a certificate of the user's, that port also
serves plain HTTP, and a connection's first byte tells which of the two the client speaks.
"""

from __future__ import annotations

import asyncio
import os
import socket
import ssl
from asyncio import sslproto
from contextlib import suppress
from functools import cached_property
from pathlib import Path

from priomon_core.errors import PriomonError
from priomon_node.network import member_tls
from priomon_node.network.tokens import Tokens
from priomon_node.settings.secrets import check_permissions

TLS_HANDSHAKE_BYTE = b"\x16"
# By default, every TLS connection allocates a buffer of 256 kB, and anyone can open hundreds.
sslproto.SSLProtocol.max_size = 1 << 15


class Certificate:
    """A server's certificate and key, loaded from PEM files. Raises `PriomonError`."""

    def __init__(self, certificate: Path, key: Path) -> None:
        self._files = certificate, key
        self.context = ssl.create_default_context(ssl.Purpose.CLIENT_AUTH)
        self.warning: str | None = None
        self.load()

    def load(self) -> None:
        """Reload the files for new connections.

        On a `PriomonError`, the old certificate stays in use.
        """
        certificate, key = self._files
        try:
            certificate.open("rb").close()  # unlike ssl's error, this one names the file
            self.warning = _check_key_file(key)
            for context in (ssl.create_default_context(ssl.Purpose.CLIENT_AUTH), self.context):
                # The empty password stops OpenSSL from prompting for one.
                context.load_cert_chain(certificate, key, password="")
        except ssl.SSLError as error:
            raise PriomonError(
                f"{certificate} and {key}: expected a certificate and its key without a password, "
                "both in PEM"
            ) from error
        except OSError as error:
            raise PriomonError(f"cannot read {error.filename}: {error.strerror}") from error


def _check_key_file(key: Path) -> str | None:
    """Check a key file like any other secret, but let a group such as ssl-cert read it."""
    with key.open("rb") as file:
        is_exposed = os.fstat(file.fileno()).st_mode & 0o027
        return check_permissions(key, file, "key") if is_exposed else None


class Tls:
    """Chooses whether a connection uses TLS, and with which certificate."""

    def __init__(self, tokens: Tokens, certificate: Certificate | None) -> None:
        self._tokens = tokens
        self._certificate = certificate
        self.scheme = "http" if certificate is None else "https"
        """The scheme for all clients but members."""

    async def choose_context(self, accepted: socket.socket) -> ssl.SSLContext | None:
        """Return the context for a new connection, or None for plain HTTP. Raises `OSError`."""
        if self._certificate or (self._tokens.permissions and await _starts_handshake(accepted)):
            return self._context
        return None

    @cached_property
    def _context(self) -> ssl.SSLContext:
        if self._certificate:
            context = self._certificate.context
        else:  # without a certificate, it fails unless `_choose_certificate` replaces it
            context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
            context.minimum_version = ssl.TLSVersion.TLSv1_3
            context.num_tickets = 0  # members do not resume sessions
        context.sni_callback = self._choose_certificate
        return context

    def _choose_certificate(self, connection: ssl.SSLObject, name: str | None, _: object) -> None:
        keys = {member_tls.server_name(key): key for key in self._tokens.list_tls_keys()}
        if name and name not in keys and name.endswith(member_tls.DOMAIN):
            with suppress(PriomonError):  # after a change of key, `priomon reload` has only that
                keys = {member_tls.server_name(k): k for k in self._tokens.read_pending().keys}
        if name in keys:
            connection.context = member_tls.server_context(keys[name])


async def _starts_handshake(accepted: socket.socket) -> bool:
    """Wait for a client's first byte, and return whether it begins a TLS handshake."""
    loop, readable = asyncio.get_running_loop(), asyncio.Event()
    loop.add_reader(accepted, readable.set)
    try:
        await readable.wait()
    finally:
        loop.remove_reader(accepted)
    accepted.setblocking(False)
    return accepted.recv(1, socket.MSG_PEEK) == TLS_HANDSHAKE_BYTE
