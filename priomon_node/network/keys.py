"""The keys of a cluster, from a file or an environment variable; never from the command line, which
all users of a machine can read.

A key is 32 random bytes in base64. A node may have several: it encrypts with the first and decrypts
with any. So a key can be replaced without an interruption:

    1. on every node, add the new key after the old one;
    2. on every node, move it to the front;
    3. remove the old key once every node that was away has come back and done the same.

A key's id, four bytes of a hash, is no secret and names it in logs and datagrams.

A keyring also encrypts short texts that are stored, or passed on by nodes of other releases. It
makes one copy for each key, so a text survives a rotation. A copy is the key's id, a nonce and the
ciphertext in base64; dots separate the copies. The cipher keys are derived from those that encrypt
datagrams.
"""

from __future__ import annotations

import base64
import os
import secrets
import stat
from collections.abc import Mapping
from dataclasses import dataclass, field
from hashlib import blake2b
from pathlib import Path
from typing import TYPE_CHECKING, BinaryIO

from priomon_core.errors import PriomonError

if TYPE_CHECKING:
    from cryptography.hazmat.primitives.ciphers.aead import AESGCM

KEY_LENGTH = 32  # bytes: AES-256
ID_LENGTH = 4  # bytes
NONCE_LENGTH = 12  # bytes
VARIABLES = ("PRIOMON_KEY", "PRIOMON_KEYS")  # either one, for one key or several
COMMENT = "#"


class KeyringError(PriomonError):
    """Keys or tokens are missing, malformed or readable by others; nothing was loaded or written.

    The message never shows one.
    """


@dataclass(frozen=True, slots=True)
class Key:
    """A key and where it was read, such as "/etc/priomon/keys:2". Raises `KeyringError` unless the
    secret has 32 bytes.
    """

    secret: bytes = field(repr=False)
    where: str = field(default="key", compare=False)
    id: bytes = field(init=False, compare=False)

    def __post_init__(self) -> None:
        if len(self.secret) != KEY_LENGTH:
            raise KeyringError(
                f"{self.where}: expected {KEY_LENGTH} bytes, found {len(self.secret)}; "
                "keygen makes a key"
            )
        object.__setattr__(
            self,
            "id",
            blake2b(self.secret, digest_size=ID_LENGTH, person=b"priomon key id").digest(),
        )

    @property
    def name(self) -> str:
        """The id as 8 hexadecimal digits, for people."""
        return self.id.hex()

    @property
    def text(self) -> str:
        """The secret as a key file holds it: 44 characters of base64."""
        return base64.b64encode(self.secret).decode()

    @classmethod
    def parse(cls, text: str, where: str) -> Key:
        """Read the base64 text of a key. Raises `KeyringError`."""
        try:
            secret = base64.b64decode(text, validate=True)
        except ValueError:
            raise KeyringError(
                f"{where}: expected a key as 44 characters of base64, found something else; "
                "keygen makes a key"
            ) from None
        return cls(secret, where)

    @classmethod
    def generate(cls) -> Key:
        """A new key from the system's source of randomness."""
        return cls(secrets.token_bytes(KEY_LENGTH))


@dataclass(frozen=True, slots=True)
class Keyring:
    """One or more keys; `warning` is a sentence for the operator about their file, or None.

    Raises `KeyringError` for no key, or two with one id.
    """

    keys: tuple[Key, ...]
    warning: str | None = None

    def __post_init__(self) -> None:
        if not self.keys:
            raise KeyringError("expected at least one key, found none; keygen makes one")
        first: dict[bytes, Key] = {}
        for key in self.keys:
            if (other := first.setdefault(key.id, key)) is not key:
                raise KeyringError(
                    f"{key.where}: key {key.name} is already there ({other.where}); "
                    "remove one of the two"
                )

    @classmethod
    def load(cls, path: Path | None, environment: Mapping[str, str]) -> Keyring | None:
        """The keys in the file `path`, or else in PRIOMON_KEY or PRIOMON_KEYS; None if there is
        neither.

        A file has one key per line, and `#` begins a comment; a variable has them between commas or
        white space. Raises `KeyringError` with the place of a mistake, for keys in two places, and
        for an empty place: an agent that should have a key must not start without.
        """
        places = [
            *([f"the file {path}"] if path else []),
            *(name for name in VARIABLES if name in environment),
        ]
        if len(places) > 1:
            raise KeyringError(
                f"keys are in {' and in '.join(places)}; leave them in one place, "
                "so that it is clear which key encrypts"
            )
        if path is not None:
            lines, warning = read_secrets(path, "key", "keygen makes one")
            return cls(tuple(Key.parse(text, where) for where, text in lines), warning)
        for name in places:
            words = environment[name].replace(",", " ").split()
            if not words:
                raise KeyringError(
                    f"{name} is set but empty; unset it to run without a key, "
                    "or give it one (keygen makes it)"
                )
            return cls(
                tuple(
                    Key.parse(word, f"{name}, key {number}")
                    for number, word in enumerate(words, start=1)
                )
            )
        return None

    def encrypt(self, text: str, about: str) -> str:
        """Encrypt a text for the holder of any of these keys.

        `about` names its purpose, and `decrypt` needs the same.
        """
        copies = []
        for key in self.keys:
            nonce = os.urandom(NONCE_LENGTH)
            copies.append(
                base64.b64encode(
                    key.id + nonce + _cipher(key).encrypt(nonce, text.encode(), about.encode())
                ).decode()
            )
        return ".".join(copies)

    def decrypt(self, encrypted: str, about: str) -> str:
        """Decrypt a text. Raises `ValueError` if it was changed, or is for other keys."""
        from cryptography.exceptions import InvalidTag

        keys = {key.id: key for key in self.keys}
        for copy in map(base64.b64decode, encrypted.split(".")):
            if (key := keys.get(copy[:ID_LENGTH])) is not None:
                nonce, ciphertext = (
                    copy[ID_LENGTH : ID_LENGTH + NONCE_LENGTH],
                    copy[ID_LENGTH + NONCE_LENGTH :],
                )
                try:
                    return _cipher(key).decrypt(nonce, ciphertext, about.encode()).decode()
                except InvalidTag:
                    raise ValueError(f"a text for {about} was changed") from None
        raise ValueError(f"a text for {about} is encrypted with another key")

    def all_decrypt(self, encrypted: str) -> bool:
        """Whether a text has a copy for each of these keys."""
        return {key.id for key in self.keys} <= {
            base64.b64decode(copy)[:ID_LENGTH] for copy in encrypted.split(".")
        }


