"""Credentials for the HTTP API.

A *token* grants either read access or admin access (called `COMMAND` here). The two are separate
because Prometheus holds a read token for every agent and should not be able to stop the agents. By
default both are derived from the cluster's key and serve as the web page's read-only and admin
passwords.

*Token files* replace the derived tokens. Every line of a file is a valid token, so one can be
rotated without an interruption: add the new one on every agent, give it to every client, then
remove the old one.

The *local token* is what commands send to their own machine's agent, with or without token files.
It is also derived from the key, but it is never shown, and an agent accepts it only from its own
machine.

A *ticket* is a timestamp signed with the cluster's key. It grants read access on every agent for a
few minutes. Agents send each other tickets, and a page takes one along when it moves to another
agent. A page's ticket names its *login*, and ends with it.
"""

from __future__ import annotations

import os
import re
import secrets
import time
from base64 import b32encode
from collections.abc import Callable, Mapping, Sequence
from enum import IntEnum
from hashlib import blake2b
from hmac import compare_digest
from pathlib import Path
from typing import NamedTuple

from priomon_node.network.keys import Key, Keyring, KeyringError, read_secrets
from priomon_node.settings.default_paths import find_agent_paths

TOKEN_VARIABLES = ("PRIOMON_HTTP_COMMAND_TOKEN_FILE", "PRIOMON_HTTP_TOKEN_FILE")

MAKE_TOKEN_ADVICE = "make one with `openssl rand -hex 32`"
TICKET_TTL_SECONDS = 300  # also the tolerated clock difference
# How long a browser can keep renewing its ticket without presenting a token.
MAX_TICKET_SESSION_SECONDS = 43_200
LOGIN_SECONDS = 30 * 24 * 3600  # no login lasts longer; the login form names this time


class Permission(IntEnum):
    """The access that a token grants. `COMMAND` is admin access and includes `READ`."""

    READ = 1
    COMMAND = 2


class Login(NamedTuple):
    """A browser's login, from the Unix time `time`. `id` is in hexadecimal."""

    time: int
    id: str

    def __str__(self) -> str:
        return f"{self.time}_{self.id}"

    @classmethod
    def start(cls) -> Login:
        """Return a new login."""
        return cls(int(time.time()), secrets.token_hex(8))

    @classmethod
    def parse(cls, text: str) -> Login | None:
        """Return the login that `str` has turned into `text`, or None for any other text."""
        match = re.fullmatch("([0-9]{1,12})_([0-9a-f]{1,16})", text)
        return match and cls(int(match[1]), match[2])

    @property
    def seconds_left(self) -> float:
        """The time until it expires. One that a wrong clock has dated ahead cannot last years."""
        return LOGIN_SECONDS - abs(time.time() - self.time)


class Holder(NamedTuple):
    """A client that has presented valid credentials."""

    role: Permission
    """What its token or login allows. A ticket remembers the role, but allows only reading."""
    key: Key | None = None
    """The cluster key from which the credentials were derived."""
    login: Login | None = None
    since: float | None = None
    """With a ticket, the Unix time at which it last presented a token or a cookie; 0 for agents."""


