"""Cluster-wide services that are built on a `GossipNode` and its shared stores.

members.py        the machines that belong to the cluster, present or not
live_nodes.py     those that are alive, and their turns at shared work
former_members.py the addresses of those that were removed
goodbyes.py       the peers to which a guest says goodbye
conflicts.py      a new identity for a node whose own is in use
renames.py        the names that machines had before
acceptances.py    known problems that a user has accepted
requirements.py   the containers and services that must be running

assignment.py     chooses the machines that probe a shared check
votes.py          the votes of those machines, a topic of the status store
verdict.py        decides from the votes whether a check is down
"""
