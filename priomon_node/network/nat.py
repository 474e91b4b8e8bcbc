"""Routes datagrams to peers, and detects NAT by asking peers where they can reach this node.

The protocol identifies peers by their announced addresses. `Routes` maps those to addresses that
work (see paths.py). Only an immediate reply goes to a datagram's source without validation.

A message that goes through a relay (see `Relays` in the core) has this header on both hops:

    1 B format, 4 B key of the recipient, then the message

A NAT router may translate a node's address, or let in only replies, and only peers can see the
node's public address. Detection uses four messages. A peer that receives a datagram from an
unexpected address sends the node a *hint*. The node then sends a *question* to some peers, and each
sends an *answer* to the question's source address. Each peer also sends a *trial*, a test datagram
from a new port, both to that source and to the node's announced address. If a trial arrives, any
host can reach the node at that address.

    hint      1 B format
    question  1 B format, 8 B random number, 4 B key of the asking node, then 1 B with the value 2,
              which a node of wire format 1 omits
    answer    the question's first 13 B, then the host (4 or 16 B) and port (2 B) that the peer saw
    trial     the question's first 13 B, then 1 B: 0 if sent to the announced address, 1 if sent to
              the question's source

address_tracker.py decides when to ask, and what to do with the answers.
"""

from __future__ import annotations

import asyncio
import secrets
from collections import Counter
from collections.abc import Callable, Iterable
from dataclasses import dataclass
from ipaddress import ip_address

from priomon_core.config import SECOND
from priomon_core.state.identity import KEY_BYTES, Address
from priomon_core.state.messages import DETOUR_BYTES
from priomon_core.state.nat_addresses import local_address_of, nat_group_of
from priomon_core.state.replica import AgentReplica
from priomon_node.network.paths import MAX_PEERS, PathSelector
from priomon_node.network.udp import MAX_DATAGRAM_BYTES, Endpoint, bind_towards, to_sockaddr
from priomon_node.runtime.bounded_dict import BoundedDict
from priomon_node.runtime.concurrency import now_ns

# First bytes that no gossip message uses.
FORMAT = b"\xe3"
TO_RELAY = b"\xe5"
FROM_RELAY = b"\xe6"

NUMBER_LENGTH = 8
QUESTION_LENGTH = len(FORMAT) + NUMBER_LENGTH + KEY_BYTES
ADDRESS_LENGTHS = (4 + 2, 16 + 2)  # host and port in an answer, for IPv4 and IPv6
TRIAL_TO_ANNOUNCED = b"\0"
TRIAL_TO_SOURCE = b"\1"
WANTS_TRIALS = b"\2"

MAX_ENDPOINTS = MAX_PEERS  # how many unannounced source addresses are remembered
HINT_INTERVAL_NS = 60 * SECOND  # the minimum time between two hints to the same node
MAX_HINTED_NODES = 1024
PROBE_ATTEMPTS = 3  # because any datagram may be lost
PING_TIMEOUT_SECONDS = 0.7


class Routes:
    """Chooses the destination address of each outgoing datagram, and relays for other nodes.

    `replica` is this node's replica, and `counters` receives the number of relayed datagrams.
    `send` sends a payload to exactly the given address; without it, no new path is ever validated.
    `clock` returns nanoseconds.
    """

    def __init__(
        self,
        replica: AgentReplica,
        counters: Counter[str],
        send: Callable[[bytes, Address], None] = lambda payload, address: None,
        clock: Callable[[], int] = now_ns,
        report: Callable[..., None] = lambda event, **fields: None,
    ) -> None:
        self._replica = replica
        self._counters = counters
        self.paths = PathSelector(
            lambda: replica.key,
            replica.key_at,
            lambda payload, address: send(payload, self.endpoint(address)),
            clock,
            report,
        )
        # While a datagram is being handled: its source as the socket reported it (possibly an
        # `Endpoint`), and its sender's announced address.
        self._source: Address | None = None
        self._sender: Address | None = None
        # Earlier sources that are not announced addresses.
        self._endpoints = BoundedDict[Address, Address](MAX_ENDPOINTS)

    def set_current_source(self, source: Address | None) -> None:
        """Set the source address of the datagram being handled. Pass None when done.

        While a source is set, datagrams to that sender count as replies and go to the source.
        """
        self._source = source
        self._sender = None

    def record_source(self, announced: Address | None, source: Address) -> Address:
        """Record where a direct datagram came from, and return the address to use for its sender.

        `source` is the datagram's source address, and `announced` is the address that the sender
        advertises in gossip, if known. The result is `announced`, or `source` if that is None.
        `announced` is preferred because the source address has not been validated yet.
        """
        if announced == source:
            self._endpoints.pop(source, None)
        elif self._source is not None:
            self._endpoints[source] = self._source
        if announced is None:
            return source
        self._sender = announced
        self.paths.record_source(announced, source)
        return announced

    def destinations(self, peer: Address) -> list[Address]:
        """Return the addresses to which a datagram for a peer can be sent, best first."""
        if self._source is not None and peer in (self._sender, self._source):
            return [self._source]
        if isinstance(peer, Endpoint):  # a reply that had to wait
            return [peer]
        addresses = self.paths.destinations(peer)
        own_host = self._replica.identity.address.host
        if not addresses and nat_group_of(peer.host) == nat_group_of(own_host):
            addresses = [local_address_of(peer)]  # both are behind the same router
        return [self.endpoint(address) for address in addresses]

    def reached_at(self, announced: Address) -> Address:
        """Return the address for a new connection to a peer's machine, for example for HTTP."""
        if nat_group_of(announced.host) is not None:
            return local_address_of(announced)
        return self.paths.current(announced) or announced

    def endpoint(self, address: Address) -> Address:
        """Return `address` together with the local address to send from, if one is required.

        A specific local address is required for replies, and for addresses that may be NAT
        mappings. Other datagrams use the source address that the kernel prefers, so that a peer
        that never receives the replies still learns a working address.
        """
        if self._source is not None and address == self._source:
            return self._source
        return self._endpoints.get(address, address)

    def relay(self, datagram: bytes, source: Address) -> list[tuple[Address, bytes]]:
        """Forward a datagram for another node. Return the (recipient, payload) pairs to send."""
        recipient = self._replica.peer_of(int.from_bytes(datagram[1:DETOUR_BYTES]))
        if recipient is None:
            return []
        self._counters["datagrams_passed_on"] += 1
        return [(recipient, FROM_RELAY + datagram[1:])]


