"""Whether an agent works, and what keeps it from its peers, judged by its recent rounds and errors with datagrams.

Nobody answers a datagram that they cannot decrypt, so an agent with a wrong key hears nothing. Silence is therefore a problem of its own.
"""

from __future__ import annotations

from collections.abc import Callable
from errno import EACCES, EADDRNOTAVAIL, ECONNREFUSED, EHOSTUNREACH, EINVAL, ENETDOWN, ENETUNREACH, EPERM, errorcode
from typing import TYPE_CHECKING, NamedTuple

from priomon_core.config import SECOND
from priomon_core.errors import PriomonError
from priomon_core.words import listed
from priomon_node.network import Latest
from priomon_node.network.other_releases import TOO_OLD, advice
from priomon_node.waiting import beat

if TYPE_CHECKING:
    from priomon_node.agent import Agent
    from priomon_node.logs import Log

RECENT = 60 * SECOND  # an error that old is over
FEW = 3  # errors that are no problem yet, such as a stray datagram
MOST_PEERS = 64  # that are remembered for each error

UNSENT = "datagrams cannot be sent"
RETURNED = "datagrams come back"
UNREAD = "datagrams cannot be read"
LIKELY = {
    # why datagrams were not sent, or came back
    errorcode[EPERM]: "a firewall on this machine blocks UDP",
    errorcode[EACCES]: "a route of this machine prohibits it, or that is a broadcast address, which no agent has",
    errorcode[ENETUNREACH]: "this machine has no route there, or has lost the address of --bind",
    errorcode[EHOSTUNREACH]: "the other side is off, or a firewall rejects UDP",
    errorcode[ENETDOWN]: "the network interface is down",
    errorcode[ECONNREFUSED]: "no agent runs at that address",
    errorcode[EINVAL]: "there is no route from the address of --bind; a loopback address reaches this machine only",
    errorcode[EADDRNOTAVAIL]: "this machine has lost the address of --bind",
    # why those that arrived could not be read
    "plain": "their sender has no key",
    "unknown key": "their sender has another key; compare the output of `priomon keys` on both machines",
    "forged": "their sender belongs to a cluster of another name",
    "sealed": "their sender has a key, and this agent has none",
    "other cluster": "their sender's cluster has another name or declares other metrics",
    "other release": "their sender runs another release",
}


def name_of(error: Exception) -> str:
    """The name of an error's errno, such as EPERM, or of its type."""
    return errorcode.get(getattr(error, "errno", None) or 0, type(error).__name__)


class Problem(NamedTuple):
    """Something that keeps an agent from its peers: `what` is wrong, the `cause` in a word, one such peer, and the likely reason."""

    what: str
    cause: str
    peer: str
    likely: str


class DatagramErrors:
    """Counts errors with datagrams by kind and cause. There are few of both, whatever peers send."""

    def __init__(self) -> None:
        self.noted: dict[tuple[str, str], tuple[int, int, Latest[str, None]]] = {}
        """How often each happened lately, when last (ns), and with which peers."""

    def note(self, what: str, cause: str, peer: str, now: int) -> None:
        """Count an error with a datagram to or from `peer`."""
        self._expire(now)
        count, _, peers = self.noted.get((what, cause)) or (0, now, Latest[str, None](MOST_PEERS))
        peers[peer] = None
        self.noted[what, cause] = count + 1, now, peers

    def end(self, what: str, peer: str) -> None:
        """A datagram to or from `peer` did not have this error. Sending fails on this machine, so that ends for all peers at once."""
        for (kind, cause), (_, _, peers) in [*self.noted.items()]:
            if kind == what and peer in peers:
                del peers[peer]
                if what == UNSENT or not peers:
                    del self.noted[kind, cause]

    def recent(self, now: int) -> list[Problem]:
        """The errors that keep happening and whose likely reason is known."""
        self._expire(now)
        return [
            Problem(what, cause, next(reversed(peers)), LIKELY[cause])
            for (what, cause), (count, _, peers) in self.noted.items()
            if cause in LIKELY and count > FEW
        ]

    def _expire(self, now: int) -> None:
        self.noted = {key: (count, last, peers) for key, (count, last, peers) in self.noted.items() if now - last <= RECENT}


MISSED = 5  # periods without a round or an answer until something is wrong
LEAST_STUCK = 5 * SECOND  # but at least this long: a busy machine delays fast rounds
LEAST_SILENT = 30 * SECOND
BROKEN = 60 * SECOND  # in which every round failed, until the protocol counts as broken
LOOK = 5.0  # seconds between two looks for that

SILENT = "nobody answers"
UNHEARD = "no agent runs there, or one that is too old, it has another key or cluster name, or a firewall drops UDP"


def stuck(agent: Agent) -> str | None:
    """Why the agent counts as stuck, None if it makes its rounds or rests on purpose."""
    if agent.last_round is None:
        return None
    silent = agent.now_ns() - agent.last_round
    if silent <= max(MISSED * agent.period, LEAST_STUCK):
        return None
    return f"no gossip round for {silent / SECOND:.0f} s, with a period of {agent.period / SECOND:g} s"


async def until_broken(agent: Callable[[], Agent]) -> None:
    """Wait as long as the protocol works, or may work again. Raises `PriomonError`."""
    while True:
        await beat(LOOK)
        since, patience = agent().failing_since, max(MISSED * agent().period, BROKEN)
        if since is not None and agent().now_ns() - since > patience:
            raise PriomonError(f"the protocol has failed for {patience / SECOND:.0f} s, see the log; restart the agent")


def problems(agent: Agent) -> list[Problem]:
    """What keeps the agent from its peers now."""
    now = agent.now_ns()
    recent = agent.datagram_errors.recent(now)
    found = [problem for problem in recent if problem.what != RETURNED]  # that others die is no problem of this agent
    pace = agent.replica.pace(agent.replica.key)  # with a data budget, others speak as rarely as this
    silent = agent.last_round is not None and now - agent.last_heard > max(MISSED * agent.period, LEAST_SILENT, 2 * pace)
    old = agent.other_releases.too_old()
    if old:
        found.append(Problem(UNREAD, "too old", listed(old), f"each {TOO_OLD}"))
    elif silent and agent.peers.list:
        reasons = [problem for problem in recent if problem.what != UNREAD]
        found.append(reasons[0]._replace(what=SILENT) if reasons else Problem(SILENT, "", str(next(iter(agent.peers.list))), UNHEARD))
    elif silent and agent.cut_off:
        found.append(Problem(SILENT, "", "", "no name of a seed resolves"))
    return [_named(problem, agent) for problem in found]


def _named(problem: Problem, agent: Agent) -> Problem:
    """A problem with a peer that runs another release says which one, and what to do."""
    other = agent.other_releases.at(problem.peer)
    if other is None:
        return problem
    likely = f"it runs PrioMon {other.release.version}; {advice(other, agent.identity.release)}"
    return problem._replace(cause="other release", peer=f"{other.name} at {problem.peer}", likely=likely)


async def tell(agent: Callable[[], Agent], log: Log) -> None:
    """Report each problem between the agent and its peers when it begins and when it is over."""
    told: set[tuple[str, str]] = set()
    while True:
        await beat(LOOK)
        current = {(problem.what, problem.cause): problem for problem in problems(agent())}
        for key in current.keys() - told:
            what, *_ = problem = current[key]
            log.report(what, **{name: text for name, text in problem._asdict().items() if text and name != "what"})
        for what, _ in told - current.keys():
            log.report("problem is over", problem=what)
        told = {*current}
