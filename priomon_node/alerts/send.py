"""Sends one message through one channel, as a process of its own.

Its first line of input is {place, target, message}. The input ends when the message stops being
true. It prints {answer}, or {error, seconds, is_outdated, is_silent}, see `ChannelError`. Agents
that were started before PrioMon was upgraded also send through this file, so whatever a release
asks for must work in all later ones; the first one gives {name, target, message} and no more.

Each way to tell people is a function `(target, message) -> answer`, and so is a channel of your
own. `target` is what follows the channel's name in the setting `notify`. The function returns what
the other side answered, or raises any exception to say that people were not told.
"""

from __future__ import annotations

import json
import os
import re
import shlex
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
from select import select
from typing import IO, TYPE_CHECKING, Any
from urllib.error import HTTPError, URLError
from urllib.parse import parse_qs, unquote, urlsplit
from urllib.request import HTTPHandler, HTTPRedirectHandler, HTTPSHandler, Request, build_opener

from priomon_core.cluster.incidents import CUT_OFF
from priomon_core.config import PluginKind
from priomon_core.formatting import escape_mail_header, format_duration
from priomon_node.alerts import ChannelError
from priomon_node.alerts.webhooks import body_for, shorten_text
from priomon_node.redaction import redact

if TYPE_CHECKING:
    from priomon_node.alerts.channel import Message, Part

TIMEOUT_SECONDS = 20.0  # seconds
MAX_ANSWER_LENGTH = 200  # characters
MAX_RESPONSE_BYTES = 8192
TERMINAL_CODES = re.compile(r"\x1b\[[0-?]*[ -/]*[@-~]|[\x00-\x08\x0b-\x1f\x7f-\x9f]")
BUSY_STATUSES = (429, 503)  # answers that may say when to try again
NTFY_URL = "https://ntfy.sh/"
MAX_NTFY_BYTES = 4000  # bytes of a message; ntfy takes longer ones for files
NTFY_PRIORITIES = {"critical": 5, "warning": 3}  # of ntfy; a resolved alert has the lowest but one
NTFY_TAGS = {"critical": "rotating_light", "warning": "warning"}
# Until Alertmanager ends an alert that it does not hear of again.
ALERTMANAGER_TTL = timedelta(minutes=5)

# What a mail server counts as answering that does not confirm in time.
UNCONFIRMED_SMTP_REPLY = 250, b"the server did not confirm in time"
APPRISE_TYPES = {"critical": "failure", "warning": "warning"}
RECONNECT_SECONDS = 2.0  # seconds in which a machine that was cut off notices that it is back


patience: float | None = None
"""Seconds to wait for the end of the input, which says that the message is not true any more; None
if there is no input.
"""


def abort_if_outdated() -> None:
    """To be called by a channel that is connected, right before it hands the message over.

    Raises `ChannelError`.
    """
    if patience is not None and select([sys.stdin], [], [], patience)[0]:
        raise ChannelError("the message is out of date", is_outdated=True)


class _Stay(HTTPRedirectHandler):
    """Follows no redirect: a POST would become a GET without its message."""

    def redirect_request(
        self, req: Request, fp: IO[bytes], code: int, msg: str, headers: Any, newurl: str
    ) -> None:
        return None


class _Connection(HTTPConnection):
    """Looks again, once it is connected, whether the message is still true."""

    def connect(self) -> None:
        super().connect()
        abort_if_outdated()


class _SecureConnection(HTTPSConnection):
    """The same with TLS."""

    def connect(self) -> None:
        super().connect()
        abort_if_outdated()


class _Http(HTTPHandler, HTTPSHandler):
    def http_open(self, req: Request) -> HTTPResponse:
        return self.do_open(_Connection, req)

    def https_open(self, req: Request) -> HTTPResponse:
        return self.do_open(_SecureConnection, req, context=ssl.create_default_context())


