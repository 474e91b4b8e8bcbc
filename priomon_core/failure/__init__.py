"""Failure detection: decides which nodes are alive, suspect, dead or gone.

Each line below imports only from the lines under it:

    explain              says why a node is in its state
    detection            `FailureDetection`: connects a node's messages with the parts below
    swim, liveness       the default failure detector; the state of each member
    claims, suspicion    the claims that wait to be gossiped; the timeout of a suspicion
"""
