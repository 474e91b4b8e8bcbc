"""Sends one message through one channel. The agent runs this module as a subprocess.

The first line of standard input is the JSON request {place, target, message}, where `place` is the
channel's function as MODULE:FUNCTION. The agent closes standard input if the message stops being
true. The output is {answer} or {error, seconds, is_outdated, is_silent}; see `ChannelError`.

An agent that was started before an upgrade runs the upgraded version of this file. The module's
name, the names of its channel functions and the request format must therefore stay compatible.
Release 0.1.0 sends {name, target, message} and closes standard input at once.

Each channel, built in or custom, is a function `(target, message) -> response`. `target` is the
text after the channel's name in the setting `notify`. Any exception means that the notification was
not delivered.
"""

from __future__ import annotations

import json
import os
import re
import smtplib
import socket
import ssl
import subprocess
import sys
import time
from base64 import b64encode
from contextlib import redirect_stdout
from datetime import UTC, datetime, timedelta
from email.message import EmailMessage
from email.utils import formatdate, make_msgid, parsedate_to_datetime
from http.client import HTTPConnection, HTTPException, HTTPResponse, HTTPSConnection
from logging import WARNING
from typing import IO, TYPE_CHECKING, Any
from urllib.error import HTTPError, URLError
from urllib.parse import parse_qs, unquote, urlsplit
from urllib.request import HTTPHandler, HTTPRedirectHandler, HTTPSHandler, Request, build_opener

from priomon_core.cluster.incidents import CUT_OFF
from priomon_core.config import PluginKind
from priomon_core.formatting import escape_mail_header, format_duration
from priomon_node.alerts import ChannelError
from priomon_node.alerts.delivery.webhooks import body_for, message_level, shorten_text
from priomon_node.platform.processes import split_command, wait_until_stdin_closes
from priomon_node.redaction import redact

if TYPE_CHECKING:
    from priomon_node.alerts.delivery.channel import Message, Part

TIMEOUT_SECONDS = 20.0
MAX_ANSWER_LENGTH = 200  # characters of a response that are shown
MAX_RESPONSE_BYTES = 8192
TERMINAL_CODES = re.compile(r"\x1b\[[0-?]*[ -/]*[@-~]|[\x00-\x08\x0b-\x1f\x7f-\x9f]")
BUSY_STATUSES = (429, 503)  # these may come with a Retry-After header
NTFY_URL = "https://ntfy.sh/"
MAX_NTFY_BYTES = 4000  # ntfy turns a longer message into an attachment
NTFY_PRIORITIES = {"critical": 5, "warning": 3, "resolved": 2}
NTFY_TAGS = {"critical": "rotating_light", "warning": "warning", "resolved": "white_check_mark"}
APPRISE_TYPES = {"critical": "failure", "warning": "warning", "resolved": "success"}
ALERTMANAGER_TTL = timedelta(minutes=5)  # Alertmanager resolves an alert that is not repeated
# The reply that is assumed if a mail server received the whole message but did not confirm it.
UNCONFIRMED_SMTP_REPLY = 250, b"the server did not confirm in time"
RECONNECT_SECONDS = 2.0  # the time that a cut-off agent needs to notice that its network is back

# How long `abort_if_outdated` waits for standard input to close. None disables the check.
abort_wait_seconds: float | None = None


def abort_if_outdated() -> None:
    """Raise `ChannelError` if the agent has signalled that the message is outdated.

    A channel calls this after it has connected, right before it transmits the message.
    """
    if abort_wait_seconds is not None and wait_until_stdin_closes(abort_wait_seconds):
        raise ChannelError("the message is out of date", is_outdated=True)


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


class _SecureConnection(HTTPSConnection):
    """An HTTPS connection that calls `abort_if_outdated` after connecting."""

    def connect(self) -> None:
        super().connect()
        abort_if_outdated()


