"""The channels that post JSON over HTTP: webhooks, ntfy and Alertmanager.

They use urllib, because each message is sent by a process of its own, to which aiohttp would add
0.3 s of CPU time and 17 MB. It would replace only the handlers that refuse redirects and cancel an
outdated message.
"""

from __future__ import annotations

import json
from base64 import b64encode
from datetime import UTC, datetime, timedelta
from email.utils import parsedate_to_datetime
from http.client import HTTPConnection, HTTPException, HTTPResponse, HTTPSConnection, responses
from typing import IO, TYPE_CHECKING, Any
from urllib.error import HTTPError, URLError
from urllib.parse import unquote, urlsplit
from urllib.request import HTTPHandler, HTTPRedirectHandler, HTTPSHandler, Request, build_opener

from priomon_core.helpers.formatting import format_duration
from priomon_monitor.alerts import ChannelError
from priomon_monitor.alerts.delivery.answer import Answer
from priomon_monitor.alerts.delivery.providers import (
    MAX_ANSWER_LENGTH,
    TIMEOUT_SECONDS,
    ProviderError,
    abort_if_outdated,
    time_of,
)
from priomon_monitor.alerts.delivery.webhooks import (
    body_for,
    confirming_url,
    message_level,
    message_urgency,
    text_below_title,
)
from priomon_monitor.clock import system_time
from priomon_node.platform.trust import create_verifying_context
from priomon_node.runtime.redaction import redact

if TYPE_CHECKING:
    from priomon_monitor.alerts.delivery.channel import Message, Part

MAX_RESPONSE_BYTES = 8192
BUSY_STATUSES = (429, 503)  # these may come with a Retry-After header
# The values of `ChannelError.is_refused`. A firewall answers 403 to some texts, and a receiver that
# cannot handle a text answers 500, but both statuses usually have other causes.
REFUSAL_STATUSES = {400: True, 406: True, 413: True, 422: True, 403: None, 500: None}
UNKNOWN_CHECK_BODY = "OK (not found)"  # Healthchecks sends this with the status 200
NTFY_URL = "https://ntfy.sh/"
MAX_NTFY_BYTES = 4000  # ntfy turns a longer message into an attachment
NTFY_PRIORITIES = {"critical": 5, "warning": 3, "resolved": 2}
NTFY_TAGS = {"critical": "rotating_light", "warning": "warning", "resolved": "white_check_mark"}
ALERTMANAGER_TTL = timedelta(minutes=5)  # Alertmanager resolves an alert that is not repeated


class _NoRedirectHandler(HTTPRedirectHandler):
    """A handler that refuses redirects, which would turn the POST into a GET without a body."""

    def redirect_request(
        self, req: Request, fp: IO[bytes], code: int, msg: str, headers: Any, newurl: str
    ) -> None:
        return None


class _Connection(HTTPConnection):
    """An HTTP connection that calls `abort_if_outdated` after connecting."""

    def connect(self) -> None:
        super().connect()
        abort_if_outdated()


class _SecureConnection(_Connection, HTTPSConnection):
    """An HTTPS connection that does the same after the TLS handshake."""


class _CheckingHandler(HTTPHandler, HTTPSHandler):
    def http_open(self, req: Request) -> HTTPResponse:
        return self.do_open(_Connection, req)

    def https_open(self, req: Request) -> HTTPResponse:
        return self.do_open(_SecureConnection, req, context=create_verifying_context())


def post(url: str, document: Any) -> Answer:
    """Post a JSON document and return the response. Raises `OSError` or `ChannelError`.

    USER:PASSWORD@ in the URL is sent as basic authentication, and :TOKEN@ as a bearer token.
    """
    return _request(url, json.dumps(document, ensure_ascii=False).encode())


def ping(url: str, message: Message) -> Answer:
    """Send a GET request, which reveals nothing of the message. Raises the errors of `post`."""
    answer = _request(url, None)
    if answer.endswith(UNKNOWN_CHECK_BODY):
        host = urlsplit(url).hostname
        raise ProviderError(f'{host} answered "not found"; the URL is mistyped or was deleted')
    return answer


def _request(url: str, body: bytes | None) -> Answer:
    parts = urlsplit(url)
    headers = {"User-Agent": "priomon"}
    if body is not None:
        headers["Content-Type"] = "application/json"
    if parts.password and not parts.username:
        headers["Authorization"] = f"Bearer {unquote(parts.password)}"
    elif parts.username:
        login = f"{unquote(parts.username)}:{unquote(parts.password or '')}"
        headers["Authorization"] = f"Basic {b64encode(login.encode()).decode()}"
    url_without_login = parts._replace(netloc=parts.netloc.rpartition("@")[2]).geturl()

    opener = build_opener(_NoRedirectHandler, _CheckingHandler)
    try:
        request = Request(url_without_login, body, headers)
        with opener.open(request, timeout=TIMEOUT_SECONDS) as response:
            return _describe_response(response, url)
    except HTTPError as error:
        with error:
            raise _convert_http_error(error, url) from None
    except URLError as error:
        reason = getattr(error.reason, "strerror", None) or str(error.reason)
        # Some servers hang up on a body that is too large, instead of answering 413.
        has_hung_up = isinstance(error.reason, BrokenPipeError | ConnectionResetError)
        raise ChannelError(
            f"{parts.hostname}: {reason}", is_silent=True, is_refused=None if has_hung_up else False
        ) from None
    except TimeoutError:
        # A server that hangs looks the same as a slow one. A duplicate is better than a lost alert.
        raise ProviderError(
            f"{parts.hostname} did not confirm the message within {TIMEOUT_SECONDS:g} s, "
            "and may get it more than once"
        ) from None
    except HTTPException as error:
        summary = f"{parts.hostname} sent an invalid HTTP response"
        raise ProviderError(f"{summary}: {error}", summary=summary, is_refused=None) from None


