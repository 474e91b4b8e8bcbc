"""Congestion control: limits the bytes per second that a node sends and receives.

Each line below imports only from the lines under it:

    timeouts        how long a healthy node may take to answer, for failure detection and the tree
    controller      `Congestion`: detects a queue, and sets the node's rate limit
    sharing         divides rate limits among tree links and bulk messages
    paths           the round trips to individual peers
    meter           counts the bytes on a network link
    line_reports    the reports in which nodes publish their rate limits
"""

from priomon_core.congestion.controller import Congestion

__all__ = ["Congestion"]
