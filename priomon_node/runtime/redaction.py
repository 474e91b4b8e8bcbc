"""Removes secrets from text before it is logged or shown.

Any part of a URL after its host may be a secret: a password, a token in the query, a webhook's path
or an ntfy topic. So a URL is shown as its scheme and host only. Servers and libraries also repeat
parts of a URL in their answers and errors, and those parts are removed too.
"""

from __future__ import annotations

import re
from base64 import b64encode
from urllib.parse import quote, unquote

HIDDEN = "***"
URL = re.compile(r"(?<![a-z0-9+])(?P<scheme>[a-z0-9+]+)://(?P<rest>[^\s\"<>]+)", re.IGNORECASE)
SHORT_WORD = re.compile(r"[a-z]{4,7}")
MAIL_SCHEMES = ("smtp", "smtps")
# In other URLs, such as Apprise's, even the host may be a token.
SERVER_SCHEMES = ("http", "https", *MAIL_SCHEMES)
PUBLIC_PARAMETERS = ("to", "from", "api-version")
MIN_SECRET_LENGTH = 4  # shorter parts of a path or query, such as "v1", also occur in ordinary text


def redact(text: str, *targets: str) -> str:
    """Truncate each URL in `text` after its host, and mask any secrets from the `targets` URLs."""
    text = URL.sub(_public_part, text)
    spellings = set()
    for target in targets:
        for url in URL.finditer(target):
            for secret in _secret_parts(url):
                spellings |= {secret, unquote(secret), quote(secret, safe="")}
    for spelling in sorted(spellings, key=len, reverse=True):
        # A short word such as "status" also occurs in ordinary sentences, so it is hidden only
        # where it is quoted or part of a URL.
        before = """(?<=[/=:'"])""" if SHORT_WORD.fullmatch(spelling) else "(?<![a-zA-Z0-9])"
        text = re.sub(rf"{before}{re.escape(spelling)}(?![a-zA-Z0-9])", HIDDEN, text)
    return text


def _split(url: re.Match[str]) -> tuple[str, str, str]:
    """Split a URL into its credentials, its host and the rest.

    Unlike `urlsplit`, this never fails, and it handles an unescaped password.
    """
    authority, *tail = re.split(r"[/?#]", url["rest"], maxsplit=1)
    login, _, host = authority.rpartition("@")
    has_valid_port = re.fullmatch(r"(\[.*\]|[^:]*)(:\d*)?[,;.)']?", host)
    if not has_valid_port and "@" in url["rest"]:  # the password contains a slash
        login, _, rest = url["rest"].partition("@")
        host, *tail = re.split(r"[/?#]", rest, maxsplit=1)
    return login, host, "".join(tail)


def _public_part(url: re.Match[str]) -> str:
    _, host, tail = _split(url)
    if url["scheme"].lower() not in SERVER_SCHEMES:
        return f"{url['scheme']}://{HIDDEN}"
    if tail:
        return f"{url['scheme']}://{host}/{HIDDEN}"
    return f"{url['scheme']}://{host}"


def _secret_parts(url: re.Match[str]) -> list[str]:
    scheme = url["scheme"].lower()
    login, host, tail = _split(url)
    user, _, password = login.partition(":")
    parts = []
    for part in re.split(r"[/?&#]", tail):
        name, has_value, value = part.partition("=")
        if name not in PUBLIC_PARAMETERS:
            parts += [part, value] if has_value else [part]
    if scheme not in MAIL_SCHEMES:  # an SMTP user name is the sender address, which is not secret
        parts.append(user)
    if scheme not in SERVER_SCHEMES:
        parts += host.split(":")
    secrets = [part for part in parts if len(part) >= MIN_SECRET_LENGTH]
    if password:
        secrets += [password, *filter(None, re.split(r"[/?#]", password))]
    if login:  # as in a header for basic authentication
        secrets.append(b64encode(unquote(f"{user}:{password}").encode(errors="replace")).decode())
    return secrets
