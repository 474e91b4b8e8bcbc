"""Requests from one agent to the HTTP API of another.

Agents know each other by IP address, which a certificate rarely lists. An agent with HTTPS
therefore gossips its certificate's fingerprint, which the cluster key authenticates.
"""

from __future__ import annotations

from collections.abc import Callable
from contextlib import closing, suppress
from ipaddress import ip_address
from typing import TYPE_CHECKING, Any

from priomon_core.formatting import format_duration
from priomon_core.shared.status import StatusItem
from priomon_core.state.identity import Address, Identity
from priomon_core.state.nat_addresses import nat_group_of

if TYPE_CHECKING:
    from priomon_node.network.tokens import Tokens

from priomon_node.network.peers import AgentView
from priomon_node.runtime.bounded_dict import BoundedDict

MAX_RESPONSE_BYTES = 16_000_000  # the size limit for an HTTP response from a peer
MAX_FINGERPRINTS = 10_000
TLS_TOPIC, FINGERPRINT_KEY = "tls", "sha256"  # in the status store
IMPORTANCE = 100


class PeerClient:
    """An HTTP client for the API of other agents.

    `http` returns this agent's HTTP address, or None if it has none; its port is the default for
    peers. Peer addresses come from gossip and cannot be fully trusted, so requests carry a
    short-lived signed ticket instead of a token (see tokens.py).
    """

    def __init__(
        self, agent: AgentView, tokens: Tokens, http: Callable[[], Address | None], tls: bool
    ) -> None:
        self._agent = agent
        self._tokens = tokens
        self._http = http
        self.uses_tls = tls
        # By URL, because `get` runs in a thread, where it cannot read the status store.
        self._fingerprints = BoundedDict[str, str | None](MAX_FINGERPRINTS)

    def publish_fingerprint(self, fingerprint: str | None, now: int) -> None:
        """Tell the peers which certificate this agent serves."""
        items = {FINGERPRINT_KEY: StatusItem(fingerprint, IMPORTANCE)} if fingerprint else {}
        self._agent.node.stores.status.publish(TLS_TOPIC, items, now)

    def url_of(self, peer: Identity, port: int | None = None) -> str | None:
        """Return the base URL of a peer's API, or None if it cannot be reached safely."""
        http = self._http()
        host = self._agent.routes.reached_at(peer.address).host
        own_group = nat_group_of(self._agent.identity.address.host)
        is_reachable = nat_group_of(peer.address.host) in (None, own_group)
        if http is None or not is_reachable:
            return None
        if ip_address(host).is_global and not self.uses_tls:
            return None  # the ticket would cross the internet in plain text
        scheme = "https" if self.uses_tls else "http"
        url = f"{scheme}://{Address(host, port or http.port)}"
        if self.uses_tls and self._tokens.keys:
            published = self._agent.node.stores.status.get(peer.name, TLS_TOPIC)
            self._fingerprints[url] = published.get(FINGERPRINT_KEY)
        return url

    def get(self, url: str, path: str, field: str) -> dict[str, Any]:
        """Fetch `path` from the agent at `url`, and return a JSON object that contains `field`.

        This call blocks. Raises `ClientError`.
        """
        from priomon_node.client.http_client import Client, ClientError, UntrustedError
        from priomon_node.network.tokens import TICKET_TTL_SECONDS, sign_ticket

        keys = self._tokens.keys
        ticket = sign_ticket(keys[0]) if keys else None

        def request(fingerprint: str | None) -> dict[str, Any]:
            with closing(Client(url, ticket, fingerprint=fingerprint)) as client:
                try:
                    return client.request("GET", path, field, max_bytes=MAX_RESPONSE_BYTES)
                except ClientError as error:
                    offset = client.clock_offset if ticket and error.status == 401 else None
                    # Both the ticket and the peer's time are in whole seconds.
                    if offset is None or abs(offset) < TICKET_TTL_SECONDS - 2:
                        raise
                    raise ClientError(_describe_clock_offset(offset)) from None

        if fingerprint := self._fingerprints.get(url):
            with suppress(UntrustedError):  # a proxy may have a valid certificate of its own
                return request(fingerprint)
        return request(None)


def _describe_clock_offset(offset: float) -> str:
    side = "behind" if offset > 0 else "ahead of"
    return f"the peer's clock is {format_duration(abs(offset))} {side} this machine's"
