"""Transfers ask for what is lacking once, pace themselves by what comes, and end."""

from priomon_core.config import SECOND, GossipSettings
from priomon_core.identity import Address, Identity
from priomon_core.messages import Delta
from priomon_core.metrics import BUILT_IN
from priomon_core.repair import ORIGINS_PER_DATAGRAM, TRANSFER_TIMEOUT_PERIODS, Transfer
from priomon_core.replica import AgentReplica
from priomon_core.table import REQUEST_FLAG, row_of, zero_row

LACKING = 40
PEER = Address("10.0.0.9", 7946)


def transfer() -> tuple[AgentReplica, Transfer]:
    """A transfer of 40 origins, in portions of 16."""
    replica = AgentReplica(Identity("n", 1, Address("10.0.0.1", 7946)), BUILT_IN)
    for key in range(LACKING):
        replica.slot(key)
    row = row_of([0 if slot == replica.own else REQUEST_FLAG for slot in range(LACKING + 1)])
    draft = Delta(replica.key, 9, 0, len(row), row, zero_row(len(row)), 0, 0, LACKING, LACKING)
    begun = Transfer(replica, burst=1, period=GossipSettings().period)
    begun.postpone(draft, PEER, now=0)
    assert (draft.requests, draft.size, list(row)) == (0, 0, [0] * len(row))
    return replica, begun


def test_the_next_portion_is_asked_for_when_half_of_the_last_has_come() -> None:
    _, begun = transfer()
    asked = begun.next(0, 0)
    assert len(asked) == ORIGINS_PER_DATAGRAM and (begun.peer, begun.key) == (PEER, 9)
    assert begun.next(ORIGINS_PER_DATAGRAM // 2 - 1, 1) == []
    again = begun.next(1, 2)
    assert len(again) == ORIGINS_PER_DATAGRAM and not set(asked) & set(again)


def test_what_was_lost_is_asked_for_again_and_what_has_come_is_not() -> None:
    replica, begun = transfer()
    first = begun.next(0, 0)
    for slot in first[1:]:
        replica.versions[slot] = 1
    for _ in range(2):
        begun.next(ORIGINS_PER_DATAGRAM, 1)
    assert begun.next(0, SECOND // 2)[0] == first[0]


def test_a_transfer_ends_when_nothing_comes_any_more() -> None:
    _, begun = transfer()
    assert begun.next(0, (TRANSFER_TIMEOUT_PERIODS - 1) * SECOND)
    assert begun.next(0, (TRANSFER_TIMEOUT_PERIODS + 1) * SECOND) == []