def _cipher(key: Key) -> AESGCM:
    from cryptography.hazmat.primitives.ciphers.aead import (
        AESGCM,  # 7 MB, which verbs and agents without a key do not need
    )

    return AESGCM(blake2b(key.secret, digest_size=KEY_LENGTH, person=b"priomon texts").digest())


def read_secrets(path: Path, kind: str, advice: str) -> tuple[list[tuple[str, str]], str | None]:
    """The lines of a file of secrets with their places, without comments, and a warning for the
    operator or None.

    `kind` names the secrets in errors. Raises `KeyringError` if the file is empty (then with the
    `advice`) or cannot be read, or if others can read it.
    """
    try:
        with path.open("rb") as file:
            # Asked of the open file, so that nobody can swap it in between.
            warning = _exposure(path, file, kind)
            lines = file.read().decode("ascii", errors="replace").splitlines()
    except OSError as error:
        raise KeyringError(f"cannot read the {kind} file {path}: {error.strerror}") from error
    uncommented = (
        (number, line.partition(COMMENT)[0].strip()) for number, line in enumerate(lines, start=1)
    )
    secrets = [(f"{path}:{number}", text) for number, text in uncommented if text]
    if not secrets:
        raise KeyringError(f"{path}: expected one {kind} per line, found none; {advice}")
    return secrets, warning


def _exposure(path: Path, file: BinaryIO, kind: str) -> str | None:
    """A warning if others can read the file, and that is no reason to refuse it. Raises
    `KeyringError` if it is.

    Docker and Kubernetes mount secrets read-only, with modes that the agent cannot change: 0444, or
    0440 if a pod sets fsGroup. Tokens are often written with the usual umask, as the first release
    told people to.
    """
    mode = stat.S_IMODE(os.fstat(file.fileno()).st_mode)
    if not mode & 0o077:
        return None
    verb = "change" if mode & 0o022 else "read"
    if verb == "read" and os.fstatvfs(file.fileno()).f_flag & os.ST_RDONLY:
        return (
            f"{path} can be read by others (mode {mode:04o}); "
            "accepted because its mount is read-only, as those of secrets are"
        )
    if kind == "token" and not mode & 0o002:
        return (
            f"others can {verb} {path} (mode {mode:04o}); chmod 600 {path}, "
            f"and make a new {kind} if they may have"
        )
    raise KeyringError(
        f"{path}: others can {verb} it (mode {mode:04o}); chmod 600 {path}, "
        f"and make a new {kind} if they may have"
    )


def write_key(path: Path, key: Key) -> None:
    """Create a key file with one key, for its owner only.

    Raises `KeyringError`; a file that exists is left alone.
    """
    try:
        # The mode is set by the call that creates it: the file is at no moment open to others.
        with open(  # noqa: PTH123
            os.open(path, os.O_WRONLY | os.O_CREAT | os.O_EXCL, 0o600), "w", encoding="ascii"
        ) as file:
            print(key.text, f" {COMMENT} {key.name}", file=file)
    except FileExistsError:
        raise KeyringError(f"{path} exists; to add a key to it: keygen >> {path}") from None
    except OSError as error:
        raise KeyringError(f"cannot write the key file {path}: {error.strerror}") from error
