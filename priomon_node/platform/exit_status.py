"""Gives launchd the equivalent of systemd's RestartPreventExitStatus."""

import os
from collections.abc import Iterator
from contextlib import contextmanager

NO_RESTART_VARIABLE = "RESTART_PREVENT_EXIT_STATUS"


@contextmanager
def prevent_futile_restart() -> Iterator[None]:
    """Exit with 0 instead of the code in `NO_RESTART_VARIABLE`.

    launchd restarts the service after every other exit code.
    """
    code = os.environ.pop(NO_RESTART_VARIABLE, None)  # child processes must not inherit it
    try:
        yield
    except SystemExit as stop:
        if str(stop.code) != code:
            raise
