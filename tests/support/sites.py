"""Web servers on loopback for tests of probes and health checks."""

from __future__ import annotations

import os
import socket
import ssl
import threading
from contextlib import ExitStack, suppress
from datetime import UTC, datetime, timedelta
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from ipaddress import ip_address

import pytest
from cryptography import x509
from cryptography.hazmat.primitives import hashes, serialization
from cryptography.hazmat.primitives.asymmetric import ec

from priomon_node.probes import connector
from priomon_node.settings.target import is_ip_address


class Request(BaseHTTPRequestHandler):
    """A request, as the `respond` function of a `Site` receives it."""

    def do_GET(self):
        self.server.requests.append(self)
        with suppress(OSError):  # probes hang up without reading the body
            self.server.respond(self)

    do_CONNECT = do_GET  # noqa: N815

    def reply(self, status=200, body=b"ok", **headers):
        self.send_response(status)
        for name, value in ({"Content_Length": len(body)} | headers).items():
            self.send_header(name.replace("_", "-"), value)
        self.end_headers()
        self.wfile.write(body)

    def hang(self):
        """Send nothing more until the client disconnects."""
        self.rfile.read()

    def log_message(self, *_):
        pass


class Site(ThreadingHTTPServer):
    """A running server that records its `requests`. `certificate` is from `write_certificate`."""

    request_queue_size = 64

    def __init__(self, respond=Request.reply, certificate=None, host="127.0.0.1", port=0):
        super().__init__((host, port), Request)
        self.respond = respond
        self.requests = []
        self.address = f"{host}:{self.server_port}"
        self.url = f"{'https' if certificate else 'http'}://{self.address}"
        if certificate:
            context = self.context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
            context.load_cert_chain(certificate)
            self.socket = context.wrap_socket(
                self.socket, server_side=True, do_handshake_on_connect=False
            )
        threading.Thread(target=self.serve_forever, args=(0.01,), daemon=True).start()

    def handle_error(self, *_):
        """Ignore clients that reject the certificate."""

    def __exit__(self, *_):
        self.shutdown()
        self.server_close()


def write_certificate(path, days_left=60, lifetime_days=90, host="127.0.0.1", issuer=None):
    """Write a certificate for `host` with its chain and key, and return its expiry.

    `issuer` is a file that this function wrote. Without it, the certificate is self-signed.
    """
    key = signer = ec.generate_private_key(ec.SECP256R1())
    chain = []
    if issuer is not None:
        chain = x509.load_pem_x509_certificates(issuer.read_bytes())
        signer = serialization.load_pem_private_key(issuer.read_bytes(), None)
    name = x509.Name.from_rfc4514_string(f"CN={path.stem}")
    issuer_name = chain[0].subject if chain else name
    expiry = datetime.now(UTC).replace(microsecond=0) + timedelta(days=days_left)
    subject = x509.IPAddress(ip_address(host)) if is_ip_address(host) else x509.DNSName(host)
    names = x509.SubjectAlternativeName([subject])
    certificate = (
        x509.CertificateBuilder(issuer_name, name, key.public_key(), x509.random_serial_number())
        .not_valid_before(expiry - timedelta(days=lifetime_days))
        .not_valid_after(expiry)
        .add_extension(names, critical=False)
        .add_extension(x509.BasicConstraints(True, None), critical=True)
        .sign(signer, hashes.SHA256())
    )
    pem = serialization.Encoding.PEM
    private = key.private_bytes(
        pem, serialization.PrivateFormat.PKCS8, serialization.NoEncryption()
    )
    path.touch(0o600)
    path.write_bytes(b"".join(each.public_bytes(pem) for each in (certificate, *chain)) + private)
    return expiry.timestamp()


@pytest.fixture
def serve():
    """Provide a function that starts a `Site`. Each site runs until the test ends."""
    with ExitStack() as stack:
        yield lambda *arguments, **options: stack.enter_context(Site(*arguments, **options))


@pytest.fixture
def closed_port():
    """A port of 127.0.0.1 that is reserved for the test and refuses connections."""
    with socket.socket() as reserved:
        reserved.bind(("127.0.0.1", 0))
        yield reserved.getsockname()[1]


@pytest.fixture
def hosts(monkeypatch):
    """Replace DNS with a dict that maps host names to a list of addresses or an error.

    Other names do not resolve. Proxy settings are unset too.
    """
    table = {}
    resolve = socket.getaddrinfo

    def getaddrinfo(host, *arguments, **options):
        if is_ip_address(host):
            return resolve(host, *arguments, **options)
        found = table.get(host, socket.gaierror(socket.EAI_NONAME, "Name or service not known"))
        if isinstance(found, OSError):
            raise found
        return [entry for address in found for entry in resolve(address, *arguments, **options)]

    monkeypatch.setattr(socket, "getaddrinfo", getaddrinfo)
    monkeypatch.setattr(connector, "CONFIRMS_MISSING_NAMES", False)
    for name in list(os.environ):
        if name.lower().endswith("_proxy"):
            monkeypatch.delenv(name)
    return table
