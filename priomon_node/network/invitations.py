"""Lets machines join a running agent's cluster: invitations, answered with the keys and peers that the agent has at that time.

An invitation says which code is accepted, until when, and from how many machines. A machine whose answer was lost repeats its request and
counts once. Whoever comes too late is told so.
"""

from __future__ import annotations

import time
from collections.abc import Callable, Iterable
from dataclasses import asdict, dataclass, field
from os import urandom
from shlex import quote
from typing import TYPE_CHECKING

from priomon_core.errors import PriomonError
from priomon_core.identity import Address, home_of, machine_of
from priomon_node.network.peers import neighbours
from priomon_node.settings.values import GOSSIP_PORT, is_loopback
from priomon_node.state import Kept, Stored

if TYPE_CHECKING:
    from priomon_node.agent import Agent
    from priomon_node.network.keys import Keyring
    from priomon_node.web.view import Json

MOST = 32  # invitations that are remembered, the latest
MOST_USES = 1000
LONGEST = 30 * 86_400  # seconds
RETRY = 60  # seconds in which a machine may repeat its request; later it could learn keys that were made to shut it out
MOST_KEYS = 12  # in an answer, which is one datagram
MOST_SEEDS = 8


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

    def refusal(self, public: str, now: float) -> str | None:
        """Why the machine with this public key may not join, None if it may."""
        if now >= self.ends:
            return "it has ended"
        came, _ = self.joined.get(public, (now, ""))
        if now - came > RETRY or (public not in self.joined and len(self.joined) >= self.uses):
            return "it has reached its limit of machines"
        return None


FILE = Stored(
    "invitations.json",
    lambda content: [Invitation(**each) for each in content["invitations"]],
    (lambda invitations: {"invitations": invitations},),
)


class Invitations:
    """The invitations of `agent`, which is `bound` to an address. They begin as those that were `kept`; `clock` gives Unix seconds."""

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
    def kept(self) -> Kept:
        """What a restart has to remember. It is secret."""
        return Kept(FILE, lambda: {"invitations": [asdict(each) for each in self._all]})

    def invite(self, seconds: float, uses: int) -> Json:
        """Make an invitation: {line, uses, seconds}, where `line` is what to type on another machine. Raises `InvitationError`."""
        address, bound = machine_of(self._agent.identity.address), self._bound()
        if not (0 < seconds <= LONGEST and 0 < uses <= MOST_USES):
            raise InvitationError(f"expected 1 to {MOST_USES} machines and at most {LONGEST // 86_400} days")
        if self._keyring() is None:
            raise InvitationError("this agent has no key that others could get; start it with `priomon up`, which makes one")
        if is_loopback(bound.host):
            raise InvitationError(f"this agent gossips at {bound}, where only this machine reaches it; start it with `priomon up`")
        if is_loopback(address.host):
            raise InvitationError("this machine has no network yet")
        from priomon_node.network.handshake import SECRET_LENGTH, code_of  # costs 2 MB that an agent which invites nobody need not pay

        secret = urandom(SECRET_LENGTH)
        self._all = [*self._all, Invitation(secret.hex(), uses, self._clock() + seconds)][-MOST:]
        place = address.host if address.port == GOSSIP_PORT else str(address)
        return {"line": f"priomon join {quote(place)} {code_of(secret)}", "uses": uses, "seconds": seconds}

    def end(self) -> int:
        """End all invitations; returns how many were open."""
        now, opened = self._clock(), self._open()
        for each in opened:
            each.ends = now
        return len(opened)

    def show(self) -> list[Json]:
        """The open invitations, without their codes: {uses, ends_in_seconds, joined}, where `joined` are addresses."""
        now = self._clock()
        return [
            {"uses": each.uses, "ends_in_seconds": each.ends - now, "joined": [address for _, address in each.joined.values()]}
            for each in self._open()
        ]

    def _open(self) -> list[Invitation]:
        now = self._clock()
        return [each for each in self._all if now < each.ends]

    def answer(self, datagram: bytes, source: Address) -> bytes | None:
        """The answer to a datagram that is no gossip, None unless it proves that its sender knows a code."""
        if not self._all:
            return None
        from priomon_node.network import handshake

        if (named := handshake.invitation_of(datagram)) is None:
            return None
        now = self._clock()
        for invitation in self._all:
            secret = bytes.fromhex(invitation.secret)
            if handshake.id_of(secret) != named or (public := handshake.opened(datagram, secret)) is None:
                continue
            refusal = invitation.refusal(public.hex(), now)
            if refusal is None and public.hex() not in invitation.joined:
                invitation.joined[public.hex()] = now, source.host
            if refusal:
                return handshake.answer(public, secret, {"refused": refusal})
            welcome = self._welcome()
            while (answer := handshake.answer(public, secret, welcome)) and len(answer) > len(datagram) and welcome["seeds"]:
                welcome["seeds"].pop()  # an answer is never longer than its request
            return answer
        return None

    def _welcome(self) -> Json:
        """What a machine gets that joins: the cluster's name, all keys, the one that encrypts first, and where other nodes are."""
        agent, ring = self._agent, self._keyring()
        places = [machine_of(agent.identity.address), *(identity.address for identity in neighbours(agent))]
        return {
            "cluster": agent.cluster,
            "keys": [key.text for key in (ring.keys if ring else ())][:MOST_KEYS],
            "seeds": [str(address) for address in places if home_of(address.host) is None][:MOST_SEEDS],
        }
