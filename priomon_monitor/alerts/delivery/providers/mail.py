"""The e-mail channel."""

from __future__ import annotations

import re
import smtplib
import socket
import ssl
from base64 import b64encode
from collections.abc import Mapping
from contextlib import closing, suppress
from email.message import EmailMessage
from email.utils import formatdate, make_msgid
from hashlib import blake2b
from ipaddress import ip_address
from typing import TYPE_CHECKING
from urllib.parse import SplitResult, parse_qs, unquote, urlsplit

from priomon_core.helpers.formatting import escape_mail_header
from priomon_monitor.alerts import ChannelError
from priomon_monitor.alerts.delivery.answer import Answer
from priomon_monitor.alerts.delivery.providers import (
    MAIL_CONFIRMATION_SECONDS,
    TIMEOUT_SECONDS,
    ProviderError,
    abort_if_outdated,
    time_of,
)
from priomon_monitor.alerts.delivery.webhooks import text_below_title
from priomon_node.platform.trust import create_verifying_context
from priomon_node.settings.values import is_loopback

if TYPE_CHECKING:
    from priomon_monitor.alerts.delivery.channel import Message

TERMINAL_CODES = re.compile(r"\x1b\[[0-?]*[ -/]*[@-~]|[\x00-\x08\x0b-\x1f\x7f-\x9f]")
SIZE_EXCEEDED = 552
LOCAL_NAME = re.compile(r"^localhost|\.(localdomain|local|arpa)$")

Refusals = Mapping[str, tuple[int, bytes]]  # the server's reply for each refused recipient


def mail(target: str, message: Message) -> Answer:
    """Send an e-mail to the URL's `to` parameters, or to its user name if there are none.

    The mail counts as sent if the server confirms it for at least one recipient. A password is sent
    only over TLS, to a verified server. Raises `OSError` or `ChannelError`.
    """
    url = urlsplit(target)
    query = parse_qs(url.query.replace("+", "%2B"))  # in an address, + is not a space
    user = unquote(url.username or "")
    host = url.hostname or "localhost"
    recipients = query.get("to") or ([user] if user else [])
    if not recipients:
        raise ProviderError("the URL has no recipient; add ?to=ADDRESS")
    sender = query["from"][0] if "from" in query else _default_sender(user, recipients[0])
    email = _compose_email(message, sender, recipients)

    try:
        refused = _transmit(email, host, url)
    except ChannelError:
        raise
    except OSError as error:
        raise _convert_error(error, host) from None
    if refused:
        summary, text = _describe_refusals(refused, host)
        suffix = "; the other recipients got the message"
        return Answer(text + suffix, summary + suffix, warning=summary)
    summary = f"{host} accepted the message for {', '.join(recipients)}"
    return Answer(summary, summary)


def _transmit(email: EmailMessage, host: str, url: SplitResult) -> Refusals:
    """Hand an e-mail to the server in `url`, and return the recipients that it refused."""
    password = unquote(url.password or "")
    context = create_verifying_context()
    if is_loopback(host) and not password:
        # A local mail server usually has a self-signed certificate, and nothing crosses a network.
        context.check_hostname = False
        context.verify_mode = ssl.CERT_NONE
    with closing(_connect(host, url, context)) as server:
        server.local_hostname = _greeting_name(server, url)
        server.ehlo()
        if url.scheme == "smtp" and server.has_extn("starttls"):
            server.starttls(context=context)
        elif url.scheme == "smtp" and password:
            raise ProviderError(f"{host} offers no TLS, so the password was not sent")
        if password:
            _log_in(server, unquote(url.username or ""), password)
        abort_if_outdated()
        assert server.sock is not None
        server.sock.settimeout(MAIL_CONFIRMATION_SECONDS)
        refused = server.send_message(email)
        with suppress(OSError):  # the mail is delivered, however the server says goodbye
            server.sock.settimeout(TIMEOUT_SECONDS)
            server.quit()
    return refused


