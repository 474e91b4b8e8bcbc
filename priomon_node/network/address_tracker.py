"""Keeps an agent's announced address equal to the address at which its peers can reach it.

The tracker sends NAT probes to peers (see nat.py) when the machine's address changes, when a peer
hints that it sees this node at an unexpected address, and after the node was suspected. The address
at which most peers reach the node is announced until the machine's own address changes again. If
peers cannot reach the node at all, it announces a special address that marks it as outbound-only
(see `nat_group_of` in the core), and retries periodically.

An address that changes constantly is announced only about once a minute.
"""

from __future__ import annotations

import asyncio
from collections import Counter
from collections.abc import Callable, Sequence
from contextlib import suppress
from dataclasses import replace
from ipaddress import ip_address

from priomon_core.config import SECOND
from priomon_core.errors import PriomonError
from priomon_core.shared.status import StatusItem
from priomon_core.state.identity import Address
from priomon_core.state.nat_addresses import hashed_address, nat_address, nat_group_of
from priomon_node.network.address import is_local, is_successor
from priomon_node.network.nat import PROBE_ATTEMPTS, NatProbe
from priomon_node.network.peers import HOST_TOPIC, AgentView, live_peers
from priomon_node.settings.values import is_loopback

ADDRESS_CHECK_INTERVAL_NS = 10 * SECOND  # a lost address or a NAT hint triggers an earlier check
PROBE_INTERVAL_SECONDS = 10  # the minimum time between two rounds of probes
MAX_PROBED_PEERS = 5
PROBE_TIMEOUT_SECONDS = 0.4
POLL_INTERVAL_SECONDS = 0.05  # while waiting for answers
OUTBOUND_ONLY_RETRY_SECONDS = 600.0
SUBNET_PREFIX_BYTES = {4: 3, 6: 8}  # by IP version: the usual /24 and /64


