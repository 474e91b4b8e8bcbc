"""Functions that the simulator calls for every protocol.

The package imports this module before the command line handles Ctrl-C, so it must load quickly.
"""

from collections.abc import Callable

join_listeners: list[Callable[[object, type], None]] = []
"""Each gets a new protocol and its built-in base class, before the hook `setup`."""