def _greeting_name(server: smtplib.SMTP, url: SplitResult) -> str:
    """Return the name for EHLO: the URL's `helo`, a domain name, or the connection's own address.

    smtplib would look up the host name, for which Debian lists a loopback address.
    """
    if names := parse_qs(url.query).get("helo"):
        return names[0]
    name = socket.getfqdn()
    if "." in name and name.isascii() and not LOCAL_NAME.search(name):
        return name
    assert server.sock is not None
    address = ip_address(server.sock.getsockname()[0].partition("%")[0])
    return f"[IPv6:{address}]" if address.version == 6 else f"[{address}]"


def _connect(host: str, url: SplitResult, context: ssl.SSLContext) -> smtplib.SMTP:
    try:
        if url.scheme == "smtps":
            port = url.port or 465
            return smtplib.SMTP_SSL(host, port, timeout=TIMEOUT_SECONDS, context=context)
        return smtplib.SMTP(host, url.port or 587, timeout=TIMEOUT_SECONDS)
    except smtplib.SMTPResponseException:
        raise  # the server is reachable, but its greeting was an error
    except OSError as error:
        raise ChannelError(f"{host}: {error.strerror or error}", is_silent=True) from None


def _convert_error(error: OSError, host: str) -> ProviderError:
    if isinstance(error, smtplib.SMTPRecipientsRefused):
        summary, text = _describe_refusals(error.recipients, host)
        return ProviderError(text, summary=summary)
    if isinstance(error, smtplib.SMTPResponseException):
        summary = f"{host} answered {error.smtp_code}"
        if error.smtp_code < 0:
            summary = f"{host} sent an invalid SMTP response"
        reason = f"{summary}: {_decode_reply(error.smtp_error)}"
        return ProviderError(reason, summary=summary, is_refused=_is_refusal(error))
    if isinstance(error.__context__, TimeoutError):
        return ProviderError(
            f"{host} did not confirm the message in time, and may get it more than once"
        )
    return ProviderError(f"{host}: {error.strerror or error}")


def _is_refusal(error: smtplib.SMTPResponseException) -> bool | None:
    """Return whether a reply blames the message. A content filter may also fail temporarily."""
    if isinstance(error, smtplib.SMTPDataError):
        return True if error.smtp_code >= 500 else None
    return error.smtp_code == SIZE_EXCEEDED


def _describe_refusals(refused: Refusals, host: str) -> tuple[str, str]:
    """Return which recipients the server refused, without and with its replies."""
    summary = f"{host} refused to accept mail for {', '.join(refused)}"
    replies = dict.fromkeys(f"{code} {_decode_reply(reply)}" for code, reply in refused.values())
    return summary, f"{summary} ({'; '.join(replies)})"


def _decode_reply(reply: bytes | str) -> str:
    text = reply.decode(errors="replace") if isinstance(reply, bytes) else reply
    return " ".join(text.split())


def _compose_email(message: Message, sender: str, recipients: list[str]) -> EmailMessage:
    email = EmailMessage()
    email["Subject"] = escape_mail_header(TERMINAL_CODES.sub("", message["title"]))
    email["From"] = sender
    email["To"] = ", ".join(recipients)
    email["Date"] = formatdate(time_of(message))
    email["Message-ID"] = _message_id(message, recipients)
    email["Auto-Submitted"] = "auto-generated"
    body = "\n\n".join(filter(None, [text_below_title(message), message["url"]]))
    email.set_content(TERMINAL_CODES.sub("", body) + "\n")
    return email


def _message_id(message: Message, recipients: list[str]) -> str:
    """Return an id that stays the same on a retry, so that a mailbox can drop the duplicate."""
    ids = sorted(part.get("id", "") for part in message["alerts"])
    if not ids or not all(ids):
        return make_msgid(domain="priomon")
    content = ascii((message["cluster"], recipients, ids)).encode()
    return f"<{blake2b(content, digest_size=16).hexdigest()}@priomon>"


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
