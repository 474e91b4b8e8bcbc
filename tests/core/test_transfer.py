"""Tests for fetching many unknown origins in batches."""

from priomon_core.config import SECOND, GossipSettings
from priomon_core.metrics import BUILT_IN
from priomon_core.repair import ORIGINS_PER_DATAGRAM, TRANSFER_TIMEOUT_PERIODS, Transfer
from priomon_core.state.identity import Address, Identity
from priomon_core.state.messages import Delta
from priomon_core.state.replica import AgentReplica
from priomon_core.state.table import REQUEST_FLAG, row_of, zero_row

LACKING = 40
PEER = Address("10.0.0.9", 7946)


def start_transfer() -> tuple[AgentReplica, Transfer]:
    """Return a replica and its transfer of 40 origins in batches of 16."""
    replica = AgentReplica(Identity("n", 1, Address("10.0.0.1", 7946)), BUILT_IN)
    for key in range(LACKING):
        replica.slot(key)
    row = row_of([0 if slot == replica.own else REQUEST_FLAG for slot in range(LACKING + 1)])
    draft = Delta(replica.key, 9, 0, len(row), row, zero_row(len(row)), 0, 0, LACKING, LACKING)
    transfer = Transfer(replica, burst=1, period=GossipSettings().period)
    transfer.postpone(draft, PEER, now=0)
    assert (draft.requests, draft.size, list(row)) == (0, 0, [0] * len(row))
    return replica, transfer


def test_next_batch_is_requested_when_half_of_the_last_has_arrived() -> None:
    _, transfer = start_transfer()
    asked = transfer.next(0, 0)
    assert len(asked) == ORIGINS_PER_DATAGRAM and (transfer.peer, transfer.key) == (PEER, 9)
    assert transfer.next(ORIGINS_PER_DATAGRAM // 2 - 1, 1) == []
    again = transfer.next(1, 2)
    assert len(again) == ORIGINS_PER_DATAGRAM and not set(asked) & set(again)


def test_only_lost_origins_are_requested_again() -> None:
    replica, transfer = start_transfer()
    first = transfer.next(0, 0)
    for slot in first[1:]:
        replica.versions[slot] = 1
    for _ in range(2):
        transfer.next(ORIGINS_PER_DATAGRAM, 1)
    assert transfer.next(0, SECOND // 2)[0] == first[0]


def test_transfer_times_out_without_progress() -> None:
    _, transfer = start_transfer()
    assert transfer.next(0, (TRANSFER_TIMEOUT_PERIODS - 1) * SECOND)
    assert transfer.next(0, (TRANSFER_TIMEOUT_PERIODS + 1) * SECOND) == []


def test_transfer_goes_on_while_origins_arrive_and_ends_when_all_have() -> None:
    replica, transfer = start_transfer()
    transfer.next(1, 4 * SECOND)
    assert transfer.next(0, 9 * SECOND)
    for slot in range(LACKING + 1):
        replica.versions[slot] = 1
    assert transfer.next(LACKING, 9 * SECOND) == []


def test_batch_counts_as_lost_after_a_quarter_of_a_period() -> None:
    _, transfer = start_transfer()
    first = transfer.next(0, 0)
    assert transfer.next(0, SECOND // 4 - 1) == []
    assert transfer.next(0, SECOND // 4) == first
