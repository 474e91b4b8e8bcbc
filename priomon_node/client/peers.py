"""Requests from one agent to the HTTP API of another.

With a cluster key, they always use TLS; see network/member_tls.py.
"""

from __future__ import annotations

from collections.abc import Callable
from contextlib import closing
from dataclasses import dataclass
from ipaddress import ip_address
from typing import Any

from priomon_core.helpers.formatting import format_duration
from priomon_core.shared.status import StatusItem
from priomon_core.state.identity import Address, Identity
from priomon_core.state.nat_addresses import nat_group_of
from priomon_node.network.peers import AgentView
from priomon_node.network.tokens import TICKET_TTL_SECONDS, Tokens, sign_ticket

MAX_RESPONSE_BYTES = 16_000_000  # the size limit for an HTTP response from a peer
HTTP_TOPIC = "http"  # in the status store
REQUEST_BYTES = 1300  # the packets and headers around an answer
TLS_BYTES = 4000  # a handshake with a certificate


def estimate_request_bytes(uses_tls: bool) -> int:
    """Return what a request to a peer costs on the line, apart from its answer's body."""
    return REQUEST_BYTES + TLS_BYTES * uses_tls


@dataclass
class PeerClient:
    """An HTTP client for the API of other agents.

    `http` returns this agent's HTTP address, or None if it has none. `tls` says whether it has a
    certificate of the user's own. Requests carry a short-lived ticket instead of a token (see
    tokens.py).
    """

    agent: AgentView
    tokens: Tokens
    http: Callable[[], Address | None]
    tls: bool

    @property
    def uses_tls(self) -> bool:
        """Whether requests are encrypted."""
        return self.tls or bool(self.tokens.keys)

    def publish_port(self) -> None:
        """Tell the peers at which port this agent serves HTTP."""
        if http := self.http():
            items = {"port": StatusItem(str(http.port), importance=100)}
            self.agent.node.stores.status.publish(HTTP_TOPIC, items, self.agent.now_ns())

    def find_port(self, peer: Identity) -> int | None:
        """Return a peer's HTTP port, or None if it is unknown."""
        announced = self.agent.node.stores.status.get(peer.name, HTTP_TOPIC).get("port", "")
        if announced.isdecimal() and int(announced) < 1 << 16:
            return int(announced)
        # Most clusters use one port throughout, but on this host, that port is this agent's.
        http, own_host = self.http(), self.agent.identity.address.host
        return http.port if http and peer.address.host != own_host else None

    def find_obstacle(self, peer: Identity) -> str:
        """Return why a peer cannot be asked, or "" if it can."""
        own_group = nat_group_of(self.agent.identity.address.host)
        if nat_group_of(peer.address.host) not in (None, own_group):
            return f"{peer.name} is behind NAT"
        host = self.agent.routes.reached_at(peer.address).host
        if not self.uses_tls and ip_address(host).is_global:
            return f"{peer.name} has a public address, and the cluster has no key"
        return "" if self.find_port(peer) else f"{peer.name} has announced no HTTP port"

    def url_of(self, peer: Identity, port: int | None = None) -> str | None:
        """Return the base URL of a peer's API, or None if there is an obstacle."""
        port = port or self.find_port(peer)
        if not port or self.find_obstacle(peer):
            return None
        host = self.agent.routes.reached_at(peer.address).host
        scheme = "https" if self.tls else "http"
        return f"{scheme}://{Address(host, port)}"

    def get(self, url: str, path: str, field: str) -> dict[str, Any]:
        """Fetch `path` from the agent at `url`, and return a JSON object that contains `field`.

        This call blocks. Raises `ClientError`.
        """
        from priomon_node.client.http_client import Client, ClientError

        key = next(iter(self.tokens.keys), None)
        with closing(Client(url, sign_ticket(key) if key else None, key=key)) as client:
            try:
                return client.request("GET", path, field, max_bytes=MAX_RESPONSE_BYTES)
            except ClientError as error:
                offset = client.clock_offset if key and error.status == 401 else None
                # Both the ticket and the peer's time are in whole seconds.
                if offset is None or abs(offset) < TICKET_TTL_SECONDS - 2:
                    raise
                gap = f"{format_duration(abs(offset))} {'behind' if offset > 0 else 'ahead of'}"
                raise ClientError(f"the peer's clock is {gap} this machine's") from None
