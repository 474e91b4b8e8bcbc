"""Congestion control: limits the bytes per second that a node sends and receives.

Each line below imports only from the lines under it:

    timeouts        how long a healthy node may take to answer, for failure detection and the tree
    controller      `Congestion`: detects a queue on the node's own link, and sets its rate limit
    sharing         divides rate limits among tree links and bulk messages
    path_limits     limits the traffic across queues that are further away
    paths           the round trips to individual peers, split into distance and queueing delay
    capacity        measures the capacity of the node's own link
    meter           counts the bytes on a network link
    line_reports    the reports in which nodes publish their rate limits
"""

from priomon_core.congestion.controller import Congestion

__all__ = ["Congestion"]
