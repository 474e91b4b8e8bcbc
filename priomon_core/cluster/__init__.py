"""Cluster-wide services that are built on a `GossipNode` and its shared stores.

members.py      the machines that belong to the cluster, present or not
incidents.py    incidents, and the shared log of notifications about them
outages.py      decides which nodes are down, and whether this node is cut off
notifier.py     decides which node sends each notification
"""
