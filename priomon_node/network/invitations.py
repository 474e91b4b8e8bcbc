"""Issues invitations, and answers join requests with the agent's current keys and peers.

An invitation has a secret code, an expiry time and a maximum number of machines. A machine that
repeats its request because the response was lost counts once. A machine that uses an expired or
exhausted invitation gets a response with the reason.

An invitation is valid only for the keys that the agent had when it was created. Otherwise a machine
that was locked out by a change of key could use its old invitation to fetch the new key.

Any member can revoke the invitations of all, by writing a new *marker* to the configuration store.
An invitation is valid only under the marker that it was created with, so no clocks are compared.

If a use or a revocation cannot be saved on a full disk, the outdated file is deleted. The
invitations keep working, but a restart then ends all of them.
"""

from __future__ import annotations

import hmac
import time
from collections.abc import Callable, Iterable
from os import urandom
from shlex import quote
from typing import Any

from priomon_core.errors import PriomonError
from priomon_core.state.identity import Address
from priomon_core.state.nat_addresses import nat_group_of
from priomon_node.network.invitations_file import (
    FILE,
    Invitation,
    add_missing_keys,
    dump_invitations,
)
from priomon_node.network.keys import Keyring
from priomon_node.network.peers import AgentView, find_local_address, live_peers
from priomon_node.settings.values import GOSSIP_PORT, is_loopback
from priomon_node.state.directory import SavedFile

MAX_INVITATIONS = 32  # older ones are forgotten
MAX_USES = 1000
MAX_LIFETIME_SECONDS = 30 * 86_400
# A response must fit into one datagram.
MAX_KEYS = 12
MAX_SEEDS = 8
MARKER_KEY = "invitations revoked"


class InvitationError(PriomonError):
    """An invitation could not be created. The message says what to do."""


FindObstacle = Callable[[Invitation], str | None]