def _convert_http_error(error: HTTPError, url: str) -> ProviderError:
    host = urlsplit(url).hostname
    answer = _describe_response(error, url)
    reason = f"{host} answered {answer}"
    summary = f"{host} answered {answer.summary}"
    if "Location" in error.headers:
        reason += f"; the URL has moved to {redact(error.headers['Location'])}"
    seconds = 0.0
    if error.code in BUSY_STATUSES:
        seconds = _parse_retry_after(
            error.headers.get("Retry-After", ""), error.headers.get("Date")
        )
    pause = f"; the server asks for a pause of {format_duration(seconds)}" if seconds else ""
    is_refused = REFUSAL_STATUSES.get(error.code, False)
    return ProviderError(reason + pause, seconds, summary=summary + pause, is_refused=is_refused)


def _describe_response(response: Any, url: str) -> Answer:
    """Return the status and the start of the body of an HTTP response.

    Secrets are removed before the body is truncated, because a truncated secret would not be
    recognized.
    """
    try:
        body = redact(response.read(MAX_RESPONSE_BYTES).decode(errors="replace"), url)
    except (OSError, HTTPException):
        body = ""  # the status alone decides whether the message was delivered
    reason = redact(response.reason, url)
    text = " ".join([str(response.status), reason, *body[:MAX_ANSWER_LENGTH].split()])
    return Answer(text, f"{response.status} {responses.get(response.status, '')}".rstrip())


def webhook(url: str, message: Message) -> Answer:
    """Post a message in the format of the service at `url`, and return the response.

    Raises `OSError`.
    """
    return post(confirming_url(url), body_for(url, message))


def _parse_retry_after(header: str, server_date: str | None) -> float:
    """Return the seconds in a Retry-After header, which may be a date, or 0 if it is invalid."""
    if header.strip().isdecimal():
        return float(header)
    try:
        now = parsedate_to_datetime(server_date).timestamp() if server_date else system_time()
        return max(parsedate_to_datetime(header).timestamp() - now, 0.0)
    except ValueError:
        return 0.0


def ntfy(target: str, message: Message) -> Answer:
    """Publish a message to ntfy. `target` is a topic on ntfy.sh, or a topic's full URL."""
    url = urlsplit(target if "://" in target else NTFY_URL + target)
    base_path, _, topic = url.path.rpartition("/")
    scheme = "http" if url.scheme == "http" else "https"
    body = {
        "topic": topic,
        "title": message["title"],
        "message": text_below_title(message, MAX_NTFY_BYTES),
        "priority": NTFY_PRIORITIES[message_urgency(message)],
        "tags": [NTFY_TAGS[message_level(message)]],
    }
    if message["url"]:
        body["click"] = message["url"]
    answer = post(url._replace(scheme=scheme, path=base_path or "/").geturl(), body)
    return Answer(answer.partition(" {")[0], answer.summary)  # the JSON repeats the secret topic


def alertmanager(target: str, message: Message) -> Answer:
    """Post a message's alerts to the Alertmanager at the URL `target`.

    Alertmanager identifies an alert by its labels, so a resolution must have the same ones. It
    resolves a firing alert by itself unless the alert is repeated. An alert whose severity has
    risen is therefore also sent with its former severity, which would otherwise count as resolved.

    Alertmanager notifies nobody of an alert that is resolved when it arrives. An outage of the
    whole cluster always is, so it is sent as firing, and left to expire.
    """
    from priomon_node.settings.rules import CLUSTER_DOWN  # which would slow down other channels

    now = datetime.fromtimestamp(time_of(message), UTC)
    alerts = []
    for part in message["alerts"]:
        starts_at = min(datetime.fromtimestamp(part["since_unix_seconds"], UTC), now)
        is_active = part["state"] == "firing" or part["rule"] == CLUSTER_DOWN
        ends_at = now + ALERTMANAGER_TTL if is_active else now
        labels = _labels(part, message["cluster"])
        alert = {
            "labels": labels,
            "annotations": {"summary": part["text"]},
            "startsAt": starts_at.isoformat(),
            "endsAt": ends_at.isoformat(),
        }
        if "url" in part:
            alert["generatorURL"] = part["url"]
        alerts.append(alert)
        if "former_severity" in part:
            alerts.append({**alert, "labels": labels | {"severity": part["former_severity"]}})
    return post(f"{target.rstrip('/')}/api/v2/alerts", alerts)


def _labels(alert: Part, cluster: str) -> dict[str, str]:
    labels = {
        "alertname": alert["rule"],
        "node": alert["node"],
        "severity": alert["severity"],
        "cluster": cluster,
    }
    subject = alert.get("subject")
    if subject and subject["kind"] != "machine":
        labels["subject"] = subject["name"]
        if not alert["node"]:  # a subject of the whole cluster
            del labels["node"]
    return labels
