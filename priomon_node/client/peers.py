"""Requests from one agent to the HTTP API of another."""

from __future__ import annotations

from collections.abc import Callable
from contextlib import closing
from ipaddress import ip_address
from typing import TYPE_CHECKING, Any

from priomon_core.state.identity import Address, Identity
from priomon_core.state.nat_addresses import nat_group_of

if TYPE_CHECKING:
    from priomon_node.network.tokens import Tokens

from priomon_node.network.peers import AgentView

MAX_RESPONSE_BYTES = 16_000_000  # the size limit for an HTTP response from a peer


class PeerClient:
    """An HTTP client for the API of other agents.

    `http` returns this agent's HTTP address, or None if it has none; peers are assumed to use the
    same port. Peer addresses come from gossip and cannot be fully trusted, so requests carry a
    short-lived signed ticket instead of a token (see tokens.py).
    """

    def __init__(
        self, agent: AgentView, tokens: Tokens, http: Callable[[], Address | None], tls: bool
    ) -> None:
        self._agent = agent
        self._tokens = tokens
        self._http = http
        self._tls = tls

    def url_of(self, peer: Identity) -> str | None:
        """Return the base URL of a peer's API, or None if it cannot be reached safely."""
        http = self._http()
        host = self._agent.routes.reached_at(peer.address).host
        own_group = nat_group_of(self._agent.identity.address.host)
        is_reachable = nat_group_of(peer.address.host) in (None, own_group)
        if http is None or not is_reachable:
            return None
        if ip_address(host).is_global and not self._tls:
            return None  # the ticket would cross the internet in plain text
        scheme = "https" if self._tls else "http"
        return f"{scheme}://{Address(host, http.port)}"

    def get(self, url: str, path: str, field: str) -> dict[str, Any]:
        """Fetch `path` from the agent at `url`, and return a JSON object that contains `field`.

        This call blocks. Raises `ClientError`.
        """
        from priomon_node.client.http_client import Client
        from priomon_node.network.tokens import sign_ticket

        keys = self._tokens.keys
        ticket = sign_ticket(keys[0]) if keys else None
        with closing(Client(url, ticket)) as client:
            return client.request("GET", path, field, max_bytes=MAX_RESPONSE_BYTES)