class Tokens:
    """The valid tokens and their permissions.

    Tokens come from the read and admin token files. Without files, they are derived from the keys
    that `load_keys` returns. `warnings` lists problems with the files, for the operator. Raises
    `KeyringError` if a file is empty or unusable.
    """

    def __init__(
        self,
        reading: Path | None = None,
        commanding: Path | None = None,
        load_keys: Callable[[], Keyring | None] = lambda: None,
    ) -> None:
        self._files = {Permission.READ: reading, Permission.COMMAND: commanding}
        self._load_keys = load_keys
        self.are_derived = reading is None and commanding is None
        """Whether the tokens are the two passwords, and do not come from files."""
        self.is_logged_out: Callable[[Login, Permission], bool] = lambda *_: False
        self.may_be_logged_out: Callable[[Login], bool] = lambda _: False
        self.is_catching_up: Callable[[], bool] = lambda: False
        self.permissions: dict[str, Permission] = {}
        self.keys: tuple[Key, ...] = ()
        """The keys whose tickets are accepted. The first one signs new tickets."""
        self.warnings: list[str] = []
        self.revocations = 0
        """The number of reloads that removed a token or a key.

        Open streams check their credentials again when it changes.
        """
        # When a token was last removed from a file (Unix time), perhaps just before this start.
        self._tokens_revoked_at = 0.0 if self.are_derived else time.time() - 2
        self.load()

    def load(self) -> None:
        """Reload the files. On a `KeyringError`, the previous tokens stay valid."""
        found: dict[str, Permission] = {}
        warnings = []
        for permission, path in self._files.items():
            if path is not None:
                tokens, warning = _read_token_file(path)
                found |= dict.fromkeys(tokens, permission)
                if warning:
                    warnings.append(warning)
        keyring = self._load_keys()
        keys = () if keyring is None else keyring.keys
        if self.are_derived:
            found = {
                derive_token(key, permission): permission
                for key in keys
                for permission in Permission
            }
        has_lost_token = not self.permissions.keys() <= found.keys()
        if has_lost_token or not set(self.keys) <= set(keys):
            self.revocations += 1
        if has_lost_token and not self.are_derived:
            self._tokens_revoked_at = time.time()
        self.permissions, self.keys, self.warnings = found, keys, warnings

    def list_tls_keys(self) -> list[Key]:
        """Return the keys that this server can prove to have; see member_tls.py."""
        admins = [token for token, role in self.permissions.items() if role is Permission.COMMAND]
        return [*self.keys, *map(derive_tls_key, () if self.are_derived else admins)]

    def read_pending(self) -> Tokens:
        """Return the tokens that will be valid after the next `load`. Raises `KeyringError`."""
        files = self._files
        return Tokens(files[Permission.READ], files[Permission.COMMAND], self._load_keys)

    def permission_of(
        self, credential: str, encode: Callable[[str], str] = str
    ) -> Permission | None:
        """Return the permission that `credential` grants, or None if it is invalid.

        A credential is valid if it equals `encode(token)` for one of the valid tokens.
        """
        matches = [
            permission
            for token, permission in self.permissions.items()
            if compare_digest(encode(token).encode(), credential.encode())
        ]
        return max(matches, default=None)

    def is_local_token(self, credential: str) -> bool:
        """Return whether `credential` is the token that local commands derive from a key."""
        return any(
            compare_digest(derive_local_token(key).encode(), credential.encode())
            for key in self.keys
        )

    def key_of_token(self, credential: str, encode: Callable[[str], str] = str) -> Key | None:
        """Return the key that a token was derived from, or None for a token from a file."""
        for key in self.keys:
            for permission in Permission:
                expected = encode(derive_token(key, permission))
                if compare_digest(expected.encode(), credential.encode()):
                    return key
        return None

    def is_current(self, login: Login, role: Permission) -> bool:
        """Return whether a login has neither expired nor been ended."""
        return login.seconds_left > 0 and not self.is_logged_out(login, role)

    def is_in_doubt(self, holder: Holder | None) -> bool:
        """Return whether a client has a login that gives no access, because it may have ended."""
        return bool(holder and holder.login and self.may_be_logged_out(holder.login))

    def issue_ticket(self, holder: Holder) -> str:
        """Return a ticket for a client. It is revoked together with the holder's key and login.

        The result is empty if the client has had nothing but tickets for too long. It is also empty
        if the cluster has no key, because anyone could then pose as an agent.
        """
        since = time.time() if holder.since is None else holder.since
        if not self.keys or time.time() - since >= MAX_TICKET_SESSION_SECONDS:
            return ""
        about = (holder.login, holder.role.value) if holder.login else ()
        return sign_ticket(holder.key or self.keys[0], since, *about)

    def read_ticket(self, ticket: str) -> Holder | None:
        """Return the holder of a ticket, or None if it is not valid."""
        content, _, signature = ticket.rpartition("-")
        for key in self.keys:
            if compare_digest(_signature(key, content).encode(), signature.encode()):
                break
        else:
            return None
        issued_at, since, *about = content.split("-")
        if abs(time.time() - int(issued_at)) > TICKET_TTL_SECONDS:
            return None
        if int(since) == 0:
            return Holder(Permission.READ, key, None, 0)
        # A ticket does not say which token it was issued for, so removing one token revokes the
        # earlier tickets of all browsers. Times in tickets are rounded to seconds.
        if int(since) <= self._tokens_revoked_at + 1:
            return None
        # If a ticket names no login, its time stands for one.
        text, role, *_ = about or (f"{since}_{since}", "1")
        login = Login.parse(text)
        if login is None or not self.is_current(login, Permission(int(role))):
            return None
        return Holder(Permission(int(role)), key, login, int(since))


def sign_ticket(key: Key, since: float = 0, *about: object) -> str:
    """Create a ticket that is valid from now. Without `since` (see `Holder`), it is not renewed."""
    content = "-".join([f"{time.time():.0f}", f"{since:.0f}", *map(str, about)])
    return f"{content}-{_signature(key, content)}"


def _signature(key: Key, content: str) -> str:
    return blake2b(
        content.encode(), key=key.secret, digest_size=16, person=b"priomon ticket"
    ).hexdigest()


def derive_token(key: Key, permission: Permission) -> str:
    """Derive a token from a key: 80 bits, in a form that is easy to type."""
    digest = blake2b(
        permission.name.encode(), key=key.secret, digest_size=10, person=b"priomon http"
    ).digest()
    text = b32encode(digest).decode().lower()
    return "-".join(text[i : i + 4] for i in range(0, len(text), 4))


def derive_tls_key(token: str) -> Key:
    """Derive the key with whose certificate a server proves that it has an admin token."""
    return Key(blake2b(token.encode(), digest_size=32, person=b"priomon token").digest())


def derive_local_token(key: Key) -> str:
    """Derive the token with which a local command proves that it can read the key."""
    return blake2b(key=key.secret, digest_size=16, person=b"priomon local").hexdigest()


def find_token(environment: Mapping[str, str], file: Path | None = None) -> str | None:
    """Return the token in `file`, or in the file that an environment variable names, or None.

    Raises `KeyringError` for an unusable token file.
    """
    path = file or next(filter(None, map(environment.get, TOKEN_VARIABLES)), None)
    return read_token(Path(path)) if path else None


def load_local_keys(environment: Mapping[str, str]) -> Sequence[Key]:
    """Return the keys of this machine's agent, if it has any. Raises `PriomonError`."""
    paths = find_agent_paths(environment)
    file = paths.resolve_key_file(environment)
    if file == paths.key_file and not os.path.exists(str(file)):  # noqa: PTH110 (it never raises)
        file = None
    keyring = Keyring.load(file, environment)
    return keyring.keys if keyring else ()


def read_token(path: Path) -> str:
    """Return the first token in a token file, which is the one that clients send.

    Raises `KeyringError`.
    """
    tokens, _ = _read_token_file(path)
    return tokens[0]


def _read_token_file(path: Path) -> tuple[list[str], str | None]:
    lines, warning = read_secrets(path, "token", MAKE_TOKEN_ADVICE)
    for where, token in lines:
        if len(token.split()) > 1 or not (token.isascii() and token.isprintable()):
            raise KeyringError(
                f"{where}: expected a token of ASCII characters without spaces; {MAKE_TOKEN_ADVICE}"
            )
    return [token for _, token in lines], warning
