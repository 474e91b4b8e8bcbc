"""Charges the HTTP requests of other agents to this machine's data budget."""

from __future__ import annotations

from collections.abc import Callable
from ipaddress import ip_address

from starlette.types import ASGIApp, Message, Receive, Scope, Send

from priomon_node.agent import Agent
from priomon_node.client.peers import estimate_request_bytes


class PeerTrafficMiddleware:
    """Counts the requests that come from another machine of the cluster."""

    def __init__(self, app: ASGIApp, get_agent: Callable[[], Agent]) -> None:
        self._app = app
        self._get_agent = get_agent

    async def __call__(self, scope: Scope, receive: Receive, send: Send) -> None:
        """Handle a request."""
        agent = self._get_agent()
        if not (agent.identity.budget and scope.get("client") and _is_peer(agent, scope)):
            return await self._app(scope, receive, send)

        async def count_and_send(message: Message) -> None:
            agent.count_http(len(message.get("body", b"")))
            await send(message)

        agent.count_http(estimate_request_bytes(bool(scope.get("is_encrypted"))))
        return await self._app(scope, receive, count_and_send)


def _is_peer(agent: Agent, scope: Scope) -> bool:
    host = scope["client"][0]
    hosts = {agent.routes.reached_at(peer).host for peer in agent.peers.known}
    return host in hosts - {agent.identity.address.host} and not ip_address(host).is_loopback
