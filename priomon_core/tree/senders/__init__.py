"""Sends pushes over the links of the tree.

Each line below imports only from the lines under it:

    dispatch                      `Senders`: chooses the sender for a link
    shared, metered, throttled    one sender for each kind of link
    base                          acknowledgements and retransmissions, which all kinds need
"""
