"""Credentials for the HTTP interface.

A *token* allows either reading or commands. The two are separate because Prometheus holds a read
token for every agent and should not be able to stop them. By default both are derived from the
cluster's key and serve as the page's read-only and admin passwords.

*Token files* replace the derived tokens. Every line of a file is a valid token, so one can be
rotated without an interruption: add the new one on every agent, give it to every client, then
remove the old one.

The *local token* keeps the command line working when there are token files. It is also derived from
the key, but it is never shown, and an agent accepts it only from its own machine.

A *ticket* is a timestamp signed with the cluster's key. It allows reading at every agent for a few
minutes. Agents learn each other's addresses by gossip and cannot trust them, so they send each
other tickets and never tokens.
"""

from __future__ import annotations

import time
from base64 import b32encode
from collections.abc import Callable, Mapping, Sequence
from contextlib import suppress
from enum import IntEnum
from hashlib import blake2b
from hmac import compare_digest
from pathlib import Path

from priomon_node.default_paths import find_agent_paths
from priomon_node.network.keys import Key, Keyring, KeyringError, read_secrets

TOKEN_VARIABLES = ("PRIOMON_HTTP_COMMAND_TOKEN_FILE", "PRIOMON_HTTP_TOKEN_FILE")  # the agent's own
LOCAL_TOKEN_HEADER = "priomon-local-token"
MAKE_TOKEN_ADVICE = "make one with `openssl rand -hex 32`"
TICKET_TTL_SECONDS = 300  # seconds, also by a clock that is wrong by that much
# Seconds for which a page without a token gets one ticket after the other.
MAX_TICKET_SESSION_SECONDS = 43_200


class Permission(IntEnum):
    """What a token allows; a command token also allows reading."""

    READ = 1
    COMMAND = 2


class Tokens:
    """The tokens in up to two files, else those made from the keys that `load_keys` finds, with
    their rights.

    `warnings` are sentences for the operator about the files. Raises `KeyringError` for a file that
    has no tokens or cannot be used.
    """

    def __init__(
        self,
        reading: Path | None = None,
        commanding: Path | None = None,
        load_keys: Callable[[], Keyring | None] = lambda: None,
    ) -> None:
        self._files = {Permission.READ: reading, Permission.COMMAND: commanding}
        self._load_keys = load_keys
        self.trusts_localhost = reading is None and commanding is None
        """Whether programs on this machine need no token."""
        self.permissions: dict[str, Permission] = {}
        self.keys: tuple[Key, ...] = ()
        """Those that make valid tickets; the first makes new ones."""
        self.warnings: list[str] = []
        self.revocations = 0
        """The number of reloads that removed a token or a key.

        Open streams check their credentials again when it changes.
        """
        self._tokens_revoked_at = 0.0  # Unix time at which a token was last removed from a file
        self.load()

    def load(self) -> None:
        """Read the files again. Raises `KeyringError`; the tokens then stay what they were."""
        found: dict[str, Permission] = {}
        warnings = []
        for right, path in self._files.items():
            if path is not None:
                tokens, warning = _read(path)
                found |= dict.fromkeys(tokens, right)
                warnings += [warning] if warning else []
        ring = self._load_keys()
        keys = () if ring is None else ring.keys
        if self.trusts_localhost:
            found = {derive_token(key, right): right for key in keys for right in Permission}
        has_lost_token = not self.permissions.keys() <= found.keys()
        if has_lost_token or not set(self.keys) <= set(keys):
            self.revocations += 1
        if has_lost_token and not self.trusts_localhost:
            self._tokens_revoked_at = time.time()
        self.permissions, self.keys, self.warnings = found, keys, warnings

    def permission_of(self, given: str, made: Callable[[str], str] = str) -> Permission | None:
        """What `given` allows if it is a token, or what `made` turns a token into; else None."""
        rights = [
            right
            for token, right in self.permissions.items()
            if compare_digest(made(token).encode(), given.encode())
        ]
        return max(rights, default=None)

    def is_local_token(self, given: str) -> bool:
        """Return whether `given` is the local token of one of the keys."""
        return any(
            compare_digest(derive_local_token(key).encode(), given.encode()) for key in self.keys
        )

    def key_of_token(self, given: str, made: Callable[[str], str] = str) -> Key | None:
        """Return the key that a token was derived from, or None for a token from a file.

        The arguments are those of `right`.
        """
        for key in self.keys:
            if any(
                compare_digest(made(derive_token(key, right)).encode(), given.encode())
                for right in Permission
            ):
                return key
        return None

    def issue_ticket(self, since: float | None = None, key: Key | None = None) -> str:
        """Return a ticket for a page that last showed a token at the time `since`, by default now.

        `key` is the key behind the page's credentials. Signing with it ensures that the ticket is
        revoked together with that key. The result is empty if `since` is too long ago. It is also
        empty without a key, because any stranger could then pose as an agent.
        """
        now = time.time()
        if since is None:
            since = now
        if not self.keys or now - since >= MAX_TICKET_SESSION_SECONDS:
            return ""
        return sign_ticket(key or self.keys[0], since)

    def ticket_signer(self, ticket: str) -> Key | None:
        """Return the key that signed a ticket, or None if none of the current keys did."""
        head, _, proof = ticket.rpartition("-")
        for key in self.keys:
            if compare_digest(_proof(key, head).encode(), proof.encode()):
                return key
        return None

    def ticket_login_time(self, ticket: str) -> float | None:
        """Return the time at which the holder of a valid ticket last showed a token, or None if the
        ticket is not valid.
        """
        if self.ticket_signer(ticket) is None:
            return None
        made, since = map(float, ticket.split("-")[:2])
        if abs(time.time() - made) > TICKET_TTL_SECONDS:
            return None
        # A ticket does not say which token it was issued for, so removing one token revokes the
        # earlier tickets of all pages.
        if 0 < since <= self._tokens_revoked_at + 1:  # times in tickets are rounded to seconds
            return None
        return since


