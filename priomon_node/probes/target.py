"""Parses the target of a probe: a URL, HOST:PORT, an IP address or ping:HOST."""

from __future__ import annotations

import re
from dataclasses import dataclass, field
from ipaddress import ip_address
from typing import Literal
from urllib.parse import urlsplit

from priomon_core.errors import SettingError
from priomon_node.redaction import redact

DEFAULT_PORTS = {"http": 80, "https": 443}
MAX_PORT = 65_535
PING_PREFIX = "ping:"

_HOST_NAME = re.compile(r"[\w.-]+")
_HOST_AND_PORT = re.compile(r"(?P<host>[\w.-]+|\[[^\]]+\]):(?P<port>[0-9]{1,9})")


@dataclass(frozen=True, slots=True)
class Target:
    """The target of a probe. Its `str` omits credentials, path and query, so it is safe to show."""

    kind: Literal["http", "tcp", "ping"]
    host: str
    port: int = 0
    url: str = field(default="", repr=False)

    def __str__(self) -> str:
        if not self.port:
            return self.host
        return f"[{self.host}]:{self.port}" if ":" in self.host else f"{self.host}:{self.port}"


@dataclass(frozen=True, slots=True)
class HttpOptions:
    """The options of an HTTP request, and the conditions that its response must meet."""

    status: tuple[int, ...] = ()
    """The accepted status codes. If there are none, 200 to 299 are accepted."""
    contains: str = ""
    follow_redirects: bool = True
    verify_tls: bool = True

    def accepts(self, status: int) -> bool:
        """Return whether a response with this status code counts as success."""
        return status in (self.status or range(200, 300))


def parse_target(text: str) -> Target | None:
    """Return the target that `text` names, or None if it has none of the known forms.

    A host name alone is not a target, because it could also be a program. Raises `SettingError`
    for a target that is malformed.
    """
    if "://" in text:
        return parse_url(text)
    if is_ip_address(text):
        return Target("ping", text)
    if match := _HOST_AND_PORT.fullmatch(text):
        port = int(match["port"])
        if not 0 < port <= MAX_PORT:
            raise SettingError(f"expected a port from 1 to {MAX_PORT}, found {port}")
        return Target("tcp", _parse_host(match["host"]), port)
    if text.startswith(PING_PREFIX):
        return Target("ping", _parse_host(text.removeprefix(PING_PREFIX)))
    return None


def parse_url(url: str) -> Target:
    """Return the target of an HTTP or HTTPS URL. Raises `SettingError`."""
    try:
        parts = urlsplit(url)
        if parts.scheme in DEFAULT_PORTS and parts.hostname:
            return Target("http", parts.hostname, parts.port or DEFAULT_PORTS[parts.scheme], url)
    except ValueError:  # such as an unclosed bracket, or a port that is not a number
        pass
    raise SettingError(
        f"expected an address such as http://127.0.0.1:9000/status, found {redact(url)!r}"
    )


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
        raise SettingError(f"expected a host name or an IP address, found {text!r}")
    return text
