"""A newcomer sends its digest at once, and gets a few addresses for it."""

import pytest

from priomon_core.state.messages import DIGEST_HEADER_BYTES, Digest
from priomon_core.state.table import zero_row
from tests.support.lone_tree import LoneTree


def list_introduced(seed, sender, known=1):
    """Return the slots that a seed sends for the digest of a peer that knows so many nodes."""
    replica = seed.replica
    row = zero_row(len(replica.versions))
    for key in seed.keys[sender : sender + known]:
        row[replica.known(key)] = replica.versions[replica.known(key)]
    seed.log.clear()
    size = DIGEST_HEADER_BYTES + 1 + 5 * known
    seed.receive(sender, Digest(seed.keys[sender], 0, len(row), row, None, size))
    deltas = [message for _, _, message in seed.log]
    return {slot for each in deltas for slot, version in enumerate(each.row, each.start) if version}


@pytest.mark.parametrize(
    ("peers", "known", "introduced"), [(4, 1, 4), (20, 1, 6), (20, 2, 6), (70, 1, 8), (20, 3, 18)]
)
def test_seed_introduces_itself_and_a_few_others_to_a_newcomer_only(peers, known, introduced):
    seed = LoneTree(peers)
    slots = list_introduced(seed, 0, known)
    assert len(slots) == introduced
    assert seed.replica.own in slots


def test_newcomers_are_sent_to_different_nodes():
    seed = LoneTree(20)
    assert len(set().union(*(list_introduced(seed, sender) for sender in range(10)))) > 15


def test_new_child_gets_everything():
    seed = LoneTree(20)
    seed.add_child(0)
    assert len(list_introduced(seed, 0)) == 20


@pytest.mark.parametrize(("peers", "greets"), [(1, True), (2, False)])
def test_node_greets_while_it_knows_only_its_seed(peers, greets):
    assert any(isinstance(message, Digest) for _, _, message in LoneTree(peers).log) == greets