def sign_ticket(key: Key, since: float = 0) -> str:
    """A ticket made now.

    Its holder has got on without a token `since` a time; 0 for one that is not exchanged for
    another.
    """
    head = f"{time.time():.0f}-{since:.0f}"
    return f"{head}-{_proof(key, head)}"


def _proof(key: Key, head: str) -> str:
    return blake2b(
        head.encode(), key=key.secret, digest_size=16, person=b"priomon ticket"
    ).hexdigest()


def derive_token(key: Key, right: Permission) -> str:
    """The token that all holders of a key can make: 80 bits, in a form that people can type."""
    digest = blake2b(
        right.name.encode(), key=key.secret, digest_size=10, person=b"priomon http"
    ).digest()
    text = b32encode(digest).decode().lower()
    return "-".join(text[i : i + 4] for i in range(0, len(text), 4))


def derive_local_token(key: Key) -> str:
    """Return the token with which the command line proves to the agent on its own machine that it
    can read the key.
    """
    return blake2b(key=key.secret, digest_size=16, person=b"priomon local").hexdigest()


def find_local_token(environment: Mapping[str, str], file: Path | None = None) -> str | None:
    """Return the local token, or None if this user cannot read the key or has chosen a token with
    `file` or a variable.
    """
    if file or any(environment.get(name) for name in TOKEN_VARIABLES):
        return None
    keys = load_local_keys(environment)
    return derive_local_token(keys[0]) if keys else None


def find_token(
    environment: Mapping[str, str], right: Permission, file: Path | None = None
) -> str | None:
    """The token that a client on this machine sends: that in `file` or in a file that a variable
    names, else one made from the agent's key.

    None if this user may not read the key: on its own machine an agent answers without a token.
    Raises `KeyringError` for a bad file.
    """
    named = file or next(
        (environment[name] for name in TOKEN_VARIABLES if environment.get(name)), None
    )
    if named:
        return read_token(Path(named))
    keys = load_local_keys(environment)
    return derive_token(keys[0], right) if keys else None


def load_local_keys(environment: Mapping[str, str]) -> Sequence[Key]:
    """The keys that this machine's agent should use; none if this user may not read them."""
    file = find_agent_paths(environment).resolve_key_file(environment)
    with suppress(KeyringError, OSError):
        ring = Keyring.load(file if file and file.exists() else None, environment)
        return ring.keys if ring else ()
    return ()


def read_token(path: Path) -> str:
    """The first token in a file, which a client sends. Raises `KeyringError`."""
    return _read(path)[0][0]


def _read(path: Path) -> tuple[list[str], str | None]:
    lines, warning = read_secrets(path, "token", MAKE_TOKEN_ADVICE)
    for where, token in lines:
        if len(token.split()) > 1 or not (token.isascii() and token.isprintable()):
            raise KeyringError(
                f"{where}: expected a token of ASCII characters without spaces; {MAKE_TOKEN_ADVICE}"
            )
    return [token for _, token in lines], warning
