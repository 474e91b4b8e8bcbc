"""Saves that an invitation was used or revoked, before the agent confirms it.

An outdated file would reopen the invitation at the next start. If the file cannot be replaced, it
is therefore deleted, which needs no free space. The invitations keep working from memory, and the
regular save writes them again once it can. If the file cannot be deleted either, the invitations
in it are refused.
"""

from __future__ import annotations

import asyncio
from collections.abc import Callable
from contextlib import suppress

from priomon_core.state.identity import Address
from priomon_node.network.invitations import FindObstacle, Invitations
from priomon_node.network.invitations_file import FILE
from priomon_node.state.directory import StateDirectory

MAX_WAITING_REQUESTS = 256

Send = Callable[[bytes, Address], object]


class Admissions:
    """Keeps the file of an agent's `invitations` current, and delays join responses until it is."""

    def __init__(self, invitations: Invitations, state: StateDirectory) -> None:
        self._invitations = invitations
        self._state = state
        self._waiting = asyncio.Queue[tuple[bytes, Address, Send]](MAX_WAITING_REQUESTS)

    async def save(self) -> str | None:
        """Save the invitations. Return None once they are on disk, or else an error message."""
        return await self._state.commit([self._invitations.saved_file])

    async def save_or_delete(self) -> str | None:
        """Like `save`, but also succeed by deleting the outdated file."""
        failure = await self.save()
        return None if failure is None or await self._state.delete(FILE) else failure

    def accept_request(self, datagram: bytes, source: Address, send: Send) -> bool:
        """Count and queue a join request. Return False for a datagram without a valid code."""
        if self._invitations.answer_request(datagram, source) is None:
            return False
        with suppress(asyncio.QueueFull):  # the machine repeats its request
            self._waiting.put_nowait((datagram, source, send))
        return True

    async def answer_requests(self) -> None:
        """Answer the queued requests, until cancelled."""
        while True:
            datagram, source, send = await self._waiting.get()
            find_obstacle = await self._save_use()
            # Ask again, because the invitation may have been revoked in the meantime.
            if response := self._invitations.answer_request(datagram, source, find_obstacle):
                send(response, source)

    async def _save_use(self) -> FindObstacle:
        """Try to save, and return a function that refuses the invitations a restart may reopen."""
        failure = await self.save_or_delete()
        if failure is None:
            return lambda _: None
        obstacle = f"its machine cannot save its use ({failure})"
        outdated = await self._state.read(FILE)
        if outdated is None:
            return lambda _: f"{obstacle}, so invite from another"
        secrets = {invitation.secret for invitation in outdated}
        return lambda invitation: obstacle if invitation.secret in secrets else None
