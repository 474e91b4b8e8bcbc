"""Lets many newcomers join through one seed, without downloading the whole cluster from it.

A *newcomer* knows at most one other node. A seed has few links to give, so most newcomers need
other addresses, and comparing hashes takes up to six datagrams in a row to yield one. They send
their digest instead, which is called a *greeting*. The seed answers with itself and a few other
nodes, different ones for each newcomer. The rest comes from those nodes, and from the tree.
"""

from __future__ import annotations

from priomon_core.state.identity import KEY_BYTES
from priomon_core.state.messages import DIGEST_HEADER_BYTES, Digest, claims_size
from priomon_core.state.replica import Replica
from priomon_core.state.table import copy_versions, hash_version, uninitialized_row

NEWCOMER_ROSTER = 2  # the newcomer and its seed
MAX_GREETING_BYTES = DIGEST_HEADER_BYTES + (NEWCOMER_ROSTER + 1) * (KEY_BYTES + 1)
MIN_INTRODUCED = 5  # beyond this, the answer grows with the logarithm of the cluster's size


def is_greeting(digest: Digest, replica: Replica) -> bool:
    """Return whether a whole, explicit digest is too short to list more than a newcomer knows."""
    is_whole = digest.roster is None and digest.count == len(replica.versions)
    return is_whole and digest.size - claims_size(digest.claims) <= MAX_GREETING_BYTES


def narrow_greeting(greeting: Digest, replica: Replica) -> Digest:
    """Return the digest that the newcomer would have sent if it lacked only a few nodes."""
    assert greeting.versions is not None
    versions = uninitialized_row(greeting.count)
    copy_versions(greeting.versions, versions)
    present = replica.present()
    lacking = []
    for slot in range(greeting.count):
        if present.cells[slot] and not versions.cells[slot] and slot != replica.own:
            lacking.append(slot)
    first = hash_version(greeting.sender, len(lacking))
    introduced = max(MIN_INTRODUCED, len(lacking).bit_length())
    for index in range(first + introduced, first + len(lacking)):
        slot = lacking[index % len(lacking)]
        versions.cells[slot] = present.cells[slot]
    return Digest(greeting.sender, 0, greeting.count, versions, None, greeting.size)
