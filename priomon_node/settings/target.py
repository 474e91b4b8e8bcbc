"""Parses the target of a probe: a URL, HOST:PORT, an IP address, ping:HOST, tls:HOST or dns:NAME.

DNS targets follow RFC 4501: dns:NAME?type=MX asks the system's resolver, and dns://SERVER/NAME asks
the given server.
"""

from __future__ import annotations

import re
from dataclasses import dataclass, field
from ipaddress import ip_address
from typing import Literal
from urllib.parse import urlsplit

from priomon_core.errors import SettingError
from priomon_node.runtime.redaction import HIDDEN, redact

DEFAULT_PORTS = {"http": 80, "https": 443}
MAX_PORT = 65_535
DNS_PORT = 53
TCP_PREFIX = "tcp:"
PING_PREFIX = "ping:"
TLS_PREFIX = "tls:"
DNS_PREFIX = "dns:"
RECORD_TYPES = ("A", "AAAA", "CAA", "CNAME", "MX", "NS", "PTR", "SOA", "SRV", "TXT")


_HOST_NAME = re.compile(r"[\w.-]+")
_HOST_AND_PORT = re.compile(r"(?P<host>[\w.-]+|\[[^\]]+\]):(?P<port>[0-9]{1,9})")
_DNS_TARGET = re.compile(r"(?://(?P<server>[^/]+)/)?(?P<name>[^/?]+)(?:\?type=(?P<type>\w+))?")
_URL_WITHOUT_SCHEME = re.compile(r"(?:[\w-]+\.)+[^\W\d_]{2,}/\S*")
_POSSIBLE_LOGIN = re.compile(r"\A(\w+://)?.*@", re.DOTALL)
# In https://admin:12/34@nas/, the standard reads admin as the host and /34@nas/ as the path.
_SPLIT_LOGIN = re.compile(r"\w+://[\w-]+:\d*[/?#][^@]*(?<!/)@")


@dataclass(frozen=True, slots=True)
class Target:
    """The target of a probe. Its `str` omits credentials, path and query, so it is safe to show."""

    kind: Literal["http", "tcp", "ping", "tls", "dns"]
    host: str
    """The host to contact, or for DNS the name to look up."""
    port: int = 0
    url: str = field(default="", repr=False)
    record_type: str = ""
    server: Target | None = None
    """The DNS server to ask instead of the system's resolver."""

    def __str__(self) -> str:
        if not self.port:
            return self.host
        return f"[{self.host}]:{self.port}" if ":" in self.host else f"{self.host}:{self.port}"

    @property
    def text(self) -> str:
        """The target in the form that `parse_target` accepts, including any password."""
        match self.kind:
            case "http":
                return self.url
            case "tcp":
                return str(self)
            case "dns":
                server = f"//{self.server}/".replace(f":{DNS_PORT}/", "/") if self.server else ""
                query = "" if self.record_type == "A" else f"?type={self.record_type}"
                return f"{DNS_PREFIX}{server}{self.host}{query}"
            case _:
                return f"{self.kind}:{self}"

    @property
    def without_password(self) -> str:
        """The target as text, with its password replaced by ***.

        A user name without a password is replaced too, because it may be a token.
        """
        login, has_login, _ = urlsplit(self.url).netloc.rpartition("@")
        if not has_login:
            return self.text
        user, _, password = login.partition(":")
        return self.url.replace(f"{login}@", f"{user}:{HIDDEN}@" if password else f"{HIDDEN}@", 1)

    @property
    def has_hidden_password(self) -> bool:
        """Whether the URL has the placeholder *** instead of a password."""
        parts = urlsplit(self.url)
        return HIDDEN in (parts.username, parts.password)

    @property
    def without_secrets(self) -> str:
        """The target as text, with its password and its query, which may hold a key, as ***."""
        query = urlsplit(self.url).query
        return self.without_password.replace(f"?{query}", f"?{HIDDEN}", 1 if query else 0)

    @property
    def has_split_login(self) -> bool:
        """Whether the URL seems to have a password with an unescaped /, ? or #."""
        return _SPLIT_LOGIN.match(self.url) is not None

    @property
    def public_text(self) -> str:
        """The target as text without a URL's login and query, safe to show to any user."""
        if self.kind != "http":
            return self.text
        parts = urlsplit(self.url)
        query = f"?{HIDDEN}" if parts.query else ""
        return f"{self.origin}{parts.path}{query}"

    @property
    def origin(self) -> str:
        """The scheme, host and port of a URL."""
        parts = urlsplit(self.url)
        return f"{parts.scheme}://{parts.netloc.rpartition('@')[2]}"


