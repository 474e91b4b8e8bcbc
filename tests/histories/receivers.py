"""The servers behind the notification channels.

A message takes its real path up to the socket: it is encoded for the sending process, formatted for
its service, and encoded as the body of a request. The judge sees only that body.
"""

import asyncio
import io
import json
from functools import partial
from types import SimpleNamespace
from unittest.mock import patch
from urllib.error import HTTPError, URLError
from urllib.parse import urlsplit

from priomon_monitor.alerts import ChannelError
from priomon_monitor.alerts.delivery import subprocess_transport as transport
from priomon_monitor.alerts.delivery.providers import web
from priomon_monitor.alerts.delivery.send import call_channel
from tests.histories.history import PHONE_CHANNEL
from tests.support.programs.host import current_host

CHANNEL_LATENCY_SECONDS = 0.15  # each way
CHANNEL_TIMEOUT_SECONDS = 45
RETRY_AFTER_SECONDS = 90
MAX_BODY_BYTES = 1000  # with the restriction "size"; that is about one alert
REFUSED_WORDS = {"text": b"% full", "rule": b"memory"}  # by restriction


def channel_url(name):
    return f"http://{name}.invalid/{'message' if name == PHONE_CHANNEL else ''}"  # as for Gotify


class Receivers:
    """A `Transport` to servers that behave as `truth` says.

    It calls `on_message(channel, message)` for each message that arrives.
    """

    def __init__(self, truth, on_message):
        self.truth = truth
        self.requests = []
        """The time and the server's name of each request."""
        self._on_message = on_message

    async def send(self, channel, message, is_current=lambda: True):
        machine = current_host.get().machine
        await asyncio.sleep(CHANNEL_LATENCY_SECONDS)
        failure = self.truth.failure(_name_of(channel.target), machine)
        if failure == "hangs":
            await asyncio.sleep(CHANNEL_TIMEOUT_SECONDS)
        opener = SimpleNamespace(open=partial(self._respond, failure, is_current))
        with (
            patch.object(web, "build_opener", lambda *_: opener),
            patch.object(transport, "run_command", _run_sender),
        ):
            answer = await transport.SubprocessTransport().send(channel, message)
        await asyncio.sleep(CHANNEL_LATENCY_SECONDS)
        return answer

    async def is_reachable(self, channel):
        machine = current_host.get().machine
        return self.truth.failure(_name_of(channel.target), machine) != "refuses"

    def _respond(self, failure, is_current, request, timeout):
        name, body = _name_of(request.full_url), request.data
        self.requests.append((asyncio.get_running_loop().time(), name))
        match failure:
            case "refuses":
                raise URLError("connection refused")
            case "hangs":
                raise TimeoutError
            case "denies":
                raise _response(401)
            case "throttles":
                raise _response(429, {"Retry-After": str(RETRY_AFTER_SECONDS)})
        if not is_current():
            raise ChannelError("the alert has changed", is_outdated=True)
        restriction = self.truth.restrictions.get(name)
        if restriction == "size" and len(body) > MAX_BODY_BYTES:
            raise _response(413)
        if restriction in REFUSED_WORDS and REFUSED_WORDS[restriction] in body:
            raise _response(400)
        if body is not None:
            self._on_message(name, json.loads(body.decode()))
        return _response(200)


def _name_of(url):
    return urlsplit(url).hostname.removesuffix(".invalid")


def _response(status, headers=None):
    return HTTPError("", status, "", headers or {}, io.BytesIO())


async def _run_sender(_command, request, _is_current):
    return json.dumps(call_channel(**json.loads(request))).encode()
