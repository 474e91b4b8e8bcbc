"""Tokens for the HTTP interface: one for reading and one for commands.

They come from files with one token per line, each of which is valid. So a token can be replaced without an interruption: add the new one on
every agent, give it to every client, then remove the old one.

Without such files they are made from the cluster's keys. So one password opens the pages of all nodes, and whoever may read the key file
may give commands.

Addresses of other agents come by gossip, so no token is ever sent there. What goes there is a *ticket*: a time, authenticated with the
cluster's key, with which its holder may read for some minutes at every agent that has the key. Who has the key learns nothing from it.

Commands need a token of their own, because Prometheus has the other one on every agent and should not be able to end them.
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

from priomon_node.home import home
from priomon_node.network.keys import Key, Keyring, KeyringError, read_secrets

TOKEN_VARIABLES = ("PRIOMON_HTTP_COMMAND_TOKEN_FILE", "PRIOMON_HTTP_TOKEN_FILE")  # the agent's own
MAKE = "make one with `openssl rand -hex 32`"
TICKET_LIFE = 300  # seconds, also by a clock that is wrong by that much
LONGEST_VISIT = 43_200  # seconds for which a page without a token gets one ticket after the other


class Right(IntEnum):
    """What a token allows; a command token also allows reading."""

    READ = 1
    COMMAND = 2


class Tokens:
    """The tokens in up to two files, else those made from the keys that `load_keys` finds, with their rights.

    `warnings` are sentences for the operator about the files. Raises `KeyringError` for a file that has no tokens or cannot be used.
    """

    def __init__(
        self, reading: Path | None = None, commanding: Path | None = None, load_keys: Callable[[], Keyring | None] = lambda: None
    ) -> None:
        self._files = {Right.READ: reading, Right.COMMAND: commanding}
        self._load_keys = load_keys
        self.trusts_machine = reading is None and commanding is None
        """Whether programs on this machine need no token."""
        self.rights: dict[str, Right] = {}
        self.keys: tuple[Key, ...] = ()
        """Those that make valid tickets; the first makes new ones."""
        self.warnings: list[str] = []
        self.load()

    def load(self) -> None:
        """Read the files again. Raises `KeyringError`; the tokens then stay what they were."""
        found: dict[str, Right] = {}
        warnings = []
        for right, path in self._files.items():
            if path is not None:
                tokens, warning = _read(path)
                found |= dict.fromkeys(tokens, right)
                warnings += [warning] if warning else []
        ring = self._load_keys()
        keys = () if ring is None else ring.keys
        if self.trusts_machine:
            found = {token_of(key, right): right for key in keys for right in Right}
        self.rights, self.keys, self.warnings = found, keys, warnings

    def right(self, given: str, made: Callable[[str], str] = str) -> Right | None:
        """What `given` allows if it is a token, or what `made` turns a token into; else None."""
        rights = [right for token, right in self.rights.items() if compare_digest(made(token).encode(), given.encode())]
        return max(rights, default=None)

    def ticket(self, since: float | None = None) -> str:
        """A ticket for a page that has got on without a token `since` a time, by default from now on.

        Empty if that was too long ago, or without a key: then strangers may take part, and addresses may be theirs.
        """
        now = time.time()
        since = now if since is None else since
        return ticket_of(self.keys[0], since) if self.keys and now - since < LONGEST_VISIT else ""

    def visiting(self, ticket: str) -> float | None:
        """Since when the holder of a valid ticket has got on without a token; None if it is not valid."""
        head, _, proof = ticket.rpartition("-")
        if not any(compare_digest(_proof(key, head).encode(), proof.encode()) for key in self.keys):
            return None
        made, since = map(float, head.split("-"))
        return since if abs(time.time() - made) <= TICKET_LIFE else None


def ticket_of(key: Key, since: float = 0) -> str:
    """A ticket made now. Its holder has got on without a token `since` a time; 0 for one that is not exchanged for another."""
    head = f"{time.time():.0f}-{since:.0f}"
    return f"{head}-{_proof(key, head)}"


def _proof(key: Key, head: str) -> str:
    return blake2b(head.encode(), key=key.secret, digest_size=16, person=b"priomon ticket").hexdigest()


def token_of(key: Key, right: Right) -> str:
    """The token that all holders of a key can make: 80 bits, in a form that people can type."""
    digest = blake2b(right.name.encode(), key=key.secret, digest_size=10, person=b"priomon http").digest()
    text = b32encode(digest).decode().lower()
    return "-".join(text[i : i + 4] for i in range(0, len(text), 4))


def find_token(environment: Mapping[str, str], right: Right, file: Path | None = None) -> str | None:
    """The token that a client on this machine sends: that in `file` or in a file that a variable names, else one made from the agent's key.

    None if this user may not read the key: on its own machine an agent answers without a token. Raises `KeyringError` for a bad file.
    """
    named = file or next((environment[name] for name in TOKEN_VARIABLES if environment.get(name)), None)
    if named:
        return read_token(Path(named))
    keys = own_keys(environment)
    return token_of(keys[0], right) if keys else None


def own_keys(environment: Mapping[str, str]) -> Sequence[Key]:
    """The keys that this machine's agent should use; none if this user may not read them."""
    file = home(environment).key_file_in(environment)
    with suppress(KeyringError, OSError):
        ring = Keyring.load(file if file and file.exists() else None, environment)
        return ring.keys if ring else ()
    return ()


def read_token(path: Path) -> str:
    """The first token in a file, which a client sends. Raises `KeyringError`."""
    return _read(path)[0][0]


def _read(path: Path) -> tuple[list[str], str | None]:
    lines, warning = read_secrets(path, "token", MAKE)
    for where, token in lines:
        if len(token.split()) > 1 or not (token.isascii() and token.isprintable()):
            raise KeyringError(f"{where}: expected a token of ASCII characters without spaces; {MAKE}")
    return [token for _, token in lines], warning
