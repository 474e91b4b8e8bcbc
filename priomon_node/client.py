"""A client for the HTTP interface of an agent, with nothing but the standard library.

So verbs start fast. It follows no redirects and uses no proxies, which could carry the token
elsewhere.
"""

from __future__ import annotations

import json
import ssl
import time
from collections.abc import Iterator
from contextlib import contextmanager
from email.utils import mktime_tz, parsedate_tz
from http.client import HTTPConnection, HTTPException, HTTPResponse, HTTPSConnection
from pathlib import Path
from threading import Lock
from typing import Any
from urllib.parse import urlsplit

from priomon_core import __version__
from priomon_core.errors import PriomonError
from priomon_core.formatting import escape_terminal, escape_terminal_json
from priomon_node.network.tokens import LOCAL_TOKEN_HEADER
from priomon_node.web import ERROR_CODE_HEADER, NO_SUCH_ROUTE

Json = dict[str, Any]

REQUEST_TIMEOUT_SECONDS = 5.0  # seconds for an answer
STREAM_TIMEOUT_SECONDS = 40.0  # seconds without a heartbeat until a stream counts as dead
NODE_DEFAULTS: Json = {"tags": {}, "release": None}  # of a node, by agents of older releases
# Seconds that an idle connection is reused; agents close theirs after five.
KEEP_ALIVE_SECONDS = 3.0


class ClientError(PriomonError):
    """The agent refused, or something else answered.

    `advice` says what to do; a traceback shows it too.
    """

    def __init__(self, problem: str, advice: str = "") -> None:
        super().__init__(problem)
        self.advice = advice
        if advice:
            self.add_note(advice)


class UnreachableError(ClientError):
    """The agent does not answer: it is stopped, gone, or not there yet."""


class ReleaseError(ClientError):
    """The agent runs a release that does not know `missing`, a path or a part of its answer that
    this one asks for.
    """

    def __init__(self, missing: str) -> None:
        advice = f"install {__version__} there too, or type this on that machine"
        super().__init__(
            f"that agent runs another release of PrioMon, which has no {missing}", advice
        )


class ResponseObject(dict[str, Any]):
    """An object in the answer of an agent. Asking for what it lacks raises `ReleaseError`."""

    def __missing__(self, name: str) -> Any:
        raise ReleaseError(repr(name))


