"""Tests for detecting a stuck agent and diagnosing network problems."""

from __future__ import annotations

from types import SimpleNamespace

import pytest

from priomon_core.config import SECOND
from priomon_core.state.identity import Address
from priomon_node.cluster.diagnosis import NO_ANSWER, NO_ANSWER_CAUSES, find_problems, stuck_reason
from priomon_node.network.errors import BOUNCED, SEND_FAILED, UNREADABLE, DatagramErrors, Problem


@pytest.mark.parametrize(
    ("period", "silent", "reason"),
    [
        (SECOND, 5.0, None),
        (SECOND, 5.1, "no gossip round for 5 s, with a period of 1 s"),
        (60 * SECOND, 300.0, None),
        (60 * SECOND, 301.0, "no gossip round for 301 s, with a period of 60 s"),
        (SECOND // 50, 4.9, None),  # a busy machine may hold up fast rounds
    ],
)
def test_agent_is_reported_stuck_after_several_periods_without_a_gossip_round(
    period: int, silent: float, reason: str | None
) -> None:
    agent = SimpleNamespace(period=period, last_round=7, now_ns=lambda: 7 + round(silent * SECOND))
    assert stuck_reason(agent) == reason


def test_stopped_agent_is_not_stuck() -> None:
    assert (
        stuck_reason(SimpleNamespace(period=SECOND, last_round=None, now_ns=lambda: 1 << 60))
        is None
    )


PEER = Address("10.0.0.2", 7946)


class SilentAgent:
    """A fake agent that last got a message at time 0. Errors are (kind, cause, seconds)."""

    last_round: int | None = 0
    last_heard = 0
    node = SimpleNamespace(detection=None)

    def __init__(
        self,
        now: float,
        *noted: tuple[str, str, float],
        peers: tuple[Address, ...] = (PEER,),
        period: int = SECOND,
        pace: int = 0,
    ) -> None:
        self.replica = SimpleNamespace(key=1, pace=lambda _: pace)
        self.now, self.peers, self.period = round(now * SECOND), SimpleNamespace(list=peers), period
        self.is_cut_off = True
        self.registry = SimpleNamespace(is_last_member=lambda _: False)
        self.datagram_errors = DatagramErrors()
        self.other_releases = SimpleNamespace(identity_at=lambda _: None)
        for what, cause, at in noted:
            self.datagram_errors.record(what, cause, str(PEER), round(at * SECOND))

    def now_ns(self) -> int:
        return self.now


def times(count: int, what: str, cause: str) -> list[tuple[str, str, float]]:
    """Return `count` copies of an error, one per second starting at time 0."""
    return [(what, cause, float(second)) for second in range(count)]


@pytest.mark.parametrize(
    ("agent", "expected"),
    [
        (SilentAgent(30), []),
        (SilentAgent(31), [(NO_ANSWER, "", str(PEER), NO_ANSWER_CAUSES)]),
        (SilentAgent(60, period=20 * SECOND), []),
        (SilentAgent(1200, pace=600 * SECOND), []),
        (SilentAgent(1201, pace=600 * SECOND), [(NO_ANSWER, "", str(PEER), NO_ANSWER_CAUSES)]),
        (
            SilentAgent(31, peers=()),
            [(NO_ANSWER, "", "", "none of the seed names can be resolved")],
        ),
        (
            SilentAgent(31, *times(4, SEND_FAILED, "EPERM")),
            [
                (SEND_FAILED, "EPERM", str(PEER), "a firewall on this machine blocks UDP"),
                (NO_ANSWER, "EPERM", str(PEER), "a firewall on this machine blocks UDP"),
            ],
        ),
        (
            SilentAgent(10, *times(4, SEND_FAILED, "EACCES")),  # a single peer may be to blame
            [
                (
                    SEND_FAILED,
                    "EACCES",
                    str(PEER),
                    "a route on this machine prohibits it, or the address is a broadcast address",
                )
            ],
        ),
        (
            SilentAgent(31, *times(4, BOUNCED, "ECONNREFUSED")),
            [(NO_ANSWER, "ECONNREFUSED", str(PEER), "no agent runs at that address")],
        ),
        (SilentAgent(10, *times(3, UNREADABLE, "plain")), []),  # strays
        (
            SilentAgent(10, *times(4, UNREADABLE, "plain")),
            [(UNREADABLE, "plain", str(PEER), "the sender has no key")],
        ),
        (SilentAgent(10, *times(9, UNREADABLE, "malformed")), []),  # nothing to be done about it
        (SilentAgent(10, *times(9, BOUNCED, "ECONNREFUSED")), []),  # others die
    ],
)
def test_find_problems_reports_datagram_errors_and_unresponsive_peers(
    agent: SilentAgent, expected: list[Problem]
) -> None:
    assert find_problems(agent) == expected


def test_errors_expire_after_a_minute_and_are_counted_afresh() -> None:
    agent = SilentAgent(63.1, *times(4, UNREADABLE, "plain"))
    agent.last_heard = agent.now
    assert find_problems(agent) == []
    agent.datagram_errors.record(UNREADABLE, "plain", "10.0.0.3:1", agent.now)
    assert find_problems(agent) == []


def test_stopped_agent_has_no_problems() -> None:
    agent = SilentAgent(3600)
    agent.last_round = None
    assert find_problems(agent) == []


def test_problem_with_one_peer_persists_while_others_work() -> None:
    agent = SilentAgent(10, *times(4, SEND_FAILED, "EACCES"), *times(4, UNREADABLE, "plain"))
    agent.datagram_errors.record(UNREADABLE, "plain", "10.0.0.3:7946", agent.now)
    for what in (SEND_FAILED, UNREADABLE):
        agent.datagram_errors.clear(what, "10.0.0.3:7946")
    assert [(problem.what, problem.peer) for problem in find_problems(agent)] == [
        (SEND_FAILED, str(PEER)),
        (UNREADABLE, str(PEER)),
    ]
