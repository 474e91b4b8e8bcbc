"""Keeps the registry of the cluster's members up to date."""

from __future__ import annotations

from collections.abc import Callable
from contextlib import suppress

from priomon_core.alerting.freshness import CATCH_UP_NS
from priomon_core.alerting.outages import Outages
from priomon_core.config import SECOND
from priomon_core.errors import MemberError
from priomon_node.agent import Agent
from priomon_node.cluster.removals import Removals
from priomon_node.state.directory import SavedMembers

STARTUP_GREETINGS = 8


class Majority:
    """Decides whether an agent sees a majority of its cluster. By default, every member counts."""

    def __init__(self, agent: Agent) -> None:
        self._agent = agent
        self._outages = Outages(agent.node, agent.registry)
        self._is_following = False

    def follow(self, outages: Outages) -> None:
        """Use the decisions of `outages`, which the caller evaluates once a second."""
        self._outages = outages
        self._is_following = True

    def is_seen(self) -> bool:
        """Return whether the agent sees a majority."""
        if not self._is_following:
            self._outages.evaluate(self._agent.now_ns())
        return not self._outages.lacks_majority


class PeerSearch:
    """Greets missing peers just after a start.

    The first round tries one address, which may be down, and the next round may be a minute away.
    """

    def __init__(self, agent: Agent) -> None:
        self._agent = agent
        self._greetings_left = STARTUP_GREETINGS if agent.period > SECOND else 0

    def poll(self) -> None:
        """Greet a seed or member that the agent has not found yet. Call this once a second."""
        agent = self._agent
        if not self._greetings_left or agent.last_round is None:
            return
        self._greetings_left -= 1
        addresses = {member.parsed_address for member in agent.registry.absent()}
        if agent.peers.is_alone:
            addresses.update(agent.peers.list)
        if missing := sorted(addresses - agent.peers.own):
            agent.greet(missing[(agent.replica.key + self._greetings_left) % len(missing)])


class MemberUpdater:
    """Records in the registry of `get_agent()` which machines that agent sees."""

    def __init__(self, get_agent: Callable[[], Agent], sees_majority: Callable[[], bool]) -> None:
        self._get_agent = get_agent
        self._sees_majority = sees_majority
        self._search = PeerSearch(get_agent())
        self._removals = Removals(get_agent())
        self._removals.poll()
        self._name = get_agent().identity.name  # changes during a name conflict

    def poll(self) -> None:
        """Update the registry, and the stores that it relies on. Call this once a second."""
        agent = self._get_agent()
        if agent.last_round is None:
            return  # a stopped agent receives no messages, so its view of the cluster is stale
        agent.registry.update(agent.now_ns(), int(agent.store_time()), self._sees_majority())
        remove_previous_name(agent, self._name)
        self._name = agent.identity.name
        self._removals.poll()
        self._search.poll()
        agent.node.stores.replicator.tick(agent.now_ns())
        if agent.node.outbox:
            agent.flush()


def remove_previous_name(agent: Agent, name: str) -> None:
    """Remove `name` from the cluster's members, unless it is still this machine's name."""
    if name != agent.identity.name:
        with suppress(MemberError):  # another machine has that name now, or it was removed already
            agent.registry.remove(name, agent.now_ns())


def is_behind(agent: Agent, saved: SavedMembers | None) -> bool:
    """Return whether an agent may lack changes that other members made while it was stopped."""
    if saved is None or len(saved.members) < 2 or len(agent.registry.members) < 2:
        return False
    is_starting = agent.now_ns() - agent.started_ns < CATCH_UP_NS
    return is_starting or agent.is_cut_off or agent.node.stores.replicator.startup_comparisons > 0
