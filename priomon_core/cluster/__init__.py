"""State that all nodes of a cluster share. docs/shared-state.md lists the stores and their limits.

shared/stores.py       the stores of one node, each with its own limits; start here
shared/store.py        a replicated key-value store in which the last write wins
shared/status.py       the store in which each machine describes itself
shared/filesystems.py  file systems, a topic of the status store
shared/replication.py  pushes changes to peers, and compares stores to repair what was lost
shared/peers.py        chooses the peers to talk to
shared/ranges.py       hashes of ranges of a store
shared/entry.py        one version of one key
shared/sync.py         the message that carries entries and hashes, and its encoding
"""
