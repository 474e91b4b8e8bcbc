"""Delivers each notification through a subprocess (send.py).

The agent therefore needs no memory for TLS and e-mail libraries, and neither a server that hangs
nor a faulty custom channel can harm it.
"""

from __future__ import annotations

import asyncio
import json
import os
import sys
from collections.abc import Callable
from functools import partial
from typing import NamedTuple
from urllib.parse import unquote, urlsplit

from priomon_monitor.alerts import ChannelError, SenderError
from priomon_monitor.alerts.delivery.answer import Answer
from priomon_monitor.alerts.delivery.channel import Message
from priomon_monitor.alerts.delivery.providers import MAIL_CONFIRMATION_SECONDS, TIMEOUT_SECONDS
from priomon_node.platform import IS_LINUX, tcp
from priomon_node.runtime.concurrency import Worker, run_command
from priomon_node.runtime.redaction import MAIL_SCHEMES, redact
from priomon_node.settings.channels import CHANNELS, Channel

# The sender gets the agent's import path as its arguments. Without -P, Python would search the
# current folder, in which other users may be able to create files.
SEND_COMMAND = (
    sys.executable,
    "-P",
    "-c",
    "import sys; sys.path[:] = sys.argv[1:]; "
    "from priomon_monitor.alerts.delivery.send import main; main()",
)
SEND_TIMEOUT_SECONDS = 45.0
DEFAULT_PORTS = {"http": 80, "smtp": 587, "smtps": 465}  # by URL scheme; all others use 443
OPAQUE_CHANNELS = ("command", "apprise")  # their targets may look like URLs, but name no server


class Server(NamedTuple):
    """The server to which a channel connects."""

    scheme: str
    host: str
    port: int


def find_server(channel: Channel) -> Server | None:
    """Return the server of a channel, or None if only the channel's own code knows it."""
    try:
        url = urlsplit(_expand_target(channel))
        scheme = "https" if channel.name == "ntfy" and url.scheme != "http" else url.scheme
        port = url.port or DEFAULT_PORTS.get(scheme, 443)
    except ValueError:
        return None
    is_known = scheme in ("https", *DEFAULT_PORTS) and channel.name not in OPAQUE_CHANNELS
    return Server(scheme, url.hostname, port) if is_known and url.hostname else None


def uses_proxy(channel: Channel, server: Server) -> bool:
    """Return whether urllib sends the messages of a channel to a proxy instead of its `server`."""
    has_variable = any(name.lower() == f"{server.scheme}_proxy" for name in os.environ)
    # Other systems also have proxies in their settings.
    if server.scheme in MAIL_SCHEMES or (IS_LINUX and not has_variable):
        return False
    from urllib.request import getproxies, proxy_bypass  # most agents never need this large module

    host_as_written = unquote(urlsplit(_expand_target(channel)).netloc.rpartition("@")[2])
    return server.scheme in getproxies() and not proxy_bypass(host_as_written)


class SubprocessTransport:
    """The `Transport` of real agents, which runs send.py for each message."""

    async def send(
        self, channel: Channel, message: Message, is_current: Callable[[], bool] = lambda: True
    ) -> Answer:
        """Send a message and return the server's response. Raises `ChannelError`."""
        function_path = CHANNELS.resolve(channel.name)
        request = json.dumps({"place": function_path, "target": channel.target, "message": message})
        command = [*SEND_COMMAND, *map(str, sys.path)]
        timeout = SEND_TIMEOUT_SECONDS
        if channel.name in MAIL_SCHEMES:
            timeout += MAIL_CONFIRMATION_SECONDS
        try:
            async with asyncio.timeout(timeout):
                output = await run_command(command, f"{request}\n".encode(), is_current)
                result = json.loads(output)
        except TimeoutError:
            raise SenderError(f"no response within {timeout:g} s") from None
        except (OSError, ValueError) as error:
            reason = _redact(str(error), channel)
            raise SenderError(
                reason, summary="the sending process failed", is_refused=None
            ) from None
        summary = _redact(result["summary"], channel)
        if "error" in result:
            raise ChannelError(
                _redact(result["error"], channel),
                result["seconds"],
                result["is_outdated"],
                result["is_silent"],
                summary,
                result["is_refused"],
            )
        warning = _redact(result["warning"], channel)
        return Answer(_redact(result["answer"], channel), summary, warning)

    async def is_reachable(self, channel: Channel) -> bool:
        """Return whether the server in the channel's URL accepts TCP connections."""
        server = find_server(channel)
        if server is None:
            return False
        try:
            async with asyncio.timeout(SEND_TIMEOUT_SECONDS):  # the lookup may hang
                await Worker().call(partial(_connect_and_close, server))
        except (OSError, ValueError):
            return False
        return True


def _connect_and_close(server: Server) -> None:
    tcp.create_connection((server.host, server.port), TIMEOUT_SECONDS).close()


def _redact(text: str, channel: Channel) -> str:
    """Remove a channel's secrets from a response or an error, so that it is safe to display."""
    return redact(text, _expand_target(channel))


def _expand_target(channel: Channel) -> str:
    is_topic = channel.name == "ntfy" and "://" not in channel.target
    return f"https://ntfy.sh/{channel.target}" if is_topic else channel.target