class Client:
    """The agent at `url`; `authority` is a file of certificates to trust. Threads take turns.
    Methods raise `ClientError`.

    With `any_name`, the certificate need not name the host of `url`: that of a machine rarely names
    its loopback address. `local_token` is sent beside `token`; an agent on this machine accepts it
    even if it has token files (see network/tokens.py).
    """

    def __init__(
        self,
        url: str,
        token: str | None = None,
        authority: Path | None = None,
        any_name: bool = False,
        local_token: str | None = None,
    ) -> None:
        self.url = url.rstrip("/")
        self.ca_file = authority
        parts = urlsplit(self.url)
        self._path, host = parts.path, parts.hostname or ""
        context = _trusting(authority, any_name) if parts.scheme == "https" else None
        self._connection = (
            HTTPSConnection(host, parts.port, context=context)
            if context
            else HTTPConnection(host, parts.port)
        )
        self._headers = {"Content-Type": "application/json"} | (
            {"Authorization": f"Bearer {token}"} if token else {}
        )
        if local_token:
            self._headers[LOCAL_TOKEN_HEADER] = local_token
        self.clock_offset: float | None = None
        """Seconds by which our clock was ahead of the other side's at the last answer, roughly;
        None if that told no time.
        """
        self._answered = 0.0  # when, by the monotonic clock
        self._turn = Lock()

    def request(
        self,
        method: str,
        path: str,
        field: str,
        document: Json | None = None,
        patience: float | None = None,
        largest: int | None = None,
    ) -> Json:
        """The JSON object that answers a request.

        One without `field`, or of more than `largest` bytes, is not from a PrioMon agent.
        """
        with (
            self._turn,
            self._open(method, path, patience or REQUEST_TIMEOUT_SECONDS, document) as response,
        ):
            # The beginning of a longer one is no JSON.
            answer = escape_terminal_json(
                json.loads(response.read(largest), object_hook=ResponseObject)
            )
            if not isinstance(answer, dict) or field not in answer:
                raise ValueError("an answer of another program")
            if isinstance(nodes := answer.get("nodes"), list):
                answer["nodes"] = [ResponseObject(NODE_DEFAULTS | node) for node in nodes]
            return answer

    def events(self) -> Iterator[Json]:
        """The agent's events as {event, ...fields}. Raises `UnreachableError` when the agent ends
        the stream.
        """
        with self._open("GET", "/v1/events", STREAM_TIMEOUT_SECONDS) as response:
            kind = ""
            for line in response:
                field, _, content = line.decode().rstrip("\n").partition(": ")
                if field == "event":
                    kind = content
                elif field == "data":
                    yield {"event": kind, **json.loads(content)}
        raise UnreachableError(
            f"the agent at {self.url} ended the stream: it is stopping, the token was revoked, "
            "or this reader was too slow"
        )

    def close(self) -> None:
        """Close the connection; the next request opens another.

        A request that another thread waits for goes on.
        """
        if self._turn.acquire(blocking=False):
            self._connection.close()
            self._turn.release()

    @contextmanager
    def _open(
        self, method: str, path: str, patience: float, document: Json | None = None
    ) -> Iterator[HTTPResponse]:
        connection = self._connection
        if time.monotonic() - self._answered > KEEP_ALIVE_SECONDS:
            connection.close()
        connection.timeout = patience
        if connection.sock is not None:
            connection.sock.settimeout(patience)
        try:
            connection.request(
                method,
                self._path + path,
                None if document is None else json.dumps(document),
                self._headers,
            )
            response = connection.getresponse()
            told = parsedate_tz(response.headers.get("Date"))
            self.clock_offset = None if told is None else time.time() - mktime_tz(told)
            if response.status >= 300:
                raise self._refusal(
                    path, response.status, response.read(), response.getheader(ERROR_CODE_HEADER)
                )
            yield response
            self._answered = time.monotonic()
        except BaseException as error:
            connection.close()  # a half-read answer must not be taken for the next one
            if isinstance(error, OSError | ValueError | HTTPException):
                raise self._explained(error) from error
            raise

    def _refusal(self, path: str, status: int, body: bytes, code: str | None = None) -> ClientError:
        try:
            reason = escape_terminal(str(json.loads(body)["error"]))
        except (ValueError, KeyError, TypeError):
            return ClientError(
                f"{self.url} answered {status}, but not as a PrioMon agent does", "is --url right?"
            )
        # Agents before 0.3.0 send no code.
        is_old_wording = status == 404 and reason.startswith(("not found: ", "there is no /"))
        if code == NO_SUCH_ROUTE or is_old_wording:
            return ReleaseError(path)
        if status == 401:
            return ClientError(
                f"{self.url}: {reason}", "name the file that holds it with --token-file"
            )
        return ClientError(reason)

    def _explained(self, error: Exception) -> ClientError:
        if isinstance(error, TimeoutError):
            return UnreachableError(
                f"the agent at {self.url} does not answer in time", "is it stopped or overloaded?"
            )
        if isinstance(error, ssl.SSLCertVerificationError):
            problem = f"the certificate of {self.url} cannot be trusted ({error.verify_message})"
            return ClientError(problem, "name it, or its authority's, with --ca-file")
        if isinstance(error, OSError):
            advice = "start one with `priomon up`, or say where it is with --url or PRIOMON_URL"
            return UnreachableError(
                f"no agent answers at {self.url} ({error.strerror or error})", advice
            )
        return ClientError(f"the server at {self.url} is not a PrioMon agent", "is --url right?")


def _trusting(authority: Path | None, any_name: bool) -> ssl.SSLContext:
    try:
        context = ssl.create_default_context(cafile=authority)
    except OSError as error:
        raise ClientError(
            f"{authority}: expected a file of certificates in PEM ({error.strerror})"
        ) from None
    # So that the agent's own certificate will do.
    context.verify_flags |= ssl.VERIFY_X509_PARTIAL_CHAIN
    context.check_hostname = not any_name
    return context