class _CheckingHandler(HTTPHandler, HTTPSHandler):
    def http_open(self, req: Request) -> HTTPResponse:
        return self.do_open(_Connection, req)

    def https_open(self, req: Request) -> HTTPResponse:
        return self.do_open(_SecureConnection, req, context=ssl.create_default_context())


def post(url: str, document: Any) -> str:
    """Post a JSON document and return the response. Raises `OSError` or `ChannelError`.

    USER:PASSWORD@ in the URL is sent as basic authentication, and :TOKEN@ as a bearer token.
    """
    parts = urlsplit(url)
    headers = {"Content-Type": "application/json", "User-Agent": "priomon"}
    if parts.password and not parts.username:
        headers["Authorization"] = f"Bearer {unquote(parts.password)}"
    elif parts.username:
        login = f"{unquote(parts.username)}:{unquote(parts.password or '')}"
        headers["Authorization"] = f"Basic {b64encode(login.encode()).decode()}"
    url_without_login = parts._replace(netloc=parts.netloc.rpartition("@")[2]).geturl()

    body = json.dumps(document, ensure_ascii=False).encode()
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
        raise ChannelError(f"{parts.hostname}: {reason}", is_silent=True) from None
    except TimeoutError:
        # A server that hangs looks the same as a slow one. A duplicate is better than a lost alert.
        raise OSError(
            f"{parts.hostname} did not confirm the message within {TIMEOUT_SECONDS:g} s, "
            "and may get it more than once"
        ) from None
    except HTTPException as error:
        raise OSError(f"{parts.hostname} sent an invalid HTTP response: {error}") from None


def _convert_http_error(error: HTTPError, url: str) -> Exception:
    reason = f"{urlsplit(url).hostname} answered {_describe_response(error, url)}"
    if "Location" in error.headers:
        reason += f"; the URL has moved to {redact(error.headers['Location'])}"
    if error.code in BUSY_STATUSES:
        seconds = _parse_retry_after(error.headers.get("Retry-After", ""))
        if seconds:
            reason += f"; the server asks for a pause of {format_duration(seconds)}"
            return ChannelError(reason, seconds)
    return OSError(reason)


def _describe_response(response: Any, url: str) -> str:
    """Return the status and the start of the body of an HTTP response.

    Secrets are removed before the body is truncated, because a truncated secret would not be
    recognized.
    """
    try:
        body = redact(response.read(MAX_RESPONSE_BYTES).decode(errors="replace"), url)
    except (OSError, HTTPException):
        body = ""  # the status alone decides whether the message was delivered
    return " ".join([str(response.status), response.reason, *body[:MAX_ANSWER_LENGTH].split()])


def webhook(url: str, message: Message) -> str:
    """Post a message in the format of the service at `url`, and return the response.

    Raises `OSError`.
    """
    return post(url, body_for(url, message))


def _parse_retry_after(header: str) -> float:
    """Return the seconds in a Retry-After header, which may be a date, or 0 if it is invalid."""
    if header.strip().isdecimal():
        return float(header)
    try:
        return max(parsedate_to_datetime(header).timestamp() - time.time(), 0.0)
    except ValueError:
        return 0.0


def ntfy(target: str, message: Message) -> str:
    """Publish a message to ntfy. `target` is a topic on ntfy.sh, or a topic's full URL."""
    url = urlsplit(target if "://" in target else NTFY_URL + target)
    base_path, _, topic = url.path.rpartition("/")
    scheme = "http" if url.scheme == "http" else "https"
    level = message_level(message)
    body = {
        "topic": topic,
        "title": message["title"],
        "message": shorten_text(message, MAX_NTFY_BYTES),
        "priority": NTFY_PRIORITIES[level],
        "tags": [NTFY_TAGS[level]],
    }
    if message["url"]:
        body["click"] = message["url"]
    response = post(url._replace(scheme=scheme, path=base_path or "/").geturl(), body)
    return response.partition(" {")[0]  # the JSON body would repeat the secret topic


