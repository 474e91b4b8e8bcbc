"""A black-box property test of alerting: real agents live through random, overlapping faults.

    python -m tests.histories --seeds 1..50 --shrink  play many histories, and shrink the failures
    python -m tests.histories --seeds 7 --timeline    print the steps, messages and logs of one

history     the steps of a history, and their generation from a seed
truth       the true state of machines, networks and channels, and which agent knows what
conditions  what agents may and must claim in that state
judge       compares the messages that receivers got with those conditions
deliveries  the part of the judge that finds missing and surplus messages
receivers   the servers behind the channels
cluster     makes the hosts of tests/support/programs follow the truth
player      takes the agents, the truth and the judge through a history
clones      histories in which a machine is cloned (--clones), with invariants of their own
shrink      reduces a failing history to a short one
"""
