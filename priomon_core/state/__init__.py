"""A node's knowledge of the cluster, and the messages in which it passes that on.

Each line below imports only from the lines under it:

    replica                 `Replica`: one node's copy of the cluster state
    follow_ups              the changes after an alarm that are urgent too
    peers                   the types of addresses and of the outbox
    dense                   the sizes of messages in the dense format, and who can read them
    messages                the messages, with their sizes in bytes
    update_log              the recent updates that a node pushes
    codes                   the prefix codes and truncated versions of the dense format
    table, nat_addresses    version vectors and values; placeholder addresses behind NAT
    identity                a node's name, generation, address and key
    description             a node's metrics, tags and release, as text
"""
