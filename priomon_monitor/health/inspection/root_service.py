"""The optional service that runs the collectors as root, so that the agent needs no rights.

It reads no settings and nothing that the agent can write, and imports only the standard library
and PrioMon's own modules. It stays running, because starting Python costs more than many runs.
priomon-inspect.service has its sandbox.
"""

from __future__ import annotations

import sys
from typing import NoReturn

from priomon_monitor.health.inspection.host import Host
from priomon_monitor.health.inspection.inspector import Inspector
from priomon_monitor.health.inspection.items import Reading
from priomon_monitor.health.inspection.readings_file import READINGS
from priomon_monitor.health.inspection.snapshot import INTERVAL_SECONDS, write_snapshot
from priomon_node.platform.sd_notify import notify_systemd
from priomon_node.state.file import NewerVersionError, StoredError, replace_file

READINGS_PATH = f"var/lib/priomon-inspect/{READINGS.name}"  # relative to the root directory
SAVE_INTERVAL_SECONDS = 3600.0
MIN_PAUSE_SECONDS = 5.0


class RootService:
    """Inspects the machine every `INTERVAL_SECONDS`, and writes the results for the agent."""

    def __init__(self, host: Host) -> None:
        self._host = host
        self._file = host.root / READINGS_PATH
        self._may_save = True
        self._inspector = Inspector(host, self._load_readings())
        self._next_save = host.monotonic_time() + SAVE_INTERVAL_SECONDS

    def run(self) -> NoReturn:
        """Run until an exception, such as `SystemExit`, stops the service."""
        notify_systemd(self._host.environment, "READY=1")
        try:
            while True:
                next_run = self._host.monotonic_time() + INTERVAL_SECONDS
                previous_states = self._inspector.remembered_states
                write_snapshot(self._host.root, self._inspector.collect())
                notify_systemd(self._host.environment, "WATCHDOG=1")
                has_changed = self._inspector.remembered_states != previous_states
                if has_changed or self._host.monotonic_time() >= self._next_save:
                    self._save_readings()
                self._host.sleep(max(next_run - self._host.monotonic_time(), MIN_PAUSE_SECONDS))
        finally:
            self._save_readings()

    def _load_readings(self) -> dict[str, Reading]:
        try:
            return READINGS.read(self._file.read_bytes())
        except FileNotFoundError:
            pass
        except NewerVersionError as error:
            self._may_save = False
            _warn(f"{self._file} is neither used nor changed: {error}")
        except (OSError, StoredError) as error:
            _warn(f"{self._file} cannot be read, so the current counters are the baseline: {error}")
        return {}

    def _save_readings(self) -> None:
        self._next_save = self._host.monotonic_time() + SAVE_INTERVAL_SECONDS
        if not self._may_save:
            return
        try:
            text = READINGS.write({"readings": self._inspector.readings})
            replace_file(self._file, text, durable=True)
        except OSError as error:
            _warn(f"{self._file} cannot be written: {error.strerror}")


def _warn(message: str) -> None:
    print(message, file=sys.stderr, flush=True)  # systemd passes this to the journal
