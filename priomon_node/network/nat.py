"""Routes datagrams to peers, and finds out at which address peers reach this node.

The protocol identifies peers by the addresses that they announce. `Routes` maps those to the
addresses that work (see paths.py). Only an immediate reply goes to the source of a datagram without
validation.

What has to go over a relay (see `Relays` in the core) has 5 bytes more, and so has what the relay
passes on:

    1 B format, 4 B key of the recipient, and the message

A NAT may translate a node's address, or let only answers in. Then only peers know where the node is
seen. A peer that hears it from an unexpected address sends a hint. The node then asks some peers,
and each answers to where the question came from. Each also sends a trial from a new port, there and
to the node's known address. If a trial arrives, anybody can reach the node at that address.

    hint      1 B format
    question  1 B format, 8 B random number, 4 B key of the node that asks, 1 B: 2 (left out if either speaks only format 1)
    answer    the same without the last byte, then 4 or 16 B host and 2 B port
    trial     as in an answer, then 1 B: 0 if it goes to the known address, 1 if it goes to where the question came from

A node follows the address of its machine. It also asks after anybody suspected it. Where most of
the others reach it is its address, until its machine gets another one. If they do not reach it at
all, it goes by an address of those that can only call out (see `nat_group_of` in the core), and
tries again now and then.
"""

from __future__ import annotations

import asyncio
import secrets
from collections import Counter
from collections.abc import Callable, Mapping, Sequence
from contextlib import suppress
from dataclasses import dataclass, field, replace
from ipaddress import ip_address
from typing import TYPE_CHECKING

from priomon_core.config import SECOND
from priomon_core.errors import PriomonError
from priomon_core.identity import (
    KEY_BYTES,
    Address,
    hashed_address,
    local_address_of,
    nat_address,
    nat_group_of,
)
from priomon_core.messages import DETOUR_BYTES
from priomon_core.replica import AgentReplica
from priomon_node.concurrency import now_ns
from priomon_node.network import BoundedDict
from priomon_node.network.address import is_local, is_successor
from priomon_node.network.paths import MAX_PEERS, PathSelector
from priomon_node.network.peers import live_peers
from priomon_node.network.udp import MAX_DATAGRAM_BYTES, bind_towards, to_sockaddr

if TYPE_CHECKING:
    from priomon_node.agent import Agent

TO_RELAY, FROM_RELAY = b"\xe5", b"\xe6"  # the first byte, which no gossip has
MAX_ENDPOINTS = MAX_PEERS  # unannounced source addresses that are remembered


