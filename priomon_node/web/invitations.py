"""The endpoints for invitations to join the cluster."""

from __future__ import annotations

from collections.abc import Callable
from dataclasses import dataclass

from starlette.exceptions import HTTPException
from starlette.requests import Request

from priomon_node.agent import Agent
from priomon_node.cluster.releases import list_outdated
from priomon_node.cluster.shared_state import SharedState
from priomon_node.network.admissions import Admissions
from priomon_node.network.invitations import Invitations
from priomon_node.network.peers import live_peers
from priomon_node.runtime.types import Json
from priomon_node.web.access import confirm_admin
from priomon_node.web.endpoints import endpoint, read_json_body, require_saved
from priomon_node.web.install import InstallApi


@dataclass
class InvitationsApi:
    """The request handlers."""

    get_agent: Callable[[], Agent]
    invitations: Invitations
    admissions: Admissions
    shared_state: SharedState
    install: InstallApi

    @endpoint("GET /v1/invitations")
    def list_invitations(self, request: Request) -> Json:
        """Return the open invitations, without their codes."""
        return {"invitations": self.invitations.list_open()}

    @endpoint("POST /v1/invitations")
    async def create_invitation(self, request: Request) -> Json:
        """Create an invitation: {"seconds": 3600, "uses": 10}. The page adds "password"."""
        body = await read_json_body(request)
        confirm_admin(request, body.get("password"))  # an invitation gives away the cluster key
        try:
            seconds = float(body["seconds"])
            uses = int(body["uses"])
        except (ArithmeticError, LookupError, TypeError, ValueError):
            raise HTTPException(400, 'expected {"seconds": 3600, "uses": 10}') from None
        invitation = self.invitations.invite(seconds, uses)
        token = invitation.pop("download_token")
        wheel = await self.install.describe_wheel(token, request.url.scheme)
        warnings = []
        if failure := await self.admissions.save():  # an error would withhold the working code
            warnings.append(f"the invitation could not be saved, so a restart ends it: {failure}")
        return {"invitation": invitation | {"wheel": wheel}, "warnings": warnings}

    @endpoint("DELETE /v1/invitations")
    async def revoke_invitations(self, request: Request) -> Json:
        """Revoke the invitations of all members, and name the members that do not know it yet."""
        agent = self.get_agent()
        count = self.invitations.revoke_all()
        is_shared = len(agent.registry.members) > 1 or agent.is_cut_off or not agent.is_alone
        if is_shared:
            self.invitations.revoke_everywhere(agent.now_ns())
            agent.flush()
        await self.revoke_own()
        if is_shared:
            require_saved(await self.shared_state.commit())
        peers = live_peers(agent)
        reached = {agent.identity.name, *(peer.name for peer in peers)}
        return {
            "ended": count,
            "outdated": list_outdated(peers),
            "unreachable": sorted(agent.registry.members.keys() - reached),
        }

    async def revoke_own(self) -> None:
        """Revoke this agent's invitations, and fail unless that outlasts a restart."""
        self.invitations.revoke_all()
        if failure := await self.admissions.save_or_delete():
            problem = "a restart may reopen this machine's invitations, because it cannot save"
            raise HTTPException(507, f"{problem}: {failure}; repair its disk, and try again")