def alertmanager(target: str, message: Message) -> str:
    """Post a message's alerts to the Alertmanager at the URL `target`.

    Alertmanager identifies an alert by its labels, so a resolution must have the same ones. It
    resolves a firing alert by itself unless the alert is repeated.
    """
    now = datetime.now(UTC)
    alerts = []
    for part in message["alerts"]:
        starts_at = min(datetime.fromtimestamp(part["since_unix_seconds"], UTC), now)
        ends_at = now + ALERTMANAGER_TTL if part["state"] == "firing" else now
        alert = {
            "labels": _labels(part, message["cluster"]),
            "annotations": {"summary": part["text"]},
            "startsAt": starts_at.isoformat(),
            "endsAt": ends_at.isoformat(),
        }
        if "url" in part:
            alert["generatorURL"] = part["url"]
        alerts.append(alert)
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


class _SmtpClient(smtplib.SMTP):
    """An SMTP client that counts a fully transmitted message as sent, even without a confirmation.

    A spam filter may take minutes, and a client that gave up would then send the message twice
    (RFC 5321, section 4.5.3.2.6).
    """

    _last_sent: object = b""

    def send(self, s: object) -> None:
        super().send(s)  # type: ignore[arg-type]
        self._last_sent = s

    def data(self, msg: object) -> tuple[int, bytes]:
        try:
            return super().data(msg)  # type: ignore[arg-type]
        except smtplib.SMTPServerDisconnected as error:
            sent = self._last_sent
            is_complete = isinstance(sent, bytes) and sent.endswith(b"\r\n.\r\n")
            if is_complete and isinstance(error.__context__, TimeoutError):
                return UNCONFIRMED_SMTP_REPLY
            raise


class _SecureSmtpClient(_SmtpClient, smtplib.SMTP_SSL):
    pass


def mail(target: str, message: Message) -> str:
    """Send an e-mail to the URL's `to` parameters, or to its user name if there are none.

    A password is sent only over TLS. Raises `OSError` or `ChannelError`.
    """
    url = urlsplit(target)
    query = parse_qs(url.query)
    user = unquote(url.username or "")
    password = unquote(url.password or "")
    host = url.hostname or "localhost"
    recipients = query.get("to") or ([user] if user else [])
    if not recipients:
        raise OSError("the URL has no recipient; add ?to=ADDRESS")
    sender = query["from"][0] if "from" in query else _default_sender(user, recipients[0])
    email = _compose_email(message, sender, recipients)

    context = ssl.create_default_context()
    server: smtplib.SMTP
    try:
        if url.scheme == "smtps":
            port = url.port or 465
            server = _SecureSmtpClient(host, port, timeout=TIMEOUT_SECONDS, context=context)
        else:
            server = _SmtpClient(host, url.port or 587, timeout=TIMEOUT_SECONDS)
    except OSError as error:
        raise ChannelError(f"{host}: {error.strerror or error}", is_silent=True) from None
    with server:
        server.ehlo()
        if url.scheme == "smtp" and server.has_extn("starttls"):
            server.starttls(context=context)
        elif url.scheme == "smtp" and password:
            raise OSError(f"{host} offers no TLS, so the password was not sent")
        if password:
            _log_in(server, user, password)
        abort_if_outdated()
        refused = server.send_message(email)
    if refused:
        raise OSError(f"{host} refused to accept mail for {', '.join(refused)}")
    return f"{host} accepted the message for {', '.join(recipients)}"


def _compose_email(message: Message, sender: str, recipients: list[str]) -> EmailMessage:
    email = EmailMessage()
    email["Subject"] = escape_mail_header(TERMINAL_CODES.sub("", message["title"]))
    email["From"] = sender
    email["To"] = ", ".join(recipients)
    email["Date"] = formatdate()
    email["Message-ID"] = make_msgid(domain="priomon")
    email["Auto-Submitted"] = "auto-generated"
    body = "\n\n".join(filter(None, [message["text"], message["url"]]))
    email.set_content(TERMINAL_CODES.sub("", body) + "\n")
    return email


