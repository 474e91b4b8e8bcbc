"""Finds the member on which a check's target runs, so that the check depends on it."""

from __future__ import annotations

from collections import Counter
from collections.abc import Collection, Mapping

from priomon_core.cluster.verdict import Verdict
from priomon_core.cluster.votes import Outcome
from priomon_core.state.identity import Address
from priomon_core.state.nat_addresses import local_address_of
from priomon_node.checks.definitions import CheckDefinition
from priomon_node.cluster.machines import Machine


class MemberHosts:
    """The members by their names and addresses. One that several members share names none."""

    def __init__(self) -> None:
        self._addresses: list[tuple[str, Address]] = []
        self._members: dict[str, str] = {}

    def update(self, machines: Mapping[str, Machine]) -> None:
        """Use the current members."""
        addresses = [(name, machine.address) for name, machine in machines.items()]
        if addresses == self._addresses:
            return
        self._addresses = addresses
        pairs = {(local_address_of(address).host, name) for name, address in addresses}
        pairs |= {(name.lower(), name) for name in machines}
        counts = Counter(host for host, _ in pairs)
        self._members = {host: name for host, name in pairs if counts[host] == 1}

    def resolved_member(self, check: CheckDefinition, addresses: Collection[str]) -> str:
        """Return the member to which a probe has resolved a check's host name, or "".

        A member is known by one address, so IPv6 addresses count only if there are no others.
        """
        if check.target.host.lower() in self._members:
            return ""  # every agent can see that, without a vote
        relevant = [address for address in addresses if ":" not in address] or addresses
        members = {self._members.get(address, "") for address in relevant}
        return members.pop() if len(members) == 1 else ""

    def members_of(self, check: CheckDefinition, verdict: Verdict | None) -> list[str]:
        """Return the member that is a check's target, as a list that is empty if there is none."""
        if member := self._members.get(check.target.host.lower()):
            return [member]
        votes = verdict.votes(*Outcome).values() if verdict else ()
        members = {vote.member for vote in votes if vote.member}
        return list(members) if len(members) == 1 else []
