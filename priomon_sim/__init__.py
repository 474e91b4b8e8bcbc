"""PrioMon in virtual time: scenarios in YAML, a SimPy clock, and the protocol of priomon_core on a
simulated network.

From Python: `sim.run`, `sim.sweep`, `sim.reopen` and `sim.load`, see api.py.
"""

from typing import Any

import priomon_core as priomon_core  # decides whether compiled modules are used, here too

__all__ = ["Protocol", "load", "reopen", "run", "sweep"]


def __getattr__(name: str) -> Any:
    """Load the library when it is first used: the command line does without it."""
    if name in __all__:
        from priomon_sim import api

        return getattr(api, name)
    raise AttributeError(f"module {__name__!r} has no attribute {name!r}")
