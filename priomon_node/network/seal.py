"""Encrypts and authenticates datagrams with AES-256-GCM, and accepts each one only once.

    header    1 B format, 4 B key id, 8 B sender, 4 B counter
    payload   encrypted, as long as it was
    tag       16 B, over payload, header and the cluster's name

Sender and counter are the nonce, laid out as in RFC 5116, section 3.2. AES-GCM is lost when a nonce
is used twice with one key, so that must not depend on what a node remembers: the sender is drawn at
random. It is drawn again every hour, after each time that the agent stood still, and when the wall
clock jumps, because memory may have been restored from a snapshot, or cloned. So 500 nodes draw
four million senders a year, and two of them are equal with a chance of 1 in two million.

A receiver keeps, for every sender, the highest counter and which of those shortly before it have
come, after the manner of RFC 4303, section 3.4.3: datagrams may overtake each other, and none is
accepted twice. What this does not stop: a recorded datagram replayed to another node, to one that
has restarted since, or to one that has forgotten the sender. The protocol ignores it as old news:
versions and generations only grow.

The alternatives were 12 random bytes per datagram, which come too near to the limit for one key in
a busy cluster, and tell no order; and AES-GCM-SIV, which not every OpenSSL has.
"""

from __future__ import annotations

import os
import struct
import time
from collections import OrderedDict
from collections.abc import Callable

from cryptography.exceptions import InvalidTag
from cryptography.hazmat.primitives.ciphers.aead import AESGCM

from priomon_core.config import SEAL_OVERHEAD, SECOND
from priomon_core.errors import WireError
from priomon_core.wire import SEALED_MARKER
from priomon_node.concurrency import now_ns
from priomon_node.network.keys import Keyring

SENDER_LENGTH = 8
MAX_DATAGRAMS_PER_SENDER = 1 << 32  # of one sender: what the counter can number
MAX_SENDERS = 20_000  # as many as a replica remembers origins; about 330 B each
SENDER_LIFETIME_NS = 3600 * SECOND  # of one sender
CLOCK_JUMP_NS = 5 * SECOND  # of the wall clock against the other; NTP slews it by less in an hour
# Datagrams of one sender that may be overtaken: a second's worth of the busiest, a minute's of
# most.
REPLAY_WINDOW = 1024

SealError = WireError  # what `Seal.open` raised in the first releases, for programs that catch it

_HEADER = struct.Struct(">B4s8sI")
_NONCE = slice(5, _HEADER.size)


class ReplayGuard:
    """Which counters of which senders have come.

    Senders not heard from for longest are forgotten.
    """

    def __init__(self) -> None:
        # sender -> highest counter, and a number whose bit i says that the counter i below has come
        self._senders: OrderedDict[bytes, tuple[int, int]] = OrderedDict()

    def admit(self, sender: bytes, counter: int) -> bool:
        """Note that the counter has come; False, and nothing changes, if it came before or is too
        old to say.
        """
        highest, seen = self._senders.get(sender, (counter, 0))
        behind = highest - counter
        if behind >= REPLAY_WINDOW or (behind >= 0 and seen >> behind & 1):
            return False
        if behind < 0:
            # Not shifted further than the window: a jump of the counter must not make a number of
            # millions of bits.
            seen = (seen << min(-behind, REPLAY_WINDOW)) & ((1 << REPLAY_WINDOW) - 1)
            highest, behind = counter, 0
        self._senders[sender] = highest, seen | 1 << behind
        self._senders.move_to_end(sender)
        if len(self._senders) > MAX_SENDERS:
            self._senders.popitem(last=False)
        return True


class Seal:
    """Encrypts and decrypts the datagrams of one process in one cluster.

    `draw(n)` gives n random bytes that nobody can foresee; `clock` and `wall` the time since boot
    and the time of day, in ns. Only tests choose the first `sender`, 8 bytes, and its `counter`.
    `opened` is when each key last opened a datagram, by its id and `clock`; None if it never did.
    """

    def __init__(
        self,
        keyring: Keyring,
        cluster: str,
        sender: bytes | None = None,
        counter: int = 0,
        draw: Callable[[int], bytes] = os.urandom,
        clock: Callable[[], int] = now_ns,
        wall: Callable[[], int] = time.time_ns,
    ) -> None:
        self._draw = draw
        self._clock = clock
        self._wall = wall
        self._guard = ReplayGuard()
        self.opened: dict[bytes, int | None] = {}
        self.use(keyring, cluster)
        self.renew()
        if sender is not None:
            self._sender, self._counter = sender, counter

    def use(self, keyring: Keyring, cluster: str) -> None:
        """From now on, encrypt with the first of these keys and decrypt with any, for this cluster."""
        self._cluster = cluster.encode()
        self._ciphers = {key.id: AESGCM(key.secret) for key in keyring.keys}
        self._first = keyring.keys[0].id
        self.opened = {key: self.opened.get(key) for key in self._ciphers}

    def renew(self) -> None:
        """Draw a new sender, as after a time in which this process may have been copied."""
        self._sender, self._counter = self._draw(SENDER_LENGTH), 0
        self._since = self._clock()
        self._ahead = self._wall() - self._since

    def close(self, payload: bytes) -> bytes:
        """Encrypt with the first key; the result is `SEAL_OVERHEAD` bytes longer."""
        now = self._clock()
        if (
            self._counter == MAX_DATAGRAMS_PER_SENDER
            or now - self._since > SENDER_LIFETIME_NS
            or abs(self._wall() - now - self._ahead) > CLOCK_JUMP_NS
        ):
            self.renew()
        header = _HEADER.pack(SEALED_MARKER, self._first, self._sender, self._counter)
        self._counter += 1
        return header + self._ciphers[self._first].encrypt(
            header[_NONCE], payload, header + self._cluster
        )

    def open(self, datagram: bytes) -> bytes:
        """Decrypt a datagram with any key of the ring. Raises `WireError`.

        Nothing is remembered of a datagram before it has proved to come from a holder of the key.
        """
        if datagram and datagram[0] != SEALED_MARKER:
            raise WireError(
                (
                    "datagram is not encrypted, or is of another version; "
                    "give its sender the cluster's key"
                ),
                "plain",
            )
        if len(datagram) < SEAL_OVERHEAD:
            raise WireError(
                (
                    f"expected an encrypted datagram of at least {SEAL_OVERHEAD} bytes, "
                    f"found {len(datagram)}"
                ),
                "short",
            )
        header = datagram[: _HEADER.size]
        _, key, sender, counter = _HEADER.unpack(header)
        cipher = self._ciphers.get(key)
        if cipher is None:
            raise WireError(
                (
                    f"datagram is encrypted with key {key.hex()}, which this node lacks; "
                    "see `priomon keys`"
                ),
                "unknown key",
            )
        try:
            payload = cipher.decrypt(
                header[_NONCE], datagram[_HEADER.size :], header + self._cluster
            )
        except InvalidTag:
            raise WireError(
                "datagram was changed on its way, or is for another cluster that has the same key",
                "forged",
            ) from None
        if not self._guard.admit(sender, counter):
            raise WireError(
                f"datagram {counter} of its sender came before, or {REPLAY_WINDOW} newer ones did",
                "replayed",
            )
        self.opened[key] = self._clock()
        return payload