def _default_sender(user: str, recipient: str) -> str:
    """Return the From address for a URL without `from`. Many servers require a full domain."""
    if "@" in user:
        return user
    host = socket.getfqdn()
    if "." not in host and "@" in recipient:
        return recipient
    return f"priomon@{host}"


def _log_in(server: smtplib.SMTP, user: str, password: str) -> None:
    if (user + password).isascii():
        server.login(user, password)
        return
    # smtplib supports only ASCII credentials, but RFC 4616 allows UTF-8.
    server.ehlo_or_helo_if_needed()
    credentials = b64encode("\0".join(("", user, password)).encode())
    code, reply = server.docmd("AUTH", f"PLAIN {credentials.decode()}")
    if code != 235:
        raise smtplib.SMTPAuthenticationError(code, reply)


def command(target: str, message: Message) -> str:
    """Run the command line `target` and return its output. Raises `OSError` if it fails.

    The command gets the message as JSON on standard input, and in the environment variables
    ALERT_TITLE, ALERT_TEXT, ALERT_SEVERITY and ALERT_STATE.
    """
    arguments = split_command(target)
    variables = {
        f"ALERT_{name.upper()}": str(message[name])
        for name in ("title", "text", "severity", "state")
    }
    process = subprocess.run(
        arguments,
        input=json.dumps(message),
        capture_output=True,
        text=True,
        errors="replace",
        env=os.environ | variables,
    )
    output = redact(process.stdout or process.stderr, target)
    output = " ".join(output.split())[:MAX_ANSWER_LENGTH]
    status = f"{arguments[0]} exited with code {process.returncode}"
    if process.returncode:
        raise OSError(f"{status}: {output}")
    return output or status


def apprise(target: str, message: Message) -> str:
    """Send a message to the Apprise URL `target`. Raises `OSError`."""
    try:
        from apprise import Apprise, LogCapture
    except ImportError:
        advice = "run `pip install '.[apprise]'` in a clone of PrioMon"
        raise OSError(f"Apprise is not installed; {advice}") from None
    services = Apprise()
    title = message["title"]
    with LogCapture(level=WARNING, fmt="%(message)s") as log:  # type: ignore[no-untyped-call]
        if services.add(target):
            # Some services put the title into the body.
            max_bytes = min(service.body_maxlen for service in services) - len(title.encode())
            text = shorten_text(message, max_bytes)
            if services.notify(text, title, APPRISE_TYPES[message_level(message)]):
                return "sent through Apprise"
        reason = log.getvalue().strip().replace(target, "URL")
    raise OSError(reason or "Apprise does not support this URL")


def main() -> None:
    """Read a request from standard input, send its message, and print the result."""
    global abort_wait_seconds
    request = json.loads(sys.stdin.buffer.readline())
    message = request["message"]
    if "name" in request:  # from an agent of release 0.1.0
        from priomon_node.settings.channels import CHANNELS

        request["place"] = CHANNELS.resolve(request["name"])
        abort_wait_seconds = None
    elif any(part["rule"] == CUT_OFF and part["state"] == "firing" for part in message["alerts"]):
        # If a cut-off machine can connect, its network may be back. Give the agent time to notice.
        abort_wait_seconds = RECONNECT_SECONDS
    else:
        abort_wait_seconds = 0.0

    result: dict[str, Any]
    try:
        with redirect_stdout(sys.stderr):  # a channel's own output must not corrupt the result
            send = PluginKind("", {}).load(request["place"])
            result = {"answer": str(send(request["target"], message))}
    except Exception as error:  # a custom channel can raise anything
        result = {"error": str(error) or type(error).__name__}
        if isinstance(error, ChannelError):
            result |= vars(error)
    print(json.dumps(result))


if __name__ == "__main__":
    main()
