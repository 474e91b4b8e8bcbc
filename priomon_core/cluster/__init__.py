"""Cluster-wide services that are built on a `GossipNode` and its shared stores.

members.py      the machines that belong to the cluster, present or not
incidents.py    incidents, and the shared log of notifications about them
outages.py      decides which nodes are down, and whether this node is cut off
assignment.py   chooses the machines that probe a shared check
votes.py        the votes of those machines, a topic of the status store
verdict.py      decides from the votes whether a check is down
notifier.py     decides which node sends each notification
"""
