"""The messages of congestion control: echoes that measure round trips, and carry reports.

congestion/ decides what the measurements mean. Each line below imports only from the lines under
it:

    monitor      `LineMonitor`: decides when to measure what, and handles the answers
    reporter     publishes the node's rate limit, and spreads or denies guesses about slow nodes
    sender       numbers echoes, chooses their targets and attaches reports
    admission    drops the messages for which there is no room
    message      `Echo`
"""

from priomon_core.echoes.message import Echo
from priomon_core.echoes.monitor import LineMonitor

__all__ = ["Echo", "LineMonitor"]
