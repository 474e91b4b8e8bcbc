"""The system clock, for the code that runs without an agent.

Everything else gets the time from `Agent.unix_time`, because the other machines may have overruled
this clock. ruff.toml in this folder rejects other ways to read it.
"""

import time


def system_time() -> float:
    """Return the Unix time according to this machine alone."""
    return time.time()  # noqa: TID251
