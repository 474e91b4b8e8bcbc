"""Finds out whether a probe got no answer because of the target or because of this machine.

A machine must first hear from a majority of the cluster. For a target with a public address, it
must also have a working internet connection. Any of these shows that it has one:

1. Another probe has since been answered by a public address.
2. A member in another public network answers a ping.
3. A *reference* answers: the public target of another check that is not known to be down.

The machine is offline if there is no such sign, and two servers that were not known to be down have
stopped answering. Only addresses that the cluster already uses are contacted.

A failed lookup is blamed on the target's name if another check's name has since been resolved and
its server has answered. That name must be public too, unless the target is known to be private,
because a resolver without an uplink still answers for its local zone.
"""

from __future__ import annotations

import asyncio
from collections.abc import Awaitable, Callable, Collection, Iterable, Mapping
from dataclasses import dataclass, field, replace
from enum import Enum, auto
from itertools import islice

from priomon_core.alerting.outages import PINGS, Outages
from priomon_core.cluster.assignment import public_network_of
from priomon_core.state.identity import origin_key
from priomon_monitor.checks.candidates import location_of
from priomon_monitor.checks.definitions import CheckDefinition
from priomon_node.agent import Agent
from priomon_node.cluster.machines import Machine
from priomon_node.probes.guard import is_public, parse_address
from priomon_node.probes.result import Cause, ProbeResult
from priomon_node.settings.target import is_ip_address

PING_WAIT_SECONDS = 0.5
ROLL_CALL_ATTEMPTS = 6
MAX_PINGED_MEMBERS = 3
MAX_REFERENCES = 3
MIN_SILENT_SERVERS = 2
REFERENCE_TIMEOUT_SECONDS = 5.0

Probe = Callable[[CheckDefinition], Awaitable[ProbeResult]]


class Connectivity(Enum):
    """The state of this machine's own network, as far as it matters for one target."""

    CONNECTED = auto()
    RESOLVING = auto()  # a lookup has failed, but the resolver works for other names
    UNTESTABLE = auto()  # there is nothing to test the internet connection with
    OFFLINE = auto()
    CUT_OFF = auto()  # from the majority of the cluster


def is_unanswered(result: ProbeResult) -> bool:
    """Return whether a probe failed in a way that this machine's own network could cause."""
    return result.cause in (Cause.TIMEOUT, Cause.UNREACHABLE)


def needs_test(result: ProbeResult) -> bool:
    """Return whether a probe's failure calls for a test of this machine's own connectivity.

    That is so if the target did not answer, or if the DNS resolver failed. A lost internet
    connection can cause both.
    """
    return is_unanswered(result) or result.cause == Cause.RESOLVER


def has_public_address(result: ProbeResult) -> bool:
    """Return whether a probe tried a public address."""
    return any(is_public(parse_address(address)) for address in result.addresses)


def lacks_default_route(result: ProbeResult) -> bool:
    """Return whether a probe found no route to a public IPv4 address.

    Many machines with a working internet connection have no IPv6.
    """
    addresses = map(parse_address, result.addresses)
    has_public_ipv4 = any(address.version == 4 and is_public(address) for address in addresses)
    return result.cause == Cause.NO_ROUTE and has_public_ipv4