def post(url: str, document: Any) -> str:
    """Post JSON, such as a message to a webhook, and return the answer. Raises `OSError`.

    USER:PASSWORD@ in the URL is sent as a login, :TOKEN@ as a bearer token.
    """
    parts = urlsplit(url)
    headers = {"Content-Type": "application/json", "User-Agent": "priomon"}
    if parts.password and not parts.username:
        headers["Authorization"] = f"Bearer {unquote(parts.password)}"
    elif parts.username:
        login = f"{unquote(parts.username)}:{unquote(parts.password or '')}"
        headers["Authorization"] = f"Basic {b64encode(login.encode()).decode()}"
    plain = parts._replace(netloc=parts.netloc.rpartition("@")[2]).geturl()

    body = json.dumps(document, ensure_ascii=False).encode()
    try:
        with build_opener(_Stay, _Http).open(
            Request(plain, body, headers), timeout=TIMEOUT_SECONDS
        ) as response:
            return _describe_response(response, url)
    except HTTPError as error:
        with error:
            moved = (
                f"; it moved to {redact(error.headers['Location'])}"
                if "Location" in error.headers
                else ""
            )
            reason = f"{parts.hostname} answered {_describe_response(error, url)}{moved}"
            if error.code in BUSY_STATUSES and (
                seconds := _pause(error.headers.get("Retry-After", ""))
            ):
                raise ChannelError(
                    f"{reason}; it asks for a pause of {format_duration(seconds)}", seconds
                ) from None
            raise OSError(reason) from None
    except URLError as error:
        reason = getattr(error.reason, "strerror", None) or str(error.reason)
        raise ChannelError(f"{parts.hostname}: {reason}", is_silent=True) from None
    except HTTPException as error:
        raise OSError(f"{parts.hostname} does not speak HTTP: {error}") from None


def _describe_response(response: Any, url: str) -> str:
    """Return the status and the start of the body.

    Secrets are removed before the body is cut, or half of one could remain.
    """
    body = redact(response.read(MAX_RESPONSE_BYTES).decode(errors="replace"), url)
    return " ".join([str(response.status), response.reason, *body[:MAX_ANSWER_LENGTH].split()])


def webhook(url: str, message: Message) -> str:
    """Post a message in the format of the service at `url`, and return the response.

    Raises `OSError`.
    """
    return post(url, body_for(url, message))


def _pause(after: str) -> float:
    """The seconds in a Retry-After, which may be a date; 0 if it says nothing."""
    if after.strip().isdecimal():
        return float(after)
    try:
        return max(parsedate_to_datetime(after).timestamp() - time.time(), 0.0)
    except ValueError:
        return 0.0


def ntfy(target: str, message: Message) -> str:
    """Publish at ntfy. `target` is a topic at ntfy.sh, or the URL of a topic elsewhere."""
    url = urlsplit(target if "://" in target else NTFY_URL + target)
    server, _, topic = url.path.rpartition("/")
    firing = message["state"] == "firing"
    response = post(
        url._replace(
            scheme="http" if url.scheme == "http" else "https", path=server or "/"
        ).geturl(),
        {
            "topic": topic,
            "title": message["title"],
            "message": shorten_text(message, MAX_NTFY_BYTES),
            "priority": NTFY_PRIORITIES[message["severity"]] if firing else 2,
            "tags": [NTFY_TAGS[message["severity"]] if firing else "white_check_mark"],
            **({"click": message["url"]} if message["url"] else {}),
        },
    )
    return response.partition(" {")[0]  # the body repeats the topic and the message


def alertmanager(target: str, message: Message) -> str:
    """Hand the alerts over to the Alertmanager at the URL `target`.

    It takes alerts with the same labels for one, so they have no other labels when they end. One
    that fires must be sent again and again.
    """
    now = datetime.now(UTC)
    alerts = [
        {
            "labels": _labels(alert, message["cluster"]),
            "annotations": {"summary": alert["text"]},
            "startsAt": min(
                datetime.fromtimestamp(alert["since_unix_seconds"], UTC), now
            ).isoformat(),
            "endsAt": (now + ALERTMANAGER_TTL if alert["state"] == "firing" else now).isoformat(),
            **({"generatorURL": alert["url"]} if "url" in alert else {}),
        }
        for alert in message["alerts"]
    ]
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
    return labels


class _Server(smtplib.SMTP):
    """An SMTP client that counts a message as sent once the server has all of it, even if the
    confirmation times out.

    A spam filter may take minutes, and a client that gives up then sends the message twice (RFC
    5321, section 4.5.3.2.6).
    """

    _sent: object = b""

    def send(self, s: object) -> None:
        super().send(s)  # type: ignore[arg-type]
        self._sent = s

    def data(self, msg: object) -> tuple[int, bytes]:
        try:
            return super().data(msg)  # type: ignore[arg-type]
        except smtplib.SMTPServerDisconnected as error:
            if (
                isinstance(error.__context__, TimeoutError)
                and isinstance(self._sent, bytes)
                and self._sent.endswith(b"\r\n.\r\n")
            ):
                return UNCONFIRMED_SMTP_REPLY
            raise


class _SecureServer(_Server, smtplib.SMTP_SSL):
    pass