class AddressTracker:
    """Updates the announced address of an agent.

    `find(host)` takes the machine's previous IP address and returns its current address, or None if
    there is no network. `find` and `check` raise `PriomonError` for an address that the agent must
    not use. `has_host(host)` returns whether the machine still has that IP address.
    """

    def __init__(
        self,
        agent: AgentView,
        find: Callable[[str], Address | None],
        check: Callable[[Address], None],
        report: Callable[..., None],
        has_host: Callable[[str], bool] = lambda host: True,
    ) -> None:
        self._agent = agent
        self._find = find
        self._check = check
        self._report = report
        self._has_host = has_host
        self._local = agent.identity.address  # the machine's own address, before any NAT
        self._next_check = agent.now_ns() + ADDRESS_CHECK_INTERVAL_NS
        self._check_now = asyncio.Event()
        self._needs_probe = False
        self._incarnation = 0
        self._outbound_only_seconds = 0.0
        self._last_disagreement: set[Address | None] = set()
        self._last_error = ""

    async def discover(self) -> None:
        """Ask peers for this node's public address before gossip starts.

        This is skipped if all peers are in this machine's subnet.
        """
        if not all(_is_same_subnet(peer, self._local) for peer in self._agent.peers.list):
            self._announce(await self._probe(self._local))

    def poll(self) -> None:
        """Wake the `track` task if this node's address needs checking. Call this once a second."""
        if self._has_reason_to_probe():
            self._needs_probe = True
        is_due = self._needs_probe or self._agent.now_ns() >= self._next_check
        with suppress(OSError):  # a lack of resources says nothing about the network
            if is_due or not self._has_host(self._local.host):
                self._check_now.set()

    async def track(self, fixed: bool) -> None:
        """Track changes of the machine's address until cancelled.

        If `fixed` is true, the announced address comes from a setting and stays the same; only the
        socket is rebound.
        """
        while True:
            await self._check_now.wait()
            self._check_now.clear()
            needs_probe, self._needs_probe = self._needs_probe, False
            self._next_check = self._agent.now_ns() + ADDRESS_CHECK_INTERVAL_NS
            try:
                local = self._find(self._local.host)
            except (PriomonError, OSError) as error:
                local = None
                self._report_error(error)
            if fixed:
                continue
            announced = self._agent.identity.address
            if local is not None and local != self._local:
                previous, self._local = self._local, local
                is_deprecated = announced == previous and is_successor(local.host, previous.host)
                self._announce(await self._probe(local, is_deprecated))
            elif needs_probe:
                self._announce(await self._probe(announced))
                await asyncio.sleep(PROBE_INTERVAL_SECONDS)

    def _announce(self, address: Address) -> None:
        if address != self._agent.identity.address:
            try:
                self._check(address)
                self._agent.set_address(address)
            except PriomonError as error:
                self._report_error(error)

    def _report_error(self, error: Exception) -> None:
        if str(error) != self._last_error:
            self._last_error = str(error)
            self._report("own address not found", reason=self._last_error)

    def _has_reason_to_probe(self) -> bool:
        """Return whether to ask peers for this node's public address again.

        That is due if a peer reported an unexpected source address, if this node was suspected of
        being down, or if it has been unable to receive unsolicited datagrams for
        `OUTBOUND_ONLY_RETRY_SECONDS` while no node saves data.
        """
        agent = self._agent
        was_hinted = agent.nat_probes.hinted
        agent.nat_probes.hinted = False
        # The incarnation number rises with each refuted suspicion, and resets with a new identity.
        detection = agent.node.detection
        incarnation = 0 if detection is None else detection.membership.incarnation
        was_suspected = incarnation > self._incarnation
        self._incarnation = incarnation
        if nat_group_of(agent.identity.address.host) is None or agent.replica.levels:
            self._outbound_only_seconds = 0.0
        else:
            self._outbound_only_seconds += 1
        is_retry_due = self._outbound_only_seconds > OUTBOUND_ONLY_RETRY_SECONDS
        return was_hinted or was_suspected or is_retry_due

    async def _probe(self, default: Address, is_deprecated: bool = False) -> Address:
        """Return the address at which peers reach this node, or `default` if none answers.

        The announced address is kept if it still works, unless it `is_deprecated`: a replaced
        temporary IPv6 address works only until it expires.
        """
        answers: list[NatProbe] = []
        for _ in range(PROBE_ATTEMPTS):
            answers += await self._send_probes()
            if not answers:
                return default
            if is_deprecated:
                answers = [
                    replace(answer, reached_announced=False) if answer.reached_source else answer
                    for answer in answers
                ]
            address = self._majority_address(answers, default)
            if address is not None:
                return address
        self._outbound_only_seconds = 0.0
        return self._outbound_only_address(answers)

    async def _send_probes(self) -> list[NatProbe]:
        """Ask peers once which address they see for this node, and return the timely answers."""
        self._agent.send_nat_probes(self._choose_peers())
        for _ in range(round(PROBE_TIMEOUT_SECONDS / POLL_INTERVAL_SECONDS)):
            await asyncio.sleep(POLL_INTERVAL_SECONDS)
            if self._agent.nat_probes.is_complete:
                break
        return self._agent.nat_probes.answers

    def _choose_peers(self) -> list[Address]:
        """Return the peers to probe. Prefer other subnets, which see our address after NAT."""
        detection = self._agent.node.detection
        live = [] if detection is None else detection.random_live_peers(3 * MAX_PROBED_PEERS)
        candidates = live or self._agent.peers.list
        remote = [peer for peer in candidates if not is_loopback(peer.host)]
        reachable = [peer for peer in remote if nat_group_of(peer.host) is None]
        is_held, now = self._agent.node.account.is_held, self._agent.now_ns()
        reachable = [peer for peer in reachable if not is_held(peer, now)]
        reachable.sort(key=lambda peer: _is_same_subnet(peer, self._local))
        return reachable[:MAX_PROBED_PEERS]

    def _majority_address(self, answers: Sequence[NatProbe], default: Address) -> Address | None:
        """Return the address at which most peers reach this node, or None if most cannot.

        Without a majority, return the machine's own address if any peer reaches it, and otherwise
        `default`.
        """
        # Peers in the same subnet cannot see the router, so they vote only if there are no others.
        remote = [answer for answer in answers if not _is_same_subnet(answer.peer, self._local)]
        voters = remote or answers
        votes = Counter(self._reached_address(answer) for answer in voters)
        for address, count in votes.items():
            if 2 * count > len(voters):
                return address
        if len(votes) > 1 and votes.keys() != self._last_disagreement:
            self._last_disagreement = set(votes)
            addresses = ", ".join(sorted(str(address or "none") for address in votes))
            self._report("others reach this node at different addresses", addresses=addresses)
        return self._local if self._local in votes else default

    def _reached_address(self, answer: NatProbe) -> Address | None:
        """Return the address at which one peer's test datagram reached this node, or None."""
        announced = self._agent.identity.address
        if answer.reached_announced:  # loopback is a stopgap while the machine has no network
            return self._local if is_loopback(announced.host) else announced
        if not answer.reached_source or answer.seen_at is None:
            return None
        # All addresses of one machine, such as its IPv4 and IPv6 ones, count as the same vote.
        if answer.seen_at != announced and is_local(answer.seen_at.host):
            return self._local
        return answer.seen_at

    def _outbound_only_address(self, answers: Sequence[NatProbe]) -> Address:
        """Return the address to announce if this node cannot receive unsolicited datagrams."""
        routers = Counter(
            answer.seen_at.host
            for answer in answers
            if answer.seen_at is not None and not _is_same_subnet(answer.peer, self._local)
        )
        # Without a router, the machine's own firewall is in the way, and nothing is translated.
        router = routers.most_common(1)[0][0] if routers else self._local.host
        address = nat_address(router, self._local)
        if address is not None and all(peer.address != address for peer in live_peers(self._agent)):
            return address
        is_translated = router != self._local.host and not is_local(router)
        items = {} if is_translated else {HOST_TOPIC: StatusItem(self._local.host, 100)}
        self._agent.node.stores.status.publish(HOST_TOPIC, items, self._agent.now_ns())
        return hashed_address(self._agent.identity.name, self._local.port)


def _is_same_subnet(first: Address, second: Address) -> bool:
    """Guess from their prefixes whether two addresses are in the same subnet."""
    first_ip, second_ip = ip_address(first.host), ip_address(second.host)
    if first_ip.version != second_ip.version:
        return False
    prefix = SUBNET_PREFIX_BYTES[first_ip.version]
    return first_ip.packed[:prefix] == second_ip.packed[:prefix]
