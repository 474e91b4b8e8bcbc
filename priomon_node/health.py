"""Whether an agent works, and what keeps it from its peers, judged by its recent rounds and errors
with datagrams.

Nobody answers a datagram that they cannot decrypt, so an agent with a wrong key hears nothing.
Silence is therefore a problem of its own.
"""

from __future__ import annotations

from collections.abc import Callable
from errno import (
    EACCES,
    EADDRNOTAVAIL,
    ECONNREFUSED,
    EHOSTUNREACH,
    EINVAL,
    ENETDOWN,
    ENETUNREACH,
    EPERM,
    errorcode,
)
from typing import TYPE_CHECKING, NamedTuple

from priomon_core.config import SECOND
from priomon_core.errors import PriomonError
from priomon_core.formatting import format_names
from priomon_node.concurrency import sleep_until_tick
from priomon_node.network import BoundedDict
from priomon_node.network.other_releases import TOO_OLD, upgrade_advice

if TYPE_CHECKING:
    from priomon_node.agent import Agent
    from priomon_node.logs import Log

ERROR_TTL_NS = 60 * SECOND  # an error that old is over
MAX_TOLERATED_ERRORS = 3  # errors that are no problem yet, such as a stray datagram
MAX_PEERS_PER_ERROR = 64  # that are remembered for each error

SEND_FAILED = "datagrams cannot be sent"
BOUNCED = "datagrams come back"
UNREADABLE = "datagrams cannot be read"
LIKELY_CAUSES = {
    # why datagrams were not sent, or came back
    errorcode[EPERM]: "a firewall on this machine blocks UDP",
    errorcode[
        EACCES
    ]: "a route of this machine prohibits it, or that is a broadcast address, which no agent has",
    errorcode[ENETUNREACH]: "this machine has no route there, or has lost the address of --bind",
    errorcode[EHOSTUNREACH]: "the other side is off, or a firewall rejects UDP",
    errorcode[ENETDOWN]: "the network interface is down",
    errorcode[ECONNREFUSED]: "no agent runs at that address",
    errorcode[
        EINVAL
    ]: "there is no route from the address of --bind; a loopback address reaches this machine only",
    errorcode[EADDRNOTAVAIL]: "this machine has lost the address of --bind",
    # why those that arrived could not be read
    "plain": "their sender has no key",
    "unknown key": (
        "their sender has another key; compare the output of `priomon keys` on both machines"
    ),
    "forged": "their sender belongs to a cluster of another name",
    "sealed": "their sender has a key, and this agent has none",
    "other cluster": "their sender's cluster has another name or declares other metrics",
    "other release": "their sender runs another release",
}


def error_name(error: Exception) -> str:
    """The name of an error's errno, such as EPERM, or of its type."""
    return errorcode.get(getattr(error, "errno", None) or 0, type(error).__name__)


class Problem(NamedTuple):
    """Something that keeps an agent from its peers: `what` is wrong, the `cause` in a word, one
    such peer, and the likely reason.
    """

    what: str
    cause: str
    peer: str
    likely: str


class DatagramErrors:
    """Counts errors with datagrams by kind and cause.

    There are few of both, whatever peers send.
    """

    def __init__(self) -> None:
        self.active: dict[tuple[str, str], tuple[int, int, BoundedDict[str, None]]] = {}
        """How often each happened lately, when last (ns), and with which peers."""

    def record(self, what: str, cause: str, peer: str, now: int) -> None:
        """Count an error with a datagram to or from `peer`."""
        self._expire(now)
        count, _, peers = self.active.get((what, cause)) or (
            0,
            now,
            BoundedDict[str, None](MAX_PEERS_PER_ERROR),
        )
        peers[peer] = None
        self.active[what, cause] = count + 1, now, peers

    def clear(self, what: str, peer: str) -> None:
        """A datagram to or from `peer` did not have this error.

        Sending fails on this machine, so that ends for all peers at once.
        """
        for (kind, cause), (_, _, peers) in [*self.active.items()]:
            if kind == what and peer in peers:
                del peers[peer]
                if what == SEND_FAILED or not peers:
                    del self.active[kind, cause]

    def recent(self, now: int) -> list[Problem]:
        """The errors that keep happening and whose likely reason is known."""
        self._expire(now)
        return [
            Problem(what, cause, next(reversed(peers)), LIKELY_CAUSES[cause])
            for (what, cause), (count, _, peers) in self.active.items()
            if cause in LIKELY_CAUSES and count > MAX_TOLERATED_ERRORS
        ]

    def _expire(self, now: int) -> None:
        self.active = {
            key: (count, last, peers)
            for key, (count, last, peers) in self.active.items()
            if now - last <= ERROR_TTL_NS
        }


