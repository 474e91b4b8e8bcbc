"""Keeps a machine from voting that a member's service is down, if a firewall hides that member.

The machine abstains, and names its relays, which probe in its place (see `collect_ballots`). A
firewall may let the service through although it blocks gossip, so a machine that has reached the
service through the firewall keeps its vote.
"""

from __future__ import annotations

from collections.abc import Collection

from priomon_core.cluster.votes import MAX_DEPUTIES, Outcome, Vote
from priomon_core.state.identity import Identity
from priomon_monitor.checks.connectivity import is_unanswered
from priomon_node.agent import Agent
from priomon_node.network.firewalls import name_relays
from priomon_node.probes.result import Cause, ProbeResult


class FirewallExcuse:
    """Decides whether a firewall explains the failures of one check on this machine."""

    def __init__(self, agent: Agent) -> None:
        self._agent = agent
        self._has_passed_firewall = False
        self._was_stopped = False  # the last probe got no connection

    def judge(self, result: ProbeResult) -> Vote | None:
        """Return an abstention if a firewall explains a probe's result, and otherwise None."""
        agent, detection = self._agent, self._agent.node.detection
        is_stopped = is_unanswered(result) or result.cause in (Cause.REFUSED, Cause.NO_ROUTE)
        is_new_failure = is_stopped and not self._was_stopped
        self._was_stopped = is_stopped
        if detection is None or not (is_new_failure or detection.reach.is_active):
            return None
        member = self._find_member(result.addresses)
        if member is None:
            return None
        if not detection.reach.is_in_doubt(member.address):
            if is_new_failure and detection.reach.is_alive(member.address):
                detection.probe(member.key, agent.now_ns())  # gossip may never have tried this path
                agent.flush()
            return None
        self._has_passed_firewall |= result.cause is None
        if not is_stopped or self._has_passed_firewall:
            return None
        reason = f"a firewall keeps this machine from {member.name}"
        return Vote(Outcome.ABSTAINING, reason, deputies=tuple(name_relays(agent)[:MAX_DEPUTIES]))

    def _find_member(self, addresses: Collection[str]) -> Identity | None:
        """Return the other member that has one of these IP addresses, if there is one."""
        agent = self._agent
        if agent.identity.address.host in addresses:
            return None
        identities = agent.replica.latest.identities()
        return next((each for each in identities if each.address.host in addresses), None)
