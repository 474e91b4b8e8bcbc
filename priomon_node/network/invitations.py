"""Lets machines join a running agent's cluster: invitations, answered with the keys and peers that
the agent has at that time.

An invitation says which code is accepted, until when, and from how many machines. A machine whose
answer was lost repeats its request and counts once. Whoever comes too late is told so.
"""

from __future__ import annotations

import time
from collections.abc import Callable, Iterable
from dataclasses import asdict, dataclass, field
from os import urandom
from shlex import quote
from typing import TYPE_CHECKING

from priomon_core.errors import PriomonError
from priomon_core.identity import Address, local_address_of, nat_group_of
from priomon_node.network.peers import live_peers
from priomon_node.settings.values import GOSSIP_PORT, is_loopback
from priomon_node.state import SavedFile, Stored

if TYPE_CHECKING:
    from priomon_node.agent import Agent
    from priomon_node.machines import Json
    from priomon_node.network.keys import Keyring

MAX_INVITATIONS = 32  # invitations that are remembered, the latest
MAX_USES = 1000
MAX_LIFETIME_SECONDS = 30 * 86_400  # seconds
# Seconds in which a machine may repeat its request; later it could learn keys that were made to
# shut it out.
RETRY_WINDOW_SECONDS = 60
MAX_KEYS = 12  # in an answer, which is one datagram
MAX_SEEDS = 8


class InvitationError(PriomonError):
    """No invitation was made; the message says what to do."""


@dataclass(slots=True)
class Invitation:
    """A secret, in hexadecimal, with which `uses` machines can join until `ends` (Unix seconds).

    `joined` says of each machine, by its public key, when and from which address it came.
    """

    secret: str
    uses: int
    ends: float
    joined: dict[str, tuple[float, str]] = field(default_factory=dict)

    def refusal_reason(self, public: str, now: float) -> str | None:
        """Why the machine with this public key may not join, None if it may."""
        if now >= self.ends:
            return "it has ended"
        came, _ = self.joined.get(public, (now, ""))
        if now - came > RETRY_WINDOW_SECONDS or (
            public not in self.joined and len(self.joined) >= self.uses
        ):
            return "it has reached its limit of machines"
        return None


FILE = Stored(
    "invitations.json",
    lambda content: [Invitation(**each) for each in content["invitations"]],
    (lambda invitations: {"invitations": invitations},),
)


class Invitations:
    """The invitations of `agent`, which is `bound` to an address.

    They begin as those that were `kept`; `clock` gives Unix seconds.
    """

    def __init__(
        self,
        agent: Agent,
        keyring: Callable[[], Keyring | None],
        bound: Callable[[], Address],
        kept: Iterable[Invitation] | None = None,
        clock: Callable[[], float] = time.time,
    ) -> None:
        self._agent = agent
        self._keyring = keyring
        self._bound = bound
        self._all = [*(kept or ())]
        self._clock = clock

    @property
    def saved_file(self) -> SavedFile:
        """What a restart has to remember. It is secret."""
        return SavedFile(FILE, lambda: {"invitations": [asdict(each) for each in self._all]})

    def invite(self, seconds: float, uses: int) -> Json:
        """Make an invitation: {line, uses, seconds}, where `line` is what to type on another
        machine.

        Raises `InvitationError`.
        """
        address, bound = local_address_of(self._agent.identity.address), self._bound()
        if not (0 < seconds <= MAX_LIFETIME_SECONDS and 0 < uses <= MAX_USES):
            raise InvitationError(
                f"expected 1 to {MAX_USES} machines and at most {MAX_LIFETIME_SECONDS // 86_400} "
                "days"
            )
        if self._keyring() is None:
            raise InvitationError(
                "this agent has no key that others could get; start it with `priomon up`, "
                "which makes one"
            )
        if is_loopback(bound.host):
            raise InvitationError(
                f"this agent gossips at {bound}, where only this machine reaches it; "
                "start it with `priomon up`"
            )
        if is_loopback(address.host):
            raise InvitationError("this machine has no network yet")
        # Costs 2 MB that an agent which invites nobody need not pay.
        from priomon_node.network.handshake import (
            SECRET_LENGTH,
            encode_code,
        )

        secret = urandom(SECRET_LENGTH)
        self._all = [*self._all, Invitation(secret.hex(), uses, self._clock() + seconds)][
            -MAX_INVITATIONS:
        ]
        place = address.host if address.port == GOSSIP_PORT else str(address)
        return {
            "line": f"priomon join {quote(place)} {encode_code(secret)}",
            "uses": uses,
            "seconds": seconds,
        }

    def revoke_all(self) -> int:
        """End all invitations; returns how many were open."""
        now, opened = self._clock(), self._open()
        for each in opened:
            each.ends = now
        return len(opened)

    def list_open(self) -> list[Json]:
        """The open invitations, without their codes: {uses, ends_in_seconds, joined}, where
        `joined` are addresses.
        """
        now = self._clock()
        return [
            {
                "uses": each.uses,
                "ends_in_seconds": each.ends - now,
                "joined": [address for _, address in each.joined.values()],
            }
            for each in self._open()
        ]

    def _open(self) -> list[Invitation]:
        now = self._clock()
        return [each for each in self._all if now < each.ends]

    def answer_request(self, datagram: bytes, source: Address) -> bytes | None:
        """The answer to a datagram that is no gossip, None unless it proves that its sender knows a
        code.
        """
        if not self._all:
            return None
        from priomon_node.network import handshake

        if (named := handshake.requested_invitation_id(datagram)) is None:
            return None
        now = self._clock()
        for invitation in self._all:
            secret = bytes.fromhex(invitation.secret)
            if (
                handshake.invitation_id(secret) != named
                or (public := handshake.verify_request(datagram, secret)) is None
            ):
                continue
            refusal = invitation.refusal_reason(public.hex(), now)
            if refusal is None and public.hex() not in invitation.joined:
                invitation.joined[public.hex()] = now, source.host
            if refusal:
                return handshake.encrypt_response(public, secret, {"refused": refusal})
            welcome = self._welcome()
            while (
                (answer := handshake.encrypt_response(public, secret, welcome))
                and len(answer) > len(datagram)
                and welcome["seeds"]
            ):
                welcome["seeds"].pop()  # an answer is never longer than its request
            return answer
        return None

    def _welcome(self) -> Json:
        """What a machine gets that joins: the cluster's name, all keys, the one that encrypts
        first, and where other nodes are.
        """
        agent, ring = self._agent, self._keyring()
        places = [
            local_address_of(agent.identity.address),
            *(identity.address for identity in live_peers(agent)),
        ]
        return {
            "cluster": agent.cluster,
            "keys": [key.text for key in (ring.keys if ring else ())][:MAX_KEYS],
            "seeds": [str(address) for address in places if nat_group_of(address.host) is None][
                :MAX_SEEDS
            ],
        }