class Invitations:
    """The invitations that one agent has issued, starting with the `saved` ones.

    `keyring` returns the agent's current keys, `bound` the address of its gossip socket, and
    `clock` the Unix time. While `is_behind` says that the agent may have missed a revocation, the
    saved invitations are refused.
    """

    def __init__(
        self,
        agent: AgentView,
        keyring: Callable[[], Keyring | None],
        bound: Callable[[], Address],
        saved: Iterable[Invitation] | None = None,
        clock: Callable[[], float] = time.time,
        is_behind: Callable[[], bool] = lambda: False,
    ) -> None:
        self._agent = agent
        self._keyring = keyring
        self._bound = bound
        self._invitations = list(saved or ())
        self._clock = clock
        self._is_behind = is_behind
        self._restored = {invitation.secret for invitation in self._invitations}
        add_missing_keys(self._invitations, self._key_names)

    @property
    def saved_file(self) -> SavedFile:
        """The state file that keeps invitations across restarts. It contains their secrets."""
        return SavedFile(FILE, lambda: dump_invitations(self._apply_marker()))

    def invite(self, seconds: float, uses: int) -> dict[str, Any]:
        """Create an invitation and return {line, download_token, uses, seconds}.

        `line` is the command to run on the joining machine. Raises `InvitationError`.
        """
        address = find_local_address(self._agent)
        bound = self._bound()
        if not (0 < seconds <= MAX_LIFETIME_SECONDS and 0 < uses <= MAX_USES):
            max_days = MAX_LIFETIME_SECONDS // 86_400
            raise InvitationError(f"expected 1 to {MAX_USES} machines and at most {max_days} days")
        if self._keyring() is None:
            raise InvitationError(
                "this agent has no key to share; start it with `priomon up`, which creates one"
            )
        if is_loopback(bound.host):
            raise InvitationError(
                f"this agent gossips at {bound}, which other machines cannot reach; "
                f"restart it with --bind 0.0.0.0:{bound.port}"
            )
        if is_loopback(address.host):
            raise InvitationError(
                "cannot create an invitation, because this machine has no network yet"
            )
        # Imported late: it costs 2 MB, which an agent without invitations does not need.
        from priomon_node.network.handshake import SECRET_LENGTH, encode_code

        secret = urandom(SECRET_LENGTH)
        ends = self._clock() + seconds
        invitation = Invitation(
            secret.hex(), uses, ends, keys=self._key_names(), marker=self._marker()
        )
        self._invitations.append(invitation)
        del self._invitations[:-MAX_INVITATIONS]
        target = address.host if address.port == GOSSIP_PORT else str(address)
        line = f"priomon join {quote(target)} {encode_code(secret)}"
        token = invitation.download_token
        return {"line": line, "download_token": token, "uses": uses, "seconds": seconds}

    def allows_download(self, token: str) -> bool:
        """Return whether `token` is the download token of an open invitation."""
        tokens = (invitation.download_token for invitation in self._open())
        return token.isascii() and any(hmac.compare_digest(token, each) for each in tokens)

    def revoke_all(self) -> int:
        """Revoke this agent's open invitations, and return how many there were."""
        count = len(self._open())
        for invitation in self._invitations:
            invitation.ends = 0.0  # not the current time, because the clock can go back
        return count

    def revoke_everywhere(self, now: int) -> None:
        """Revoke the invitations of all members."""
        self._agent.node.stores.config.put({MARKER_KEY: urandom(8).hex()}, now, None)

    def _marker(self) -> str:
        entry = self._agent.node.stores.config.get(MARKER_KEY, now=0)  # it never expires
        return entry.text if entry else ""

    def _apply_marker(self) -> list[Invitation]:
        """End the invitations that another member has revoked, and return all invitations."""
        for invitation in self._invitations:
            if invitation.marker != self._marker():
                invitation.ends = 0.0
        return self._invitations

    def list_open(self) -> list[dict[str, Any]]:
        """Return the open invitations and the addresses that used each, but not the codes."""
        now = self._clock()
        return [
            {
                "uses": invitation.uses,
                "ends_in_seconds": invitation.ends - now,
                "joined": [address for _, address in invitation.joined.values()],
            }
            for invitation in self._open()
        ]

    def _open(self) -> list[Invitation]:
        now, keys = self._clock(), self._key_names()
        return [each for each in self._apply_marker() if now < each.ends and each.keys == keys]

    def _key_names(self) -> list[str]:
        keyring = self._keyring()
        return sorted(key.name for key in keyring.keys) if keyring else []

    def answer_request(
        self, datagram: bytes, source: Address, find_obstacle: FindObstacle = lambda _: None
    ) -> bytes | None:
        """Return the response to a join request, or None if the sender has no valid code.

        `find_obstacle` can return a reason to refuse even a valid invitation.
        """
        if not self._invitations:
            return None
        from priomon_node.network import handshake

        requested_id = handshake.requested_invitation_id(datagram)
        if requested_id is None:
            return None
        now = self._clock()
        for invitation in self._apply_marker():
            secret = bytes.fromhex(invitation.secret)
            if handshake.invitation_id(secret) != requested_id:
                continue
            public_key = handshake.verify_request(datagram, secret)
            if public_key is None:
                continue
            refusal = invitation.refusal_reason(public_key.hex(), now)
            if refusal is None and invitation.keys != self._key_names():
                refusal = "the cluster's keys have changed since it was created"
            if refusal is None and invitation.secret in self._restored and self._is_behind():
                refusal = "its machine has restarted, and has not caught up with the cluster yet"
            if refusal := refusal or find_obstacle(invitation):
                return handshake.encrypt_response(public_key, secret, {"refused": refusal})
            invitation.joined.setdefault(public_key.hex(), (now, source.host))
            document = self._describe_cluster()
            response = handshake.encrypt_response(public_key, secret, document)
            # Drop seeds until the response is no longer than the request, to prevent amplification.
            while response and len(response) > len(datagram) and document["seeds"]:
                document["seeds"].pop()
                response = handshake.encrypt_response(public_key, secret, document)
            return response
        return None

    def _describe_cluster(self) -> dict[str, Any]:
        """Return the cluster name, keys and seeds for a joining machine."""
        keyring = self._keyring()
        keys = keyring.keys if keyring else ()
        addresses = [find_local_address(self._agent)]
        addresses += [peer.address for peer in live_peers(self._agent)]
        seeds = [str(address) for address in addresses if nat_group_of(address.host) is None]
        return {
            "cluster": self._agent.cluster,
            "keys": [key.text for key in keys[:MAX_KEYS]],
            "seeds": seeds[:MAX_SEEDS],
        }