def wrap_for_relay(message: bytes, recipient_key: int) -> bytes:
    """Add the header that asks a relay to forward a message to the node with this key."""
    return TO_RELAY + recipient_key.to_bytes(KEY_BYTES) + message


@dataclass
class NatProbe:
    """The result of asking one peer for this node's public address.

    It has the address that the peer saw (`seen_at`), and says which of the peer's test datagrams
    ("trials") arrived.
    """

    peer: Address
    seen_at: Address | None = None
    reached_announced: bool = False
    reached_source: bool = False


class NatProbes:
    """Asks peers at which address they see this node, and answers the same question for them.

    `peer_of` returns the announced address of the node with a given key. The attribute `hinted` is
    set when a peer reports that it sees this node at an unexpected address.
    """

    def __init__(
        self,
        peer_of: Callable[[int], Address | None],
        send_from_new_port: Callable[[Address, bytes], None],
    ) -> None:
        self._peer_of = peer_of
        self._send_from_new_port = send_from_new_port
        self._probes: dict[bytes, NatProbe] = {}  # by question, for the latest round only
        self._hint_times = BoundedDict[int, int](MAX_HINTED_NODES)  # by node key
        self.hinted = False

    def should_send_hint(self, sender: int, announced: Address, now: int) -> bool:
        """Return whether to tell a peer now that its source and announced addresses differ."""
        if nat_group_of(announced.host) is not None:
            return False  # the node already knows that it is behind NAT
        last_hint = self._hint_times.get(sender)
        if last_hint is not None and now - last_hint < HINT_INTERVAL_NS:
            return False
        self._hint_times[sender] = now
        return True

    def build_questions(self, peers: Iterable[Address], own_key: int) -> dict[Address, bytes]:
        """Start a round of NAT detection, and return the request to send to each peer."""
        key = own_key.to_bytes(KEY_BYTES)
        questions = {peer: FORMAT + secrets.token_bytes(NUMBER_LENGTH) + key for peer in peers}
        self._probes = {question: NatProbe(peer) for peer, question in questions.items()}
        return {peer: question + WANTS_TRIALS for peer, question in questions.items()}

    def receive(self, datagram: bytes, source: Address) -> list[tuple[Address, bytes]]:
        """Handle a NAT detection message, and return the (recipient, payload) pairs to send."""
        question, rest = datagram[:QUESTION_LENGTH], datagram[QUESTION_LENGTH:]
        if datagram == FORMAT:
            self.hinted = True
        elif question in self._probes:
            self._record_result(self._probes[question], rest)
        elif len(question) == QUESTION_LENGTH and rest in (b"", WANTS_TRIALS):
            self._send_trials(question, source)
            return [(source, question + ip_address(source.host).packed + source.port.to_bytes(2))]
        return []

    @staticmethod
    def _record_result(probe: NatProbe, result: bytes) -> None:
        if result == TRIAL_TO_ANNOUNCED:
            probe.reached_announced = True
        elif result == TRIAL_TO_SOURCE:
            probe.reached_source = True
        elif len(result) in ADDRESS_LENGTHS and probe.seen_at is None:
            port = int.from_bytes(result[-2:])
            if port:
                probe.seen_at = Address(str(ip_address(result[:-2])), port)

    def _send_trials(self, question: bytes, source: Address) -> None:
        announced = self._peer_of(int.from_bytes(question[-KEY_BYTES:]))
        self._send_from_new_port(source, question + TRIAL_TO_SOURCE)
        if announced is not None and announced != source and nat_group_of(announced.host) is None:
            self._send_from_new_port(announced, question + TRIAL_TO_ANNOUNCED)

    @property
    def is_complete(self) -> bool:
        """Whether every probed peer has answered and has reached this node with a test datagram."""
        return all(
            probe.seen_at and (probe.reached_announced or probe.reached_source)
            for probe in self._probes.values()
        )

    @property
    def answers(self) -> list[NatProbe]:
        """The results from the peers that have answered in the latest round of NAT detection."""
        return [probe for probe in self._probes.values() if probe.seen_at is not None]


async def answers_ping(encode_ping: Callable[[], bytes], target: Address) -> bool:
    """Return whether the node at `target` answers a ping that is sent from a fresh port."""
    loop = asyncio.get_running_loop()
    with bind_towards(target) as sock:
        for _ in range(PROBE_ATTEMPTS):
            try:
                async with asyncio.timeout(PING_TIMEOUT_SECONDS):
                    await loop.sock_sendto(sock, encode_ping(), to_sockaddr(*target))
                    await loop.sock_recv(sock, MAX_DATAGRAM_BYTES)
                    return True
            except OSError:  # includes TimeoutError
                continue
    return False
