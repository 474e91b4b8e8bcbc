"""The `tree` strategy: in each round, updates go up a broadcast tree and down to every node.

Plumtree (Leitao, Pereira and Rodrigues, "Epidemic Broadcast Trees", SRDS 2007) finds a tree in a
gossip overlay by pruning the links on which a message arrives twice. Here one tree serves all
origins, and it is shaped by the root's heartbeats, which are called *pulses*.

Each line below imports only from the lines under it:

    strategy           `Tree`: handles the node's inputs, and keeps its timer
    shape, sync        parent and children; anti-entropy over new links
    senders/, sites    sends pushes over each kind of link; tells near peers from far ones
    neighbours         the state that these parts have in common
    intervals          the send intervals of metered links
    links              push numbers, the state of one link, and the timing of pulses
    pacing             lets a flood of urgent updates share datagrams
    redundancy         decides whether copies of pushes are worth their bytes
    scheduler          decides by priority what a throttled link carries, and when
"""

from priomon_core.tree.strategy import Tree

__all__ = ["Tree"]