def parse_target(text: str) -> Target | None:
    """Return the target that `text` names, or None if it has none of the known forms.

    A host name alone is not a target, because it could also be a program. Raises `SettingError`
    for a target that is malformed.
    """
    if is_ip_address(text):
        return Target("ping", text)
    if _HOST_AND_PORT.fullmatch(text):  # first, because a host may be named "dns"
        return Target("tcp", *_parse_host_and_port(text))
    scheme, colon, rest = text.partition(":")
    prefix = scheme.lower() + colon
    address = rest.removeprefix("//").removesuffix("/")
    if prefix == TCP_PREFIX:
        host, port = _parse_host_and_port(address)
        if not port:
            raise SettingError(f"expected a port after the host, as in {host}:5432")
        return Target("tcp", host, port)
    if prefix in (PING_PREFIX, "icmp:"):
        return Target("ping", _parse_host(address))
    if prefix == TLS_PREFIX:
        return Target("tls", *_parse_host_and_port(address, DEFAULT_PORTS["https"]))
    if prefix == DNS_PREFIX:
        return _parse_dns_target(DNS_PREFIX + rest)
    if "://" in text:
        return parse_url(text)
    return None


def complete_url(text: str) -> str:
    """Add https:// to a text such as www.example.org/health, and return any other one unchanged."""
    return f"https://{text}" if _URL_WITHOUT_SCHEME.fullmatch(text) else text


def parse_url(url: str) -> Target:
    """Return the target of an HTTP or HTTPS URL. Raises `SettingError`."""
    try:
        parts = urlsplit(url)
        if parts.scheme in DEFAULT_PORTS and parts.hostname:
            return Target("http", parts.hostname, parts.port or DEFAULT_PORTS[parts.scheme], url)
    except ValueError:  # such as an unclosed bracket, or a port that is not a number
        pass
    raise SettingError(
        f"expected an address such as https://example.org/status, found {quote_target(url)}"
    )


def quote_target(text: str) -> str:
    """Quote an invalid target for an error message, without anything that may be its login."""
    return repr(redact(_POSSIBLE_LOGIN.sub(rf"\1{HIDDEN}@", text)))


def is_ip_address(text: str) -> bool:
    """Return whether `text` is an IPv4 or IPv6 address."""
    try:
        ip_address(text)
    except ValueError:
        return False
    return True


def _parse_host(text: str) -> str:
    address = text.removeprefix("[").removesuffix("]")
    if is_ip_address(address):
        return address
    if not _HOST_NAME.fullmatch(text):
        raise SettingError(f"expected a host name or an IP address, found {redact(text)!r}")
    return text


def _parse_host_and_port(text: str, default_port: int = 0) -> tuple[str, int]:
    match = _HOST_AND_PORT.fullmatch(text)
    if match is None:
        return _parse_host(text), default_port
    port = int(match["port"])
    if not 0 < port <= MAX_PORT:
        raise SettingError(f"expected a port from 1 to {MAX_PORT}, found {port}")
    return _parse_host(match["host"]), port


def _parse_dns_target(text: str) -> Target:
    match = _DNS_TARGET.fullmatch(text.removeprefix(DNS_PREFIX))
    if match is None:
        raise SettingError(
            f"expected dns:NAME, dns:NAME?type=MX or dns://SERVER/NAME, found {redact(text)!r}"
        )
    name = _parse_host(match["name"])
    record_type = (match["type"] or ("PTR" if is_ip_address(name) else "A")).upper()
    if record_type not in RECORD_TYPES:
        expected = ", ".join(RECORD_TYPES)
        raise SettingError(f"expected one of the record types {expected}, found {record_type}")
    server = None
    if match["server"]:
        server = Target("tcp", *_parse_host_and_port(match["server"], DNS_PORT))
    return Target("dns", name, record_type=record_type, server=server)