@dataclass(eq=False)
class ConnectivityTester:
    """Tests whether this machine's own network is to blame for a failed probe.

    `has_own_view` returns whether the agent has stopped waiting for a majority.
    `machines` returns the cluster's members by name. `references` returns other checks whose
    targets can be probed for a test, the most promising first. Its argument says whether the
    targets must be public.
    """

    agent: Agent
    outages: Outages
    has_own_view: Callable[[], bool]
    machines: Callable[[], Mapping[str, Machine]]
    references: Callable[[bool], Iterable[CheckDefinition]]
    probe: Probe
    _online_at: int = -1  # when the last probe began that a public address answered (ns)
    # The same for probes that needed the resolver, by whether the address was public.
    _resolved_at: dict[bool, int] = field(default_factory=lambda: {True: -1, False: -1})
    # When the connection is lost, all checks ask at once. They share the references' results,
    # each of which is kept with its start (ns).
    _reference_lock: asyncio.Lock = field(default_factory=asyncio.Lock)
    _reference_results: dict[str, tuple[int, ProbeResult]] = field(default_factory=dict)

    def observe(self, check: CheckDefinition, result: ProbeResult, started: int) -> None:
        """Record what a probe that began at `started` (ns) shows about this machine's network."""
        cause = result.cause
        is_answer = cause is None or not (cause.is_inconclusive or is_unanswered(result))
        if not is_answer or not result.addresses:
            return
        is_remote = has_public_address(result)
        if is_remote:
            self._online_at = max(self._online_at, started)
        if self._needs_resolver(check):
            self._resolved_at[is_remote] = max(self._resolved_at[is_remote], started)

    async def test(
        self,
        check: CheckDefinition,
        failure: ProbeResult,
        since: int,
        roll_call: bool,
        is_private: bool,
    ) -> Connectivity:
        """Return the state of this machine's network since a probe ended with `failure`.

        `since` is the time of that failure (ns). With `roll_call`, a majority of the machines must
        have been heard from since then. Otherwise the failure detector's current view is used.
        `is_private` says whether the target is known to have no public address.
        """
        if not self.has_own_view() and (
            self.outages.lacks_majority or (roll_call and not await self._hears_majority(since))
        ):
            return Connectivity.CUT_OFF
        if failure.cause == Cause.RESOLVER:
            async with self._reference_lock:
                if await self._resolves_other_names(check, since, is_private):
                    return Connectivity.RESOLVING
        elif not has_public_address(failure):
            return Connectivity.CONNECTED
        if self._online_at >= since or await self._hears_remote_member(since):
            return Connectivity.CONNECTED
        async with self._reference_lock:
            return await self._try_references(check, failure.addresses, since)

    def _needs_resolver(self, check: CheckDefinition) -> bool:
        """Return whether a check's target is found through DNS, and not in a local table."""
        host = check.target.host
        is_domain = "." in host and not is_ip_address(host) and not host.endswith(".local")
        return is_domain and check.kind != "dns" and host not in self.machines()

    async def _resolves_other_names(
        self, check: CheckDefinition, since: int, is_private: bool
    ) -> bool:
        def has_resolved() -> bool:
            return self._resolved_at[True] >= since or (
                is_private and self._resolved_at[False] >= since
            )

        by_host: dict[str, CheckDefinition] = {}
        for reference in self.references(not is_private):
            if self._needs_resolver(reference) and reference.target.host != check.target.host:
                by_host.setdefault(reference.target.host, reference)
        for reference in islice(by_host.values(), MAX_REFERENCES):
            if not has_resolved():
                await self._probe_reference(reference, since)
        return has_resolved()

    async def _hears_majority(self, since: int) -> bool:
        for _ in range(ROLL_CALL_ATTEMPTS):
            is_confirmed = self.outages.confirm_majority(since, self.agent.now_ns())
            self.agent.flush()
            if is_confirmed:
                return True
            await asyncio.sleep(PING_WAIT_SECONDS)
        return False

    async def _hears_remote_member(self, since: int) -> bool:
        detection = self.agent.node.detection
        keys = self._remote_member_keys()
        if detection is None or not keys:
            return False

        def has_heard() -> bool:
            return any(detection.direct.get(key, -1) >= since for key in keys)

        if not has_heard():
            for key in PINGS * keys[:MAX_PINGED_MEMBERS]:
                detection.ping(key)
            self.agent.flush()
            await asyncio.sleep(PING_WAIT_SECONDS)
        return has_heard()

    def _remote_member_keys(self) -> list[int]:
        """Return the keys of the live members that are reached through the internet."""
        machines = self.machines()
        own = machines.get(self.agent.identity.name)
        if own is None:
            return []
        local_networks = ("", public_network_of(own.address.host))
        return [
            origin_key(machine.name, machine.generation)
            for machine in machines.values()
            if machine.is_live
            and machine.version
            and public_network_of(machine.address.host) not in local_networks
            and location_of(machine) != location_of(own)
        ]

    async def _try_references(
        self, check: CheckDefinition, addresses: Collection[str], since: int
    ) -> Connectivity:
        silent_servers = 0
        silent_addresses = set(addresses)
        by_host: dict[str, CheckDefinition] = {}
        for reference in self.references(True):
            if reference.name == check.name:
                silent_servers += 1
            elif reference.target.host != check.target.host:
                by_host.setdefault(reference.target.host, reference)
        for reference in islice(by_host.values(), MAX_REFERENCES):
            if self._online_at >= since:
                break
            result = await self._probe_reference(reference, since)
            # Sites on one server fail together, which says nothing about this machine.
            is_other_server = silent_addresses.isdisjoint(result.addresses)
            is_silent = is_unanswered(result) and has_public_address(result)
            if result.cause == Cause.RESOLVER or (is_silent and is_other_server):
                silent_servers += 1
                silent_addresses.update(result.addresses)
        if self._online_at >= since:
            return Connectivity.CONNECTED
        if silent_servers >= MIN_SILENT_SERVERS:
            return Connectivity.OFFLINE
        return Connectivity.UNTESTABLE

    async def _probe_reference(self, reference: CheckDefinition, since: int) -> ProbeResult:
        """Probe the target of the check `reference` to test this machine's internet connection.

        An earlier result is reused if its probe began at or after `since` (ns).
        """
        results = self._reference_results = {
            name: entry for name, entry in self._reference_results.items() if entry[0] >= since
        }
        if reference.name not in results:
            started = self.agent.now_ns()
            timeout = min(reference.timeout_seconds, REFERENCE_TIMEOUT_SECONDS)
            result = await self.probe(replace(reference, timeout_seconds=timeout))
            self.observe(reference, result, started)
            results[reference.name] = started, result
        return results[reference.name][1]
