"""Finds the member on which a check's target runs, so that the check depends on it."""

from __future__ import annotations

from collections import Counter
from collections.abc import Collection, Mapping

from priomon_core.cluster.verdict import Verdict
from priomon_core.cluster.votes import Outcome
from priomon_core.state.identity import Address
from priomon_monitor.checks.definitions import CheckDefinition
from priomon_node.cluster.machines import Machine


class MemberHosts:
    """Maps host names and addresses to members. An address that members share maps to none."""

    def __init__(self) -> None:
        self._addresses: list[tuple[str, Address]] = []
        self._members: dict[str, str] = {}
        self._last_found: dict[tuple[str, str], str] = {}  # by a check's name and host
        self._inputs: object = None  # of the last call of `locate`
        self._located: dict[str, str] = {}

    def update(self, machines: Mapping[str, Machine]) -> None:
        """Use the current members."""
        addresses = [(name, machine.local_address) for name, machine in machines.items()]
        if addresses == self._addresses:
            return
        self._addresses = addresses
        pairs = {(address.host, name) for name, address in addresses}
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

    def locate(
        self, checks: Mapping[str, CheckDefinition], verdicts: Mapping[str, Verdict]
    ) -> dict[str, str]:
        """Return the member on which each check's target runs, or "" if it runs on none.

        A check has no votes while it is paused, and right after a change or a restart. It then
        keeps its last result, and is left out if there is none.
        """
        if (checks, verdicts, self._members) == self._inputs:
            return self._located
        self._inputs = checks, verdicts, self._members
        found = {}
        for name, check in checks.items():
            key = name, check.target.host
            votes = verdicts[name].votes(*Outcome).values() if name in verdicts else ()
            if member := self._members.get(check.target.host.lower()):
                found[key] = member
            elif votes:
                members = {vote.member for vote in votes if vote.member}
                found[key] = members.pop() if len(members) == 1 else ""
            elif key in self._last_found:
                found[key] = self._last_found[key]
        self._last_found = found
        self._located = {name: member for (name, _), member in found.items()}
        return self._located
