"""The PrioMon simulator: the protocol of `priomon_core` on a simulated network, in virtual time.

Scenarios are written in YAML or passed as keyword arguments. The main entry points are `run`,
`sweep`, `reopen`, `load`, `Protocol` and `ArrayProtocol`; see api.py.
"""

from typing import TYPE_CHECKING, Any

import priomon_core as priomon_core  # importing it selects compiled or plain modules, here too
from priomon_sim import listeners
from priomon_sim.compat import placeholders

if TYPE_CHECKING:
    from priomon_sim.api import (
        ArrayProtocol,
        Protocol,
        Run,
        RunEvent,
        Seconds,
        Share,
        Size,
        Sweep,
        hook,
        load,
        parameter,
        reopen,
        run,
        sweep,
    )

__all__ = [
    "ArrayProtocol",
    "Protocol",
    "Run",
    "RunEvent",
    "Seconds",
    "Share",
    "Size",
    "Sweep",
    "hook",
    "load",
    "parameter",
    "reopen",
    "run",
    "sweep",
]

listeners.join_listeners.append(placeholders.fill_placeholders)


def __getattr__(name: str) -> Any:
    """Import the API on first use, so that the command line starts faster."""
    if name in __all__:
        from priomon_sim import api

        return getattr(api, name)
    raise AttributeError(f"module {__name__!r} has no attribute {name!r}")