def mail(target: str, message: Message) -> str:
    """Send the message to each `to` of the URL; without one, to the user.

    A password is sent over TLS only. Raises `OSError`.
    """
    url, asked = urlsplit(target), parse_qs(urlsplit(target).query)
    user, password, host = (
        unquote(url.username or ""),
        unquote(url.password or ""),
        url.hostname or "localhost",
    )
    to = asked.get("to") or ([user] if user else [])
    if not to:
        raise OSError("it has no recipient; add ?to=ADDRESS")
    letter = EmailMessage()
    letter["Subject"] = escape_mail_header(TERMINAL_CODES.sub("", message["title"]))
    letter["From"], letter["To"] = (asked.get("from") or [_sender(user, to[0])])[0], ", ".join(to)
    letter["Date"], letter["Message-ID"] = formatdate(), make_msgid(domain="priomon")
    letter["Auto-Submitted"] = "auto-generated"
    body = "\n\n".join(filter(None, [message["text"], message["url"]]))
    letter.set_content(TERMINAL_CODES.sub("", body) + "\n")
    context = ssl.create_default_context()
    try:
        server = (
            _SecureServer(host, url.port or 465, timeout=TIMEOUT_SECONDS, context=context)
            if url.scheme == "smtps"
            else _Server(host, url.port or 587, timeout=TIMEOUT_SECONDS)
        )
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
        refused = server.send_message(letter)
    if refused:
        raise OSError(f"{host} refused {', '.join(refused)}")
    return f"{host} took the message for {', '.join(to)}"


def _sender(user: str, recipient: str) -> str:
    """The address of the sender where the URL has no `from`.

    Many servers want one with a full domain.
    """
    if "@" in user:
        return user
    host = socket.getfqdn()
    return recipient if "." not in host and "@" in recipient else f"priomon@{host}"


def _log_in(server: smtplib.SMTP, user: str, password: str) -> None:
    if (user + password).isascii():
        server.login(user, password)
        return
    server.ehlo_or_helo_if_needed()
    # Smtplib knows ASCII only; RFC 4616 says UTF-8.
    given = b64encode("\0".join(("", user, password)).encode())
    code, answer = server.docmd("AUTH", f"PLAIN {given.decode()}")
    if code != 235:
        raise smtplib.SMTPAuthenticationError(code, answer)


def command(target: str, message: Message) -> str:
    """Run the command `target`.

    ALERT_TITLE, ALERT_TEXT, ALERT_SEVERITY and ALERT_STATE hold the message. Raises `OSError`.
    """
    words = shlex.split(target)
    told = {
        f"ALERT_{name.upper()}": str(message[name])
        for name in ("title", "text", "severity", "state")
    }
    done = subprocess.run(
        words,
        input=json.dumps(message),
        capture_output=True,
        text=True,
        errors="replace",
        env=os.environ | told,
    )
    answer = " ".join(redact(done.stdout or done.stderr, target).split())[:MAX_ANSWER_LENGTH]
    if done.returncode:
        raise OSError(f"{words[0]} ended with exit code {done.returncode}: {answer}")
    return answer or f"{words[0]} ended with exit code 0"


def apprise(target: str, message: Message) -> str:
    """Notify the Apprise URL `target`. Raises `OSError`."""
    try:
        from apprise import Apprise, LogCapture
    except ImportError:
        raise OSError(
            "Apprise is not installed; in a clone of PrioMon: pip install '.[apprise]'"
        ) from None
    service = Apprise()
    with LogCapture(level=WARNING, fmt="%(message)s") as log:  # type: ignore[no-untyped-call]
        kind = APPRISE_TYPES[message["severity"]] if message["state"] == "firing" else "success"
        known = service.add(target)
        # Some put the title into the text.
        most = min([each.body_maxlen for each in service], default=0) - len(
            message["title"].encode()
        )
        done = known and service.notify(shorten_text(message, most), message["title"], kind)
        if not done:
            raise OSError(
                log.getvalue().strip().replace(target, "URL") or "Apprise does not know this URL"
            )
    return "Apprise has sent it"


def main() -> None:
    """Send what stdin holds."""
    global patience
    given = json.loads(sys.stdin.buffer.readline())
    # The connection of a machine that was cut off may have succeeded because it is back, which it
    # then notices soon.
    patience = (
        RECONNECT_SECONDS
        if any(
            part["rule"] == CUT_OFF and part["state"] == "firing"
            for part in given["message"]["alerts"]
        )
        else 0.0
    )
    if "name" in given:
        from priomon_node.alerts.channel import CHANNELS

        given["place"], patience = CHANNELS.resolve(given["name"]), None
    told: dict[str, Any]
    try:
        with redirect_stdout(sys.stderr):  # what a channel prints is no answer
            told = {
                "answer": str(
                    PluginKind("", {}).load(given["place"])(given["target"], given["message"])
                )
            }
    except Exception as error:  # whatever is wrong with a channel, the agent must know it
        told = {
            "error": str(error) or type(error).__name__,
            **(vars(error) if isinstance(error, ChannelError) else {}),
        }
    print(json.dumps(told))


if __name__ == "__main__":
    main()