class Routes:
    """The routes from the node of `replica` to all others. `counters` counts the datagrams that it
    relays.

    `send` sends a payload to exactly the given address, and `clock` returns ns. Without `send`, no
    new path is ever validated.
    """

    def __init__(
        self,
        replica: AgentReplica,
        counters: Counter[str],
        send: Callable[[bytes, Address], None] = lambda payload, address: None,
        clock: Callable[[], int] = now_ns,
        report: Callable[..., None] = lambda kind, **fields: None,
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
        # Of the datagram that is being handled, as the socket gave it (see `Endpoint`).
        self._source: Address | None = None
        self._sender: Address | None = None  # the address that its sender announces
        # Earlier sources that are not announced addresses.
        self._endpoints = BoundedDict[Address, Address](MAX_ENDPOINTS)

    def set_current_source(self, source: Address | None) -> None:
        """Begin to handle a datagram from `source`, or finish with None.

        Datagrams to its sender are replies in between.
        """
        self._source, self._sender = source, None

    def record_source(self, announced: Address | None, source: Address) -> Address:
        """Record that a datagram came directly from the node at the `announced` address. Return the
        peer to tell the protocol.

        The protocol always gets the announced address if there is one, so that it never keeps an
        address that was not validated.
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
        """Return the addresses to which a datagram for a peer can be sent, the best one first."""
        if self._source is not None and peer in (self._sender, self._source):
            return [self._source]
        addresses = self.paths.destinations(peer)
        if not addresses and nat_group_of(peer.host) == nat_group_of(
            self._replica.identity.address.host
        ):
            addresses = [local_address_of(peer)]  # both are behind the same router
        return [self.endpoint(address) for address in addresses]

    def reached_at(self, announced: Address) -> Address:
        """Return the address at which this machine can open a new connection to a peer's machine,
        such as for HTTP.
        """
        if nat_group_of(announced.host) is not None:
            return local_address_of(announced)
        return self.paths.current(announced) or announced

    def endpoint(self, address: Address) -> Address:
        """Return `address` together with the local address to send from, if that matters.

        It matters for replies, and for addresses that may be NAT mappings. Everything else leaves
        from the address that the kernel prefers, so that a peer which never gets the replies still
        learns an address that works.
        """
        if self._source is not None and address == self._source:
            return self._source
        return self._endpoints.get(address, address)

    def relay(self, detour: bytes, source: Address) -> list[tuple[Address, bytes]]:
        """Be the relay of a datagram; returns what to send, and where."""
        peer = self._replica.peer_of(int.from_bytes(detour[1:DETOUR_BYTES]))
        self._counters["datagrams_passed_on"] += peer is not None
        return [] if peer is None else [(peer, FROM_RELAY + detour[1:])]


def wrap_for_relay(message: bytes, goal: int) -> bytes:
    """A message for the node with the key `goal`, as it goes to a relay."""
    return TO_RELAY + goal.to_bytes(KEY_BYTES) + message


FORMAT = b"\xe3"  # the first byte, which no gossip has
NUMBER_LENGTH = 8
QUESTION_LENGTH = len(FORMAT) + NUMBER_LENGTH + KEY_BYTES
TRIAL_TO_ANNOUNCED, TRIAL_TO_SOURCE, WANTS_TRIALS = b"\0", b"\1", b"\2"
HINT_INTERVAL_NS = 60 * SECOND  # between two hints to one node
MAX_HINTED_NODES = 1024  # nodes that are remembered


@dataclass
class NatProbe:
    """What one other node said: where it has `seen` this one, and whether trials came to the
    address that is `known` and `there`.

    One that `tries` nothing, because it speaks only format 1, is taken to reach this node where it
    has seen it.
    """

    peer: Address
    seen_at: Address | None = None
    reached_announced: bool = False
    reached_source: bool = False
    sends_trials: bool = True


class NatProbes:
    """Asks peers where they see this node, and answers their questions. `peer_of` gives the known
    address of the node with a key.

    `hinted` is set by a hint.
    """

    def __init__(
        self,
        peer_of: Callable[[int], Address | None],
        send_from_new_port: Callable[[Address, bytes], None],
    ) -> None:
        self._peer_of = peer_of
        self._send_from_new_port = send_from_new_port
        self._asked: dict[bytes, NatProbe] = {}  # the last questions
        self._hinted = BoundedDict[int, int](MAX_HINTED_NODES)  # when nodes got a hint (ns), by key
        self.hinted = False

    def should_send_hint(self, sender: int, announced: Address, now: int) -> bool:
        """Whether to tell the node with the key `sender` that it was not heard from its `announced`
        address; once in a while.
        """
        if (
            nat_group_of(announced.host) is not None
            or now - self._hinted.get(sender, now - HINT_INTERVAL_NS) < HINT_INTERVAL_NS
        ):
            return False
        self._hinted[sender] = now
        return True

    def build_questions(self, others: Mapping[Address, bool], key: int) -> list[bytes]:
        """A new question from the node with this key to each of `others`, which says who tries.

        Earlier questions are forgotten.
        """
        questions = [
            FORMAT + secrets.token_bytes(NUMBER_LENGTH) + key.to_bytes(KEY_BYTES) for _ in others
        ]
        self._asked = {
            question: NatProbe(other, sends_trials=tries)
            for question, (other, tries) in zip(questions, others.items(), strict=True)
        }
        return [
            question + WANTS_TRIALS if tries else question
            for question, tries in zip(questions, others.values(), strict=True)
        ]

    def receive(self, datagram: bytes, source: Address) -> list[tuple[Address, bytes]]:
        """Take a hint, a question, an answer or a trial; returns what to send."""
        self.hinted |= datagram == FORMAT
        question, more = datagram[:QUESTION_LENGTH], datagram[QUESTION_LENGTH:]
        if (probe := self._asked.get(question)) is not None:
            probe.reached_announced |= more == TRIAL_TO_ANNOUNCED
            probe.reached_source |= more == TRIAL_TO_SOURCE
            if len(more) in (4 + 2, 16 + 2) and any(more[-2:]) and probe.seen_at is None:
                probe.seen_at = Address(str(ip_address(more[:-2])), int.from_bytes(more[-2:]))
                probe.reached_source |= not probe.sends_trials
        elif len(question) == QUESTION_LENGTH and more in (b"", WANTS_TRIALS):
            known = self._peer_of(int.from_bytes(question[-KEY_BYTES:]))
            self._send_from_new_port(source, question + TRIAL_TO_SOURCE)
            if known is not None and known != source and nat_group_of(known.host) is None:
                self._send_from_new_port(known, question + TRIAL_TO_ANNOUNCED)
            return [(source, question + ip_address(source.host).packed + source.port.to_bytes(2))]
        return []

    @property
    def is_complete(self) -> bool:
        """Whether all who were asked have answered and reached this node."""
        return all(
            probe.seen_at and (probe.reached_announced or probe.reached_source)
            for probe in self._asked.values()
        )

    @property
    def answers(self) -> list[NatProbe]:
        """What those said who answered."""
        return [probe for probe in self._asked.values() if probe.seen_at is not None]


# Between two looks at the machine, unless it has lost its address or somebody has seen it
# elsewhere.
ADDRESS_CHECK_INTERVAL_NS = 10 * SECOND
PROBE_INTERVAL_SECONDS = 10  # seconds between two times that others are asked
MAX_PROBED_PEERS = 5
PROBE_ATTEMPTS = 3  # to get answers, as each may be lost
PROBE_TIMEOUT_SECONDS = 0.4  # seconds that an answer may take
PING_TIMEOUT_SECONDS = 0.7  # seconds that the answer to a ping may take
POLL_INTERVAL_SECONDS = 0.05  # seconds between two looks for answers
# Seconds after which a node that could only call out tries whether it can be reached now.
OUTBOUND_ONLY_RETRY_SECONDS = 600.0
SUBNET_PREFIX_BYTES = {4: 3, 6: 8}  # bytes that two addresses of one network share, usually


@dataclass(eq=False)
class AddressTracker:
    """Moves `agent` to where it is reached.

    `find` takes the host where its machine was reached, and returns the address where it is now,
    None without a network. `check` raises a `PriomonError` for an address at which the agent must
    not be, and so may `find`. `has` says whether the machine still has an address.
    """

    _agent: Agent
    _find: Callable[[str], Address | None]
    _check: Callable[[Address], None]
    _report: Callable[..., None]
    _has: Callable[[str], bool] = lambda host: True
    _soon: asyncio.Event = field(default_factory=asyncio.Event)  # look now,
    _asks: bool = False  # and ask others, too
    _refuted: int = 0  # suspicions
    _calls_out: float = 0.0  # seconds
    _disputed: set[Address | None] = field(default_factory=set)
    _flaw: str = ""

    def __post_init__(self) -> None:
        self._machine, self._due = (
            self._agent.identity.address,
            self._agent.now_ns() + ADDRESS_CHECK_INTERVAL_NS,
        )

    async def discover(self) -> None:
        """Find out where others reach this node before they hear of it, if any may be outside its
        network.
        """
        if not all(_is_near(peer, self._machine) for peer in self._agent.peers.list):
            self._move(await self._reached(self._machine))

    def poll(self) -> None:
        """Heed what others say, and whether the machine still has its address; to be called once a
        second.
        """
        self._asks |= self._is_doubted()
        with suppress(OSError):  # it is short of something, which says nothing of the network
            if self._asks or self._agent.now_ns() >= self._due or not self._has(self._machine.host):
                self._soon.set()

    async def track(self, fixed: bool) -> None:
        """Follow the machine.

        If the place is `fixed`, the agent keeps its address; else it also goes by what others say
        when asked.
        """
        while True:
            await self._soon.wait()
            doubted, machine = self._asks, None
            self._soon.clear()
            self._asks, self._due = False, self._agent.now_ns() + ADDRESS_CHECK_INTERVAL_NS
            try:
                machine = self._find(self._machine.host)
            except (PriomonError, OSError) as error:  # it stays where it is
                self._refuse(error)
            if fixed:
                continue
            if machine is not None and machine != self._machine:
                former, self._machine = self._machine, machine
                is_replaced = self._agent.identity.address == former and is_successor(
                    machine.host, former.host
                )
                self._move(await self._reached(machine, is_replaced))
            elif doubted:
                self._move(await self._reached(self._agent.identity.address))
                await asyncio.sleep(PROBE_INTERVAL_SECONDS)

    def _move(self, address: Address) -> None:
        if address != self._agent.identity.address:
            try:
                self._check(address)
                self._agent.set_address(address)
            except PriomonError as error:
                self._refuse(error)

    def _refuse(self, error: Exception) -> None:
        if str(error) != self._flaw:
            self._flaw = str(error)
            self._report("own address not found", reason=self._flaw)

    def _is_doubted(self) -> bool:
        """Whether anybody suspected this node, or saw it elsewhere, since the last call; or whether
        it could only call out for long.
        """
        agent = self._agent
        hinted, agent.nat_probes.hinted = agent.nat_probes.hinted, False
        refuted = 0 if agent.watch is None else agent.watch.membership.incarnation
        before, self._refuted = self._refuted, refuted
        self._calls_out = (
            0.0 if nat_group_of(agent.identity.address.host) is None else self._calls_out + 1
        )
        # The number of refutations begins again with every identity.
        return hinted or refuted > before or self._calls_out > OUTBOUND_ONLY_RETRY_SECONDS

    async def _reached(self, default: Address, is_replaced: bool = False) -> Address:
        """Return where others reach this node, or `default` if nobody answers.

        An address that still works is kept, unless it `is_replaced`: a deprecated IPv6 address
        works only until it expires.
        """
        agent, machine, answers = self._agent, self._machine, list[NatProbe]()
        for _ in range(PROBE_ATTEMPTS):
            agent.send_nat_probes(self._others())
            for _ in range(round(PROBE_TIMEOUT_SECONDS / POLL_INTERVAL_SECONDS)):
                await asyncio.sleep(POLL_INTERVAL_SECONDS)
                if agent.nat_probes.is_complete:
                    break
            answers += agent.nat_probes.answers
            if is_replaced:
                answers = [
                    replace(answer, reached_announced=False) if answer.reached_source else answer
                    for answer in answers
                ]
            place = self._judge(answers, machine, default) if answers else default
            if place is not None:
                return place
        self._calls_out = 0.0
        return self._home(answers, machine)

    def _others(self) -> list[Address]:
        """Whom to ask: first those outside the machine's network, which know most."""
        watch, peers = self._agent.watch, self._agent.peers
        others = (
            watch.random_live_peers(3 * MAX_PROBED_PEERS) if watch is not None else []
        ) or peers.list
        return sorted(
            (peer for peer in others if nat_group_of(peer.host) is None),
            key=lambda peer: _is_near(peer, self._machine),
        )[:MAX_PROBED_PEERS]

    def _judge(
        self, answers: Sequence[NatProbe], machine: Address, default: Address
    ) -> Address | None:
        """Where more than half of the others reach this node, None if they do not.

        Those in its own network know nothing of routers.
        """
        present = self._agent.identity.address
        far = [each for each in answers if not _is_near(each.peer, machine)] or answers
        places: Counter[Address | None] = Counter()
        for each in far:
            place = (
                present if each.reached_announced else each.seen_at if each.reached_source else None
            )
            # A machine with several addresses, such as of IPv4 and IPv6, is reached at all of them.
            places[
                machine
                if place is not None and place != present and is_local(place.host)
                else place
            ] += 1
        for place, count in places.items():
            if 2 * count > len(far):
                return place
        if len(places) > 1 and places.keys() != self._disputed:
            self._disputed = {*places}
            addresses = ", ".join(sorted(str(place or "none") for place in places))
            self._report("others reach this node at different addresses", addresses=addresses)
        return machine if machine in places else default

    def _home(self, answers: Sequence[NatProbe], machine: Address) -> Address:
        """An address for a node that can only call out."""
        agent = self._agent
        routers = Counter(
            each.seen_at.host
            for each in answers
            if each.seen_at is not None and not _is_near(each.peer, machine)
        )
        address = nat_address(routers.most_common(1)[0][0], machine) if routers else None
        if address is None or address in [other.address for other in live_peers(agent)]:
            address = hashed_address(agent.identity.name, machine.port)
        return address


def _is_near(other: Address, machine: Address) -> bool:
    """Whether another node is in the same network as this machine, as far as addresses tell."""
    hosts = ip_address(other.host), ip_address(machine.host)
    shared = SUBNET_PREFIX_BYTES[hosts[1].version]
    return (
        hosts[0].version == hosts[1].version
        and hosts[0].packed[:shared] == hosts[1].packed[:shared]
    )


async def answers_ping(agent: Agent, target: Address) -> bool:
    """Whether the node at `target` answers a ping of `agent` from a new port."""
    loop = asyncio.get_running_loop()
    with bind_towards(target) as channel:
        for _ in range(PROBE_ATTEMPTS):
            try:
                async with asyncio.timeout(PING_TIMEOUT_SECONDS):
                    await loop.sock_sendto(channel, agent.encode_ping(), to_sockaddr(*target))
                    await loop.sock_recv(channel, MAX_DATAGRAM_BYTES)
                    return True
            except OSError:  # TimeoutError is one
                continue
    return False
