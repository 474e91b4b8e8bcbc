"""The endpoints for invitations to join the cluster."""

from __future__ import annotations

from typing import TYPE_CHECKING

from starlette.exceptions import HTTPException
from starlette.requests import Request

from priomon_node.network.admissions import Admissions
from priomon_node.network.invitations import Invitations
from priomon_node.runtime.types import Json
from priomon_node.web.access import confirm_admin
from priomon_node.web.endpoints import endpoint, read_json_body, require_saved

if TYPE_CHECKING:
    from priomon_node.web.install import InstallApi


class InvitationsApi:
    """The request handlers."""

    def __init__(
        self, invitations: Invitations, admissions: Admissions, install: InstallApi
    ) -> None:
        self._invitations = invitations
        self._admissions = admissions
        self._install = install

    @endpoint("GET /v1/invitations")
    def list_invitations(self, request: Request) -> Json:
        """Return the open invitations, without their codes."""
        return {"invitations": self._invitations.list_open()}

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
        invitation = self._invitations.invite(seconds, uses)
        token = invitation.pop("download_token")
        wheel = await self._install.describe_wheel(token, request.url.scheme)
        warnings = []
        if failure := await self._admissions.save():  # an error would withhold the working code
            warnings.append(f"the invitation could not be saved, so a restart ends it: {failure}")
        return {"invitation": invitation | {"wheel": wheel}, "warnings": warnings}

    @endpoint("DELETE /v1/invitations")
    async def revoke_invitations(self, request: Request) -> Json:
        """Revoke all of this agent's invitations."""
        count = self._invitations.revoke_all()
        require_saved(await self._admissions.save_or_delete())
        return {"ended": count}