MAX_MISSED_PERIODS = 5  # periods without a round or an answer until something is wrong
MIN_STUCK_NS = 5 * SECOND  # but at least this long: a busy machine delays fast rounds
MIN_SILENCE_NS = 30 * SECOND
MAX_FAILING_NS = 60 * SECOND  # in which every round failed, until the protocol counts as broken
CHECK_INTERVAL_SECONDS = 5.0  # seconds between two looks for that

NO_ANSWER = "nobody answers"
NO_ANSWER_CAUSES = (
    "no agent runs there, or one that is too old, it has another key or cluster name, "
    "or a firewall drops UDP"
)


def stuck_reason(agent: Agent) -> str | None:
    """Why the agent counts as stuck, None if it makes its rounds or rests on purpose."""
    if agent.last_round is None:
        return None
    silent = agent.now_ns() - agent.last_round
    if silent <= max(MAX_MISSED_PERIODS * agent.period, MIN_STUCK_NS):
        return None
    return (
        f"no gossip round for {silent / SECOND:.0f} s, with a period of {agent.period / SECOND:g} s"
    )


async def raise_when_broken(agent: Callable[[], Agent]) -> None:
    """Wait as long as the protocol works, or may work again. Raises `PriomonError`."""
    while True:
        await sleep_until_tick(CHECK_INTERVAL_SECONDS)
        since, patience = (
            agent().failing_since,
            max(MAX_MISSED_PERIODS * agent().period, MAX_FAILING_NS),
        )
        if since is not None and agent().now_ns() - since > patience:
            raise PriomonError(
                f"the protocol has failed for {patience / SECOND:.0f} s, see the log; "
                "restart the agent"
            )


def find_problems(agent: Agent) -> list[Problem]:
    """What keeps the agent from its peers now."""
    now = agent.now_ns()
    recent = agent.datagram_errors.recent(now)
    # That others die is no problem of this agent.
    found = [problem for problem in recent if problem.what != BOUNCED]
    # With a data budget, others speak as rarely as this.
    pace = agent.replica.pace(agent.replica.key)
    silent = agent.last_round is not None and now - agent.last_heard > max(
        MAX_MISSED_PERIODS * agent.period, MIN_SILENCE_NS, 2 * pace
    )
    old = agent.other_releases.legacy_addresses()
    if old:
        found.append(Problem(UNREADABLE, "too old", format_names(old), f"each {TOO_OLD}"))
    elif silent and agent.peers.list:
        reasons = [problem for problem in recent if problem.what != UNREADABLE]
        found.append(
            reasons[0]._replace(what=NO_ANSWER)
            if reasons
            else Problem(NO_ANSWER, "", str(next(iter(agent.peers.list))), NO_ANSWER_CAUSES)
        )
    elif silent and agent.is_cut_off:
        found.append(Problem(NO_ANSWER, "", "", "no name of a seed resolves"))
    return [_named(problem, agent) for problem in found]


def _named(problem: Problem, agent: Agent) -> Problem:
    """A problem with a peer that runs another release says which one, and what to do."""
    other = agent.other_releases.identity_at(problem.peer)
    if other is None:
        return problem
    likely = (
        f"it runs PrioMon {other.release.version}; {upgrade_advice(other, agent.identity.release)}"
    )
    return problem._replace(
        cause="other release", peer=f"{other.name} at {problem.peer}", likely=likely
    )


async def report_problems(agent: Callable[[], Agent], log: Log) -> None:
    """Report each problem between the agent and its peers when it begins and when it is over."""
    told: set[tuple[str, str]] = set()
    while True:
        await sleep_until_tick(CHECK_INTERVAL_SECONDS)
        current = {(problem.what, problem.cause): problem for problem in find_problems(agent())}
        for key in current.keys() - told:
            what, *_ = problem = current[key]
            log.report(
                what,
                **{
                    name: text
                    for name, text in problem._asdict().items()
                    if text and name != "what"
                },
            )
        for what, _ in told - current.keys():
            log.report("problem is over", problem=what)
        told = {*current}
