"""Replicated key-value stores. docs/reference/limits.md lists them with their limits.

Each line below imports only from the lines under it:

    registry        `Stores`: all stores of one node
    timekeeper      exchanges clock readings, and corrects the stores
    busiest         a topic of the status store: the processes that use the most CPU and memory
    checks          a topic: why local checks fail
    facts           a topic: operating system, processor, memory and boot time
    filesystems     a topic: file systems
    health          a topic: the health of containers, services, arrays and disks
    status          the store in which each machine describes itself
    kinds           the other stores, each with its own limits
    replication     pushes changes to peers, and compares stores to repair what was lost
    peers           chooses the peers to talk to
    store           a replicated key-value store in which the last write wins
    clock           decides what time it is, although a system clock may be wrong
    sync            the message that carries entries and hashes, and its encoding
    entry           one version of one key
    health_state    the states of the items in `health`
    pauses          tells a pause of this machine from a correction of the time
    ranges          hashes of ranges of a store
"""
