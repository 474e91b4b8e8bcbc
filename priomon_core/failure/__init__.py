"""Failure detection: decides which nodes are alive, suspect, dead or gone.

Each line below imports only from the lines under it:

    explain              says why a node is in its state
    unreachable          the nodes that a strategy should route around
    detection            `FailureDetection`: connects a node's messages with the parts below
    roll_call            finds out quickly which nodes are left after a mass failure
    watch                probes beyond the neighbours in a sparse overlay
    gateways             finds the nodes that must relay although they have a data budget
    partners             chooses the peers to probe, and the helpers
    reconnect            keeps looking for departed nodes
    strangers            greets the senders that this node does not know
    scout                tests which peers are behind a firewall, and watches those
    orphans              probes the nodes that may have lost their watcher
    budgets              the rules for nodes with a data budget
    reach                the peers behind a firewall, and the relays to them
    swim                 the default failure detector
    dropouts             lets a node with a data budget wait out a short loss of its line
    liveness             the state of each member
    claims, suspicion    the claims that wait to be gossiped; the timeout of a suspicion
    answers              tells answers from the messages that a node sends unasked
"""
